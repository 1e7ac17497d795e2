//! Pods on the network of their node.

use anyhow::{Context as _, Result, ensure};

use crate::scenario::{POLL_INTERVAL, Scenario};

#[test]
fn on_the_host_network_each_of_two_pods_gets_its_own_node() -> Result<()> {
    let scenario = Scenario::begin("two pods on their nodes' networks; the leader's is deleted")?;
    scenario.install(&["--set", "hostNetwork=true", "--set", "replicas=2"])?;
    let leader = scenario.wait_for_leader(|_| true)?;
    let nodes: Vec<_> = scenario.pods()?.iter().map(|pod| pod["spec"]["nodeName"].clone()).collect();
    ensure!(nodes.len() == 2 && nodes[0] != nodes[1], "{nodes:?}");
    let watching = scenario.watch(POLL_INTERVAL)?;
    let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
    scenario.kubectl(&["delete", "pod", name, "--wait=false"])?;
    scenario.wait_for_leader(|pod| pod["metadata"]["name"] != name)?;
    ensure!(scenario.judge(watching)?.takeovers.len() == 1);
    Ok(())
}
