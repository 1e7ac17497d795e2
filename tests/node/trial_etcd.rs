//! The trial etcd as the tutorial installs it, when its node is drained.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::nodes::{local_volume, with_node_drained};
use crate::scenario::{POLL_INTERVAL, Scenario};
use crate::watching::leader;

const LEASE: Duration = Duration::from_secs(8);
const ETCD: &str = "demo-bellwether-etcd-trial-0";

/// Creates an empty volume for the trial etcd's claim, which these nodes can mount.
pub fn provide_volume(scenario: &Scenario, nodes: &[&str]) -> Result<()> {
    local_volume(scenario, &format!("data-{ETCD}"), nodes).map(drop)
}

fn install_as_in_the_tutorial(scenario: &Scenario) -> Result<()> {
    let page = include_str!("../../docs/tutorial-kubernetes.md");
    let install = page.lines().find(|line| line.starts_with("helm install "));
    let install = install.context("the tutorial installs nothing")?;
    scenario.shell(&format!("{install} --set timings.leaseTtl={}s", LEASE.as_secs()))?;
    scenario.wait_for_leader(|_| true).map(drop)
}

fn wait_for_recovery(scenario: &Scenario) -> Result<()> {
    scenario.wait_for("another pod of etcd", || Ok(scenario.kubectl(&["get", "pod", ETCD]).ok()))?;
    scenario.kubectl(&["wait", "--for=condition=Ready", "pod", ETCD, "--timeout=120s"])?;
    // After this time, no sidecar leads because of a renewal from before the restart of etcd.
    thread::sleep(LEASE);
    scenario.wait_for_leader(|_| true).map(drop)
}

/// One test for two releases, because a drain needs the nodes for itself.
#[test]
fn after_a_drain_the_election_recovers_when_etcd_has_moved_with_its_volume_or_its_node_is_back() -> Result<()> {
    let moving = Scenario::begin("the trial etcd's node is drained; its volume can move")?;
    provide_volume(&moving, &["node-1", "node-2"])?;
    install_as_in_the_tutorial(&moving)?;
    let node = moving.kubectl(&["get", "pod", ETCD, "-o", "jsonpath={.spec.nodeName}"])?;
    let tied = Scenario::begin("the trial etcd's node is drained; its volume cannot move")?;
    provide_volume(&tied, &[&node])?;
    install_as_in_the_tutorial(&tied)?;

    let (of_moving, of_tied) = (moving.watch(POLL_INTERVAL)?, tied.watch(POLL_INTERVAL)?);
    with_node_drained(&moving, &node, || {
        wait_for_recovery(&moving)?;
        tied.wait_for("no leader", || Ok(leader(tied.client(), &tied.namespace)?.is_none().then_some(())))
    })?;
    wait_for_recovery(&tied)?;
    moving.judge(of_moving)?;
    tied.judge(of_tied).map(drop)
}
