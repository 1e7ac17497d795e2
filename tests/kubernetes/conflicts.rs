//! Another writer undoes the sidecar's changes, or the API server refuses them. The number of tries is limited, and the
//! log says what is wrong.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::amount::soak_round;
use support::{Moment, PATIENCE, figure, wait_for};

use crate::fixture::{LONG_LEASE, PodFixture, REPAIR_TIMEOUT, ROLE, SHORT_VALIDITY, TERM, pod_options};
use crate::gate::{Gate, GateAction, GateRequest, leader_behind_a_gate};

/// The pauses after the first repairs, if another writer undoes each of them. All later ones are as long as the last.
const REPAIR_PAUSES: [Duration; 4] =
    [Duration::from_millis(500), Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];

/// Gives a pod this role every 20 ms, until the result is dropped.
fn keep_labelling(fixture: &PodFixture, pod: &'static str, role: &'static str) -> Result<Sender<()>> {
    let (admin, namespace) = (fixture.admin().clone(), fixture.namespace.clone());
    let (writer, dropped) = channel();
    thread::Builder::new().name("another writer".to_owned()).spawn(move || {
        while dropped.recv_timeout(Duration::from_millis(20)) == Err(RecvTimeoutError::Timeout) {
            admin.merge_patch_pod(&namespace, pod, &json!({"metadata": {"labels": {ROLE: role}}})).ok();
        }
    })?;
    Ok(writer)
}

const CONFLICT_MESSAGE: &str = "another client keeps changing the labels";

#[tokio::test]
async fn repeated_relabelling_of_another_pod_causes_backoff_and_one_log_line() -> Result<()> {
    let mut fixture = PodFixture::settled_with(&["web-0"]).await?;
    fixture.admin().create_pod(&fixture.namespace, &pod_options("impostor"))?;
    let begin = Moment::now();
    let other_writer = keep_labelling(&fixture, "impostor", "leader")?;
    fixture.sidecar("web-0")?.wait_for_log(CONFLICT_MESSAGE)?;
    let removals = || {
        let changes = fixture.timeline.label_changes(ROLE);
        changes.iter().filter(|it| it.pod == "impostor" && it.to.is_none()).count()
    };
    let seen = removals();
    let took = Moment::now().since(begin);
    figure("label removals until the conflict is logged", format_args!("{seen} in {took:?}"));
    let pauses: Duration = REPAIR_PAUSES.iter().sum();
    ensure!(took >= pauses, "the fifth repair came after {took:?}");
    // A late machine leaves time for further repairs. One repair may remove the label twice.
    let more = took.saturating_sub(pauses).as_secs() / REPAIR_PAUSES[3].as_secs();
    ensure!(seen as u64 <= 6 + more, "the label was removed {seen} times in {took:?}");
    if soak_round()?.is_some() {
        // The next repair, 4 s later, is not logged.
        wait_for("another repair", || Ok(removals() > seen))?;
    }
    // The last repair was just before this, so the labels may have been right for a moment.
    fixture.wait_until_synced("web-0", false)?;
    ensure!(fixture.times_logged("web-0", CONFLICT_MESSAGE)? == 1);
    ensure!(
        fixture.times_logged("web-0", "another client had changed this pod's label")? == 0,
        "the log reports a change of this pod, but the other pod was changed"
    );
    drop(other_writer);
    fixture.wait_for_pod("impostor", REPAIR_TIMEOUT, |pod| pod.label(ROLE).is_none())?;
    fixture.wait_until_synced("web-0", true)
}

#[tokio::test]
async fn another_pod_with_the_label_and_a_higher_term_is_logged_while_it_exists() -> Result<()> {
    let mut fixture = PodFixture::settled_with(&["web-0"]).await?;
    fixture.wait_until_synced("web-0", true)?;
    let high = pod_options("impostor").labelled(ROLE, "leader").annotated(TERM, "0/9000000000000000000");
    let before = fixture.admin().create_pod(&fixture.namespace, &high)?;
    fixture.wait_until_synced("web-0", false)?;
    fixture.sidecar("web-0")?.wait_for_log("has seen a higher term")?;
    // The metric stays 0, also when another change makes the sidecar look again.
    fixture.annotate("web-0", "test/poke", Some("one"))?;
    let edited = fixture.label("web-0", ROLE, None)?.revision;
    fixture.wait_for_pod("web-0", PATIENCE, |pod| pod.revision > edited && pod.label(ROLE) == Some("leader"))?;
    fixture.wait_until_synced("web-0", false)?;
    ensure!(fixture.pod("impostor")? == before, "the sidecar changed a pod that it must not change");
    fixture.label("impostor", ROLE, None)?;
    fixture.wait_until_synced("web-0", true)
}

/// How many patches the server refuses with each status.
const REFUSED_PATCHES: usize = 6;
/// The maximum number of connections: one for each watch that ends in this time, and one for calls.
const CONNECTIONS_MAX: usize = 4;

#[tokio::test]
async fn a_server_that_refuses_patches_gets_few_requests_on_few_connections() -> Result<()> {
    let (mut fixture, gate) = leader_behind_a_gate().await?;
    // The pauses are at least 50, 100, 200 and 400 ms. The next one is 800 ms, or 500 ms after a failure that usually ends
    // by itself. Such a patch may have been applied, so the sidecar reads the pod before it sends the next one.
    for (code, name, pauses, requests_each) in [(429, "throttled", 1550, 1), (500, "unavailable", 1250, 2)] {
        gate.set_rule(move |asked| if asked.patches("web-0") { GateAction::Refuse(code) } else { GateAction::Pass });
        let connections = gate.connections();
        let begin = Moment::now();
        fixture.label("web-0", ROLE, None)?;
        let patches = || gate.asked_since(begin).iter().filter(|asked| asked.patches("web-0")).count();
        wait_for(&format!("{REFUSED_PATCHES} patches"), || Ok(patches() >= REFUSED_PATCHES))?;
        let took = Moment::now().since(begin);
        figure(&format!("{code}: {REFUSED_PATCHES} patches in"), format_args!("{took:?}"));
        ensure!(took >= Duration::from_millis(pauses), "{code}: {REFUSED_PATCHES} patches in {took:?}");
        fixture.wait_until_synced("web-0", false)?;
        let (asked, connections) = (gate.asked_since(begin), gate.connections() - connections);
        let patches = asked.iter().filter(|asked| asked.patches("web-0")).count();
        // In addition, two calls for each watch that ended.
        ensure!(asked.len() <= requests_each * patches + 8, "{code}: {asked:#?}");
        ensure!(connections <= CONNECTIONS_MAX, "{code}: {connections} connections");
        ensure!(fixture.errors("web-0", "patch", name)? > 0.0, "no error is counted as {name}");
        gate.pass_everything();
        fixture.wait_until_settled_within(REPAIR_TIMEOUT)?;
    }
    Ok(())
}

#[tokio::test]
async fn an_endless_conflict_is_logged_but_two_conflicts_are_not() -> Result<()> {
    let (mut fixture, gate) = leader_behind_a_gate().await?;
    let patches = AtomicUsize::new(0);
    gate.set_rule(move |asked| {
        let conflicts = asked.patches("web-0") && patches.fetch_add(1, Ordering::Relaxed) < 2;
        if conflicts { GateAction::Refuse(409) } else { GateAction::Pass }
    });
    fixture.label("web-0", ROLE, None)?;
    fixture.sidecar("web-0")?.wait_for_log("the label is restored")?;
    ensure!(fixture.errors("web-0", "patch", "conflict")? < 1.0);
    gate.set_rule(|asked| if asked.patches("web-0") { GateAction::Refuse(409) } else { GateAction::Pass });
    fixture.label("web-0", ROLE, None)?;
    fixture.sidecar("web-0")?.wait_for_log("another client keeps changing this pod")?;
    fixture.wait_until_synced("web-0", false)?;
    gate.pass_everything();
    fixture.wait_until_settled_within(REPAIR_TIMEOUT).map(drop)
}

#[tokio::test]
async fn a_refused_event_does_not_delay_the_next() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    let became = |asked: &GateRequest| asked.body["note"].as_str().is_some_and(|note| note.contains("became leader"));
    let rule = move |asked: &GateRequest| if became(asked) { GateAction::Refuse(422) } else { GateAction::Pass };
    let gate = Gate::join(&mut fixture, "web-0", "", rule)?;
    fixture.wait_until_settled()?;
    fixture.resign("web-0")?;
    wait_for("the next event is there", || {
        let events = fixture.admin().events(&fixture.namespace)?;
        Ok(events.iter().any(|event| event.to_string().contains("stopped leading")))
    })?;
    // The only candidate leads again after it has resigned, which creates another event of this kind.
    let notes: Vec<_> =
        gate.asked().into_iter().filter(became).map(|asked| asked.body["metadata"]["name"].clone()).collect();
    let distinct: std::collections::BTreeSet<_> = notes.iter().map(Value::to_string).collect();
    ensure!(distinct.len() == notes.len(), "an event was sent twice: {notes:?}");
    Ok(())
}

#[tokio::test]
async fn the_pods_managed_fields_and_the_audit_log_name_the_writer() -> Result<()> {
    let fixture = PodFixture::settled_with(&["web-0"]).await?;
    let pod = fixture.admin().pod_object(&fixture.namespace, "web-0")?;
    let fields = pod["metadata"]["managedFields"].as_array().context("the pod has no managed fields")?;
    let ours = fields
        .iter()
        .find(|field| field["fieldsV1"].to_string().contains(ROLE))
        .context("the role label has no manager")?;
    ensure!(ours["manager"] == "bellwether", "{ours}");
    let log = std::fs::read_to_string(fixture.server().path("audit.log"))?;
    let entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let of_the_sidecar: Vec<_> =
        entries.filter(|entry| entry["objectRef"]["namespace"] == *fixture.namespace).collect();
    ensure!(!of_the_sidecar.is_empty());
    for entry in of_the_sidecar {
        let agent = entry["userAgent"].as_str().unwrap_or_default();
        ensure!(agent.starts_with("bellwether/"), "{agent}: {}", entry["requestURI"]);
    }
    Ok(())
}

mod soak {
    use super::*;

    #[tokio::test]
    async fn repeated_edits_of_its_own_pod_are_logged_while_they_last() -> Result<()> {
        let mut fixture = PodFixture::settled_with(&["web-0"]).await?;
        let other_writer = keep_labelling(&fixture, "web-0", "wrong")?;
        fixture.sidecar("web-0")?.wait_for_log(CONFLICT_MESSAGE)?;
        fixture.wait_until_synced("web-0", false)?;
        // The label is right for only 20 ms in 4 s.
        let looks = (0..20).map(|_| {
            thread::sleep(Duration::from_millis(50));
            fixture.sidecar("web-0")?.metric("bellwether_label_synced")
        });
        let wrong = looks.collect::<Result<Vec<_>>>()?.into_iter().filter(|synced| *synced == Some(0.0)).count();
        ensure!(wrong >= 15, "the metric was 0 in only {wrong} of 20 reads");
        drop(other_writer);
        fixture.wait_until_settled_within(REPAIR_TIMEOUT)?;
        fixture.wait_until_synced("web-0", true)
    }
}
