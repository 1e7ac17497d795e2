//! The key `held`, which stays when somebody deletes the lock key.

use std::time::Duration;

use anyhow::{Result, bail};
use bellwether_election::etcd::{Body, Call, ClaimGuard, HeldKey, WatchTarget};
use bellwether_types::ids::Revision;
use simulation::etcd::OperatorAction;

use super::{LEASE, LONG, LeaseId, OTHER, QUIET};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{Trace, claim, expect_answer, grant, register};

const TTL: Duration = Duration::from_secs(LONG);

/// Registers a candidate with a new lease. Returns its claim.
pub async fn guarded_claim(etcd: &mut impl TestedEtcd, who: &'static str, lease: LeaseId) -> Result<Call> {
    expect_answer(etcd, who, 0, grant(lease, LONG)).await?;
    let Body::Registered(key) = expect_answer(etcd, who, 0, register(lease)).await?.body else { bail!("no key") };
    let Call::Claim { record, .. } = claim(lease) else { bail!("no claim") };
    Ok(Call::Claim { lease, record, guard: Some(ClaimGuard { place: key.create_revision, ttl: TTL }) })
}

pub async fn a_guarded_claim_needs_its_own_key_and_no_held_key(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    let (first, second) = (guarded_claim(etcd, "web-0", LEASE).await?, guarded_claim(etcd, "web-1", OTHER).await?);
    trace.call(etcd, "web-0", 0, first).await?.ok();
    for action in [OperatorAction::PutElsewhere, OperatorAction::DeleteLock, OperatorAction::DeletePrefix] {
        etcd.operate(action).await?;
        trace.call(etcd, "web-1", 0, second.clone()).await?.ok();
    }
    // The key of a later registration is not the one that the claim means.
    for call in [register(OTHER), second] {
        trace.call(etcd, "web-1", 0, call).await?.ok();
    }
    Ok(())
}

pub async fn only_its_own_term_and_lease_delete_the_held_key(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    let claim = guarded_claim(etcd, "web-0", LEASE).await?;
    let watch = trace.open_watch(etcd, "web-1", 0, WatchTarget::Held, base).await?;
    let release: fn(Revision, LeaseId) -> Call =
        |create_revision, lease| Call::DeleteLock { create_revision, lease, leaves_line: false };
    let delete = |create_revision, lease| Call::DeleteHeld(HeldKey { lease: Some(lease), create_revision, ttl: TTL });
    for (end, has_lock) in
        [(release, true), (release, false), (delete, false), (|_, lease| Call::Revoke { lease }, false)]
    {
        let token = expect_answer(etcd, "web-0", 0, claim.clone()).await?.header.revision;
        if !has_lock {
            etcd.operate(OperatorAction::DeleteLock).await?;
        }
        for call in
            [end(token, OTHER), Call::Confirm, end(Revision(token.0 - 1), LEASE), end(token, LEASE), Call::Confirm]
        {
            trace.call(etcd, "web-0", 0, call).await?.ok();
        }
    }
    trace.log_watch(etcd, watch, QUIET).await
}

pub async fn only_the_leader_writes_the_held_key_again_and_its_release_deletes_that(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    let claim = guarded_claim(etcd, "web-0", LEASE).await?;
    let token = expect_answer(etcd, "web-0", 0, claim).await?.header.revision;
    etcd.operate(OperatorAction::DeleteHeld).await?;
    let hold = |lease, token| Call::Hold { lease, token, ttl: TTL };
    let (right, release) =
        (hold(LEASE, token), Call::DeleteLock { create_revision: token, lease: LEASE, leaves_line: false });
    for call in [hold(OTHER, token), hold(LEASE, Revision(token.0 - 1)), right.clone(), right.clone(), release, right] {
        trace.call(etcd, "web-0", 0, call).await?.ok();
        trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    }
    Ok(())
}
