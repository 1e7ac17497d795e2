//! Graceful stops, signals, ends of the command, and exit codes.

use anyhow::{Result, ensure};
use bellwether_process::signals::ONE_STOP_WITHIN;
use nix::libc::SIGRTMIN;
use nix::sys::signal::Signal;
use support::{Moment, Sidecar, figure, wait_for, wait_for_some, wait_until};

use crate::fixture::{STOP_TIME, WorkFixture, is_there};
use crate::witness::SigtermBehaviour;

#[tokio::test]
async fn a_command_runs_only_while_its_candidate_leads_and_moves_with_the_lock() -> Result<()> {
    let fixture = WorkFixture::on_etcd().await?;
    let mut one = Sidecar::start(&fixture.with_witness("one", SigtermBehaviour::Ends)?)?;
    let first = fixture.wait_for_witnesses("one", 0)?;
    let two = Sidecar::start(&fixture.with_witness("two", SigtermBehaviour::Ends)?)?;
    two.wait_for(|_, body| body["state"] == "standby")?;
    ensure!(one.leader()?.1["term"] == first);
    one.signal(Signal::SIGTERM)?;
    ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
    let second = fixture.wait_for_witnesses("two", first)?;
    ensure!(two.resign("1s")? == 202);
    fixture.wait_for_the_end_of(second)?;
    fixture.wait_for_witnesses("two", second)?;
    fixture.check_no_overlaps()
}

/// Stops a leader whose command ignores SIGTERM. Returns when the lock was seen free, and the command's last sign of
/// life.
fn stop_slow_command(sabotage: Option<&str>) -> Result<(Moment, Moment)> {
    let fixture = WorkFixture::new()?;
    let mut options = fixture.with_witness("one", SigtermBehaviour::Ignores)?;
    if let Some(protection) = sabotage {
        options = options.with_env("BELLWETHER_SABOTAGE", protection);
    }
    let mut one = Sidecar::start(&options)?;
    let term = fixture.wait_for_witnesses("one", 0)?;
    let begin = Moment::now();
    one.signal(Signal::SIGTERM)?;
    let released = wait_for_some("the release", || Ok((!fixture.store.is_held()?).then(Moment::now)))?;
    let last = fixture.wait_for_the_end_of(term)?;
    figure("SIGTERM to a command that ignores it: last sign of life", format_args!("{:?}", last.since(begin)));
    figure("SIGTERM to a command that ignores it: lock released", format_args!("{:?}", released.since(begin)));
    if sabotage.is_none() {
        ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
        ensure!(last >= begin.after(STOP_TIME / 2), "the command had no time to stop");
    }
    Ok((released, last))
}

#[test]
fn the_lock_is_released_only_after_all_processes_of_a_slow_command_have_ended() -> Result<()> {
    let (released, last) = stop_slow_command(None)?;
    ensure!(released > last, "released {:?} before the last sign of life", last.since(released));
    Ok(())
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_waiting_for_the_work_the_lock_is_released_while_the_command_runs() -> Result<()> {
    let (released, last) = stop_slow_command(Some("no-work-wait"))?;
    ensure!(released < last, "released {:?} after the last sign of life", released.since(last));
    Ok(())
}

#[test]
fn a_second_sigterm_ends_bellwether_at_once_and_the_guardian_ends_the_command() -> Result<()> {
    let fixture = WorkFixture::new()?;
    // The stop must outlast the wait for the second signal.
    let timings = ["--lease-ttl", "10m", "--stop-timeout", "5s"];
    let mut one = Sidecar::start(&fixture.with_timed_witness(&timings, "one", SigtermBehaviour::Ignores)?)?;
    let term = fixture.wait_for_witnesses("one", 0)?;
    one.signal(Signal::SIGTERM)?;
    one.wait_for_log("standing down")?;
    wait_until(Moment::now().after(ONE_STOP_WITHIN));
    one.signal(Signal::SIGTERM)?;
    let code = wait_for_some("bellwether exits", || one.exited())?.code();
    ensure!(code == Some(143), "{code:?}");
    // The lease lasts for minutes, so its end is not the reason.
    fixture.wait_for_the_end_of(term).map(drop)
}

/// A shell that writes every signal it gets to the file `heard`, and continues to run.
fn listener(fixture: &WorkFixture) -> String {
    let heard = fixture.store.path("heard").display().to_string();
    let trap = |name: &str| format!("trap 'echo {name} >> {heard}' {name}; ");
    let names = ["HUP", "INT", "QUIT", "USR1", "USR2", "ALRM", "TERM", "CONT", "WINCH", "IO", "34", "64"];
    let traps: String = names.iter().map(|name| trap(name)).collect();
    format!("{traps} echo ready >> {heard}; while :; do sleep 0.02; done")
}

#[test]
fn every_signal_that_can_be_caught_reaches_the_command() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let one = Sidecar::start(&fixture.options("one", &["bash", "-c", &listener(&fixture)]))?;
    let heard = |what: &str| wait_for(what, || Ok(fixture.store.lines("heard").contains(&what.to_owned())));
    heard("ready")?;
    let pid = one.pid().to_string();
    for name in ["HUP", "USR1", "USR2", "ALRM", "CONT", "WINCH", "IO", "34", "64"] {
        let sent = std::process::Command::new("kill").args([&format!("-{name}"), &pid]).status()?;
        ensure!(sent.success());
        heard(name)?;
    }
    ensure!(SIGRTMIN() == 34);
    one.wait_for_log("certificates and password are being read again")?;
    Ok(())
}

#[test]
fn the_command_is_stopped_with_the_signal_that_bellwether_got_and_then_with_sigterm() -> Result<()> {
    for (signal, name) in [(Signal::SIGINT, "INT"), (Signal::SIGQUIT, "QUIT"), (Signal::SIGTERM, "TERM")] {
        let fixture = WorkFixture::new()?;
        let mut one = Sidecar::start(&fixture.options("one", &["bash", "-c", &listener(&fixture)]))?;
        wait_for("the command is ready", || Ok(!fixture.store.lines("heard").is_empty()))?;
        one.signal(signal)?;
        ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
        let heard: Vec<String> = fixture.store.lines("heard").into_iter().filter(|line| line != "CONT").collect();
        let expected = if name == "TERM" { vec!["ready", "TERM"] } else { vec!["ready", name, "TERM"] };
        ensure!(heard == expected, "{heard:?}");
    }
    Ok(())
}

#[test]
fn when_a_command_ends_bellwether_releases_the_lock_and_exits_with_its_code() -> Result<()> {
    let fixture = WorkFixture::new()?;
    for (script, code) in [("exit 0", 0), ("exit 7", 7), ("kill -KILL $$", 137), ("kill -34 $$", 162)] {
        let mut one = Sidecar::start(&fixture.options("one", &["sh", "-c", &format!("sleep 0.5; {script}")]))?;
        let exit = one.wait_exit()?.code();
        ensure!(exit == Some(code), "{script}: {exit:?} {}", one.log_tail());
        ensure!(!fixture.store.is_held()?, "{script}");
    }
    Ok(())
}

#[test]
fn processes_that_a_command_leaves_behind_are_killed_before_the_release() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let pids = fixture.store.path("pids").display().to_string();
    let daemon = format!("(trap '' TERM; echo $BASHPID >> {pids}; exec sleep 300)");
    let script = format!("sleep 0.5; {daemon} & setsid bash -c \"{}\" & sleep 0.5; exit 3", daemon.replace('$', "\\$"));
    let mut one = Sidecar::start(&fixture.options("one", &["bash", "-c", &script]))?;
    ensure!(one.wait_exit()?.code() == Some(3), "{}", one.log_tail());
    let left: Vec<u32> = fixture.store.lines("pids").iter().map(|pid| pid.parse()).collect::<Result<_, _>>()?;
    ensure!(left.len() == 2, "{left:?}");
    ensure!(left.iter().all(|pid| !is_there(*pid)));
    Ok(())
}

#[test]
fn a_failing_command_runs_again_in_the_same_term_as_the_policy_says() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let runs = fixture.store.path("runs").display().to_string();
    let fails_thrice =
        format!("sleep 0.2; echo $BELLWETHER_TERM >> {runs}; [ $(wc -l < {runs}) -lt 4 ] && exit 9; exit 0");
    let options = fixture.options("one", &["sh", "-c", &fails_thrice]).with(&["--restart", "on-failure"]);
    let mut one = Sidecar::start(&options)?;
    ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
    let terms = fixture.store.lines("runs");
    ensure!(terms.len() == 4 && terms.iter().all(|term| *term == terms[0]), "{terms:?}");
    Ok(())
}

#[tokio::test]
async fn the_command_has_the_lock_in_its_environment_and_no_secret_default_signals_and_no_stdin() -> Result<()> {
    let fixture = WorkFixture::on_etcd().await?;
    let found = fixture.store.path("found").display().to_string();
    let looks = ["env", "cat", "grep '^Sig[BC]' /proc/self/status", "ps -o pgid= $$", "echo $$", "sleep 0.5"];
    let script = looks.map(|look| format!("{look} >> {found}")).join("; ");
    let options = fixture.options("one", &["sh", "-c", &script]).with_env("BELLWETHER_ETCD_PASSWORD", "sesame");
    let user = options.with(&["--etcd-user", "nobody", "--epoch", "4"]);
    let mut one = Sidecar::start(&user)?;
    ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
    let found = fixture.store.lines("found");
    let has = |line: &str| found.iter().any(|found| found == line);
    for line in [
        "BELLWETHER_EPOCH=4",
        "BELLWETHER_LOCK_KEY=/bellwether/default/test",
        "BELLWETHER_ELECTION=test",
        "BELLWETHER_NAMESPACE=default",
        "BELLWETHER_IDENTITY=one",
        "SigBlk:\t0000000000000000",
    ] {
        ensure!(has(line), "{line} in {found:?}");
    }
    ensure!(found.iter().any(|line| line.starts_with("BELLWETHER_TERM=")), "{found:?}");
    ensure!(!found.iter().any(|line| line.contains("sesame")), "{found:?}");
    let [.., group, pid] = &found[..] else { anyhow::bail!("{found:?}") };
    ensure!(group.trim() == pid, "the command leads its own process group: {found:?}");
    ensure!(one.stdout().is_empty(), "only the command writes to stdout");
    Ok(())
}
