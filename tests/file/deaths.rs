//! A leader is killed or frozen.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use support::state_dir::{backdate, state};
use support::{Moment, Sidecar, SidecarOptions, wait_for};

use crate::fixture::{Election, LONG_LEASE};

/// Kills a leader right after an answer. Returns whether the next one led while that answer was valid.
fn overlaps_after_kill_9(change: impl Fn(SidecarOptions) -> SidecarOptions) -> Result<bool> {
    let election = Election::new()?;
    let (mut one, term) = Sidecar::start_leader(&change(election.candidate("one").with(&LONG_LEASE)))?;
    let two = Sidecar::start_standby(&change(election.candidate("two").with(&LONG_LEASE)), "one")?;
    let asked = Moment::now();
    let valid_for = one.leader()?.1["valid_for_ms"].as_u64().context("the answer has no validity")?;
    one.kill9()?;
    assert!(two.wait_until_leading()? > term);
    let overlaps = !asked.after(Duration::from_millis(valid_for)).passed();
    // The new leader removes it after its claim, and can lead before that.
    let signs = || anyhow::Ok(election.files()?.iter().filter(|name| name.contains(".alive")).count());
    wait_for("the file of the dead process is removed", || Ok(signs()? == 1))?;
    Ok(overlaps)
}

#[test]
fn after_kill_9_the_next_leads_when_the_last_answer_has_expired() -> Result<()> {
    assert!(!overlaps_after_kill_9(|options| options.with(&["--answer-validity", "2s"]))?);
    Ok(())
}

#[test]
#[cfg(feature = "sabotage")]
fn control_without_the_wait_the_next_leads_while_an_answer_is_valid() -> Result<()> {
    let long_answers = ["--answer-validity", "2m", "--drain-timeout", "2m"];
    assert!(overlaps_after_kill_9(|it| it.with(&long_answers).with_env("BELLWETHER_SABOTAGE", "no-wait-after-death"))?);
    Ok(())
}

#[test]
fn a_frozen_leader_keeps_the_lock_for_its_lease_and_no_longer() -> Result<()> {
    let election = Election::new()?;
    let began = Moment::now();
    let (mut one, term) =
        Sidecar::start_leader(&election.candidate("one").with(&["--lease-ttl", "4s", "--answer-validity", "10ms"]))?;
    one.freeze()?;
    let (_two, next) = Sidecar::start_leader(&election.candidate("two").with(&LONG_LEASE))?;
    assert!(next > term && began.after(Duration::from_secs(4)).passed());
    one.thaw()?;
    assert_eq!(one.leader()?.0, 503);
    one.wait_for(|_, body| body["name"] == "two" && body["term"] == next)?;
    Ok(())
}

#[test]
fn after_kill_9_the_next_waits_for_the_command_of_the_dead_sidecar() -> Result<()> {
    let election = Election::new()?;
    // Each command ignores SIGTERM, and notes its open files and whether the other one still runs.
    let script = r#"trap '' TERM; exec 9>"$0"; flock -n 9 && alone=alone || alone=overlap
        echo "$alone $(ls -l /proc/$$/fd)" >"$1.new"; mv "$1.new" "$1"; exec sleep 600"#;
    let candidate =
        |name: &str| {
            let options = election.candidate(name).with(&LONG_LEASE).with(&["--answer-validity", "10ms"]);
            options
                .with(&["--stop-timeout", "2s", "--state-dir", &election.path(&format!("state-{name}"))])
                .executing(&["sh", "-c", script, &election.path("running"), &election.path(name)])
        };
    let notes = |name: &str| -> Result<String> {
        wait_for("the command runs", || Ok(Path::new(&election.path(name)).exists()))?;
        Ok(fs::read_to_string(election.path(name))?)
    };
    let (mut one, _) = Sidecar::start_leader(&candidate("one"))?;
    let first = notes("one")?;
    assert!(!first.contains(".alive") && !first.contains("state-one"), "the command has inherited a lock: {first}");
    let mut two = Sidecar::start_standby(&candidate("two"), "one")?;
    one.kill9()?;
    assert!(notes("two")?.starts_with("alone"));
    two.kill9()?;
    let running = fs::File::open(election.path("running"))?;
    wait_for("the last command has ended", || Ok(running.try_lock().is_ok()))
}

#[test]
fn a_restarted_sidecar_resumes_its_term_but_not_that_of_a_lease() -> Result<()> {
    let election = Election::new()?;
    let folder = election.path("state");
    let (mut one, term) =
        Sidecar::start_leader(&election.candidate("one").with(&["--lease-ttl", "1m", "--state-dir", &folder]))?;
    let folder = Path::new(&folder);
    wait_for("the state is saved", || Ok(state(folder).is_some()))?;
    one.kill9()?;
    backdate(folder)?;
    one.restart()?;
    assert_eq!(one.wait_until_leading()?, term);

    one.kill9()?;
    backdate(folder)?;
    let mut saved = state(folder).context("the state is gone")?;
    assert_eq!((&saved["version"], &saved["store"]), (&3.into(), &"file".into()));
    saved["version"] = 2.into();
    saved.as_object_mut().context("the state is no object")?.remove("store");
    fs::write(folder.join("state.json"), saved.to_string())?;
    one.restart()?;
    one.wait_for_log("it is foreign")?;
    assert!(one.wait_until_leading()? > term);
    Ok(())
}
