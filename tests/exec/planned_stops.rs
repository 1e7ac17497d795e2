//! A planned stop waits for the command, and for the jobs that the command waits for.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::{Moment, Sidecar, each, wait_for, wait_until};

use crate::fixture::{STOP_TIME, WorkFixture};

/// No test waits for the end of this time.
const LONG_DRAIN: [&str; 2] = ["--drain-timeout", "5m"];
/// Runs until the test creates the file `finish`.
const JOB: &str = "echo started >> book; until [ -e finish ]; do sleep 0.05; done; echo finished >> book";
/// Like a job queue's worker, it starts the program in its arguments, and waits for it after SIGTERM.
const WORKER: &str = r#"trap 'echo TERM >> book' TERM; "$@" & until wait; do :; done"#;

/// Runs a line for the shell in a folder with the scripts `job` and `worker`.
fn start(fixture: &WorkFixture, flags: &[&str], line: &str) -> Result<Sidecar> {
    fs::write(fixture.store.path("job"), JOB)?;
    fs::write(fixture.store.path("worker"), WORKER)?;
    let line = format!("cd {}; {line}", fixture.store.path("").display());
    let sidecar = Sidecar::start(&fixture.options("one", &["sh", "-c", &line]).with(flags))?;
    wait_for_lines(fixture, 1)?;
    Ok(sidecar)
}

fn wait_for_lines(fixture: &WorkFixture, count: usize) -> Result<()> {
    wait_for("the book", || Ok(fixture.store.lines("book").len() >= count))
}

#[test]
fn a_worker_gets_one_sigterm_and_its_job_finishes_before_the_release() -> Result<()> {
    let mixed: &[&str] = &["--kill-mode", "mixed"];
    let cases = [
        (&[][..], "exec sh worker setsid sh job", false),
        (&[], "sh worker setsid sh job; true", true),
        (mixed, "exec sh worker sh job", true),
        (mixed, "sh worker sh job; true", false),
    ];
    each(cases, |(flags, line, resigns_first)| {
        let fixture = WorkFixture::new()?;
        let mut one = start(&fixture, &[flags, &LONG_DRAIN].concat(), line)?;
        if resigns_first {
            ensure!(one.resign("1m")? == 202);
            wait_for_lines(&fixture, 2)?;
        }
        one.signal(Signal::SIGTERM)?;
        wait_for_lines(&fixture, 2)?;
        wait_until(Moment::now().after(STOP_TIME + Duration::from_millis(500)));
        ensure!(fixture.store.is_held()? && one.leader()?.0 == 503, "{}", one.log_tail());
        fs::write(fixture.store.path("finish"), "")?;
        ensure!(one.wait_exit()?.code() == Some(0) && !fixture.store.is_held()?, "{}", one.log_tail());
        ensure!(fixture.store.lines("book") == ["started", "TERM", "finished"], "{:?}", fixture.store.lines("book"));
        ensure!(!one.log_tail().contains("raise --"), "{}", one.log_tail());
        Ok(())
    })
}

#[test]
fn a_worker_that_has_outlived_the_command_gets_one_sigterm() -> Result<()> {
    each([false, true], |resigns_first| {
        let fixture = WorkFixture::new()?;
        let job = "trap '' TERM; until grep -q ') Z' /proc/$$/stat; do sleep 0.05; done; . ./job";
        let mut one = start(&fixture, &["--drain-timeout", "6s"], &format!(r#"sh worker sh -c "{job}" &"#))?;
        if resigns_first {
            one.resign("1m")?;
            wait_for_lines(&fixture, 2)?;
        }
        one.signal(Signal::SIGTERM)?;
        one.wait_exit()?;
        ensure!(fixture.store.lines("book") == ["started", "TERM"], "{:?}", fixture.store.lines("book"));
        Ok(())
    })
}

#[test]
fn the_release_waits_for_the_last_200_but_not_for_the_end_of_a_checked_application() -> Result<()> {
    each([true, false], |is_signalled| {
        let fixture = WorkFixture::new()?;
        let flags = ["--app-health", "exec:true", "--answer-validity", "2s"];
        let mut one = start(&fixture, &[&flags[..], &LONG_DRAIN].concat(), "exec sh job")?;
        let (asked, (status, body)) = (Moment::now(), one.leader()?);
        let valid_for = Duration::from_millis(body["valid_for_ms"].as_u64().unwrap_or_default());
        ensure!(status == 200 && !valid_for.is_zero(), "{body}");
        if is_signalled {
            one.signal(Signal::SIGTERM)?;
        } else {
            fs::write(fixture.store.path("finish"), "")?;
        }
        wait_for("the release", || Ok(!fixture.store.is_held()?))?;
        ensure!(Moment::now() >= asked.after(valid_for), "{}", one.log_tail());
        Ok(())
    })
}

/// The default stop timeout of this lease is as long as the whole planned stop.
#[test]
fn a_long_lease_takes_no_time_from_a_job() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let book = fixture.book().display().to_string();
    let job = format!(
        "echo started >> {book}; until grep -q TERM {book}; do sleep 0.05; done; sleep 1; echo finished >> {book}"
    );
    let command = ["sh", "-c", &WORKER.replace("book", &book), "worker", "setsid", "sh", "-c", &job];
    let options = fixture.store.sidecar("one").with(&["--lease-ttl", "10m"]);
    let mut one = Sidecar::start(&options.executing(&command))?;
    wait_for_lines(&fixture, 1)?;
    one.signal(Signal::SIGTERM)?;
    one.wait_exit()?;
    ensure!(fixture.store.lines("book") == ["started", "TERM", "finished"], "{}", one.log_tail());
    Ok(())
}

#[test]
fn an_ignored_sigint_becomes_sigterm_unless_a_child_handles_it() -> Result<()> {
    let child = r#"trap '' INT; env --default-signal=INT sh -c 'trap "echo INT >> book; exit" INT; . ./job'; true"#;
    each([("trap '' INT; exec sh job", &["started"][..]), (child, &["started", "INT"])], |(line, book)| {
        let fixture = WorkFixture::new()?;
        let mut one = start(&fixture, &LONG_DRAIN, line)?;
        one.signal(Signal::SIGINT)?;
        ensure!(one.wait_exit()?.code() == Some(0) && fixture.store.lines("book") == book, "{}", one.log_tail());
        Ok(())
    })
}

#[test]
fn no_job_is_spared_if_it_is_in_the_signalled_group_or_has_lost_its_parent() -> Result<()> {
    each(
        [("group", "exec sh worker sh job"), ("group", "setsid sh job & wait"), ("mixed", "sh job & wait")],
        |(mode, line)| {
            let fixture = WorkFixture::new()?;
            let mut one = start(&fixture, &[["--kill-mode", mode], LONG_DRAIN].concat(), line)?;
            one.signal(Signal::SIGTERM)?;
            ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
            Ok(())
        },
    )
}

#[test]
fn a_lock_that_is_lost_during_the_stop_ends_all_processes() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let mut one = start(&fixture, &LONG_DRAIN, "exec sh worker setsid sh job")?;
    one.signal(Signal::SIGTERM)?;
    wait_for_lines(&fixture, 2)?;
    fixture.store.empty_holder("test")?;
    one.wait_for_log("the leader lock is no longer safe")?;
    ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
    ensure!(fixture.store.lines("book") == ["started", "TERM"], "{:?}", fixture.store.lines("book"));
    Ok(())
}

#[test]
fn work_that_is_cut_short_causes_a_warning_with_the_flag_to_raise() -> Result<()> {
    let (deaf, drain): (_, &[&str]) = ("trap '' TERM; sh job", &["--drain-timeout", "5s"]);
    let cases = [
        (deaf, &[][..], "was killed; to give it more time, raise --stop-timeout"),
        (deaf, drain, "was killed; to give it more time, raise --drain-timeout"),
        ("exec sh worker setsid sh job", drain, "if they should finish, raise --drain-timeout"),
    ];
    each(cases, |(line, flags, warning)| {
        let fixture = WorkFixture::new()?;
        let mut one = start(&fixture, flags, line)?;
        one.signal(Signal::SIGTERM)?;
        ensure!(one.wait_for_log(warning)?.contains("WARN"));
        Ok(())
    })
}

mod slow {
    use support::heartbeat::behind_proxy;
    use support::sidecar::SidecarOptions;

    use super::*;
    use crate::fixture::EXPIRING;
    use crate::witness::SigtermBehaviour;

    #[tokio::test]
    async fn a_stop_outlasts_the_lease_but_not_the_loss_of_the_store_or_the_sidecar() -> Result<()> {
        for fault in ["frozen sidecar", "killed sidecar", "lost store"] {
            let mut fixture = WorkFixture::on_etcd().await?;
            let options = |name| fixture.with_timed_witness(&EXPIRING, name, SigtermBehaviour::Ignores);
            let mut one = Sidecar::start(&options("one")?.with(&LONG_DRAIN))?;
            let term = fixture.wait_for_witnesses("one", 0)?;
            let _two = Sidecar::start_standby(&options("two")?, "one")?;
            one.signal(Signal::SIGTERM)?;
            let lease_end = Moment::now().after(Duration::from_secs(7));
            wait_until(lease_end);
            wait_for("a late sign of life", || Ok(fixture.last_sign_of_life(term)? > lease_end))?;
            match fault {
                "frozen sidecar" => one.freeze()?,
                "killed sidecar" => one.kill9()?,
                _ => {
                    fixture.store.set_frozen(true)?;
                    fixture.wait_for_the_end_of(term)?;
                    fixture.store.set_frozen(false)?;
                }
            }
            fixture.wait_for_witnesses("two", term)?;
            fixture.check_no_overlaps()?;
        }
        Ok(())
    }

    /// A leader without a deputy begins a slow stop, gets a deputy, and is frozen. The lease has minutes left.
    async fn freeze_with_a_new_deputy(change: fn(SidecarOptions) -> SidecarOptions) -> Result<Result<()>> {
        let fixture = WorkFixture::on_etcd().await?;
        let flags = ["--lease-ttl", "5m", "--failover-time", "6s"];
        let options = |name| behind_proxy(fixture.with_timed_witness(&flags, name, SigtermBehaviour::Ignores)?);
        let ((of_one, _port_of_one), (of_two, _port_of_two)) = (options("one")?, options("two")?);
        let mut one = Sidecar::start(&change(of_one.with(&LONG_DRAIN)))?;
        let term = fixture.wait_for_witnesses("one", 0)?;
        one.signal(Signal::SIGTERM)?;
        one.wait_for_log("stopping the command")?;
        let _two = Sidecar::start(&of_two)?;
        one.wait_for_log("two is the deputy")?;
        one.freeze()?;
        fixture.wait_for_witnesses("two", term)?;
        one.kill9()?;
        fixture.wait_for_the_end_of(term)?;
        Ok(fixture.check_no_overlaps())
    }

    #[tokio::test]
    async fn the_command_is_dead_before_a_deputy_releases_that_was_named_during_the_stop() -> Result<()> {
        freeze_with_a_new_deputy(|options| options).await?
    }

    #[cfg(feature = "sabotage")]
    #[tokio::test]
    async fn control_if_the_guardian_does_not_learn_of_the_deputy_two_commands_run() -> Result<()> {
        let sabotage = |options: SidecarOptions| options.with_env("BELLWETHER_SABOTAGE", "no-promise-in-drain");
        ensure!(freeze_with_a_new_deputy(sabotage).await?.is_err());
        Ok(())
    }
}
