//! The trial etcd of the chart, when its pod ends.

use std::fs;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::json;
use support::cluster::Cluster;

use crate::scenario::{POLL_INTERVAL, Scenario};

const LEASE: Duration = Duration::from_secs(8);

#[test]
fn trial_etcd_on_a_volume_survives_its_pod_and_the_election_recovers() -> Result<()> {
    let scenario = Scenario::begin("the trial etcd's pod is deleted, its store is on a volume")?;
    let class = scenario.namespace.clone();
    let path = Cluster::list_of_results()?.with_file_name(&class);
    fs::create_dir(&path)?;
    let on_node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-1"]});
    let volume = json!({"metadata": {"name": class}, "spec": {
        "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": class, "local": {"path": path},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
    }});
    scenario.client().post("/api/v1/persistentvolumes", &volume)?.ok()?;
    let class = format!("etcd.trial.persistence.storageClassName={class}");
    let lease = format!("timings.leaseTtl={}s", LEASE.as_secs());
    scenario.install(&["--set", "etcd.trial.persistence.enabled=true", "--set", &class, "--set", &lease])?;
    scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    let etcd = "demo-bellwether-etcd-trial-0";
    let uid = || scenario.kubectl(&["get", "pod", etcd, "-o", "jsonpath={.metadata.uid}"]);
    let before = uid().context("cannot read the pod of the trial etcd")?;
    scenario.kubectl(&["delete", "pod", etcd])?;
    scenario.wait_for("another pod of etcd", || Ok(uid().ok().filter(|now| *now != before)))?;
    scenario.kubectl(&["wait", "--for=condition=Ready", "pod", etcd, "--timeout=120s"])?;
    // After this time, no sidecar leads because of a renewal from before the restart of etcd.
    thread::sleep(LEASE);
    scenario.wait_for_leader(|_| true)?;
    scenario.judge(watching)?;
    Ok(())
}
