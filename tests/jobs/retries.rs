//! `--retry-failed` and `retry_failed`: what a scheduler that retries gets.

use std::fs;
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Result, ensure};
use jiff::{SignedDuration, Timestamp};
use nix::sys::signal::Signal;
use support::sidecar::LockStore;
use support::{Sidecar, expect, wait_for};

use crate::fixture::{IDS, TTL, begin, once, sidecar};

const WORK: &str = "echo $BELLWETHER_SLOT $BELLWETHER_START >>$BOOK";
/// Runs until the book is removed.
const LONG_WORK: &str = "echo begun >>$BOOK; while [ -e $BOOK ]; do sleep 0.05; done";

/// The starts of a daily job that was last due this many hours ago. Without `api` they ask the store. A time that is more
/// than half a day later counts as the next one.
fn due(store: &LockStore, hours: i64, api: Option<&str>) -> impl Fn(&[&str], &str) -> Command {
    // All starts of a test need the same schedule, also if a new minute begins.
    static BEGAN: LazyLock<Timestamp> = LazyLock::new(Timestamp::now);
    let schedule = (*BEGAN - SignedDuration::from_hours(hours)).strftime("%M %H * * *").to_string();
    move |more, script| {
        let line = [&["nightly", "--schedule", &schedule, "--timezone", "UTC", "--lease-ttl", TTL], more].concat();
        let Some(api) = api else { return store.crontab("a", &line, script) };
        let mut command = once(&line);
        command.args(["--api", api, "--", "/bin/sh", "-c", script]).env("BOOK", store.path("book"));
        command
    }
}

fn api(sidecar: &Sidecar) -> String {
    format!("http://{}", sidecar.http())
}

pub fn a_failed_run_is_repeated_until_it_succeeds(store: &LockStore) -> Result<()> {
    let sidecar = sidecar(store, "web-0", &[])?;
    let api = api(&sidecar);
    for (first, second) in [(None, Some(&*api)), (Some(&*api), None)] {
        let (first, second) = (due(store, 1, first), due(store, 1, second));
        expect(first(&["--retry-failed"], &format!("{WORK}; exit 7")), 7, "")?;
        expect(second(&[], WORK), 75, "failed with exit code 7")?;
        expect(second(&["--retry-failed"], &format!("{WORK}; exit 8")), 8, "")?;
        expect(first(&["--retry-failed"], WORK), 0, "")?;
        expect(second(&["--retry-failed", "--skipped-exit-code", "9"], WORK), 9, "")?;
        ensure!(sidecar.request("DELETE", "/once/nightly", &[])?.status == 200);
    }
    let book = store.book();
    ensure!(book.len() == 6 && book[..3].iter().all(|line| *line == book[0] && line.ends_with(" 1")), "{book:?}");
    Ok(())
}

#[test]
fn the_exit_code_is_about_this_scheduled_time_only() -> Result<()> {
    let store = LockStore::file()?;
    let (night, next) = (due(&store, 14, None), due(&store, 1, None));
    expect(night(&["--retry-failed", "--max-run", "200ms"], "sleep 600"), 124, "has reached --max-run")?;
    expect(night(&["--retry-failed"], "exit 3"), 3, "")?;
    expect(next(&["--retry-failed"], WORK), 0, "failed with exit code 3")?;
    expect(next(&["--retry-failed", "--again"], WORK), 0, "")?;
    ensure!(store.book().len() == 2);
    Ok(())
}

#[test]
fn every_retry_fails_while_the_run_of_an_earlier_time_hangs() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "web-0", &[])?;
    let api = api(&sidecar);
    let (night, next) = (due(&store, 14, Some(&api)), due(&store, 1, Some(&api)));
    let _hangs = begin(night(&[], LONG_WORK))?;
    store.wait_for_lines(1)?;
    expect(next(&["--retry-failed"], WORK), 75, "is still running, so the run for")?;
    expect(next(&["--retry-failed"], WORK), 75, "the last run is still running")
}

#[test]
fn of_two_retries_at_once_one_runs_the_command_and_the_other_waits_for_its_result() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "web-0", &[])?;
    let start = due(&store, 1, None);
    expect(start(&[], "exit 1"), 1, "")?;
    let script = format!("[ -e $BOOK.failed ] && exit 0; touch $BOOK.failed; {LONG_WORK}; exit 3");
    let retry = || begin(start(&["--retry-failed", "--skipped-exit-code", "9"], &script));
    let mut retries = [retry()?, retry()?];
    assert_eq!(store.wait_for_lines(1)?, ["begun"]);
    for _ in 0..3 {
        wait_for_a_renewal(&sidecar)?;
    }
    fs::remove_file(store.path("book"))?;
    let mut codes = [retries[0].wait_exit()?.code(), retries[1].wait_exit()?.code()];
    codes.sort_unstable();
    assert_eq!(codes, [Some(0), Some(3)], "the second repeats the run that the first has failed");
    Ok(())
}

fn wait_for_a_renewal(sidecar: &Sidecar) -> Result<()> {
    let renewed_at = || anyhow::Ok(sidecar.request("GET", "/once", &[])?.json()["jobs"][0]["renewed_at"].take());
    let first = renewed_at()?;
    wait_for("a renewal", || Ok(renewed_at()? != first))
}

/// Kills a start right after the sidecar has seen a renewal, as the kernel does when memory runs out.
fn kill_after_a_renewal(store: &LockStore, sidecar: &Sidecar, start: Command) -> Result<()> {
    let mut killed = begin(start)?;
    store.wait_for_lines(1)?;
    wait_for_a_renewal(sidecar)?;
    killed.signal(Signal::SIGKILL)?;
    killed.wait_exit().map(drop)
}

#[test]
fn the_successor_of_a_killed_start_watches_the_run_and_every_retry_finds_it_lost() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "web-0", &[])?;
    let api = api(&sidecar);
    let start = due(&store, 1, Some(&api));
    kill_after_a_renewal(&store, &sidecar, start(&["--retry-failed"], LONG_WORK))?;
    expect(start(&["--retry-failed"], WORK), 75, "was lost")?;
    expect(start(&["--retry-failed"], WORK), 75, "it was lost after")?;
    expect(due(&store, 1, None)(&["--retry-failed"], WORK), 75, "--again")
}

#[test]
fn a_request_repeats_a_failed_run_and_is_told_to_watch_a_running_one() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "web-0", &[])?;
    let ask = |id: usize| {
        let target = format!("/once/report?every=24h&ttl=1h&retry_failed=true&run={}", IDS[id]);
        sidecar.request("POST", &target, &[]).map(|it| (it.status, it.json()["ask_again_in_ms"].is_u64()))
    };
    assert_eq!(ask(0)?, (200, false));
    sidecar.request("POST", &format!("/once/report/end?run={}&exit_code=1", IDS[0]), &[])?;
    let answers = [ask(1)?, ask(1)?, ask(2)?, ask(1)?, ask(2)?];
    assert_eq!(answers, [(200, false), (200, false), (409, true), (200, false), (409, false)]);
    Ok(())
}
