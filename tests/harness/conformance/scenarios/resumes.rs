//! A second process that resumes the term of a first one with its lease, and confirms that show this.

use anyhow::{Result, bail};
use bellwether_election::etcd::{Body, Call};
use bellwether_types::ids::{Identity, Revision};
use simulation::etcd::OperatorAction;

use super::{LEASE, LONG, OTHER};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{Trace, claim, expect_answer, grant, register, resume};

/// `web-0` leads with its lease, and `web-1` is in line with another lease. Returns the token.
async fn led(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<Revision> {
    trace.set_base(etcd, 0).await?;
    for (who, lease) in [("web-0", LEASE), ("web-1", OTHER)] {
        expect_answer(etcd, who, 0, grant(lease, LONG)).await?;
        expect_answer(etcd, who, 0, register(lease)).await?;
    }
    let won = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    let Body::Claimed { won: true, lock: Some(lock), .. } = won.body else { bail!("{won:?}") };
    Ok(lock.create_revision)
}

/// Resumes, confirms as both candidates, and lists the candidates.
async fn tries(etcd: &mut impl TestedEtcd, trace: &mut Trace, call: Call) -> Result<()> {
    trace.call(etcd, "web-0", 0, call).await?.ok();
    trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    trace.call(etcd, "web-1", 0, Call::Confirm).await?.ok();
    trace.call(etcd, "web-0", 0, Call::Observe { place: None }).await?.ok();
    Ok(())
}

/// The resume is sent twice, like a request that arrives twice.
pub async fn a_resume_under_lock_and_lease_is_won_and_every_confirm_shows_it(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let token = led(etcd, trace).await?;
    trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    tries(etcd, trace, resume(LEASE, token)).await?;
    tries(etcd, trace, resume(LEASE, token)).await
}

pub async fn a_resume_of_another_term_or_lease_changes_nothing(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let token = led(etcd, trace).await?;
    for (lease, token) in [(OTHER, token), (LEASE, Revision(token.0 - 1)), (LEASE, Revision(token.0 + 1))] {
        tries(etcd, trace, resume(lease, token)).await?;
    }
    // The lock is deleted, and then claimed by another candidate. The lease still exists.
    trace
        .call(etcd, "web-0", 0, Call::DeleteLock { create_revision: token, lease: LEASE, leaves_line: false })
        .await?
        .ok();
    tries(etcd, trace, resume(LEASE, token)).await?;
    expect_answer(etcd, "web-1", 0, claim(OTHER)).await?;
    tries(etcd, trace, resume(LEASE, token)).await
}

pub async fn a_resume_without_the_candidate_key_changes_nothing(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let token = led(etcd, trace).await?;
    etcd.operate(OperatorAction::DeleteCandidate(Identity::new("web-0"))).await?;
    tries(etcd, trace, resume(LEASE, token)).await?;
    // Now there is a candidate key of another process, with another lease.
    expect_answer(etcd, "web-0", 0, register(OTHER)).await?;
    tries(etcd, trace, resume(LEASE, token)).await
}

/// If the conditions fail, no key is put, and etcd does not check the lease. Only the lock shows that the lease is
/// gone.
pub async fn a_resume_with_a_lease_that_is_gone_changes_nothing(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let token = led(etcd, trace).await?;
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: LEASE }).await?.ok();
    tries(etcd, trace, resume(LEASE, token)).await
}

pub async fn a_lock_that_was_put_again_with_its_lease_is_resumed_and_without_it_is_not(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let token = led(etcd, trace).await?;
    for lease in [Some(LEASE), None] {
        etcd.operate(OperatorAction::PutLock { holder: Identity::new("by-hand"), lease }).await?;
        tries(etcd, trace, resume(LEASE, token)).await?;
    }
    Ok(())
}
