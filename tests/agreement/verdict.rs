//! Watches the work of a set-up, and compares each tool with it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::sidecar::Lock;

use crate::alerts::Scrapes;
use crate::row::{Limit, Row};
use crate::set_up::{Replica, SetUp};

/// The seconds in which a handover or a failover can still bring the work back, before the tools are asked.
const SETTLING_SECONDS: usize = 15;
/// Each round takes a second. As minutes, they outlast the longest wait of an alert.
const ROUNDS: usize = 15;
/// `status` is asked in every third round, because each call starts a process and logs in.
const STATUS_STRIDE: usize = 3;
const STORE: &str = "the store";
const SECOND: &str = "web-1";

#[derive(Default)]
struct Observations {
    work: Vec<bool>,
    /// For each source of `status`, whether it agreed with the work of the same round.
    status: BTreeMap<String, Vec<bool>>,
    scrapes: Scrapes,
    reasons: BTreeSet<String>,
}

/// Fails with each tool that disagrees.
pub fn judge(row: &Row, lock: Lock) -> Result<()> {
    let mut set_up = SetUp::new(lock)?;
    (row.arrange)(&mut set_up).context("the row cannot be arranged")?;
    let seen = observe(&set_up)?;
    let is_working = is_mostly_true(&seen.work);
    let mut wrong = Vec::new();
    for (source, agrees) in &seen.status {
        let cannot_know = match (source.as_str(), is_working) {
            (STORE, false) => row.limits.contains(&Limit::HiddenFromStore),
            (SECOND, true) => row.limits.contains(&Limit::HiddenFromTwin),
            _ => false,
        };
        if !cannot_know && !is_mostly_true(agrees) {
            wrong.push(format!("status of {source} says the opposite"));
        }
    }
    let alerts = seen.scrapes.alerts()?;
    if is_working {
        wrong.extend(alerts.iter().filter(|it| it.is_critical).map(|alert| format!("{} fires", alert.name)));
    } else if alerts.is_empty() {
        wrong.push("no alert fires".to_owned());
    }
    wrong.extend(judge_check(&set_up, row, is_working)?);
    if !row.reasons.is_empty() && !row.reasons.iter().any(|reason| seen.reasons.contains(*reason)) {
        wrong.push(format!("the row does not cover {:?}, but {:?}", row.reasons, seen.reasons));
    }
    ensure!(wrong.is_empty(), "{} work is done, but {}", if is_working { "the" } else { "no" }, wrong.join("; "));
    Ok(())
}

/// Terms that end at once and handovers give single rounds another result.
fn is_mostly_true(rounds: &[bool]) -> bool {
    rounds.iter().filter(|it| **it).count() * 2 > rounds.len()
}

fn observe(set_up: &SetUp) -> Result<Observations> {
    for _ in 0..SETTLING_SECONDS {
        if set_up.sees_work()? {
            break;
        }
    }
    let mut seen = Observations::default();
    for round in 0..ROUNDS {
        let is_working = set_up.sees_work()?;
        seen.work.push(is_working);
        let sidecars = set_up.replicas.iter().enumerate().filter_map(|(at, it)| Some((at, it.sidecar.as_ref()?)));
        let (mut pods, mut sources) = (Vec::new(), vec![(STORE.to_owned(), set_up.store_flags.clone())]);
        for (index, sidecar) in sidecars {
            let (Ok(metrics), Ok(status)) = (sidecar.metrics(), sidecar.status()) else { continue };
            let reasons = [&status["not_leading_reason"], &status["worker"]];
            seen.reasons.extend(reasons.into_iter().filter_map(Value::as_str).map(str::to_owned));
            pods.push((format!("web-{index}"), metrics));
            sources.push((format!("web-{index}"), vec![format!("--api=http://{}", sidecar.http())]));
        }
        seen.scrapes.add_round(&pods);
        for (source, flags) in sources.into_iter().filter(|_| round % STATUS_STRIDE == 0) {
            let mut status = support::bellwether();
            status.args(["status", "--require-leader", "--election=test", "--timeout=5s"]).args(flags);
            seen.status.entry(source).or_default().push(status.output()?.status.success() == is_working);
        }
    }
    Ok(seen)
}

/// Work needs one replica that passes. Without work, none may pass, unless the row says that a warning must do.
fn judge_check(set_up: &SetUp, row: &Row, is_working: bool) -> Result<Option<String>> {
    let reports: Vec<Value> = set_up.replicas.iter().map(check).collect::<Result<_>>()?;
    let mut passed = reports.iter().filter(|report| report["ok"] == true);
    if is_working {
        return Ok(passed.next().is_none().then(|| format!("check fails: {}", reports[0])));
    }
    let warns = |report: &Value| {
        let mut lines = report["checks"].as_array().into_iter().flatten();
        lines.any(|line| line["result"] == "warning" && line["check"] == "election")
    };
    let may_warn = row.limits.contains(&Limit::CheckOnlyWarns);
    let wrong = passed.find(|report| !(may_warn && warns(report)));
    Ok(wrong.map(|report| format!("check passes{}", if warns(report) { " with a warning" } else { "" })))
}

fn check(Replica { options, http, telemetry, .. }: &Replica) -> Result<Value> {
    let mut check = support::bellwether();
    check.envs(options.environment.clone());
    check.args(["check", "--output=json", "--election", &options.election, "--identity", &options.identity]);
    check.args([format!("--http={http}"), format!("--telemetry={telemetry}")]).args(&options.arguments);
    let output = check.args((!options.command.is_empty()).then_some("--")).args(&options.command).output()?;
    serde_json::from_slice(&output.stdout).with_context(|| format!("check has no report: {output:?}"))
}
