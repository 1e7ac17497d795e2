//! Records that look like those of the election, but have other names.

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, wait_for};

fn join(store: &LockStore, identity: &str) -> Result<Sidecar> {
    Sidecar::start(&store.sidecar(identity))
}

fn own_all_shards(sidecar: &Sidecar) -> Result<()> {
    wait_for("all shards have an owner", || {
        let answer = sidecar.request("POST", "/shards/strange?of=2&owner=a", &[])?.json();
        Ok(answer["shards"].as_array().map(Vec::len) == Some(2))
    })
}

fn stop(mut sidecar: Sidecar) -> Result<()> {
    sidecar.request("DELETE", "/shards/strange?owner=a", &[])?;
    sidecar.signal(Signal::SIGTERM)?;
    sidecar.wait_exit().map(drop)
}

/// Each record is copied, as by another release or a tool. The rollout after that must work.
pub async fn check(store: &LockStore, lock: Lock) -> Result<()> {
    // The list of records does not know a queue's prefix, and the code is the same.
    if lock == Lock::Queue {
        return Ok(());
    }
    let before = store.records_of_locks().await?;
    let first = join(store, "first")?;
    own_all_shards(&first)?;
    let mut copies = Vec::new();
    for name in store.records_of_locks().await?.iter().filter(|name| !before.contains(name)) {
        let (start, end) = name.split_at(name.rfind(['.', '/', '-']).context("the name has parts")? + 1);
        let copy = if lock == Lock::Lease { format!("other-{name}") } else { format!("{start}0{end}") };
        store.copy_record_of_locks(name, &copy).await?;
        copies.push(copy);
    }
    ensure!(copies.len() >= 4, "a session, a member and two shards: {copies:?}");
    stop(first)?;

    let second = join(store, "second")?;
    own_all_shards(&second)?;
    let times_named =
        |copy: &String| second.log().iter().filter(|it| it.contains(copy) && it.contains("is skipped")).count();
    wait_for("the log names a copy", || Ok(copies.iter().any(|copy| times_named(copy) > 0)))?;
    ensure!(copies.iter().all(|copy| times_named(copy) <= 1), "{}", second.log_tail());
    stop(second)
}
