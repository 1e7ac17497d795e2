//! SIGTERM: the sidecar answers 503, and holds the lock until the application has ended.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::{Moment, figure, wait_for, wait_until};

use crate::fixture::HealthFixture;

/// How long the application takes to end: ten times as long as answers are valid.
const STOP_DURATION: Duration = Duration::from_secs(1);

fn wait_for_release(fixture: &HealthFixture) -> Result<()> {
    wait_for("the release", || fixture.store.is_held().map(|is_held| !is_held))
}

/// Stops a leader whose application continues for a while after SIGTERM. Returns whether the lock was held until the
/// application's end.
fn is_lock_held_until_application_ends(sabotage: Option<&str>) -> Result<bool> {
    let mut fixture = HealthFixture::new()?;
    fixture.start_application("old")?;
    fixture.join("old", &["--drain-timeout", "1h"], sabotage)?;
    let old = fixture.group.wait_for_lead_of("old", Moment::now())?;

    let told = Moment::now();
    fixture.group.sidecar("old")?.signal(Signal::SIGTERM)?;
    let no = fixture.group.wait_for_not_leading("old", told)?;
    figure("SIGTERM to 503", format_args!("{:?}", no.received.since(told)));
    let released_early = if sabotage.is_some() {
        // The application still runs.
        wait_for_release(&fixture).is_ok()
    } else {
        wait_until(told.after(STOP_DURATION));
        let (status, body) = fixture.group.sidecar("old")?.leader()?;
        ensure!((status, &body["state"]) == (503, &"standing_down".into()), "{status}: {body}");
        !fixture.store.is_held()?
    };
    let app_may_be_gone = Moment::now();
    fixture.end_application("old")?;
    wait_for_release(&fixture)?;
    if !released_early {
        figure("the application's end to the release", format_args!("{:?}", Moment::now().since(app_may_be_gone)));
    }
    let exit = fixture.group.sidecar("old")?.wait_exit()?;
    ensure!(exit.code() == Some(0), "{exit}");
    let audit = fixture.group.end()?;
    ensure!(audit.terms.len() == 1 && audit.terms[0].end_latest > old.sample.sent, "{audit}");
    Ok(!released_early)
}

#[test]
fn the_lock_is_held_until_the_application_has_ended() -> Result<()> {
    ensure!(is_lock_held_until_application_ends(None)?, "the lock was released before the application's end");
    Ok(())
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_waiting_for_the_application_the_lock_is_released_before_its_end() -> Result<()> {
    ensure!(
        !is_lock_held_until_application_ends(Some("no-app-wait"))?,
        "the lock was held until the application's end"
    );
    Ok(())
}
