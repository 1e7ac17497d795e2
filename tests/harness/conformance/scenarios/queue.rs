//! A queue of keys that are named after leases. The oldest key is the lock.

use anyhow::{Result, bail};
use bellwether_election::etcd::{Body, Call, Place, WatchTarget};
use bellwether_types::ids::{Identity, Revision};
use simulation::etcd::OperatorAction;

use super::{LEASE, LONG, LeaseId, OTHER, QUIET};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{Trace, expect_answer, grant, register};

/// `web-0` and `web-1` join the queue with their leases. Returns the place of each.
async fn queued(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<[Revision; 2]> {
    trace.set_base(etcd, 0).await?;
    let mut places = [Revision(0); 2];
    for (place, (who, lease)) in [("web-0", LEASE), ("web-1", OTHER)].into_iter().enumerate() {
        expect_answer(etcd, who, 0, grant(lease, LONG)).await?;
        let answer = trace.call(etcd, who, 0, register(lease)).await?;
        let Ok(Body::Registered(key)) = answer.map(|answer| answer.body) else { bail!("{who} is not registered") };
        places[place] = key.create_revision;
    }
    Ok(places)
}

fn key_of(lease: LeaseId) -> Identity {
    Identity::new(&format!("{:x}", lease.0))
}

async fn all_look(etcd: &mut impl TestedEtcd, trace: &mut Trace, place: Option<Revision>) -> Result<()> {
    for who in ["web-0", "web-1"] {
        trace.call(etcd, who, 0, Call::Confirm).await?.ok();
        let place = place.map(|at| Place { at, last: true, unless: Vec::new() });
        trace.call(etcd, who, 0, Call::Observe { place }).await?.ok();
    }
    Ok(())
}

pub async fn the_oldest_key_of_a_queue_is_the_lock_until_it_is_released(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let [first, second] = queued(etcd, trace).await?;
    trace.call(etcd, "web-0", 0, register(LEASE)).await?.ok();
    all_look(etcd, trace, Some(second)).await?;
    let watch =
        trace.open_watch(etcd, "web-1", 0, WatchTarget::Candidate(key_of(LEASE)), Revision(second.0 + 1)).await?;
    // The lease of another candidate, and an earlier revision: neither belongs to this key.
    for (create_revision, lease) in [(first, OTHER), (Revision(first.0 - 1), LEASE), (first, LEASE), (first, LEASE)] {
        trace.call(etcd, "web-0", 0, Call::DeleteLock { create_revision, lease, leaves_line: false }).await?.ok();
    }
    trace.log_watch(etcd, watch, QUIET).await?;
    all_look(etcd, trace, None).await
}

pub async fn a_candidate_that_queues_again_is_last_and_a_late_unregister_changes_nothing(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let [first, _] = queued(etcd, trace).await?;
    trace.call(etcd, "web-0", 0, Call::Unregister { create_revision: first }).await?.ok();
    trace.call(etcd, "web-0", 0, register(LEASE)).await?.ok();
    trace.call(etcd, "web-0", 0, Call::Unregister { create_revision: first }).await?.ok();
    all_look(etcd, trace, None).await?;
    etcd.operate(OperatorAction::DeleteCandidate(key_of(OTHER))).await?;
    all_look(etcd, trace, None).await?;
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: LEASE }).await?.ok();
    all_look(etcd, trace, None).await
}
