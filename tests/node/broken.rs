//! A pod whose application cannot start is no candidate.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::PollOutcome;
use support::cluster::network_of;

use crate::scenario::{POLL_INTERVAL, Scenario};
use crate::watching::look_at;

/// Long enough for several attempts at the lock.
const OBSERVATION_TIME: Duration = Duration::from_secs(5);

#[test]
fn a_pod_whose_application_cannot_start_never_leads_even_without_the_api_server() -> Result<()> {
    let title = "one pod of three cannot start; the others are deleted, twice";
    let cut_off = |pod: &Value| {
        // 10.0.0.1 is the Service `kubernetes`, through which pods reach the API server.
        let rule = "add table ip cut\n\
            add chain ip cut out { type filter hook output priority 0; policy accept; }\n\
            add rule ip cut out ip daddr 10.0.0.1 drop\n";
        network_of(pod)?.context("the sidecar is not running")?.nft(rule)
    };
    ensure!(!leads_when_alone(title, &[], &[&|_| Ok(()), &cut_off])?);
    Ok(())
}

#[test]
fn control_without_the_container_check_a_broken_pod_leads() -> Result<()> {
    ensure!(leads_when_alone("the same, without appHealth", &["--set", "appHealth.target="], &[&|_| Ok(())])?);
    Ok(())
}

/// A change of a pod.
type Change<'a> = &'a dyn Fn(&Value) -> Result<()>;

/// Whether the broken pod leads while no other pod exists. The other pods are deleted after each of these changes of the
/// broken pod.
fn leads_when_alone(title: &'static str, values: &[&str], changes: &[Change<'_>]) -> Result<bool> {
    let scenario = Scenario::begin(title)?;
    // With this partition, the two other pods get the old template again after they are deleted.
    let strategy = "workload.strategy.rollingUpdate.partition=2";
    scenario.install(&[&["--set", "workload.kind=StatefulSet", "--set", strategy], values].concat())?;
    scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    let broken = break_one_pod(&scenario)?;
    // A pod that has not reached the store cannot lead, with or without the check.
    scenario.wait_for("a term in the broken pod's answer", || {
        Ok(look_at(&broken)?.filter(|it| matches!(it.outcome, PollOutcome::Answered(answer) if answer.term > 0)))
    })?;
    for change in changes {
        change(&broken)?;
        scenario.delete_pods(&["demo-bellwether-0", "demo-bellwether-1"])?;
        thread::sleep(OBSERVATION_TIME);
        scenario.wait_for_leader(|_| true)?;
        watching.catch_up();
    }
    let uid = broken["metadata"]["uid"].as_str().context("a pod has a uid")?;
    Ok(scenario.judge(watching)?.terms.iter().any(|seen| seen.leader.contains(uid)))
}

/// Starts a rolling update that stops at its first pod, because a Secret is missing.
fn break_one_pod(scenario: &Scenario) -> Result<Value> {
    let needs_a_secret = json!({"name": "poller", "envFrom": [{"secretRef": {"name": "missing"}}]});
    let patch = json!({"spec": {"template": {"spec": {"containers": [needs_a_secret]}}}});
    scenario.kubectl(&["patch", "statefulset", "demo-bellwether", "--patch", &patch.to_string()])?;
    scenario.wait_for("a pod that cannot start", || {
        let is_broken = |pod: &Value| {
            let state = &pod["status"]["containerStatuses"][0]["state"];
            state["waiting"]["reason"] == "CreateContainerConfigError"
        };
        Ok(scenario.pods()?.into_iter().find(is_broken))
    })
}
