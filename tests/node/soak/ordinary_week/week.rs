//! Plays the steps of a week, and checks each of them against the application's journal.

use std::fs;
use std::ops::RangeInclusive;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::route::Route;
use super::store::Store;
use crate::deputy::wait_for_deputy_among;
use crate::journal::{Journal, Run};
use crate::nodes::wait_for_usable_nodes;
use crate::scenario::{POLL_INTERVAL, Scenario};

const REPLICAS: usize = 3;
/// Seconds. The application works about ten times a second, so a shorter pause is its own.
const GAP_MIN: f64 = 0.3;
/// Seconds: the lease TTL, and five more for a new connection and the acquisition.
const RECOVERY_MAX: f64 = 20.0;

/// When a pod and the store are both up in a step. Bellwether cannot let anybody work before that.
#[derive(Clone, Copy)]
pub enum Up {
    Throughout,
    WithTheFirstNewPod,
    At(f64),
}

/// What a step has cost.
#[derive(Debug)]
pub struct Cost {
    step: &'static str,
    /// The seconds without work in which a pod and the store were up.
    recovery: f64,
    new_terms: usize,
}

impl Cost {
    pub fn is_within(&self, seconds: f64, new_terms: RangeInclusive<usize>) -> Result<()> {
        let is_within = self.recovery <= seconds && new_terms.contains(&self.new_terms);
        ensure!(is_within, "{} may cost {seconds} s and {new_terms:?} terms: {self:?}", self.step);
        Ok(())
    }
}

pub struct Week {
    pub scenario: Scenario,
    pub route: Route,
    pub store: Store,
    journal: Journal,
    steps: usize,
    /// Each step begins with the last work of the step before it, so that no gap lies between two steps.
    checked_until: f64,
    /// What the leader of this moment did afterwards counts for overlaps, but not as work, because its node is dead.
    pub node_died_at: Option<f64>,
}

impl Week {
    pub fn begin(title: &'static str, route: Route, store: fn(&Scenario) -> Result<Store>) -> Result<Self> {
        let scenario = Scenario::begin(title)?.restricted()?.with_chart(route.chart());
        wait_for_usable_nodes(&scenario)?;
        let (store, journal) = (store(&scenario)?, Journal::create(&scenario)?);
        Ok(Self { scenario, route, store, journal, steps: 0, checked_until: Journal::now()?, node_died_at: None })
    }

    /// A file with the README's values, and the argument that names it.
    fn values(&self) -> Result<(NamedTempFile, String)> {
        let file = NamedTempFile::new()?;
        fs::write(&file, self.route.values(self.store.values()?)?.to_string())?;
        let argument = format!("--values={}", file.path().display());
        Ok((file, argument))
    }

    /// `helm template` and `kubectl apply`.
    pub fn apply_rendered(&self, change: &str) -> Result<()> {
        let (_file, values) = self.values()?;
        self.scenario.apply_rendered(&self.route.chart(), &[values, change.to_owned()])
    }

    /// Installs the README's values, and runs the checklist's two checks.
    pub fn install(&self, changes: &[&str]) -> Result<Up> {
        let (_file, values) = self.values()?;
        let chart = self.route.chart();
        self.scenario.install_chart(&chart.to_string_lossy(), &[&[values.as_str()], changes].concat())?;
        self.scenario.helm_test()?;
        let leader = self.settle()?;
        let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
        self.scenario.kubectl(&["exec", name, "-c", "bellwether", "--", "/bellwether", "check"])?;
        Ok(Up::WithTheFirstNewPod)
    }

    /// Waits until all replicas are ready, the leader has a deputy, and only its pod has the label. Returns that pod.
    pub fn settle(&self) -> Result<Value> {
        let scenario = &self.scenario;
        scenario.kubectl(&["rollout", "status", "deployment/demo-bellwether", "--timeout=120s"])?;
        scenario.wait_for("the leader's label", || {
            let leader = wait_for_deputy_among(scenario, REPLICAS)?;
            let labelled = ["get", "pods", "-l", "bellwether.dev/role=leader", "-o=jsonpath={.items[*].metadata.name}"];
            Ok((leader["metadata"]["name"] == scenario.kubectl(&labelled)?).then_some(leader))
        })
    }

    pub fn wait_for_work(&self) -> Result<()> {
        let now = Journal::now()?;
        self.scenario.wait_for("work", || Ok(self.journal.times_of("works", now)?.pop().map(drop)))
    }

    /// Plays one step, waits until the release has recovered by itself, and adds a row to the list of times.
    pub fn step(&mut self, name: &'static str, step: impl FnOnce(&mut Self) -> Result<Up>) -> Result<Cost> {
        self.steps += 1;
        let played = self.watch(step).and_then(|up| self.measure(name, up));
        played.with_context(|| format!("{name}\n{}", self.scenario.describe().unwrap_or_default()))
    }

    fn watch(&mut self, step: impl FnOnce(&mut Self) -> Result<Up>) -> Result<Up> {
        let watching = self.scenario.watch(POLL_INTERVAL)?;
        let up = step(self)?;
        self.settle()?;
        self.wait_for_work()?;
        self.scenario.audit(watching)?;
        let restarts =
            self.scenario.kubectl(&["get", "pods", "-l", "bellwether.dev/election", "-o=jsonpath={..restartCount}"])?;
        ensure!(restarts.split(' ').all(|count| count == "0"), "a container has crashed");
        Ok(up)
    }

    fn measure(&mut self, name: &'static str, up: Up) -> Result<Cost> {
        let (began, runs) = (self.checked_until, self.journal.runs()?);
        let terms = runs.iter().map(term).collect::<Result<Vec<_>>>()?;
        ensure!(terms.is_sorted_by(|a, b| a < b), "two pods worked at once, or a term has not increased: {runs:#?}");
        let up = match up {
            Up::Throughout => began,
            Up::WithTheFirstNewPod => *self.journal.times_of("starts", began)?.first().context("no pod has started")?,
            Up::At(time) => time,
        };
        let mut work = self.journal.times_of("works", began)?;
        if let Some(died) = self.node_died_at.take() {
            let of_dead_node = died..=runs.iter().rfind(|run| run.from <= died).context("nobody has worked")?.to;
            work.retain(|time| !of_dead_node.contains(time));
        }
        work.insert(0, began);
        self.checked_until = work[work.len() - 1];
        let (total, recovery) = (time_without_work(&work, began), time_without_work(&work, up));
        let new_terms = runs.iter().filter(|run| run.from > began).count();
        self.scenario.write_down(&format!(
            "{:2}. {name:<38} no work for {total:5.1} s, {recovery:4.1} s of it with a pod and the store up; new terms: {new_terms}",
            self.steps
        ))?;
        ensure!(recovery <= RECOVERY_MAX, "a pod and the store were up, but nobody worked for {recovery:.1} s");
        Ok(Cost { step: name, recovery, new_terms })
    }
}

fn term(run: &Run) -> Result<u64> {
    Ok(run.pod_and_term.split_once('/').context("a line has no term")?.1.parse()?)
}

/// The sum of the gaps between these times, as far as they lie after `from`.
fn time_without_work(work: &[f64], from: f64) -> f64 {
    let gaps = work.windows(2).filter(|pair| pair[1] - pair[0] >= GAP_MIN);
    gaps.fold(0.0, |sum, pair| sum + pair[1].max(from) - pair[0].max(from))
}
