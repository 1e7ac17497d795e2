//! Jobs during an update: records of version 0.2.0, and sidecars that are replaced.

use std::fs;

use anyhow::{Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use support::sidecar::{Lock, LockStore};
use support::{expect, wait_for};

use crate::fixture::{IDS, begin, once, sidecar};

#[tokio::test]
async fn a_late_start_is_told_who_had_the_run_in_an_old_record() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let at = Timestamp::from_second(Timestamp::now().as_second() / 60 * 60)? - SignedDuration::from_hours(5);
    let record = json!({
        "version": 1, "run": IDS[0], "by": "old", "every_ms": 43_200_000, "slot": at, "taken_at": at, "starts": 1,
        "state": "ended", "exit_code": 0, "ended_at": at, "last_success": at,
    });
    store.etcd()?.client(0).await?.put("/bellwether/default/test/once/nightly", record.to_string(), None).await?;
    let schedule = at.strftime("%M %H * * *").to_string();
    let line = |more: &[&str]| store.crontab("a", &[&["nightly"], more].concat(), "false");
    expect(line(&["--schedule", &schedule, "--timezone", "UTC"]), 0, "was not started: old took this run at")?;
    expect(line(&["--every", "12h"]), 0, "if this start was due, use --schedule")
}

#[test]
fn a_command_outlives_a_sidecar_that_comes_back_under_another_identity() -> Result<()> {
    let store = LockStore::file()?;
    let socket = format!("unix:{}", store.path("api").display());
    let first = sidecar(&store, "web-0", &["--http", &socket])?;
    let mut line = once(&["nightly", "--every", "24h", "--lease-ttl", "3s", "--api", &socket, "--", "/bin/sh", "-c"]);
    line.arg("echo begun >$BOOK; while [ -e $BOOK ]; do sleep 0.02; done").env("BOOK", store.path("book"));
    let mut run = begin(line)?;
    store.wait_for_lines(1)?;
    drop(first);
    let second = sidecar(&store, "web-1", &["--http", &socket])?;
    let job = || anyhow::Ok(second.request("GET", "/once", &[])?.json()["jobs"][0].take());
    let before = job()?;
    wait_for("a renewal", || Ok(job()?["renewed_at"] != before["renewed_at"]))?;
    fs::remove_file(store.path("book"))?;
    ensure!(run.wait_exit()?.success() && job()?["exit_code"] == 0, "{}", job()?);
    Ok(())
}
