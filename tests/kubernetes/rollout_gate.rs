//! When `/readyz?gate=rollout` passes. tests/node has the rollouts themselves.

use anyhow::{Result, ensure};
use serde_json::json;
use support::etcd::{EtcdOptions, EtcdServer};
use support::{HttpClient, PATIENCE, SidecarOptions, wait_for};

use crate::fixture::{LONG_LEASE, PodFixture, SHORT_VALIDITY, pod_options};

const GATE: &str = "/readyz?gate=rollout";
const HASH: &str = "pod-template-hash";
const IS_HELD: &str = "this pod stays unready";

/// The ready pod `old` leads. It has the revision 1 in this label.
async fn with_old_leader(label: &str) -> Result<PodFixture> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.create(&pod_options("old").labelled(label, "1"))?;
    fixture.admin().write_conditions(&fixture.namespace, "old", true, true)?;
    fixture.start("old", |options| options)?;
    fixture.wait_until_settled()?;
    Ok(fixture)
}

fn start_without_etcd(
    fixture: &mut PodFixture,
    pod: &str,
    (label, revision): (&str, &str),
    change: impl FnOnce(SidecarOptions) -> SidecarOptions,
) -> Result<()> {
    fixture.create(&pod_options(pod).labelled(label, revision))?;
    fixture.proxy_to_etcd(pod)?.cut_and_refuse();
    fixture.start(pod, change)
}

/// The owner does not exist, so the garbage collector would delete the pod if it knew the API group.
fn set_owner(fixture: &PodFixture, pod: &str, kind: &str, name: &str) -> Result<()> {
    let owner = json!({"apiVersion": "unknown.example/v1", "kind": kind, "name": name, "uid": "1", "controller": true});
    let patch = json!({"metadata": {"ownerReferences": [owner]}});
    fixture.admin().merge_patch_pod(&fixture.namespace, pod, &patch).map(drop)
}

fn probe(fixture: &mut PodFixture, pod: &str, path: &str) -> Result<u16> {
    Ok(HttpClient::new(fixture.sidecar(pod)?.telemetry(), PATIENCE).get(path)?.status)
}

fn passes(fixture: &mut PodFixture, pod: &str) -> Result<()> {
    wait_for(&format!("the probe of {pod} passes"), || Ok(probe(fixture, pod, GATE)? == 200))
}

/// Returns the warning.
fn is_held(fixture: &mut PodFixture, pod: &str) -> Result<String> {
    assert_eq!(probe(fixture, pod, GATE)?, 503, "{pod}");
    fixture.sidecar(pod)?.wait_for_log(IS_HELD)
}

#[tokio::test]
async fn a_new_revision_is_ready_once_it_can_use_the_store_and_then_also_after_a_restart() -> Result<()> {
    let mut fixture = with_old_leader(HASH).await?;
    let state = tempfile::tempdir()?;
    // The gate must not wait for the application, whose health can depend on the pod's readiness.
    let flags = ["--state-dir", &state.path().to_string_lossy(), "--app-health", "tcp://127.0.0.1:1"];
    start_without_etcd(&mut fixture, "new", (HASH, "2"), |options| options.with(&flags))?;
    for pod in ["old", "new"] {
        set_owner(&fixture, pod, "StatefulSet", "web")?;
    }
    is_held(&mut fixture, "new")?;
    fixture.sidecar("new")?.wait_for_log("delete this pod")?;
    assert_eq!(probe(&mut fixture, "new", "/readyz")?, 200);
    assert_eq!(probe(&mut fixture, "new", "/readyz?gate=other")?, 400);
    fixture.proxy_to_etcd("new")?.heal();
    passes(&mut fixture, "new")?;

    fixture.proxy_to_etcd("new")?.cut_and_refuse();
    fixture.sidecar("new")?.kill9()?;
    fixture.sidecar("new")?.restart()?;
    passes(&mut fixture, "new")?;

    // A state folder on a persistent volume outlives its pod.
    fixture.sidecar("new")?.kill9()?;
    start_without_etcd(&mut fixture, "newer", (HASH, "3"), |options| options.with(&flags))?;
    set_owner(&fixture, "newer", "StatefulSet", "web")?;
    assert_eq!(probe(&mut fixture, "newer", GATE)?, 503);
    Ok(())
}

#[tokio::test]
async fn only_a_pod_that_replaces_a_ready_pod_needs_the_store() -> Result<()> {
    let label = "rollouts-pod-template-hash";
    let mut fixture = with_old_leader(label).await?;
    for (pod, revision) in [("new", "2"), ("scale-up", "1"), ("other-workload", "3")] {
        start_without_etcd(&mut fixture, pod, (label, revision), |options| options)?;
    }
    set_owner(&fixture, "other-workload", "ReplicaSet", "other-3")?;
    assert_eq!(probe(&mut fixture, "new", GATE)?, 503);
    passes(&mut fixture, "scale-up")?;
    passes(&mut fixture, "other-workload")
}

mod slow {
    use super::*;

    #[tokio::test]
    async fn endpoints_of_two_clusters_stop_a_rollout() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions { own_id: true, ..EtcdOptions::fast() }).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |mut options| {
            options.etcd_endpoints.push(other.endpoint());
            options
        })?;
        fixture.sidecar("new")?.wait_for_log("cluster")?;
        is_held(&mut fixture, "new").map(drop)
    }

    /// The test of the store passes, because the new pod may write.
    #[tokio::test]
    async fn a_blocked_replica_stops_a_rollout() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        other.put("/blocked", "maintenance", 0).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| {
            SidecarOptions { etcd_endpoints: vec![other.endpoint()], ..options }.with(&["--lock-key=/blocked"])
        })?;
        fixture.sidecar("new")?.wait_for_log("has no lease")?;
        assert!(is_held(&mut fixture, "new")?.contains("has no lease"));
        other.delete("/blocked").await?;
        passes(&mut fixture, "new")
    }

    #[tokio::test]
    async fn without_the_permission_to_list_pods_only_a_refused_lease_stops_a_rollout() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        fixture.grant("[]")?;
        start_without_etcd(&mut fixture, "lease", (HASH, "2"), |options| {
            SidecarOptions { etcd_endpoints: Vec::new(), ..options }.with(&["--lock", "lease"])
        })?;
        let warning = is_held(&mut fixture, "lease")?;
        ensure!(warning.contains("leases"), "{warning}");
        start_without_etcd(&mut fixture, "etcd", (HASH, "2"), |options| options)?;
        passes(&mut fixture, "etcd")?;
        fixture.sidecar("etcd")?.wait_for_log("cannot be listed")?;
        assert_eq!(probe(&mut fixture, "lease", GATE)?, 503);
        Ok(())
    }
}
