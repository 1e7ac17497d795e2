//! The move of a candidate's keys to another lease.

use std::time::Duration;

use anyhow::Result;
use bellwether_election::etcd::{Call, MovedKeys, WatchTarget};
use bellwether_types::ids::Revision;
use simulation::etcd::OperatorAction;

use super::held::guarded_claim;
use super::{LEASE, LONG, LeaseId, OTHER, QUIET};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{Trace, expect_answer, grant, register};

const THIRD: LeaseId = LeaseId(4713);

fn move_keys(from: LeaseId, to: LeaseId, lock: Option<(Revision, Revision)>, candidate: Revision) -> Call {
    let keys = MovedKeys { lock, candidate: Some(candidate) };
    Call::Move { from, to, ttl: Duration::from_secs(LONG + 1), keys }
}

pub async fn a_move_takes_all_keys_or_none_and_creates_none(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    let claim = guarded_claim(etcd, "web-0", LEASE).await?;
    let token = expect_answer(etcd, "web-0", 0, claim).await?.header.revision;
    let watches = [
        trace.open_watch(etcd, "web-1", 0, WatchTarget::Lock, Revision(token.0 + 1)).await?,
        trace.open_watch(etcd, "web-2", 0, WatchTarget::Announcement, base).await?,
    ];
    let (right, moved) = (move_keys(LEASE, OTHER, Some((token, token)), token), Revision(token.0 + 1));
    for call in [
        right.clone(),
        grant(OTHER, LONG),
        move_keys(LEASE, OTHER, Some((token, base)), token),
        move_keys(LEASE, OTHER, Some((token, token)), base),
        right.clone(),
        right,
        Call::Revoke { lease: LEASE },
        Call::Announce { lease: OTHER, token, version: moved },
        Call::Confirm,
        grant(THIRD, LONG),
    ] {
        trace.call(etcd, "web-0", 0, call).await?.ok();
    }
    etcd.operate(OperatorAction::DeleteLock).await?;
    for call in
        [move_keys(OTHER, THIRD, Some((token, moved)), moved), move_keys(OTHER, THIRD, None, moved), Call::Confirm]
    {
        trace.call(etcd, "web-0", 0, call).await?.ok();
    }
    for watch in watches {
        trace.log_watch(etcd, watch, QUIET).await?;
    }
    Ok(())
}

pub async fn in_a_queue_a_move_keeps_the_place_and_adds_one_second_key(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    for lease in [LEASE, OTHER, THIRD] {
        expect_answer(etcd, "web-0", 0, grant(lease, LONG)).await?;
    }
    let token = expect_answer(etcd, "web-0", 0, register(LEASE)).await?.header.revision;
    for call in [
        move_keys(LEASE, OTHER, None, token),
        move_keys(OTHER, THIRD, None, Revision(token.0 + 1)),
        Call::DeleteLock { create_revision: token, lease: LEASE, leaves_line: false },
        Call::DeleteLock { create_revision: token, lease: THIRD, leaves_line: false },
    ] {
        trace.call(etcd, "web-0", 0, call).await?.ok();
        trace.call(etcd, "web-0", 0, Call::Observe { place: None }).await?.ok();
    }
    Ok(())
}
