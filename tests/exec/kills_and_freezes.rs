//! Faults of bellwether or its guardian. Afterwards, no process of the command is alive.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::state_dir::backdate;
use support::{Moment, Sidecar, figure, wait_for, wait_for_some, wait_until};

use crate::fixture::{EXPIRING, TIMINGS, WorkFixture, guardian_of, is_there, send};
use crate::witness::{SigtermBehaviour, WitnessLife, lives, overlaps};

/// A witness writes a line every 2 ms. In this time, one that is still alive has written some.
const SOME_LINES: Duration = Duration::from_millis(200);

/// A leader whose command runs with all its descendants, and a standby. The processes ignore SIGTERM.
fn leader_and_standby(
    fixture: &WorkFixture,
    timings: &[&str],
    sabotage: Option<&str>,
) -> Result<(Sidecar, Sidecar, u64)> {
    let join = |name: &str| {
        let mut options = fixture.with_timed_witness(timings, name, SigtermBehaviour::Ignores)?;
        if let Some(protection) = sabotage {
            options = options.with_env("BELLWETHER_SABOTAGE", protection);
        }
        Sidecar::start(&options)
    };
    let one = join("one")?;
    let term = fixture.wait_for_witnesses("one", 0)?;
    let two = join("two")?;
    two.wait_for(|_, body| body["state"] == "standby")?;
    Ok((one, two, term))
}

/// Waits until the command of this term is dead. With [`TIMINGS`], the end of the lease is minutes away: so the command
/// was ended because of `how`.
fn wait_until_dead(fixture: &WorkFixture, term: u64, struck: Moment, how: &str) -> Result<()> {
    let last = fixture.wait_for_the_end_of(term)?;
    figure(&format!("{how}: last sign of life after it"), format_args!("{:?}", last.since(struck)));
    Ok(())
}

#[test]
fn when_bellwether_is_killed_its_command_with_all_descendants_is_killed_long_before_the_lease_ends() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let (mut one, _two, term) = leader_and_standby(&fixture, &TIMINGS, None)?;
    let struck = Moment::now();
    one.kill9()?;
    wait_until_dead(&fixture, term, struck, "bellwether killed")
}

#[tokio::test]
async fn after_an_immediate_restart_bellwether_waits_for_the_previous_processes() -> Result<()> {
    let fixture = WorkFixture::on_etcd().await?;
    let state = fixture.store.path("state").display().to_string();
    let timings = ["--lease-ttl", "60s", "--keepalive-interval", "500ms", "--stop-timeout", "900ms"];
    let options = fixture.with_timed_witness(&timings, "one", SigtermBehaviour::Ignores)?;
    let options = options.with(&["--state-dir", &state]);
    let mut one = Sidecar::start(&options)?;
    let term = fixture.wait_for_witnesses("one", 0)?;
    // A renewal shows that the state is saved.
    wait_for_some("a renewal", || {
        let renewals = one.metric("bellwether_renewals_total{result=\"ok\"}")?;
        Ok(renewals.is_some_and(|renewals| renewals > 1.0).then_some(()))
    })?;
    let struck = Moment::now();
    one.kill9()?;
    backdate(Path::new(&state))?;
    one.restart()?;
    let commands = || -> Result<Vec<WitnessLife>> {
        let lives = fixture.lives_of(term)?;
        Ok(lives.into_iter().filter(|life| life.role == "command").collect())
    };
    wait_for("a second command in the same term", || Ok(commands()?.len() == 2))?;
    let [first, second] = &commands()?[..] else { anyhow::bail!("{:?}", commands()?) };
    figure(
        "bellwether killed and restarted: from one command to the next",
        format_args!("{:?}", second.first.since(struck)),
    );
    let before = fixture.lives_of(term)?.into_iter().filter(|life| life.first <= first.last);
    let last = before.map(|life| life.last).max().context("no command ran before the restart")?;
    ensure!(last < second.first, "both commands ran for {:?}", last.since(second.first));
    Ok(())
}

#[test]
fn when_the_guardian_is_killed_bellwether_kills_the_command_and_ends_with_the_reason() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let (mut one, _two, term) = leader_and_standby(&fixture, &TIMINGS, None)?;
    let guardian = guardian_of(&one).context("there is no guardian")?;
    let name = std::fs::read_to_string(format!("/proc/{guardian}/comm"))?;
    ensure!(name == "bw-guardian\n", "{name}: a kill by name must not end both bellwether and its guardian");
    let struck = Moment::now();
    send(guardian, Signal::SIGKILL)?;
    wait_until_dead(&fixture, term, struck, "guardian killed")?;
    ensure!(one.wait_exit()?.code() == Some(70), "{}", one.log_tail());
    ensure!(one.log_tail().contains("the guardian of the command was killed"), "{}", one.log_tail());
    fixture.wait_for_witnesses("two", term)?;
    fixture.check_no_overlaps()
}

#[test]
fn when_the_guardian_is_frozen_bellwether_still_kills() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let (mut one, _two, term) = leader_and_standby(&fixture, &TIMINGS, None)?;
    let guardian = guardian_of(&one).context("there is no guardian")?;
    send(guardian, Signal::SIGSTOP)?;
    let struck = Moment::now();
    one.signal(Signal::SIGTERM)?;
    wait_until_dead(&fixture, term, struck, "guardian frozen")?;
    ensure!(one.wait_exit()?.code() == Some(70), "{}", one.log_tail());
    ensure!(!is_there(guardian.as_raw().unsigned_abs()));
    fixture.wait_for_witnesses("two", term)?;
    fixture.check_no_overlaps()
}

/// Freezes the leader until another leads.
async fn freeze_leader(sabotage: Option<&str>) -> Result<(WorkFixture, u64, Moment)> {
    let fixture = WorkFixture::on_etcd().await?;
    let (mut one, _two, term) = leader_and_standby(&fixture, &EXPIRING, sabotage)?;
    let struck = Moment::now();
    one.freeze()?;
    fixture.wait_for_witnesses("two", term)?;
    if sabotage.is_none() {
        wait_until(Moment::now().after(SOME_LINES));
    } else {
        let overlap =
            || anyhow::Ok(overlaps(&lives(&fixture.book())?).into_iter().find(|(early, _)| early.term == term));
        wait_for_some("processes of different terms overlap", overlap)?;
    }
    let now = Moment::now();
    one.thaw()?;
    one.wait_for(|_, body| body["state"] == "standby")?;
    figure("bellwether frozen for", format_args!("{:?}", now.since(struck)));
    Ok((fixture, term, struck))
}

#[tokio::test]
async fn while_bellwether_is_frozen_its_command_is_dead_before_another_can_lead() -> Result<()> {
    let (fixture, term, struck) = freeze_leader(None).await?;
    wait_until_dead(&fixture, term, struck, "bellwether frozen")?;
    fixture.check_no_overlaps()
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_guardians_own_deadline_the_command_of_a_frozen_leader_lives_on() -> Result<()> {
    // This waits until the commands of both terms have been alive at once.
    freeze_leader(Some("no-guardian-deadline")).await.map(drop)
}
