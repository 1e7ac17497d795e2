//! One lock key in etcd, and a line of a crontab that has the wrong `--lock`.

use std::process::Command;
use std::thread;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::sidecar::{Lock, LockStore};
use support::{expect, finish};

use crate::fixture::{once_at, sidecar};

fn line(store: &LockStore, job: &str, lock: &str, more: &[&str]) -> Result<Command> {
    let mut line = once_at("cron", &store.etcd()?.endpoint(), &[job, "--lock", lock, "--every", "24h"]);
    line.args(["--namespace", "default"]).args(more);
    Ok(line)
}

fn status(store: &LockStore, lock: &str) -> Result<Command> {
    let mut status = support::bellwether();
    status.args(["status", "--election", "test", "--namespace", "default", "--lock", lock]);
    status.args(["--require-leader", "--etcd-endpoints", &store.etcd()?.endpoint()]);
    Ok(status)
}

#[tokio::test]
async fn a_job_with_another_lock_than_the_candidates_is_refused_and_writes_nothing() -> Result<()> {
    for (lock, wrong, key) in [(Lock::Queue, "etcd", "test/once/report"), (Lock::Etcd, "queue", "test:once/report")] {
        let store = LockStore::start(lock).await?;
        let start = |lock: &str| line(&store, "report", lock, &["--", "true"]);
        let sidecar = sidecar(&store, "web-0", &["--namespace", "default"])?;
        sidecar.wait_until_leading()?;
        expect(start(wrong)?, 64, &format!("has candidates with --lock {lock}"))?;
        assert_eq!(store.etcd()?.get(&format!("/bellwether/default/{key}")).await?, None);
        expect(start(&lock.to_string())?, 0, "")?;
        let (_, table, error) = finish(status(&store, wrong)?)?;
        ensure!(format!("{table}{error}").contains(&format!("set --lock {lock}")), "{table}{error}");
    }
    Ok(())
}

#[tokio::test]
async fn a_queue_that_the_record_of_a_job_blocks_names_that_job() -> Result<()> {
    let store = LockStore::start(Lock::Queue).await?;
    expect(line(&store, "report", "etcd", &["--", "true"])?, 0, "")?;
    let sidecar = sidecar(&store, "web-0", &["--namespace", "default"])?;
    let cause = "the job report has run without --lock queue";
    sidecar.wait_for_log(cause)?;
    let (code, table, _) = finish(status(&store, "queue")?)?;
    ensure!(code == 1 && table.contains(cause) && !table.contains("taken_at"), "{code}: {table}");
    expect(line(&store, "report", "etcd", &["--forget"])?, 0, "")?;
    sidecar.wait_until_leading().map(drop)
}

#[tokio::test]
async fn without_candidates_the_last_run_of_a_job_decides_which_lock_is_right() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    for (job, first, other) in [("one", "queue", "etcd"), ("two", "etcd", "queue")] {
        let start = |lock| line(&store, job, lock, &["--again", "--", "true"]);
        expect(start(first)?, 0, "")?;
        expect(start(other)?, 64, &format!("last ran with --lock {first}"))?;
        expect(start(first)?, 0, "")?;
        expect(line(&store, job, first, &["--forget"])?, 0, "")?;
        expect(start(other)?, 0, "")?;
    }
    // The candidates have changed their lock, and the job follows them.
    let sidecar = sidecar(&store, "web-0", &["--namespace", "default"])?;
    sidecar.wait_until_leading()?;
    expect(line(&store, "two", "etcd", &["--", "true"])?, 64, "has just run with --lock queue")?;
    let (etcd, key) = (store.etcd()?, "/bellwether/default/test:once/two");
    let mut record: Value = serde_json::from_str(&etcd.get(key).await?.context("the job has run")?)?;
    record["taken_at"] = "2020-01-01T00:00:00Z".into();
    etcd.put(key, &record.to_string(), 0).await?;
    expect(line(&store, "two", "etcd", &["--", "true"])?, 0, "")?;
    drop(sidecar);
    expect(line(&store, "two", "etcd", &["--again", "--", "true"])?, 0, "")
}

#[tokio::test]
async fn of_first_starts_that_race_with_both_locks_one_runs() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let lines = ["etcd", "queue"].repeat(3).into_iter().map(|lock| line(&store, "report", lock, &["--", "echo"]));
    let lines = lines.collect::<Result<Vec<_>>>()?;
    let ends = thread::scope(|scope| {
        let starts: Vec<_> = lines.into_iter().map(|line| scope.spawn(|| finish(line))).collect();
        starts.into_iter().map(|start| start.join().expect("the thread does not panic")).collect::<Result<Vec<_>>>()
    })?;
    ensure!(ends.iter().filter(|(_, output, _)| output == "\n").count() == 1, "{ends:?}");
    Ok(())
}
