//! Members that end or stop while a request is under way.

use std::time::Duration;

use anyhow::Result;
use bellwether_election::etcd::{Body, Call, CallErrorKind};

use super::{LEASE, LONG};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{ANSWER_TIMEOUT, Trace, ask, claim, expect_answer, grant};

/// Either the answer was lost, or the request. A repeated claim settles this, and there is only one claim in both
/// cases.
async fn settles(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let Body::Claimed { lock: Some(lock), .. } = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?.body else {
        anyhow::bail!("the answer is not for a claim");
    };
    let Body::Claimed { won, lock: Some(again), .. } = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?.body else {
        anyhow::bail!("the answer is not for a claim");
    };
    let mine = lock.lease == Some(LEASE) && lock.create_revision == lock.mod_revision;
    trace.add_line(format!("mine {mine}, the same again {}, won twice {won}", lock == again));
    Ok(())
}

pub async fn a_claim_whose_member_was_killed_is_settled_by_repeating_it(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    let sent = etcd.send("web-0", 0, ANSWER_TIMEOUT, claim(LEASE)).await?;
    etcd.kill(0).await?;
    let unanswered = etcd.outcome(sent).await?.map_err(|error| error.kind);
    trace.add_line(format!("{:?}", unanswered.map(|_| "answered")));
    etcd.restart(0).await?;
    settles(etcd, trace).await?;
    let answer = ask(etcd, "web-0", 0, Call::ReadOwnKeys).await?;
    trace.add_line(format!("written once: {}", answer.is_ok_and(|answer| answer.header.revision.0 == base.0 + 1)));
    Ok(())
}

/// The kernel has accepted the request, so the member may carry it out when it runs again.
pub async fn a_claim_whose_member_was_stopped_is_settled_by_repeating_it(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    etcd.stop(0).await?;
    let sent = etcd.send("web-0", 0, Duration::from_secs(1), claim(LEASE)).await?;
    let outcome = etcd.outcome(sent).await?.map_err(|error| error.kind);
    trace.add_line(format!("stopped: {}", outcome == Err(CallErrorKind::Timeout)));
    etcd.continue_process(0).await?;
    settles(etcd, trace).await?;
    let answer = ask(etcd, "web-0", 0, Call::ReadOwnKeys).await?;
    trace.add_line(format!("written once: {}", answer.is_ok_and(|answer| answer.header.revision.0 == base.0 + 1)));
    Ok(())
}

pub async fn a_wiped_store_starts_empty_and_keeps_its_ids(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    let before = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    etcd.wipe().await?;
    let after = expect_answer(etcd, "web-0", 0, Call::ReadOwnKeys).await?;
    trace.add_line(format!(
        "free {}, same cluster {}, same member {}, as in the beginning {}",
        matches!(after.body, Body::Confirmed { lock: None, .. }),
        before.header.cluster == after.header.cluster,
        before.header.member == after.header.member,
        after.header.revision == base,
    ));
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    Ok(())
}
