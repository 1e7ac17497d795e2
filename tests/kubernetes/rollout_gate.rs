//! When `/readyz?gate=rollout` passes. tests/node has the rollouts themselves.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use support::etcd::{EtcdOptions, EtcdServer};
use support::kubernetes::PodOptions;
use support::{HttpClient, PATIENCE, SidecarOptions, wait_for};

use crate::fixture::{ACCOUNT, ELECTION, LONG_LEASE, PodFixture, SHORT_VALIDITY, pod_options};

const GATE: &str = "/readyz?gate=rollout";
pub const HASH: &str = "pod-template-hash";
const IS_HELD: &str = "this pod stays unready";

/// The ready pod `old` leads. It has the revision 1 in this label.
pub async fn with_old_leader(label: &str) -> Result<PodFixture> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.create(&pod_options("old").labelled(label, "1"))?;
    fixture.admin().write_conditions(&fixture.namespace, "old", true, true)?;
    fixture.start("old", |options| options)?;
    fixture.wait_until_settled()?;
    Ok(fixture)
}

/// The pod's template names this election.
pub fn renamed(election: &str) -> impl FnOnce(SidecarOptions) -> SidecarOptions {
    move |options| {
        SidecarOptions { election: election.to_owned(), ..options }.with_env("BELLWETHER_POD_ELECTION", election)
    }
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
pub fn set_owner(fixture: &PodFixture, pod: &str, kind: &str, name: &str) -> Result<()> {
    let owner = json!({"apiVersion": "unknown.example/v1", "kind": kind, "name": name, "uid": "1", "controller": true});
    let patch = json!({"metadata": {"ownerReferences": [owner]}});
    fixture.admin().merge_patch_pod(&fixture.namespace, pod, &patch).map(drop)
}

fn probe(fixture: &mut PodFixture, pod: &str, path: &str) -> Result<u16> {
    Ok(HttpClient::new(fixture.sidecar(pod)?.telemetry(), PATIENCE).get(path)?.status)
}

pub fn passes(fixture: &mut PodFixture, pod: &str) -> Result<()> {
    wait_for(&format!("the probe of {pod} passes"), || Ok(probe(fixture, pod, GATE)? == 200))
        .with_context(|| fixture.logs())
}

/// Returns the warning.
pub fn is_held(fixture: &mut PodFixture, pod: &str) -> Result<String> {
    assert_eq!(probe(fixture, pod, GATE)?, 503, "{pod}");
    fixture.sidecar(pod)?.wait_for_log(IS_HELD)
}

#[tokio::test]
async fn a_new_revision_is_ready_once_it_can_use_the_store_and_then_also_after_a_restart() -> Result<()> {
    let mut fixture = with_old_leader(HASH).await?;
    let state = tempfile::tempdir()?;
    // The gate must not wait for this kind of health, which can depend on the pod's readiness.
    let flags = ["--state-dir", &state.path().to_string_lossy(), "--app-health", "pod"];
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
    use support::check::Checked;
    use support::{Direction, Flow};

    use super::*;
    use crate::fixture::TERM;

    #[tokio::test]
    async fn a_probe_that_has_never_succeeded_stops_a_rollout_also_to_another_election() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("healthy");
        let health = ["--app-health", &format!("file:{}", file.display()), "--app-health-start-grace=31s"];
        fixture.create(&PodOptions::new("new", ACCOUNT).labelled(HASH, "2").labelled(ELECTION, "new"))?;
        for pod in ["old", "new"] {
            set_owner(&fixture, pod, "StatefulSet", "web")?;
        }
        fixture.start("new", |options| renamed("new")(options).with(&health))?;
        let warning = is_held(&mut fixture, "new")?;
        ensure!(warning.contains("longer than 31s to start"), "{warning}");
        fixture.sidecar("new")?.wait_for_log("delete this pod")?;
        std::fs::write(file, "")?;
        passes(&mut fixture, "new")
    }

    #[tokio::test]
    async fn a_lower_epoch_stops_a_rollout_and_does_not_lead_beside_the_old_pods() -> Result<()> {
        let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
        for (pod, revision, epoch) in [("old", "1", "--epoch=1"), ("new", "2", "--epoch=0")] {
            fixture.create(&pod_options(pod).labelled(HASH, revision))?;
            fixture.admin().write_conditions(&fixture.namespace, pod, true, true)?;
            fixture.start(pod, |options| options.with(&[epoch]))?;
            fixture.wait_for_role("old", Some("leader"))?;
        }
        ensure!(is_held(&mut fixture, "new")?.contains("--epoch 1"));
        fixture.resign("old")?;
        fixture.wait_for_role("old", Some("follower"))?;
        assert_eq!(probe(&mut fixture, "new", GATE)?, 503);
        ensure!(fixture.times_logged("new", "leading:")? == 0);

        fixture.create(&pod_options("moved").labelled(HASH, "3"))?;
        fixture.start("moved", |options| options.with(&["--lock-key=/other"]))?;
        ensure!(is_held(&mut fixture, "moved")?.contains("--epoch 1"));
        Ok(())
    }

    /// The old pods have no sidecar, so none of them ever has the leader's label.
    #[tokio::test]
    async fn a_wrong_setting_stops_the_rollout_that_adds_the_sidecar() -> Result<()> {
        let mut fixture = PodFixture::shared(&[]).await?;
        fixture.create(&PodOptions::new("old", ACCOUNT).labelled(HASH, "1"))?;
        fixture.admin().write_conditions(&fixture.namespace, "old", true, true)?;
        start_without_etcd(&mut fixture, "new", (HASH, "2"), renamed("test"))?;
        is_held(&mut fixture, "new").map(drop)
    }

    #[tokio::test]
    async fn a_later_outage_does_not_continue_a_stopped_rollout() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        start_without_etcd(&mut fixture, "new", (HASH, "2"), |options| options)?;
        is_held(&mut fixture, "new")?;
        fixture.sidecar("new")?.wait_for_log("has kept leading")?;
        fixture.resign("old")?;
        fixture.wait_for_role("old", Some("follower"))?;
        // The store is also the database of the application, which is then unready in all pods.
        fixture.admin().write_conditions(&fixture.namespace, "old", false, false)?;
        fixture.admin().write_container_state(&fixture.namespace, "new", &json!({"waiting": {}}), 0)?;
        // After 30 s without a leader, a pod opens its gate if the fault may be the store's.
        thread::sleep(Duration::from_secs(40));
        assert_eq!(probe(&mut fixture, "new", GATE)?, 503);
        fixture.admin().write_container_state(&fixture.namespace, "new", &json!({"running": {}}), 0)?;
        passes(&mut fixture, "new")
    }

    #[tokio::test]
    async fn an_old_leader_in_an_unready_pod_keeps_the_gate_closed() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let running = json!({"running": {"startedAt": "2020-01-01T00:00:00Z"}});
        fixture.admin().write_container_state(&fixture.namespace, "old", &running, 0)?;
        start_without_etcd(&mut fixture, "early", (HASH, "2"), |options| options)?;
        is_held(&mut fixture, "early")?;
        fixture.admin().write_conditions(&fixture.namespace, "old", false, false)?;
        start_without_etcd(&mut fixture, "late", (HASH, "2"), |options| options)?;
        is_held(&mut fixture, "late")?;
        // Longer than any time after which a gate opens because no old pod leads, or none is ready.
        thread::sleep(Duration::from_secs(45));
        for pod in ["early", "late"] {
            assert_eq!(probe(&mut fixture, pod, GATE)?, 503, "{pod}");
        }
        fixture.admin().delete_pod_within(&fixture.namespace, "old", 1)?;
        passes(&mut fixture, "late")
    }

    #[tokio::test]
    async fn a_member_that_has_formed_its_own_cluster_stops_no_rollout() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let stray = EtcdServer::start_with(EtcdOptions::fast()).await?;
        for _ in 0..20 {
            fixture.etcd.put("/counter", "value", 0).await?;
        }
        let term = format!("0/{}", fixture.etcd.revision().await?);
        fixture.create(&pod_options("old-standby").labelled(HASH, "1").annotated(TERM, &term))?;
        let etcd_endpoints = fixture.options_for_etcd("old")?.etcd_endpoints;
        fixture.start("old-standby", |options| SidecarOptions { etcd_endpoints, ..options })?;
        fixture.wait_for_role("old-standby", Some("follower"))?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        // The stray member is the first to respond.
        let members = ["old", "new"].map(|pod| fixture.proxy_to_etcd(pod));
        let mut etcd_endpoints = vec![stray.endpoint()];
        for member in members {
            let member = member?;
            member.set(Direction::ToClient, Flow::Delay(Duration::from_millis(30)));
            etcd_endpoints.push(format!("http://{}", member.address()));
        }
        let endpoints = format!("--etcd-endpoints={}", etcd_endpoints.join(","));
        let options = |options| SidecarOptions { etcd_endpoints: etcd_endpoints.clone(), ..options };
        fixture.start("new", options)?;
        passes(&mut fixture, "new")?;
        // This one compares the old term with the store's revision, which is lower in the stray member.
        fixture.create(&pod_options("other-lock").labelled(HASH, "3"))?;
        fixture.start("other-lock", |it| options(it).with(&["--lock-key=/other"]))?;
        passes(&mut fixture, "other-lock")?;
        ensure!(fixture.times_logged("new", IS_HELD)? + fixture.times_logged("other-lock", IS_HELD)? == 0);
        let flags = [&*endpoints, "--election=test", "--namespace", &fixture.namespace];
        Checked::run(&[&flags], 0)?.has("warning", "connection", &stray.endpoint())?;

        ["old-standby", "old"].into_iter().try_for_each(|pod| fixture.stop(pod))?;
        fixture.wait_for_role("new", Some("leader"))?;
        let job = "/once/report?every=1h&run=11111111-1111-4111-8111-111111111111";
        for path in ["/locks/report?owner=a", "/shards/queues?of=2&owner=a", job] {
            wait_for(path, || Ok(fixture.sidecar("new")?.request("POST", path, &[])?.status == 200))?;
        }
        ensure!(fixture.etcd.get(&format!("{}/once/report", fixture.lock_key())).await?.is_some());
        Ok(())
    }

    #[tokio::test]
    async fn endpoints_of_two_clusters_stop_a_rollout() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |mut options| {
            options.etcd_endpoints.push(other.endpoint());
            // Such a candidate has not joined yet when the gate decides.
            options.with(&["--app-health", "pod"])
        })?;
        ensure!(is_held(&mut fixture, "new")?.contains("cluster"));
        Ok(())
    }

    /// The test of the store passes, because the new pod may write.
    #[tokio::test]
    async fn a_blocked_replica_stops_a_rollout() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        other.put("/blocked", "maintenance", 0).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| {
            SidecarOptions { etcd_endpoints: vec![other.endpoint()], ..options }
                .with(&["--lock-key=/blocked", "--epoch=1"])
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
        assert_eq!(probe(&mut fixture, "etcd", GATE)?, 503, "an API server that is starting can refuse a list too");
        passes(&mut fixture, "etcd")?;
        fixture.sidecar("etcd")?.wait_for_log("cannot be listed")?;
        assert_eq!(probe(&mut fixture, "lease", GATE)?, 503);
        Ok(())
    }
}
