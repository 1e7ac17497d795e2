//! A release of the manual's values for production, deployed as by Argo CD: rendered without the cluster, and applied.

use std::fs;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use support::Moment;
use support::kubernetes::helm::chart;
use tempfile::TempDir;

use super::stores::Stores;
use crate::document::Document;
use crate::rollouts::APPLICATION_POLL_INTERVAL;
use crate::scenario::Scenario;
use crate::watching::leader;

const APPLICATION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/one_change/values.yaml");
/// A pod that is starting can have warnings too. After two readiness probes, it would be ready.
const STOPPED_AFTER: Duration = Duration::from_secs(11);
/// Each look lists five kinds of objects, which would otherwise take more processor time than the rollout.
const LOOK_PAUSE: Duration = Duration::from_millis(700);

/// How a rollout has ended. A leader works in each case.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The chart or the API server has refused the values.
    Refused(String),
    /// All pods are new.
    Completed,
    /// An old pod leads, and these warnings say why.
    Stopped(String),
}

pub struct Release {
    pub scenario: Scenario,
    pub chart: PathBuf,
    stores: Stores,
    files: TempDir,
}

impl Release {
    /// Installs nothing yet. `begins` replaces some of the manual's values.
    pub fn prepare(title: &'static str, begins: &Value) -> Result<Self> {
        let scenario = Scenario::begin(title)?.with_monitoring_kinds()?;
        let (stores, files) = (Stores::start(&scenario)?, TempDir::new()?);
        let mut manual: Value = serde_norway::from_str(Document::read("kubernetes.md")?.example("values")?)?;
        manual["etcd"]["endpoints"] = json!(["$ETCD", "$ETCD_2", "$ETCD_3"]);
        let mut begins = begins.clone();
        if begins.get("etcd").is_some_and(Value::is_null) {
            for values in [&mut begins, &mut manual] {
                values.as_object_mut().context("the values are no mapping")?.remove("etcd");
            }
        }
        for (name, values) in [("manual", manual), ("begins", begins)] {
            fs::write(files.path().join(name), stores.fill_in(&values.to_string()))?;
        }
        Ok(Self { scenario, chart: chart(), stores, files })
    }

    pub fn install(title: &'static str, begins: &Value) -> Result<Self> {
        let release = Self::prepare(title, begins)?;
        release.completes(&[])?;
        Ok(release)
    }

    pub fn completes(&self, changes: &[(&str, Value)]) -> Result<()> {
        let outcome = self.roll_out(changes)?;
        ensure!(outcome == Outcome::Completed, "{changes:?}: {outcome:?}");
        Ok(())
    }

    /// Like [`roll_out`](Self::roll_out), and checks that two never lead, and that no fencing token falls.
    pub fn roll_out_safely(&self, changes: &[(&str, Value)]) -> Result<Outcome> {
        let watching = self.scenario.watch(APPLICATION_POLL_INTERVAL)?;
        let outcome = self.roll_out(changes)?;
        let audit = watching.end()?;
        ensure!(!audit.has_overlap_in_time(), "two have led: {audit}\n{}", self.scenario.describe()?);
        ensure!(audit.terms_not_growing.is_empty(), "a fencing token has fallen: {audit}");
        Ok(outcome)
    }

    /// Applies the first values with these changes, and waits for the outcome.
    pub fn roll_out(&self, changes: &[(&str, Value)]) -> Result<Outcome> {
        let (earlier, old_pods) = (self.warnings(&[])?, self.scenario.pods()?);
        if let Err(refusal) = self.apply(changes) {
            let text = refusal.to_string();
            let (_command, why) = text.split_once("Error").unwrap_or(("", &text));
            return Ok(Outcome::Refused(why.to_owned()));
        }
        let is_new = |uid: &Value| old_pods.iter().all(|pod| pod["metadata"]["uid"] != *uid);
        let mut stops_at = None;
        self.scenario.wait_for("a leader after a completed or a stopped rollout", || {
            thread::sleep(LOOK_PAUSE);
            let Some(leader) = leader(self.scenario.client(), &self.scenario.namespace)? else { return Ok(None) };
            let pods = self.scenario.pods()?;
            if self.is_complete(&pods)? {
                return Ok(self.has_service(&leader)?.then_some(Outcome::Completed));
            }
            let mut warnings = self.warnings(&earlier)?;
            warnings.retain(|it| is_new(&it["regarding"]["uid"]));
            let is_stuck = !pods.iter().any(|pod| is_new(&pod["metadata"]["uid"]) && is_ready(pod));
            let explains = |it: &Value| !it["note"].to_string().contains("Readiness probe failed: HTTP");
            if !is_stuck || !warnings.iter().any(explains) {
                stops_at = None;
                return Ok(None);
            }
            let has_stopped = stops_at.get_or_insert_with(|| Moment::now().after(STOPPED_AFTER)).passed();
            let notes =
                warnings.iter().filter(|it| explains(it)).map(|it| &it["note"]).chain(pods.iter().map(last_words));
            let notes: Vec<_> = notes.filter_map(Value::as_str).collect();
            Ok(has_stopped.then(|| Outcome::Stopped(notes.join(" | "))))
        })
    }

    pub fn apply(&self, changes: &[(&str, Value)]) -> Result<()> {
        let folder = self.files.path().display();
        let mut arguments = [format!("{folder}/manual"), APPLICATION.to_owned(), format!("{folder}/begins")]
            .map(|file| format!("--values={file}"))
            .to_vec();
        arguments
            .extend(changes.iter().map(|(name, value)| self.stores.fill_in(&format!("--set-json={name}={value}"))));
        self.scenario.apply_rendered(&self.chart, &arguments)
    }

    fn warnings(&self, except: &[Value]) -> Result<Vec<Value>> {
        let mut events = self.scenario.client().events(&self.scenario.namespace)?;
        let is_known = |event: &Value| except.iter().any(|it| it["metadata"]["uid"] == event["metadata"]["uid"]);
        events.retain(|event| event["type"] == "Warning" && !is_known(event));
        Ok(events)
    }

    fn objects(&self, group: &str, kind: &str) -> Result<Vec<Value>> {
        let path = format!("{group}/namespaces/{}/{kind}", self.scenario.namespace);
        let Value::Array(items) = self.scenario.client().get(&path)?.ok()?["items"].take() else {
            bail!("{path} is no list")
        };
        Ok(items)
    }

    fn is_complete(&self, pods: &[Value]) -> Result<bool> {
        let workloads = [self.objects("/apis/apps/v1", "deployments")?, self.objects("/apis/apps/v1", "statefulsets")?];
        Ok(workloads.iter().flatten().all(|workload| {
            let (status, replicas) = (&workload["status"], &workload["spec"]["replicas"]);
            let counts =
                [&status["replicas"], &status["updatedReplicas"], &status["readyReplicas"], &json!(pods.len())];
            status["observedGeneration"] == workload["metadata"]["generation"]
                && counts.iter().all(|it| *it == replicas)
        }))
    }

    /// Whether each Service selects this pod.
    fn has_service(&self, leader: &Value) -> Result<bool> {
        let services = self.objects("/api/v1", "services")?;
        let mut selectors = services.iter().filter_map(|it| it["spec"]["selector"].as_object()).flatten();
        Ok(selectors.all(|(key, value)| leader["metadata"]["labels"][key] == *value))
    }
}

pub fn is_ready(pod: &Value) -> bool {
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Kubernetes' event about a crash lacks the cause, which `kubectl describe pod` shows next to it.
fn last_words(pod: &Value) -> &Value {
    &pod["status"]["initContainerStatuses"][0]["lastState"]["terminated"]["message"]
}
