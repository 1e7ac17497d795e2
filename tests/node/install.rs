//! The life of a release: `helm install`, `helm test` and `helm uninstall`. `soak/ordinary_week` plays what
//! happens in between.

use std::net::SocketAddr;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::manual::uninstall;
use crate::requests::NodeClient;
use crate::scenario::{POLL_INTERVAL, Scenario};

/// One test for all steps, because an installation takes longer than each of them. Most other scenarios have an etcd.
#[test]
fn a_release_with_a_lease_passes_its_test_routes_to_its_leader_and_leaves_nothing_behind() -> Result<()> {
    let mut scenario = Scenario::begin("install with lock.kind=lease, then `helm test`")?.with_a_lease();
    let watching = scenario.watch(POLL_INTERVAL)?;
    let said = scenario.install(&["--set", "leaderPort.enabled=true"])?;
    ensure!(said.warnings().is_empty(), "{:?}", said.warnings());
    let leader = scenario.wait_for_leader(|_| true)?;
    let time = time_to_first_leader(&scenario, &leader)?;
    scenario.write_down(&format!("the first leader {:.1} s after the first sidecar's start", time.as_secs_f64()))?;
    scenario.helm_test()?;
    ensure!(scenario.judge(watching)?.takeovers.is_empty(), "the first leader has lost the lead");

    every_replica_behind_the_service_reaches_the_leader(&scenario)?;
    scenario.title = "uninstall";
    after_an_uninstall_nothing_is_left(&scenario)
}

/// The chart's demo application says on its page whether it leads.
fn every_replica_behind_the_service_reaches_the_leader(scenario: &Scenario) -> Result<()> {
    let ready = "-o=jsonpath={.items[?(@.ports[0].port==4042)].endpoints[?(@.conditions.ready==true)].addresses[0]}";
    let slices = ["get", "endpointslices", "-l", "kubernetes.io/service-name=demo-bellwether-leader", ready];
    let all_three = |addresses: &String| addresses.split(' ').count() == 3;
    let replicas = scenario.wait_for("three endpoints", || Ok(Some(scenario.kubectl(&slices)?).filter(all_three)))?;
    let mut clients = vec![NodeClient::of_the_service(scenario, "/")?];
    for address in replicas.split(' ') {
        clients.push(NodeClient::at(SocketAddr::new(address.parse()?, 4042), "/"));
    }
    for client in clients {
        let what = format!("the leader's page at {}", client.server);
        scenario.wait_for(&what, || Ok(client.get()?.filter(|page| page.text().contains(" leads, term "))))?;
    }
    Ok(())
}

fn after_an_uninstall_nothing_is_left(scenario: &Scenario) -> Result<()> {
    scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    // The job and the epoch of a lock leave a Lease each. The second election has the same name, and another Lease.
    for lease in ["demo-bellwether", "demo-bellwether-2"] {
        for command in [["once", "db_dump", "--every=24h"], ["lock", "import", "--epoch=1"]] {
            let mut bellwether = Command::new(support::program());
            bellwether.args(command).args(["--lock=lease", "--election=demo-bellwether", "--lease-name", lease]);
            bellwether.args(["--namespace", &scenario.namespace, "--kubeconfig"]).arg(scenario.kubeconfig());
            let output = bellwether.args(["--", "true"]).output()?;
            ensure!(output.status.success(), "{output:?}");
        }
    }
    // As StatefulSets leave them: that of the chart, and that of a database with the same `instance`.
    for name in ["bellwether", "postgresql"] {
        let labels = json!({"app.kubernetes.io/instance": "demo", "app.kubernetes.io/name": name});
        let claim = json!({
            "metadata": {"name": format!("data-{name}-0"), "labels": labels},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
        });
        let path = format!("/api/v1/namespaces/{}/persistentvolumeclaims", scenario.namespace);
        scenario.client().post(&path, &claim)?.ok()?;
    }
    let leases = scenario.kubectl(&["get", "leases", "--output=name"])?;
    let mut neighbours: Vec<_> = leases.lines().filter(|name| name.contains("/demo-bellwether-2.")).collect();
    ensure!(neighbours.len() == 2, "{leases}");
    neighbours.push("persistentvolumeclaim/data-postgresql-0");
    uninstall(scenario, &["stop", "uninstall", "leases", "volumes"], &neighbours)?;
    scenario.judge(watching)?;
    Ok(())
}

/// Without quotes, YAML reads the names of this release and its namespace as a boolean and a number.
#[test]
fn a_release_with_a_queue_hands_over_and_passes_its_own_test() -> Result<()> {
    let scenario = Scenario::begin_as("install with lock.kind=queue, then delete the leader", "no", "1234")?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    scenario.install(&["--set", "lock.kind=queue"])?;
    let leader = scenario.wait_for_leader(|_| true)?;
    watching.catch_up();
    scenario.helm_test()?;
    let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
    // The chart chooses the store with an argument, which `kubectl exec` does not pass on.
    let checked = scenario.kubectl(&["exec", name, "-c", "bellwether", "--", "/bellwether", "check"])?;
    ensure!(checked.contains("with --lock queue") && checked.contains("may label the pod"), "{checked}");
    scenario.kubectl(&["delete", "pod", name, "--wait=false"])?;
    scenario.wait_for_leader(|next| next["metadata"]["name"] != leader["metadata"]["name"])?;
    ensure!(scenario.judge(watching)?.takeovers.len() == 1);
    Ok(())
}

/// Kubernetes reports the start of a container in whole seconds, rounded down. So the result is up to a second too
/// long.
fn time_to_first_leader(scenario: &Scenario, leader: &Value) -> Result<SignedDuration> {
    let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
    let status =
        scenario.kubectl(&["exec", name, "-c", "bellwether", "--", "/bellwether", "status", "--output", "json"])?;
    let status: Value = serde_json::from_str(&status)?;
    let since: Timestamp = status["since"].as_str().with_context(|| status.to_string())?.parse()?;
    let starts = scenario.pods()?.into_iter().filter_map(|pod| {
        let containers = pod["status"]["initContainerStatuses"].as_array()?;
        let sidecar = containers.iter().find(|container| container["name"] == "bellwether")?;
        sidecar["state"]["running"]["startedAt"].as_str()?.parse::<Timestamp>().ok()
    });
    Ok(since.duration_since(starts.min().context("no sidecar is running")?))
}
