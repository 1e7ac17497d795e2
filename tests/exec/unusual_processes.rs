//! Processes that are hard to see or to reap.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::libc::{RLIMIT_NOFILE, prlimit, rlim_t, rlimit};
use nix::unistd::Pid;
use support::process::{stat_of, write_program};
use support::{Moment, Sidecar, wait_for, wait_for_some, wait_until};

use crate::fixture::{TIMINGS, WorkFixture, guardian_of, is_there};
use crate::witness::SigtermBehaviour;

#[test]
fn the_end_of_a_command_is_noticed_even_if_sigchld_was_ignored_at_the_start() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let caller = fixture.store.path("caller");
    let bellwether = support::program();
    write_program(&caller, &format!("#!/bin/sh\nexec env --ignore-signal=CHLD {bellwether} \"$@\"\n"))?;
    let options = fixture.store.sidecar_of(&caller, "one").with(&TIMINGS);
    let pid = fixture.store.path("pid").display().to_string();
    let mut one = Sidecar::start(&options.executing(&["sh", "-c", &format!("echo $$ > {pid}; exit 7")]))?;
    let ended = one.wait_exit()?;
    ensure!(ended.code() == Some(7), "{ended}\n{}", one.log_tail());
    let pid: u32 = fixture.store.lines("pid")[0].parse()?;
    ensure!(!is_there(pid));
    Ok(())
}

/// Lets a process open files up to this number.
fn limit_open_files(pid: Pid, most: rlim_t) -> Result<()> {
    let limit = rlimit { rlim_cur: most, rlim_max: 64 };
    // SAFETY: the call only reads the limit, does not keep the pointer, and writes nothing to this process.
    #[expect(unsafe_code, reason = "nix sets limits of this process only")]
    let done = unsafe { prlimit(pid.as_raw(), RLIMIT_NOFILE, &raw const limit, std::ptr::null_mut()) };
    ensure!(done == 0, "prlimit: {}", std::io::Error::last_os_error());
    Ok(())
}

#[test]
fn a_guardian_without_a_process_list_kills_the_group_first_and_the_others_later() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let mut one = Sidecar::start(&fixture.with_witness("one", SigtermBehaviour::Ignores)?)?;
    let term = fixture.wait_for_witnesses("one", 0)?;
    let guardian = guardian_of(&one).context("there is no guardian")?;
    limit_open_files(guardian, 3)?;
    one.kill9()?;
    let alive = || -> Result<Vec<String>> {
        let lives = fixture.lives_of(term)?.into_iter();
        Ok(lives.filter(|life| is_there(life.pid)).map(|life| life.role).collect())
    };
    wait_for("the group is dead", || Ok(alive()?.len() < 2))?;
    let alive = alive()?;
    ensure!(alive == ["orphan"], "only the orphan, which has left the group, is still alive: {alive:?}");
    limit_open_files(guardian, 64)?;
    fixture.wait_for_the_end_of(term)?;
    Ok(())
}

/// A dead child that its parent has not reaped.
fn zombie_of(parent: u32) -> Result<Option<Pid>> {
    let pids = fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    Ok(pids.map(Pid::from_raw).find(|pid| stat_of(*pid) == Some(('Z', parent))))
}

#[test]
fn a_process_that_a_health_probe_leaves_in_another_session_is_reaped() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let probe = "exec:setsid sleep 0.1 & sleep 0.05";
    let options =
        fixture.options("one", &["sleep", "600"]).with(&["--app-health", probe, "--app-health-interval", "1s"]);
    let mut one = Sidecar::start(&options)?;
    // A process that stays dead for longer than bellwether's own children do.
    let zombie = wait_for_some("a dead orphan", || {
        let Some(zombie) = zombie_of(one.pid())? else { return Ok(None) };
        wait_until(Moment::now().after(Duration::from_millis(100)));
        Ok(fs::exists(format!("/proc/{zombie}"))?.then_some(zombie))
    })?;
    wait_for("the orphan is reaped", || Ok(!fs::exists(format!("/proc/{zombie}"))?))?;
    ensure!(one.exited()?.is_none());
    Ok(())
}
