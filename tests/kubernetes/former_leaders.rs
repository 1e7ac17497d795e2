//! Former leaders: one whose patch arrives late, and one that does not know yet that it has lost the lock. Neither gets
//! its label back.

use anyhow::{Result, ensure};
use support::kubernetes::LoggedRequest;
use support::{PATIENCE, wait_for};

use crate::fixture::{LONG_LEASE, NO_VALIDITY, PodFixture, REPAIR_TIMEOUT, ROLE, SHORT_VALIDITY, TERM, pod_options};
use crate::gate::{Gate, hold_the_label};

/// `old` wins the lock, and is frozen while the patch that labels it is held. Its lease expires, and `new` leads and is
/// labelled. Followers carry no label here, so only the patch of `new` changes the pod of `old`.
async fn replace_leader_with_held_patch(sabotage: &str) -> Result<(PodFixture, Gate)> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &NO_VALIDITY, &["--label-follower="]]).await?;
    let gate = Gate::join(&mut fixture, "old", sabotage, hold_the_label)?;
    gate.wait_for_the_label()?;
    fixture.sidecar("old")?.freeze()?;
    fixture.join("new")?;
    fixture.expire_lease().await?;
    fixture.wait_for_role("new", Some("leader"))?;
    fixture.wait_for_pod("old", PATIENCE, |pod| pod.annotation(TERM).is_some())?;
    Ok((fixture, gate))
}

/// The groups of pods that have carried the leader's label.
fn carriers(fixture: &PodFixture) -> Vec<Vec<String>> {
    let carriers = fixture.timeline.carriers(ROLE, "leader").into_iter().map(|(_, pods)| pods);
    carriers.filter(|pods| !pods.is_empty()).collect()
}

/// The patches with which a pod labelled itself the leader.
fn patches_to_lead(fixture: &PodFixture, pod: &str) -> Result<Vec<LoggedRequest>> {
    let mut requests = fixture.requests()?;
    requests.retain(|it| {
        it.verb == "patch"
            && it.pod.as_deref() == Some(pod)
            && it.name == pod
            && it.body["metadata"]["labels"][ROLE] == "leader"
    });
    Ok(requests)
}

#[tokio::test]
async fn a_patch_of_an_old_leader_that_arrives_late_is_refused_with_409() -> Result<()> {
    let (mut fixture, gate) = replace_leader_with_held_patch("").await?;
    let late = gate.deliver_the_label()?;
    ensure!(late.iter().all(|code| *code == 409), "{late:?}");
    fixture.sidecar("old")?.thaw()?;
    fixture.wait_for("old", |_, body| body["state"] == "standby")?;
    fixture.timeline.catch_up()?;
    ensure!(carriers(&fixture) == [["new"]], "{:?}", carriers(&fixture));
    Ok(())
}

#[tokio::test]
async fn control_without_resource_version_the_late_patch_of_an_old_leader_is_accepted() -> Result<()> {
    let (fixture, gate) = replace_leader_with_held_patch("no-resource-version").await?;
    let late = gate.deliver_the_label()?;
    ensure!(late.contains(&200), "the late patch was refused, although it had no resource version: {late:?}");
    fixture.timeline.catch_up()?;
    ensure!(carriers(&fixture).iter().any(|pods| *pods == ["new", "old"]), "{:?}", carriers(&fixture));
    // The current leader watches for other pods with the leader's label.
    fixture.wait_for_pod("old", REPAIR_TIMEOUT, |pod| pod.label(ROLE) != Some("leader")).map(drop)
}

/// An operator has revoked the lease of `old`. `old` is not notified, and believes for most of a minute that it
/// leads. `new` leads in a higher term.
async fn replace_leader_unnoticed(sabotage: &str) -> Result<PodFixture> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.join_without("old", sabotage)?;
    fixture.wait_for("old", |status, _| status == 200)?;
    fixture.join("new")?;
    fixture.wait_until_settled()?;
    fixture.proxy_to_etcd("old")?.black_hole();
    fixture.expire_lease().await?;
    fixture.wait_for("new", |status, _| status == 200)?;
    Ok(fixture)
}

#[tokio::test]
async fn a_former_leader_with_a_lower_term_never_gets_its_label_back() -> Result<()> {
    let mut fixture = replace_leader_unnoticed("").await?;
    fixture.wait_for_role("new", Some("leader"))?;
    let stripped = fixture.wait_for_role("old", None)?;
    ensure!(stripped.annotation(TERM) == fixture.pod("new")?.annotation(TERM), "{stripped:?}");
    fixture.sidecar("old")?.wait_for_log("has seen a higher term")?;
    ensure!(fixture.sidecar("old")?.leader()?.0 == 200, "the old leader no longer answers 200");
    fixture.wait_until_synced("old", false)?;
    // Each change of its pod makes `old` look again. It must not set the label, whatever has changed.
    let patches = patches_to_lead(&fixture, "old")?.len();
    for poke in ["one", "two", "three"] {
        fixture.annotate("old", "test/poke", Some(poke))?;
        fixture.label("old", ROLE, Some("follower"))?;
    }
    fixture.proxy_to_etcd("old")?.heal();
    ensure!(fixture.wait_until_settled()?.leader == "new");
    ensure!(patches_to_lead(&fixture, "old")?.len() == patches, "the old leader tried to set its label");
    let labelled = fixture.timeline.label_changes(ROLE).into_iter();
    let labelled: Vec<_> = labelled.filter(|it| it.pod == "old" && it.to.as_deref() == Some("leader")).collect();
    ensure!(labelled.len() == 1, "{labelled:?}");
    let told = fixture.times_logged("old", "has seen a higher term")?;
    ensure!(told == 1, "logged {told} times");
    Ok(())
}

#[tokio::test]
async fn control_without_the_term_check_a_former_leader_labels_itself_again() -> Result<()> {
    let fixture = replace_leader_unnoticed("no-term-check").await?;
    let again = || {
        let changes = fixture.timeline.label_changes(ROLE).into_iter();
        changes.filter(|it| it.pod == "old" && it.to.as_deref() == Some("leader")).count() > 1
    };
    wait_for("the old leader sets its label, because the check of terms is off", || Ok(again()))
}

#[tokio::test]
async fn a_higher_term_written_by_hand_prevents_the_label_but_not_the_lead() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.create(&pod_options("web-0").annotated(TERM, "0/9000000000000000000"))?;
    fixture.start("web-0", |options| options)?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    let line = fixture.sidecar("web-0")?.wait_for_log("has seen a higher term")?;
    ensure!(line.contains("kubectl annotate pod web-0 bellwether.dev/term-"), "{line}");
    ensure!(fixture.pod("web-0")?.label(ROLE) != Some("leader"));
    fixture.wait_until_synced("web-0", false)?;
    fixture.annotate("web-0", TERM, None)?;
    ensure!(fixture.wait_until_settled_within(REPAIR_TIMEOUT)?.leader == "web-0");
    fixture.wait_until_synced("web-0", true)
}
