//! The announcement, with which a leader informs the back of the line.

use anyhow::{Result, bail};
use bellwether_election::etcd::{Body, Call, WatchTarget};
use bellwether_types::ids::{Epoch, Identity, Revision};
use simulation::etcd::OperatorAction;

use super::{LEASE, LONG, OTHER, QUIET};
use crate::tested_etcd::{SentCall, TestedEtcd};
use crate::trace::{Trace, claim, expect_answer, grant, register};

/// `web-0` leads with its lease. `web-1` has another lease and watches the announcement. Returns the token and the
/// watch.
async fn led(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<(Revision, SentCall)> {
    let base = trace.set_base(etcd, 0).await?;
    for (who, lease) in [("web-0", LEASE), ("web-1", OTHER)] {
        expect_answer(etcd, who, 0, grant(lease, LONG)).await?;
        expect_answer(etcd, who, 0, register(lease)).await?;
    }
    let won = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    let Body::Claimed { won: true, lock: Some(lock), .. } = won.body else { bail!("{won:?}") };
    let watch = trace.open_watch(etcd, "web-1", 0, WatchTarget::Announcement, base).await?;
    Ok((lock.create_revision, watch))
}

/// The valid announcement is sent twice, like a request that arrives twice.
pub async fn only_the_holder_of_the_lock_can_announce(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let (token, watch) = led(etcd, trace).await?;
    for (lease, token) in [(OTHER, token), (LEASE, Revision(token.0 - 1)), (LEASE, token), (LEASE, token)] {
        trace.call(etcd, "web-0", 0, Call::Announce { lease, token, version: token }).await?.ok();
        trace.log_watch(etcd, watch, QUIET).await?;
    }
    // First the lock is put again, so it differs from what the claim has written. Then it is deleted.
    for operation in
        [OperatorAction::PutLock { holder: Identity::new("by-hand"), lease: Some(LEASE) }, OperatorAction::DeleteLock]
    {
        etcd.operate(operation).await?;
        trace.call(etcd, "web-0", 0, Call::Announce { lease: LEASE, token, version: token }).await?.ok();
        trace.log_watch(etcd, watch, QUIET).await?;
    }
    Ok(())
}

/// The second call finds the lock key changed by the first.
pub async fn a_successor_is_announced_once_and_the_lock_key_shows_it(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let (token, watch) = led(etcd, trace).await?;
    let lock_watch = trace.open_watch(etcd, "web-1", 0, WatchTarget::Lock, token).await?;
    let name =
        |successor| Call::NameSuccessor { lease: LEASE, token, version: token, successor: Identity::new(successor) };
    let find = |only: Option<&str>| Call::Find { only: only.map(Identity::new) };
    let read = |token| Call::ReadSuccessor { token };
    for call in [find(None), find(Some("web-1")), find(Some("web")), read(token), name("web-1"), name("web-2")] {
        trace.call(etcd, "web-0", 0, call).await?.ok();
    }
    for call in [
        Call::DeleteLock { create_revision: token, lease: LEASE, leaves_line: false },
        read(token),
        read(Revision(token.0 - 1)),
    ] {
        trace.call(etcd, "web-0", 0, call).await?.ok();
    }
    trace.log_watch(etcd, watch, QUIET).await?;
    trace.log_watch(etcd, lock_watch, QUIET).await?;
    Ok(())
}

/// The end of an announcement takes a revision of its own if nothing else is attached to the lease.
pub async fn the_end_of_an_announcement_is_not_reported(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let (token, watch) = led(etcd, trace).await?;
    expect_answer(etcd, "web-0", 0, Call::Announce { lease: LEASE, token, version: token }).await?;
    trace.log_watch(etcd, watch, QUIET).await?;
    etcd.operate(OperatorAction::DeleteLock).await?;
    etcd.operate(OperatorAction::DeleteCandidate(Identity::new("web-0"))).await?;
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: LEASE }).await?.ok();
    trace.log_watch(etcd, watch, QUIET).await?;
    trace.call(etcd, "web-1", 0, Call::Observe { place: None }).await?.ok();
    Ok(())
}

pub async fn reads_and_claims_show_vetoes_and_an_announcement_replaces_the_reset_mark(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    etcd.operate(OperatorAction::OtherLayout { is_there: true }).await?;
    let mark = Call::MarkReset { epoch: Epoch(2) };
    for call in [mark.clone(), claim(LEASE), claim(LEASE), Call::Observe { place: None }, Call::Confirm] {
        trace.call(etcd, "web-0", 0, call).await?.ok();
    }
    etcd.operate(OperatorAction::OtherLayout { is_there: false }).await?;
    let announce = Call::Announce { lease: LEASE, token: Revision(base.0 + 3), version: Revision(base.0 + 3) };
    for call in [announce, Call::Confirm, mark, Call::Revoke { lease: LEASE }, Call::Confirm] {
        trace.call(etcd, "web-0", 0, call).await?.ok();
    }
    Ok(())
}
