//! The lock key and the candidate keys.

use anyhow::{Result, ensure};
use bellwether_election::etcd::{Body, Call, Place};
use bellwether_types::ids::{Identity, Revision};
use simulation::etcd::OperatorAction;

use super::{LEASE, LONG, OTHER};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{Trace, amend, claim, expect_answer, grant, invite, register};

pub async fn a_claim_is_won_once_and_a_repeated_claim_returns_its_lease(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    trace.call(etcd, "web-0", 0, Call::Probe).await?.ok();
    trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    for (who, lease) in [("web-0", LEASE), ("web-1", OTHER)] {
        trace.call(etcd, who, 0, grant(lease, LONG)).await?.ok();
        trace.call(etcd, who, 0, register(lease)).await?.ok();
    }
    for (who, lease) in [("web-0", LEASE), ("web-1", OTHER), ("web-0", LEASE)] {
        trace.call(etcd, who, 0, claim(lease)).await?.ok();
    }
    trace.call(etcd, "web-1", 0, Call::Confirm).await?.ok();
    trace.call(etcd, "web-1", 0, Call::Observe { place: None }).await?.ok();
    Ok(())
}

/// A claim of a lock that is held needs no lease: it returns the holder.
pub async fn a_lost_lease_claims_and_registers_nothing(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    trace.call(etcd, "web-0", 0, claim(LEASE)).await?.ok();
    trace.call(etcd, "web-0", 0, register(LEASE)).await?.ok();
    trace.call(etcd, "web-0", 0, Call::Observe { place: None }).await?.ok();
    trace.call(etcd, "web-1", 0, grant(OTHER, LONG)).await?.ok();
    trace.call(etcd, "web-1", 0, claim(OTHER)).await?.ok();
    trace.call(etcd, "web-0", 0, claim(LEASE)).await?.ok();
    trace.call(etcd, "web-1", 0, register(LEASE)).await?.ok();
    Ok(())
}

pub async fn registrations_are_kept_guarded_and_counted(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    const NAMES: [&str; 4] = ["web-3", "web-1", "web-0", "web-2"];
    trace.set_base(etcd, 0).await?;
    trace.call(etcd, "web-0", 0, grant(LEASE, LONG)).await?.ok();
    trace.call(etcd, "web-0", 0, grant(OTHER, LONG)).await?.ok();
    let mut last = Revision(0);
    for name in NAMES {
        if let Ok(answer) = trace.call(etcd, name, 0, register(LEASE)).await? {
            last = answer.header.revision;
        }
    }
    // A duplicate process with another lease gets the key of the first one.
    trace.call(etcd, "web-0", 0, register(OTHER)).await?.ok();
    for at in [None, Some(last), Some(Revision(last.0 + 1)), Some(Revision(1))] {
        let place = at.map(|at| Place { at, last: at != last, unless: Vec::new() });
        trace.call(etcd, "web-0", 0, Call::Observe { place }).await?.ok();
    }
    let wrong = Revision(last.0 - 1);
    // The line is left out only if each key exists with its revision.
    for (name, at) in [("web-0", wrong), ("web-0", last), ("web-9", wrong)] {
        let unless = vec![(Identity::new(name), at), (Identity::new("web-2"), last)];
        let place = Some(Place { at: last, last: false, unless });
        trace.call(etcd, "web-2", 0, Call::Observe { place }).await?.ok();
    }
    // Only the third one applies: the last one is a late copy of it.
    for (lease, replaces) in [(LEASE, wrong), (OTHER, last), (LEASE, last), (LEASE, last)] {
        trace.call(etcd, "web-2", 0, amend(lease, replaces)).await?.ok();
    }
    // Another candidate writes the same key. Only the second one applies.
    let amended = Revision(last.0 + 1);
    for (to, replaces) in [("web-2", last), ("web-2", amended), ("web-2", amended), ("web-9", amended)] {
        trace.call(etcd, "web-0", 0, invite(to, LEASE, replaces)).await?.ok();
    }
    for create_revision in [wrong, last, last] {
        trace.call(etcd, "web-2", 0, Call::Unregister { create_revision }).await?.ok();
    }
    trace.call(etcd, "web-2", 0, amend(LEASE, last)).await?.ok();
    etcd.operate(OperatorAction::DeleteCandidate(Identity::new("web-3"))).await?;
    let place = Some(Place { at: last, last: true, unless: Vec::new() });
    trace.call(etcd, "web-0", 0, Call::Observe { place }).await?.ok();
    Ok(())
}

pub async fn a_guarded_delete_keeps_a_key_of_another_revision(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    let won = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    let Body::Claimed { won: true, lock: Some(lock), .. } = won.body else { anyhow::bail!("{won:?}") };
    let (before, made) = (Revision(lock.create_revision.0 - 1), lock.create_revision);
    for (create_revision, lease) in [(before, LEASE), (made, OTHER), (made, LEASE), (made, LEASE)] {
        trace.call(etcd, "web-0", 0, Call::DeleteLock { create_revision, lease, leaves_line: false }).await?.ok();
        trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    }
    trace.call(etcd, "web-0", 0, claim(LEASE)).await?.ok();
    Ok(())
}

/// A put keeps the `create_revision`, so a delete has to check the lease too.
pub async fn a_key_put_again_without_the_lease_outlives_it(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    expect_answer(etcd, "web-1", 0, grant(OTHER, LONG)).await?;
    let won = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    ensure!(matches!(won.body, Body::Claimed { won: true, .. }));
    for lease in [Some(OTHER), None] {
        etcd.operate(OperatorAction::PutLock { holder: Identity::new("by-hand"), lease }).await?;
        trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    }
    for lease in [LEASE, OTHER] {
        let create_revision = won.header.revision;
        trace.call(etcd, "web-0", 0, Call::DeleteLock { create_revision, lease, leaves_line: false }).await?.ok();
        trace.call(etcd, "web-0", 0, Call::Revoke { lease }).await?.ok();
        trace.call(etcd, "web-0", 0, Call::Observe { place: None }).await?.ok();
    }
    trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    Ok(())
}
