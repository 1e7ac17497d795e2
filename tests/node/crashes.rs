//! Containers that are killed without a warning, as the kernel would do it.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::Wait;
use support::cluster::RunningProcess;
use support::state_dir::is_resumable;

use crate::rollouts::replace_all_pods;
use crate::scenario::{NODE_PATIENCE, POLL_INTERVAL, Scenario};

/// The restart must be complete before the lease expires, and a busy kubelet can need 20 s for it. A second kill would
/// not help: the kubelet pauses for longer before each further restart.
const LEASE: Duration = Duration::from_secs(90);
/// Where the chart mounts the state folder.
const STATE_DIR: &str = "run/bellwether-state";

/// One test for a release as a `StatefulSet`, because an installation takes longer than each step.
#[test]
fn a_stateful_set_survives_killed_containers_and_a_rolling_update() -> Result<()> {
    let mut scenario = Scenario::begin("kill -9 of the leader's application")?;
    let lease = format!("timings.leaseTtl={}s", LEASE.as_secs());
    let values = ["--set", "workload.kind=StatefulSet", "--set", &lease];
    scenario.install(&values)?;
    after_a_crash_of_the_application_somebody_leads_again(&scenario)?;
    scenario.title = "kill -9 of the leader's sidecar";
    a_killed_sidecar_comes_back_as_the_leader(&scenario)?;
    scenario.title = "rolling update of a StatefulSet";
    replace_all_pods(&scenario, "statefulset", &values)
}

fn after_a_crash_of_the_application_somebody_leads_again(scenario: &Scenario) -> Result<()> {
    let leader = scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    RunningProcess::of_container(&leader, "poller")?.signal(Signal::SIGKILL)?;
    let name = &leader["metadata"]["name"];
    scenario.wait_for("a restart", || Ok(restarts(&scenario.pod(name)?, "poller").filter(|count| *count > 0)))?;
    scenario.wait_for_leader(|_| true)?;
    scenario.judge(watching)?;
    Ok(())
}

fn a_killed_sidecar_comes_back_as_the_leader(scenario: &Scenario) -> Result<()> {
    let leader = scenario.wait_for_leader(|_| true)?;
    let sidecar = RunningProcess::of_container(&leader, "bellwether")?;
    // The next process resumes the term only if this one has renewed its lock for at least the TTL of the lease.
    let folder = sidecar.path(STATE_DIR);
    Wait::OFTEN
        .within(LEASE + NODE_PATIENCE)
        .until("the leader has run for longer than its lease", || Ok(is_resumable(&folder)))?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    sidecar.signal(Signal::SIGKILL)?;
    let name = &leader["metadata"]["name"];
    let before = restarts(&leader, "bellwether");
    scenario.wait_for("a restart", || Ok((restarts(&scenario.pod(name)?, "bellwether") > before).then_some(())))?;
    scenario.wait_for_leader(|_| true)?;
    let has_resumed = scenario.judge(watching)?.takeovers.is_empty();
    ensure!(has_resumed, "the killed sidecar has not resumed its term\n{}", scenario.describe()?);
    Ok(())
}

fn restarts(pod: &Value, container: &str) -> Option<u64> {
    let lists =
        ["containerStatuses", "initContainerStatuses"].into_iter().filter_map(|list| pod["status"][list].as_array());
    let status = lists.flatten().find(|status| status["name"] == container)?;
    status["restartCount"].as_u64()
}
