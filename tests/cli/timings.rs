//! The program's half of the table of timings. `scripts/lint_charts.py` checks the same cases against the chart.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Result, ensure};
use serde::Deserialize;

use crate::program::say;

const KUBECONFIG: &str = "{current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}], \
                          clusters: [{name: a, cluster: {server: 'https://127.0.0.1:1'}}], \
                          users: [{name: a, user: {token: a}}]}";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Case {
    #[serde(default)]
    timings: BTreeMap<String, String>,
    #[serde(default)]
    app_health: BTreeMap<String, String>,
    lock: Option<String>,
    #[serde(default)]
    exec: bool,
    stop_timeout: Option<String>,
    refused: Option<Refusal>,
}

#[derive(Debug, Deserialize)]
struct Refusal {
    fault: Option<String>,
    program: String,
}

fn cases() -> Result<Vec<Case>> {
    Ok(serde_norway::from_str(include_str!("../../charts/checks/timings.yaml"))?)
}

/// The flags for a group of values, such as `--lease-ttl=2s` for `leaseTtl: 2s`.
fn flags_of(prefix: &str, values: &BTreeMap<String, String>) -> Vec<String> {
    let word = |letter: char| if letter.is_uppercase() { format!("-{letter}") } else { letter.to_string() };
    let flag = |(key, time): (&String, _)| format!("{prefix}{}={time}", key.chars().map(word).collect::<String>());
    values.iter().map(|value| flag(value).to_lowercase()).collect()
}

#[test]
fn the_program_refuses_the_same_timings_as_the_chart() -> Result<()> {
    let kubeconfig = tempfile::NamedTempFile::new()?;
    fs::write(&kubeconfig, KUBECONFIG)?;
    for case in cases()? {
        let mut flags = [flags_of("--", &case.timings), flags_of("--app-health-", &case.app_health)].concat();
        flags.extend(case.app_health.keys().next().map(|_| "--app-health=tcp://localhost:1".to_owned()));
        flags.extend(case.stop_timeout.iter().map(|time| format!("--stop-timeout={time}")));
        flags.extend(case.timings.get("failoverTime").map(|_| "--advertise=127.0.0.1".to_owned()));
        match &case.lock {
            Some(lock) => {
                flags.extend([format!("--lock={lock}"), format!("--kubeconfig={}", kubeconfig.path().display())]);
            }
            None => flags.push("--etcd-endpoints=http://127.0.0.1:1".to_owned()),
        }
        // The wrong log level keeps a sidecar with good timings from starting. All faults are reported at once.
        let mut arguments = vec![if case.exec { "exec" } else { "run" }, "--log-level=wrong"];
        arguments.extend(["--election=web", "--namespace=shop", "--identity=web-0"]);
        arguments.extend(flags.iter().map(String::as_str));
        arguments.extend(["--", "true"].into_iter().filter(|_| case.exec));
        let said = say(&arguments);
        let faults: Vec<_> =
            said.err.lines().filter(|it| it.starts_with("error: ") && !it.contains("--log-level")).collect();
        let agrees = match &case.refused {
            Some(refusal) => matches!(faults[..], [fault] if fault.contains(&refusal.program)),
            None => faults.is_empty(),
        };
        ensure!(said.code == Some(64) && agrees, "{case:?}: {}", said.err);
    }
    Ok(())
}

/// So a new rule of the core cannot be forgotten in the chart.
#[test]
fn the_table_has_a_case_for_each_timing_fault() -> Result<()> {
    let variants: BTreeSet<_> = include_str!("../../crates/types/src/timings/fault.rs")
        .lines()
        .filter_map(|line| line.strip_prefix("    ")?.split(['(', ' ', ',']).next())
        .filter(|word| word.starts_with(char::is_uppercase))
        .map(str::to_owned)
        .collect();
    let listed: BTreeSet<_> = cases()?.into_iter().filter_map(|case| case.refused?.fault).collect();
    assert_eq!(listed, variants);
    Ok(())
}
