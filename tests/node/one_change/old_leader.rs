//! Rollouts while the old leader drains, is unready, has crashed or has lost its node.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::release::{Release, is_ready};
use super::stops_with;
use crate::rollouts::APPLICATION_POLL_INTERVAL;

/// Longer than any time after which a gate opens because no old pod leads, or none is ready.
const GATE_PATIENCE: Duration = Duration::from_secs(35);

pub fn without_surge() -> Value {
    json!({"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}})
}

pub fn prepare(title: &'static str, workload: &Value, replicas: u32) -> Result<Release> {
    let mut begins: Value = serde_norway::from_str(include_str!("old_leader.yaml"))?;
    (begins["workload"], begins["replicas"]) = (workload.clone(), json!(replicas));
    begins["podDisruptionBudget"] = json!({"enabled": false});
    Release::prepare(title, &begins)
}

fn run_in(release: &Release, pod: &Value, command: &str) -> Result<()> {
    let name = pod["metadata"]["name"].as_str().context("a pod has a name")?;
    release.scenario.kubectl(&["exec", name, "--container=app", "--", "sh", "-c", command]).map(drop)
}

pub fn let_drain(release: &Release, pod: &Value, seconds: u32) -> Result<()> {
    run_in(release, pod, &format!("echo {seconds} >/dev/shm/drain"))
}

pub fn make_unready(release: &Release, pod: &Value) -> Result<()> {
    run_in(release, pod, "rm /dev/shm/ready")?;
    let scenario = &release.scenario;
    scenario.wait_for("an unready pod", || Ok((!is_ready(&scenario.pod(&pod["metadata"]["name"])?)).then_some(())))
}

#[test]
fn the_only_new_pod_leads_while_the_old_application_still_drains() -> Result<()> {
    let release = prepare("one replica without a surge; the old application drains", &without_surge(), 1)?;
    let scenario = &release.scenario;
    release.completes(&[])?;
    let old = scenario.wait_for_leader(|_| true)?;
    let_drain(&release, &old, 600)?;
    let watching = scenario.watch(APPLICATION_POLL_INTERVAL)?;
    release.apply(&[("podAnnotations.revision", json!("next"))])?;
    scenario.wait_for_leader(|pod| pod["metadata"]["uid"] != old["metadata"]["uid"])?;
    let state = scenario.pod(&old["metadata"]["name"])?["status"]["containerStatuses"][0]["state"].take();
    ensure!(state["running"].is_object(), "the new pod has waited for the old one: {state}");
    scenario.judge(watching).map(drop)
}

#[test]
fn a_wrong_port_stops_the_rollout_although_the_old_leader_is_unready() -> Result<()> {
    let release = prepare("a wrong port beside an unready leader", &json!({}), 1)?;
    let scenario = &release.scenario;
    release.completes(&[])?;
    let old = scenario.wait_for_leader(|_| true)?;
    make_unready(&release, &old)?;
    stops_with(&release.roll_out(&[("etcd.endpoints", json!(["https://127.0.0.1:1"]))])?, "127.0.0.1:1")?;
    thread::sleep(GATE_PATIENCE);
    ensure!(!scenario.pods()?.iter().any(is_ready), "{}", scenario.describe()?);
    scenario.wait_for_leader(|pod| pod["metadata"]["uid"] == old["metadata"]["uid"]).map(drop)
}
