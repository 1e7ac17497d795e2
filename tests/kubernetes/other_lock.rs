//! Pods of one election whose sidecars name different locks.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use support::kubernetes::Content;
use support::wait_for;

use crate::application::wait_for_reason;
use crate::fixture::{LONG_LEASE, PodFixture, SHORT_VALIDITY, pod_options};

const OTHER_LOCK: [&str; 2] = ["--lock-key", "/other"];
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Two pods without sidecars. `web-0` is the older one.
async fn two_pods() -> Result<PodFixture> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    ["web-0", "web-1"].into_iter().try_for_each(|pod| fixture.create(&pod_options(pod)))?;
    Ok(fixture)
}

fn lead(fixture: &mut PodFixture, pod: &str, arguments: &[&str]) -> Result<()> {
    fixture.start(pod, |options| options.with(arguments))?;
    fixture.wait_for(pod, |status, _| status == 200)?;
    fixture.wait_for_role(pod, Some("leader")).map(drop)
}

#[tokio::test]
async fn a_pod_with_another_lock_leads_only_when_the_older_pod_is_beyond_its_deadline() -> Result<()> {
    let mut fixture = two_pods().await?;
    fixture.start("web-0", |options| options)?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    fixture.start("web-1", |options| options.with(&OTHER_LOCK))?;
    ["web-0", "web-1"].into_iter().try_for_each(|pod| fixture.poll(pod, POLL_INTERVAL))?;
    wait_for_reason(&mut fixture, "web-1", "other_lock", "the pod web-0")?;
    fixture.stop("web-0")?;
    ensure!(fixture.times_logged("web-1", "leading:")? == 0, "it has led while the older pod was there");
    // No kubelet removes the pod, as on a lost node.
    fixture.admin().delete_pod_within(&fixture.namespace, "web-0", 1)?;
    fixture.wait_for("web-1", |status, _| status == 200)?;
    let audit = fixture.audit();
    ensure!(audit.overlaps.is_empty(), "{audit}");
    Ok(())
}

#[tokio::test]
async fn a_leader_that_outlives_its_deadline_stands_down_before_the_others_stop_counting_it() -> Result<()> {
    let mut fixture = two_pods().await?;
    lead(&mut fixture, "web-0", &[])?;
    fixture.start("web-1", |options| options.with(&OTHER_LOCK))?;
    wait_for_reason(&mut fixture, "web-1", "other_lock", "the pod web-0")?;
    ["web-0", "web-1"].into_iter().try_for_each(|pod| fixture.poll(pod, POLL_INTERVAL))?;
    fixture.admin().delete_pod_within(&fixture.namespace, "web-0", 1)?;
    fixture.wait_for("web-1", |status, _| status == 200)?;
    let audit = fixture.audit();
    ensure!(!audit.has_overlap_in_time(), "{audit}");
    Ok(())
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_check_both_pods_lead() -> Result<()> {
    let mut fixture = two_pods().await?;
    lead(&mut fixture, "web-0", &[])?;
    fixture.start("web-1", |options| options.with(&OTHER_LOCK).with_env("BELLWETHER_SABOTAGE", "no-lock-check"))?;
    ["web-1", "web-0"].into_iter().try_for_each(|pod| fixture.wait_for(pod, |status, _| status == 200).map(drop))
}

#[tokio::test]
async fn an_older_pod_that_starts_late_waits_for_the_leader_until_that_pod_has_ended() -> Result<()> {
    let mut fixture = two_pods().await?;
    lead(&mut fixture, "web-1", &OTHER_LOCK)?;
    fixture.start("web-0", |options| options)?;
    wait_for_reason(&mut fixture, "web-0", "other_lock", "the pod web-1")?;
    // An eviction by the kubelet leaves the pod with its labels.
    fixture.sidecar("web-1")?.signal(nix::sys::signal::Signal::SIGKILL)?;
    let status = format!("/api/v1/namespaces/{}/pods/web-1/status", fixture.namespace);
    fixture.admin().patch(&status, Content::MergePatch, &json!({"status": {"phase": "Failed"}}))?.ok()?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    wait_for("only web-0 has the leader's label", || {
        let leaders = fixture.admin().pods(&fixture.namespace, "bellwether.dev/role=leader")?;
        Ok(leaders.iter().map(|pod| pod.name.as_str()).eq(["web-0"]))
    })
}

#[tokio::test]
async fn if_the_first_check_was_missed_the_younger_of_two_leaders_stands_down() -> Result<()> {
    let mut fixture = two_pods().await?;
    lead(&mut fixture, "web-1", &OTHER_LOCK)?;
    fixture.proxy("web-0")?.cut_and_refuse();
    fixture.start("web-0", |options| options)?;
    let first = fixture.wait_for("web-0", |status, _| status == 200)?;
    fixture.proxy("web-0")?.heal();
    wait_for_reason(&mut fixture, "web-1", "other_lock", "the pod web-0")?;
    let (status, answer) = fixture.sidecar("web-0")?.leader()?;
    ensure!(status == 200 && answer["term"] == first["term"], "the older pod has lost its term: {answer}");
    Ok(())
}
