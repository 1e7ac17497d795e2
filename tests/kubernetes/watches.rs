//! The repair of labels while a watch is refused or starts at a version that is too old, or while one pod cannot be
//! changed.

use std::sync::Mutex;

use anyhow::{Result, ensure};
use support::{Moment, wait_for};

use crate::fixture::{LONG_LEASE, PodFixture, REPAIR_TIMEOUT, ROLE, RULES, SHORT_VALIDITY};
use crate::gate::{Gate, GateAction, GateRequest, leader_behind_a_gate};
use crate::rights::wait_for_complaints;

/// Edits the role label of the leader's pod by hand and waits until it is repaired.
fn repaired(fixture: &PodFixture, edit: Option<&str>) -> Result<()> {
    let edited = fixture.label("web-0", ROLE, edit)?.revision;
    fixture
        .wait_for_pod("web-0", REPAIR_TIMEOUT, |pod| pod.revision > edited && pod.label(ROLE) == Some("leader"))
        .map(drop)
}

fn on_others(asked: &GateRequest) -> bool {
    asked.watches_by("labelSelector")
}

fn on_its_own(asked: &GateRequest) -> bool {
    asked.watches_by("fieldSelector")
}

#[tokio::test]
async fn without_the_right_to_watch_manual_edits_and_other_leaders_are_found_by_polling() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.grant(&RULES.replace("[get, list, watch, patch]", "[get, list, patch]"))?;
    fixture.join("web-0")?;
    fixture.wait_for_role("web-0", Some("leader"))?;
    fixture.sidecar("web-0")?.wait_for_log("a permission is missing")?;
    repaired(&fixture, None)?;
    fixture.false_leader_is_corrected("false-leader")?;
    wait_for_complaints(fixture.sidecar("web-0")?, "watch", 1)?;
    ensure!(
        fixture.sidecar("web-0")?.metric("bellwether_label_synced")? == Some(0.0),
        "the label counts as right, although edits are not reported"
    );
    fixture.grant(RULES)?;
    fixture.wait_until_synced("web-0", true)
}

#[tokio::test]
async fn a_version_too_old_to_watch_from_is_not_tried_again() -> Result<()> {
    let (fixture, gate) = leader_behind_a_gate().await?;
    for (which, impostor_name) in
        [(on_its_own as fn(&GateRequest) -> bool, "false-leader-0"), (on_others, "false-leader-1")]
    {
        // As after a compaction: the server no longer knows the version of the first list. Only a new list helps.
        let forgotten = Mutex::new(None);
        gate.set_rule(move |asked| {
            let Some(version) = asked.uri.split("resourceVersion=").nth(1).filter(|_| which(asked)) else {
                return GateAction::Pass;
            };
            let version = version.split('&').next().map(str::to_owned);
            let mut forgotten = forgotten.lock().expect("no thread panics while it holds this lock");
            if *forgotten.get_or_insert_with(|| version.clone()) == version {
                GateAction::Refuse(410)
            } else {
                GateAction::Pass
            }
        });
        let begin = Moment::now();
        ensure!(gate.end(which) > 0);
        wait_for("the server refuses the old version", || Ok(gate.asked_since(begin).iter().any(which)))?;
        repaired(&fixture, Some("follower"))?;
        fixture.false_leader_is_corrected(impostor_name)?;
        gate.pass_everything();
    }
    Ok(())
}

#[tokio::test]
async fn a_pod_that_cannot_be_changed_does_not_block_changes_of_others() -> Result<()> {
    for verdict in [GateAction::Refuse(409), GateAction::Refuse(500), GateAction::Hold] {
        let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
        // Its name is the first in the list, and it exists from the beginning.
        fixture.create_false_leader("a-stuck")?;
        let rule = move |asked: &GateRequest| if asked.patches("a-stuck") { verdict.clone() } else { GateAction::Pass };
        let gate = Gate::join(&mut fixture, "web-0", "", rule)?;
        fixture.wait_for_role("web-0", Some("leader"))?;
        wait_for("the sidecar patches the pod", || Ok(gate.asked().iter().any(|asked| asked.patches("a-stuck"))))?;
        fixture.wait_until_synced("web-0", false)?;
        for other in ["b-other", "c-other"] {
            fixture.false_leader_is_corrected(other)?;
        }
        // The leader also still repairs its own label.
        repaired(&fixture, None)?;
        gate.pass_everything();
        fixture.wait_for_pod("a-stuck", REPAIR_TIMEOUT, |pod| pod.label(ROLE).is_none())?;
        fixture.wait_until_synced("web-0", true)?;
    }
    Ok(())
}
