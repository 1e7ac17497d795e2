//! Scrapes the sidecars as Prometheus would, and lets promtool evaluate the chart's rules on these samples.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use support::kubernetes::helm::chart;
use support::{HttpClient, Moment};
use tempfile::NamedTempFile;

/// Also the limit of one scrape. Much shorter than in a real Prometheus, so that short conditions show.
const INTERVAL: Duration = Duration::from_secs(1);
const TELEMETRY_PORT: u16 = 4041;

pub struct Scrapes {
    began: Moment,
    /// For each second, the value of each series.
    seconds: Vec<BTreeMap<String, String>>,
}

impl Scrapes {
    pub fn begin() -> Self {
        Self { began: Moment::now(), seconds: Vec::new() }
    }

    /// The second of the last scrape.
    pub const fn now(&self) -> usize {
        self.seconds.len().saturating_sub(1)
    }

    /// Scrapes these pods if that is due. A late scrape also counts for the seconds that it has missed.
    pub fn follow(&mut self, pods: &[Value]) -> Result<()> {
        let due = usize::try_from(Moment::now().since(self.began).as_secs())? + 1;
        if self.seconds.len() < due {
            self.seconds.resize(due, pods.iter().filter_map(scrape).flatten().collect());
        }
        Ok(())
    }

    /// The values of a metric in the last scrape.
    pub fn last(&self, metric: &str) -> Vec<&str> {
        let is_wanted = |series: &str| series.split('{').next() == Some(metric);
        let all = self.seconds.last().into_iter().flatten();
        all.filter(|(series, _)| is_wanted(series)).map(|(_, value)| value.as_str()).collect()
    }

    /// The value of an expression in this second, or 0 if it has none.
    pub fn query(&self, promtool: &Path, expression: &str, second: usize) -> Result<u64> {
        let names: BTreeSet<_> = self.seconds.iter().flat_map(BTreeMap::keys).collect();
        let series = |name: &String| {
            let values: Vec<_> = self.seconds.iter().map(|it| it.get(name).map_or("stale", String::as_str)).collect();
            json!({"series": name, "values": values.join(" ")})
        };
        let test = json!({
            "interval": "1s",
            "input_series": names.into_iter().map(series).collect::<Vec<_>>(),
            "promql_expr_test": [{"expr": expression, "eval_time": format!("{second}s"), "exp_samples": []}],
        });
        let (rules, file) = (chart().join("rules/bellwether.yaml"), NamedTempFile::new()?);
        fs::write(&file, json!({"rule_files": [rules], "evaluation_interval": "1s", "tests": [test]}).to_string())?;
        // promtool tells a value only in the message of a test that has expected another.
        let output = Command::new(promtool).args(["test", "rules"]).arg(file.path()).output()?;
        if output.status.success() {
            return Ok(0);
        }
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        let value = said.lines().find(|line| line.contains("got:")).and_then(|line| line.rsplit(' ').next());
        let value: f64 = value.with_context(|| said.clone())?.parse()?;
        Ok(value.to_string().parse()?)
    }
}

/// The series that the alert needs, with the labels that a `PodMonitor` adds. `None`: the scrape has failed.
fn scrape(pod: &Value) -> Option<Vec<(String, String)>> {
    let address = SocketAddr::new(pod["status"]["podIP"].as_str()?.parse().ok()?, TELEMETRY_PORT);
    let text = HttpClient::new(address, INTERVAL).get("/metrics").ok()?.text();
    let labels = format!("{{namespace={},pod={},", pod["metadata"]["namespace"], pod["metadata"]["name"]);
    let lines = text.lines().filter(|it| it.starts_with("bellwether_shards") || it.starts_with("bellwether_leading{"));
    let samples = lines.filter_map(|line| line.rsplit_once(' '));
    Some(samples.map(|(series, value)| (series.replacen('{', &labels, 1), value.to_owned())).collect())
}
