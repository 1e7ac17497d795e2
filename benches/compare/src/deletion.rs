//! How soon a leader notices that an operator has deleted its lock key.

use anyhow::{Context as _, Result};
use etcd_client::Client;
use serde::{Deserialize, Serialize};
use support::etcd::ClientTls;
use support::{Moment, PollOutcome, Sample};

use crate::elector::Elector;
use crate::environment::{Programs, Storage, Stores, runtime, start_etcd};
use crate::failover::CLEAN_POLL_INTERVAL;
use crate::group::{Group, WAIT_TIMEOUT};
use crate::stats::Times;
use crate::watcher::Watcher;

const ELECTION: &str = "deletion";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Deletion {
    /// From sending the delete until an independent watcher saw the deletion.
    pub to_event: Times,
    /// From sending the delete until the old leader's first 503.
    pub to_503: Times,
}

/// Measures this many trials.
///
/// # Errors
/// When a program does not start, or the leader does not stand down.
pub fn measure(programs: &Programs, trials: usize) -> Result<Deletion> {
    let etcd = start_etcd(Storage::Disk, ClientTls::Off)?;
    let stores = Stores::of(&etcd, None);
    let mut group = Group::start(Elector::Bellwether, programs, &stores, ELECTION, 2)?;
    let lock = Elector::Bellwether.lock(ELECTION).context("the lock is not on etcd")?;
    let watcher = Watcher::start(&stores.etcd, &lock)?;
    let runtime = runtime()?;
    let mut client = runtime.block_on(Client::connect([stores.etcd.as_str()], None))?;
    let mut deletion = Deletion::default();
    for _ in 0..trials {
        let leader = group.wait_until_settled()?;
        let poller = group.members[leader].poll(CLEAN_POLL_INTERVAL)?;
        watcher.forget();
        let deleted = Moment::now();
        runtime.block_on(client.delete(lock.key.as_str(), None))?;
        deletion.to_event.push(watcher.next_deletion(WAIT_TIMEOUT)?.since(deleted));
        let stood_down =
            poller.wait_for(deleted, deleted.after(WAIT_TIMEOUT), is_503).context("the leader did not stand down")?;
        deletion.to_503.push(stood_down.received.since(deleted));
    }
    Ok(deletion)
}

fn is_503(sample: &Sample) -> bool {
    match sample.outcome {
        PollOutcome::Answered(answer) => answer.status == 503,
        PollOutcome::Refused | PollOutcome::TimedOut | PollOutcome::Broken => false,
    }
}
