//! `--app-health pod`: the conditions and the deletion of real pod objects reach the election. The simulation plays the
//! order of claims.

use anyhow::{Result, ensure};
use serde_json::json;
use support::wait_for;

use crate::application::{running, wait_for_reason};
use crate::fixture::{LONG_LEASE, PodFixture, RULES, SHORT_VALIDITY, pod_options};

const LEASE_RULE: &str =
    "{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update]}";

/// The first of these pods leads, and none is ready.
pub async fn election(lock: &str, health: &str, pods: &[&str]) -> Result<PodFixture> {
    let mut fixture =
        PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY, &["--lock", lock, "--app-health", health]]).await?;
    fixture.grant(&format!("[{LEASE_RULE}, {}", &RULES[1..]))?;
    for pod in pods {
        fixture.create(&pod_options(pod))?;
        fixture.admin().write_container_state(&fixture.namespace, pod, &running(), 0)?;
        fixture.start(pod, |mut options| {
            options.etcd_endpoints.retain(|_| lock == "etcd");
            options
        })?;
        // A pod that is deleted before its sidecar has read it is never a candidate.
        fixture.sidecar(pod)?.wait_for_log("the application is healthy")?;
        fixture.wait_for(pod, |_, body| body["name"] == pods[0])?;
    }
    Ok(fixture)
}

#[tokio::test]
async fn a_deleted_standby_leaves_the_line_and_a_deleted_leader_stops_at_its_deadline() -> Result<()> {
    let mut fixture = election("etcd", "pod", &["web-0", "web-1", "web-2"]).await?;
    fixture.admin().delete_pod_within(&fixture.namespace, "web-1", 3600)?;
    wait_for_reason(&mut fixture, "web-1", "pod_deleted", "being deleted")?;
    fixture.admin().delete_pod_within(&fixture.namespace, "web-0", 1)?;
    fixture.wait_for("web-2", |status, _| status == 200)?;
    ensure!(fixture.times_logged("web-1", "leading:")? == 0, "the pod that is being deleted has led");
    wait_for_reason(&mut fixture, "web-0", "pod_deleted", "being deleted")
}

#[tokio::test]
async fn control_with_prefer_ready_off_a_deleted_standby_leads() -> Result<()> {
    let mut fixture = election("etcd", "pod?prefer-ready=false", &["web-0", "web-1"]).await?;
    fixture.admin().delete_pod_within(&fixture.namespace, "web-1", 3600)?;
    // The sidecar gets this change after the deletion.
    fixture.admin().write_conditions(&fixture.namespace, "web-1", true, true)?;
    fixture.sidecar("web-1")?.wait_for_log("the pod is ready")?;
    fixture.terminate("web-0")?;
    fixture.wait_for("web-1", |status, _| status == 200).map(drop)
}

/// A leader waits for 15 s before it hands over because of its pod.
mod slow {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_leader_that_has_become_unready_hands_over_but_not_in_an_outage_or_with_prefer_ready_off() -> Result<()> {
        let pods = ["web-0", "web-1"];
        let mut staying =
            [election("etcd", "pod", &pods).await?, election("etcd", "pod?prefer-ready=false", &pods).await?];
        let mut moving = [election("etcd", "pod", &pods).await?, election("lease", "pod", &pods).await?];
        for fixture in staying.iter_mut().chain(&mut moving) {
            for pod in pods {
                fixture.admin().write_conditions(&fixture.namespace, pod, true, true)?;
                fixture.sidecar(pod)?.wait_for_log("the pod is ready")?;
            }
        }
        // Only a leader that has been ready for a minute of its term hands over.
        tokio::time::sleep(Duration::from_secs(61)).await;
        let hang = |fixture: &mut PodFixture| {
            fixture.admin().write_conditions(&fixture.namespace, "web-0", false, false)?;
            let leader = fixture.sidecar("web-0")?;
            wait_for("the leader is not ready", || Ok(leader.metric("bellwether_pod_ready")? == Some(0.0)))
        };
        staying.iter_mut().try_for_each(hang)?;
        staying[0].proxy("web-0")?.cut_and_refuse();
        for fixture in &mut moving {
            hang(fixture)?;
        }
        for fixture in &mut moving {
            fixture.wait_for("web-1", |status, _| status == 200)?;
            fixture.sidecar("web-0")?.wait_for_log("because its pod is no longer ready")?;
        }
        for fixture in &mut staying {
            ensure!(fixture.times_logged("web-0", "handing over")? == 0, "this leader was the first to be unready");
        }
        staying[0].proxy("web-0")?.heal();
        staying[0].wait_for("web-1", |status, _| status == 200).map(drop)
    }

    #[tokio::test]
    async fn a_sidecar_that_has_never_read_its_pod_leads_only_until_a_ready_pod_can() -> Result<()> {
        let mut fixture = election("etcd", "pod", &[]).await?;
        fixture.create(&pod_options("cut-off"))?;
        fixture.proxy("cut-off")?.cut_and_refuse();
        fixture.start("cut-off", |options| options)?;
        fixture.wait_for("cut-off", |status, _| status == 200)?;

        fixture.create(&pod_options("web-1"))?;
        fixture.admin().write_container_state(&fixture.namespace, "web-1", &running(), 0)?;
        fixture.admin().write_conditions(&fixture.namespace, "web-1", true, true)?;
        fixture.start("web-1", |options| options)?;
        fixture.wait_for("web-1", |status, _| status == 200)?;
        fixture.sidecar("cut-off")?.wait_for_log("because it has never been able to read its pod")?;
        fixture.wait_for_role("web-1", Some("leader")).map(drop)
    }

    #[tokio::test]
    async fn a_leader_whose_kubelet_is_silent_hands_over_to_the_ready_pod_in_etcd() -> Result<()> {
        hands_over_to_the_ready_pod("etcd").await
    }

    #[tokio::test]
    async fn a_leader_whose_kubelet_is_silent_hands_over_to_the_ready_pod_on_a_lease() -> Result<()> {
        hands_over_to_the_ready_pod("lease").await
    }

    async fn hands_over_to_the_ready_pod(lock: &str) -> Result<()> {
        let mut fixture = election(lock, "pod", &["web-0", "web-1", "web-2"]).await?;
        fixture.admin().write_conditions(&fixture.namespace, "web-0", true, false)?;
        fixture.admin().write_conditions(&fixture.namespace, "web-2", true, true)?;
        fixture.sidecar("web-0")?.wait_for_log("because its kubelet is silent")?;
        ensure!(fixture.times_logged("web-0", "handing over to web-2")? == 1, "it has named another pod");
        // The others leave the lock to web-2 only for a second, which a busy machine can miss.
        fixture.wait_for("web-2", |_, body| body["name"] == "web-2" || body["name"] == "web-1")?;
        for (pod, ready) in [("web-0", 0.0), ("web-2", 1.0)] {
            ensure!(fixture.sidecar(pod)?.metric("bellwether_pod_ready")? == Some(ready), "{pod}");
        }
        let sidecar = fixture.sidecar("web-2")?;
        wait_for("/status shows the pod that is not ready", || {
            let candidates = sidecar.status()?["candidates"].as_array().cloned().unwrap_or_default();
            Ok(candidates.iter().any(|it| it["identity"] == "web-1" && it["ready"] == json!(false)))
        })
    }
}
