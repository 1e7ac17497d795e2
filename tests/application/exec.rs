//! A health probe that is a command leaves no process behind.

use std::fs;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use support::process::stat_of;
use support::wait_for;

use crate::fixture::HealthFixture;

#[test]
fn a_health_command_and_its_child_end_with_the_sidecar() -> Result<()> {
    let mut fixture = HealthFixture::new()?;
    let file = fixture.store.path("pids");
    let command = format!("exec:trap '' TERM; sleep 600 & echo $! $$ >> {}; wait", file.display());
    let probes = ["--app-health", &command, "--app-health-interval", "1h", "--app-health-timeout", "1h"];
    fixture.group.join_as("probing", &fixture.group.options("probing").with(&probes))?;
    let pids = || fs::read_to_string(&file).unwrap_or_default();
    wait_for("the command runs", || Ok(!pids().is_empty()))?;

    // The sidecar does not lead, so it has nothing to wait for.
    let sidecar = fixture.group.sidecar("probing")?;
    sidecar.signal(Signal::SIGTERM)?;
    ensure!(sidecar.wait_exit()?.code() == Some(0));
    for pid in pids().split_whitespace() {
        let pid = Pid::from_raw(pid.parse()?);
        // A zombie counts as dead, whichever process must reap it.
        wait_for("the process has ended", || Ok(stat_of(pid).is_none_or(|(state, _)| state == 'Z')))?;
    }
    Ok(())
}
