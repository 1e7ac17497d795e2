//! What a person gets from `bellwether once`: output and exit codes.

use std::process::Command;

use anyhow::{Result, ensure};
use jiff::{SignedDuration, Timestamp};
use nix::sys::signal::Signal;
use support::sidecar::{Lock, LockStore};
use support::{Wait, expect, finish};

use crate::fixture::{TTL, begin, once, sidecar};

/// A start of a daily job that was last due this many hours ago.
fn due(store: &LockStore, hours: i64) -> impl Fn(&str, &[&str], &str) -> Command {
    scheduled(store, SignedDuration::from_hours(hours), "%M %H * * *")
}

/// A start of that job for a later time. The job has become hourly, so that no day has to pass.
fn due_next(store: &LockStore) -> impl Fn(&str, &[&str], &str) -> Command {
    scheduled(store, SignedDuration::ZERO, "%M * * * *")
}

fn scheduled(store: &LockStore, ago: SignedDuration, pattern: &str) -> impl Fn(&str, &[&str], &str) -> Command {
    let schedule = (Timestamp::now() - ago).strftime(pattern).to_string();
    move |machine, more, script| {
        let line = ["nightly", "--schedule", &schedule, "--timezone", "UTC"];
        let mut command = store.crontab(machine, &[&line, more].concat(), script);
        command.env("BELLWETHER_EVERY", "1h");
        command
    }
}

fn status(store: &LockStore) -> Result<String> {
    let mut command = Command::new(support::program());
    command.args(["status", "--election", "test"]).args(store.arguments());
    Ok(finish(command)?.1)
}

#[test]
fn a_failed_run_is_reported_once_and_can_be_repeated() -> Result<()> {
    let store = LockStore::file()?;
    let (night, next) = (due(&store, 13), due_next(&store));
    let work = "echo $BELLWETHER_SLOT >>$BOOK";
    expect(night("a", &[], &format!("{work}; exit 7")), 7, "")?;
    expect(night("b", &[], work), 75, "on a failed with exit code 7")?;
    expect(night("c", &[], work), 0, "")?;
    expect(night("c", &["--again"], work), 0, "")?;
    expect(next("b", &["--skipped-exit-code", "9"], work), 0, "unless the schedule has just been changed")?;
    expect(next("c", &["--skipped-exit-code", "9"], work), 9, "")?;
    let book = store.book();
    ensure!(book.len() == 3 && book[0] == book[1] && book[1] < book[2], "{book:?}");
    Ok(())
}

#[test]
fn max_run_ends_a_command_and_the_next_run_reports_it() -> Result<()> {
    let store = LockStore::file()?;
    expect(due(&store, 2)("a", &["--max-run", "200ms"], "sleep 600"), 124, "has reached --max-run 200ms")?;
    expect(due_next(&store)("b", &[], "echo ran >>$BOOK"), 75, "failed with exit code 124")?;
    ensure!(store.book() == ["ran"]);
    Ok(())
}

/// Without a sidecar, `bellwether status` reads only etcd.
#[tokio::test]
async fn a_run_that_hangs_and_then_dies_is_reported_each_time_once() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let (night, next) = (due(&store, 2), due_next(&store));
    let mut first = begin(night("a", &["--lease-ttl", TTL], "echo begun >>$BOOK; sleep 600"))?;
    store.wait_for_lines(1)?;
    expect(next("b", &[], "false"), 75, "on a is still running, so the run for")?;
    Wait::SELDOM.until("status shows that it hangs", || Ok(status(&store)?.contains("hangs")))?;
    expect(night("c", &["--again"], "false"), 75, "was not started again")?;
    first.signal(Signal::SIGKILL)?;
    Wait::SELDOM.until("status shows the loss", || Ok(status(&store)?.contains("lost: not renewed since")))?;
    expect(night("b", &[], "false"), 75, "on a was lost")?;
    expect(night("c", &[], "false"), 0, "")?;
    expect(night("c", &["--again"], "false"), 75, "use bellwether once --forget first")
}

#[test]
fn two_commands_of_one_machine_for_one_scheduled_time_get_a_warning() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "a", &[])?;
    let api = format!("http://{}", sidecar.http());
    for job in ["direct", "through-sidecar"] {
        let flags = [job, "--every", "24h"];
        let line = |machine, script| {
            let is_direct = job == "direct" || machine != "a";
            let mut line =
                if is_direct { store.once(machine, &flags) } else { once(&[&flags[..], &["--api", &api]].concat()) };
            line.args(["--", "/bin/sh", "-c", script]);
            line
        };
        expect(line("a", ": report"), 0, "")?;
        expect(line("a", ": report"), 0, "")?;
        expect(line("b", ": report for b"), 0, "")?;
        expect(line("a", ": cleanup"), 0, "warning: a has already started a different command")?;
    }
    // An argument may contain the date.
    expect(due(&store, 2)("a", &[], ": monday"), 0, "")?;
    let (_, _, said) = finish(due_next(&store)("a", &[], ": tuesday"))?;
    ensure!(!said.contains("different command"), "{said}");
    Ok(())
}

#[test]
fn another_program_under_the_same_name_gets_a_warning() -> Result<()> {
    let store = LockStore::file()?;
    let line = |command: &[&str]| {
        let mut line = store.once("a", &["cleanup", "--every", "24h"]);
        line.arg("--").args(command);
        line
    };
    expect(line(&["true", "one"]), 0, "")?;
    expect(line(&["/bin/true", "other"]), 0, "a different command")?;
    expect(line(&["false"]), 0, r#"warning: a ran "true" under this name, and this start has "false""#)
}

#[test]
fn a_wrong_setting_is_named() -> Result<()> {
    for (flags, message) in [
        ("", "--schedule: is missing"),
        ("--schedule @reboot", "--schedule: \"@reboot\""),
        ("--schedule @daily --every 24h", "keep one of them"),
        ("--schedule @daily --timezone Mars", "is not a time zone"),
        ("--every 24h --timezone UTC", "has no effect with --every"),
        ("--every 24h --skipped-exit-code 256", "choose 0 to 255"),
        ("--every 24h --max-run soon", "--max-run: "),
        ("--forget --again", "keep one of them"),
    ] {
        let mut line = once(&["nightly"]);
        line.args(flags.split_whitespace()).args(["--", "true"]);
        expect(line, 64, message)?;
    }
    Ok(())
}

#[test]
fn an_end_that_cannot_be_recorded_is_reported_with_its_cause() -> Result<()> {
    let folder = tempfile::TempDir::new()?;
    let mut once = support::bellwether();
    once.current_dir(&folder).args(["once", "report", "--every=24h", "--wait=5s", "--election=test"]);
    once.args(["--lock=file", "--lock-dir"]).arg(folder.path().join("locks"));
    once.args(["--", "/bin/sh", "-c", "/bin/mv locks gone; : >locks"]);
    let said = String::from_utf8(once.output()?.stderr)?;
    let cause = said.split_once("will take it as lost: ").map(|(_, cause)| cause);
    ensure!(cause.is_some_and(|cause| cause.contains("locks")), "{said}");
    Ok(())
}
