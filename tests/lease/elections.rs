//! Elections with one fault at most. The simulation plays the rules of the Lease, and `slow::faults` combines real faults.

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::kubernetes::{Content, LoggedRequest};
use support::replicas::Replicas;
use support::replicas::lease::{LONG, RULES};
use support::state_dir::backdate;
use support::{Wait, wait_for};

/// With these, a leader that cannot renew its lock stops leading after 4 s, but holds the lock for 90 s. So it keeps
/// its term, even if the machine is busy.
const SOON_IN_JEOPARDY: [&str; 8] =
    ["--lease-ttl", "90s", "--safety-margin", "86s", "--keepalive-interval", "1s", "--attempt-timeout", "1s"];

#[test]
fn a_leader_without_answers_is_in_jeopardy_and_then_resumes_its_term() -> Result<()> {
    let mut election = Replicas::on_a_lease(&SOON_IN_JEOPARDY)?;
    election.join_in_pod("web-0", &[])?;
    let before = election.wait_for("web-0", |status, _| status == 200)?;
    election.proxy("web-0")?.black_hole();
    let body = election.wait_for("web-0", |status, _| status == 503)?;
    ensure!(body["state"] == "jeopardy", "{body}");
    election.proxy("web-0")?.heal();
    let after = election.wait_for("web-0", |status, _| status == 200)?;
    ensure!(after["term"] == before["term"], "{before}, then {after}");
    Ok(())
}

#[test]
fn the_lease_names_the_leader_its_term_and_the_next_candidate() -> Result<()> {
    let mut election = Replicas::on_a_lease(&[])?;
    election.join_in_pod("web-0", &[])?;
    let leader = election.next_leader(None)?;
    election.join_in_pod("web-1", &["--pod-revision", "new"])?;
    let term = election.wait_for("web-1", |_, body| body["name"] == "web-0")?["term"].clone();
    let status = election.wait_for("web-0", |_, body| body["leading"] == true)?;
    ensure!(term == status["term"] && leader == "web-0");
    wait_for("web-1 is listed", || Ok(election.listed_standbys()? == ["web-1"]))?;
    let object = election.lease()?;
    let note = object["metadata"]["annotations"]["bellwether.dev/election"].as_str().unwrap_or_default();
    let note: Value = serde_json::from_str(note)?;
    let nonce = note["standbys"][0]["nonce"].as_str();
    ensure!(note["standbys"] == json!([{"identity": "web-1", "podRevision": "new", "nonce": nonce}]), "{note}");
    ensure!(note["term"]["term"] == term, "{note}");
    ensure!(object["spec"]["holderIdentity"].as_str().is_some_and(|holder| holder.starts_with("web-0_")));
    Ok(())
}

#[test]
fn a_leader_whose_lease_is_taken_or_deleted_stops_and_leads_only_in_a_new_term() -> Result<()> {
    // The test would time out if the sidecar waited for its own lease after the deletion.
    let mut election = Replicas::on_a_lease(&["--lease-ttl", "10m"])?;
    election.join_in_pod("web-0", &[])?;
    let first = election.sidecar("web-0")?.wait_until_leading()?;
    let taken = json!({"spec": {"holderIdentity": "somebody", "leaseDurationSeconds": 1}});
    election.admin().patch(&election.lease_path(), Content::MergePatch, &taken)?.ok()?;
    election.sidecar("web-0")?.wait_for_log("another client has overwritten the lock")?;
    let again = |before: u64| move |status, body: &Value| status == 200 && body["term"].as_u64() > Some(before);
    let second = election.wait_for("web-0", again(first))?["term"].as_u64().unwrap_or_default();
    election.admin().delete(&election.lease_path())?.ok()?;
    election.wait_for("web-0", again(second))?;
    election.judge()?;
    Ok(())
}

#[test]
fn an_observer_and_a_candidate_without_rights_write_nothing() -> Result<()> {
    let mut election = Replicas::on_a_lease(&[])?;
    election.join_in_pod("observer", &["--never-lead"])?;
    ensure!(election.admin().get(&election.lease_path())?.status == 404, "the Lease object must not exist");
    let status = election.sidecar("observer")?.status()?;
    ensure!(status["not_leading_reason"] == "never_leads" && status["store"] == "connected", "{status:#}");
    ensure!(status.get("etcd").is_none(), "{status:#}");
    Ok(())
}

#[test]
fn the_next_process_resumes_the_term() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().display().to_string();
    let mut election = Replicas::on_a_lease(&LONG)?;
    election.join_in_pod("web-0", &["--state-dir", &path])?;
    let before = election.wait_for("web-0", |status, _| status == 200)?;
    election.join_in_pod("web-1", &[])?;
    election.sidecar("web-0")?.kill9()?;
    backdate(folder.path())?;
    election.sidecar("web-0")?.restart()?;
    let after = election.wait_for("web-0", |status, _| status == 200)?;
    ensure!(before["term"] == after["term"], "{before} {after}");
    election.judge()?;
    Ok(())
}

#[test]
fn without_the_right_to_watch_the_lock_changes_hands_and_the_log_says_so_once() -> Result<()> {
    let mut election = Replicas::on_a_lease(&LONG)?;
    election.grant(&RULES.replace(" watch,", ""))?;
    election.join_in_pod("web-0", &["--answer-validity", "0s"])?;
    election.next_leader(None)?;
    election.join_in_pod("web-1", &[])?;
    let is_watch = |request: &&LoggedRequest| request.verb == "watch" && request.pod.as_deref() == Some("web-1");
    Wait::SELDOM
        .until("three watches are refused", || Ok(election.requests()?.iter().filter(is_watch).count() >= 3))?;
    election.sidecar("web-0")?.signal(Signal::SIGTERM)?;
    election.next_leader(Some("web-0"))?;
    let complaint = "noticed late, because a permission is missing";
    election.sidecar("web-1")?.wait_for_log(complaint)?;
    ensure!(election.times_logged("web-1", complaint)? == 1);
    election.judge()?;
    Ok(())
}
