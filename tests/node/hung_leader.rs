//! An application that hangs, and has only a readiness probe. The kubelet restarts nothing.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::cluster::RunningProcess;

use crate::scenario::{POLL_INTERVAL, Scenario};

const VALUES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/hung-leader-values.yaml");
/// Only a leader that has been ready for a minute of its term hands over. Its sidecar learns late that the pod is ready.
const READY_TIME: Duration = Duration::from_secs(70);

#[test]
fn a_leader_whose_application_hangs_hands_over_to_a_ready_pod() -> Result<()> {
    let scenario = Scenario::begin("the leader's application hangs, and has only a readiness probe")?;
    scenario.install(&["--values", VALUES])?;
    let hung = scenario.wait_for_leader(|_| true)?;
    thread::sleep(READY_TIME);
    let watching = scenario.watch(POLL_INTERVAL)?;
    RunningProcess::of_container(&hung, "app")?.signal(Signal::SIGSTOP)?;
    let name = &hung["metadata"]["name"];
    scenario.wait_for_leader(|pod| pod["metadata"]["name"] != *name)?;
    scenario.wait_for_event("stopped leading because its pod is no longer ready")?;
    ensure!(scenario.pod(name)?["status"]["containerStatuses"][0]["restartCount"] == 0, "{}", scenario.describe()?);
    watching.catch_up();
    scenario.judge(watching).map(drop)
}
