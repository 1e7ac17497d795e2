//! Runs the chart's alert rules over real scrapes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::json;
use support::tools;
use tempfile::NamedTempFile;

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/charts/bellwether/rules/bellwether.yaml");
/// The charts announce their election with this recording rule.
const EXPECTED: &str = r#"bellwether:election_expected:info{namespace="test",election="test"}"#;

/// The rules wait for minutes. So each round of scrapes counts as one minute, which is the longest interval that they support.
#[derive(Default)]
pub struct Scrapes(Vec<BTreeMap<String, String>>);

#[derive(Debug)]
pub struct Alert {
    pub name: String,
    pub is_critical: bool,
}

impl Scrapes {
    /// Adds the name and the metrics of each replica that responds, with the labels of a `PodMonitor`.
    pub fn add_round(&mut self, pods: &[(String, String)]) {
        let mut round = BTreeMap::from([(EXPECTED.to_owned(), "1".to_owned())]);
        for (pod, text) in pods {
            let samples =
                text.lines().filter(|line| line.starts_with("bellwether_")).filter_map(|line| line.rsplit_once(' '));
            let labels = format!(r#"{{namespace="test",pod="{pod}","#);
            round.extend(samples.map(|(series, value)| (series.replacen('{', &labels, 1), value.to_owned())));
        }
        self.0.push(round);
    }

    /// The alerts that have fired in the second half of the rounds.
    pub fn alerts(&self) -> Result<Vec<Alert>> {
        let names: BTreeSet<_> = self.0.iter().flat_map(BTreeMap::keys).collect();
        let series = |name: &String| {
            let values: Vec<_> = self.0.iter().map(|it| it.get(name).map_or("stale", String::as_str)).collect();
            json!({"series": name, "values": values.join(" ")})
        };
        let (last, half) = (self.0.len() - 1, self.0.len() / 2);
        let fired =
            format!(r#"count by (alertname, severity) (max_over_time(ALERTS{{alertstate="firing"}}[{half}m]))"#);
        let test = json!({
            "interval": "1m",
            "input_series": names.into_iter().map(series).collect::<Vec<_>>(),
            "promql_expr_test": [{"expr": fired, "eval_time": format!("{last}m"), "exp_samples": []}],
        });
        let file = NamedTempFile::new()?;
        fs::write(&file, json!({"rule_files": [RULES], "tests": [test]}).to_string())?;
        // promtool shows a result only in the message of a test that has expected another.
        let output = Command::new(tools::program("promtool")?).args(["test", "rules"]).arg(file.path()).output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        let alert = |labels: &str| {
            Some(Alert { name: labels.split_once('"')?.0.to_owned(), is_critical: labels.contains("\"critical\"") })
        };
        let alerts: Vec<_> = said.split("alertname=\"").skip(1).filter_map(alert).collect();
        ensure!(output.status.success() == alerts.is_empty(), "promtool: {said}");
        Ok(alerts)
    }
}
