//! The leader's work fails while a worker waits on a standby.

use anyhow::{Result, ensure};
use support::sidecar::{Lock, LockStore, Worker};
use support::{Sidecar, SidecarOptions, wait_for};

fn options(store: &LockStore, name: &str) -> SidecarOptions {
    SidecarOptions { election: "workers".to_owned(), ..store.sidecar(name) }
}

pub fn check(store: &LockStore, lock: Lock) -> Result<()> {
    let (leader, term) = Sidecar::start_leader(&options(store, "one"))?;
    let _idle = Sidecar::start_standby(&options(store, "two"), "one")?;
    let standby = Sidecar::start_standby(&options(store, "three"), "one")?;
    let _worker = Worker::start(&standby);
    ensure!(leader.request("GET", "/leader?owner=a&failing=true", &[])?.status == 200);
    ensure!(leader.request("DELETE", "/leader?owner=a&outcome=failed", &[])?.status == 204);
    leader.wait_for_log("nobody does the leader's work: the last worker has failed")?;
    ensure!(leader.metric("bellwether_worker_failures_total")? == Some(2.0));
    if lock == Lock::Queue {
        // Its keys say nothing about a candidate, so only a person can be told.
        return wait_for("the metric", || Ok(leader.metric("bellwether_leader_without_worker")? == Some(1.0)));
    }
    leader.wait_for_log("handing over to three")?;
    leader.wait_for_log("because no process of its application does the leader's work")?;
    standby.wait_for(|_, answer| answer["term"].as_u64() > Some(term)).map(drop)
}
