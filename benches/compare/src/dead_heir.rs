//! How long there is no leader if the leader stops just after the heir has died. For example, both pods were on a node
//! that is removed.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::Moment;
use support::etcd::ClientTls;

use crate::elector::Elector;
use crate::environment::{Programs, Storage, Stores, start_etcd};
use crate::failover::{CRASH_POLL_INTERVAL, first_leading};
use crate::group::{Group, in_parallel};
use crate::stats::Times;

/// The first leader, and the two candidates behind it, in the order of the line.
const LEADER: usize = 0;
const HEIR: usize = 1;
const NEXT: usize = 2;

/// Measures this many trials for each elector whose lock is on etcd. The electors run in parallel, because most
/// of the time is waiting.
///
/// # Errors
/// When a program does not start, or no other candidate takes over.
pub fn measure(programs: &Programs, trials: usize) -> Result<Vec<(Elector, Times)>> {
    let etcd = start_etcd(Storage::Disk, ClientTls::Off)?;
    let stores = Stores::of(&etcd, None);
    in_parallel(Elector::ALL.into_iter().filter(|it| it.is_on_etcd()), |elector| {
        let times =
            (0..trials).map(|trial| stop_before_dead_heir(elector, programs, &stores, &format!("heir-{trial}")));
        Ok((elector, times.collect::<Result<_>>().with_context(|| format!("{}, a dead heir", elector.name()))?))
    })
}

fn stop_before_dead_heir(elector: Elector, programs: &Programs, stores: &Stores, election: &str) -> Result<Duration> {
    let mut group = Group::start(elector, programs, stores, election, 1)?;
    for _ in [HEIR, NEXT] {
        group.join(1)?;
    }
    ensure!(group.wait_until_settled()? == LEADER, "the first candidate does not lead");
    let poller = group.members[NEXT].poll(CRASH_POLL_INTERVAL)?;
    group.members[HEIR].signal(Signal::SIGKILL)?;
    let signalled = Moment::now();
    group.members[LEADER].signal(Signal::SIGTERM)?;
    Ok(first_leading(&[poller], signalled)?.since(signalled))
}
