//! Three members: which of them answer, and what a change of etcd's leader does.

use std::time::Duration;

use anyhow::Result;
use bellwether_election::etcd::{Body, Call, CallErrorKind};

use super::{LEASE, LONG, OTHER, QUIET};
use crate::tested_etcd::{ClusterShape, TestedEtcd, WatchReport};
use crate::trace::{ANSWER_TIMEOUT, Trace, ask, claim, expect_answer, grant};

fn other_than(members: &[usize]) -> usize {
    (0..ClusterShape::THREE.members).find(|member| !members.contains(member)).unwrap_or_default()
}

pub async fn a_follower_forwards_keep_alives(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let leader = etcd.leader().await?;
    let follower = other_than(&[leader]);
    let base = trace.set_base(etcd, follower).await?;
    trace.call(etcd, "web-0", follower, grant(LEASE, 3)).await?.ok();
    trace.call(etcd, "web-0", follower, claim(LEASE)).await?.ok();
    let third = other_than(&[leader, follower]);
    trace.call(etcd, "web-2", third, Call::ReadOwnKeys).await?.ok();
    let watched = trace.open_lock_watch(etcd, third, base).await?;
    for _ in 0..5 {
        trace.log_keep_alive(etcd, follower, LEASE).await?;
        etcd.rest(Duration::from_secs(1)).await?;
    }
    trace.call(etcd, "web-1", leader, Call::ReadOwnKeys).await?.ok();
    trace.log_keep_alive(etcd, follower, OTHER).await?;
    // The lease lasts for 3 s after its last renewal.
    trace.log_watch(etcd, watched, Duration::from_secs(4)).await?;
    trace.log_keep_alive(etcd, follower, LEASE).await?;
    Ok(())
}

/// Each lease lasts for its TTL plus an election timeout, counted from the election.
pub async fn a_new_etcd_leader_extends_every_lease(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    // Long enough for a busy machine to send the keep-alive in time.
    const LIFETIME: Duration = Duration::from_secs(6);
    let leader = etcd.leader().await?;
    let follower = other_than(&[leader]);
    let base = trace.set_base(etcd, follower).await?;
    expect_answer(etcd, "web-0", follower, grant(LEASE, LIFETIME.as_secs())).await?;
    expect_answer(etcd, "web-0", follower, claim(LEASE)).await?;
    let watch = trace.open_lock_watch(etcd, follower, base).await?;
    trace.log_watch(etcd, watch, QUIET).await?;
    trace.log_keep_alive(etcd, leader, LEASE).await?;
    let renewed = etcd.clock();
    etcd.kill(leader).await?;
    let next = etcd.leader().await?;
    let elected = etcd.clock();
    let timeout = ClusterShape::THREE.election_timeout;
    // The new leader may still have to write the first entry of its term, on a disk that others use too.
    let latest = LIFETIME + timeout + Duration::from_millis(500) + 5 * etcd.slack();
    let heard = etcd.heard(watch, latest).await?;
    let gone = etcd.clock();
    // The next leader is elected an election timeout after the last heartbeat at the earliest. The 200 ms are for the
    // time between that heartbeat and the kill.
    let earliest = renewed + timeout + LIFETIME + timeout - Duration::from_millis(200);
    let words = heard.map(|heard| trace.heard(&heard)).transpose()?;
    trace.add_line(format!("another leads {}, {words:?}", next != leader));
    trace.add_line(format!("not before {}, outlasted its own lifetime {}", gone >= earliest, elected < gone));
    trace.call(etcd, "web-0", next, Call::ReadOwnKeys).await?.ok();
    Ok(())
}

pub async fn a_member_without_a_majority_answers_nothing(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let leader = etcd.leader().await?;
    let alone = other_than(&[leader]);
    let base = trace.set_base(etcd, alone).await?;
    expect_answer(etcd, "web-0", alone, grant(LEASE, LONG)).await?;
    expect_answer(etcd, "web-0", alone, claim(LEASE)).await?;
    let watch = trace.open_lock_watch(etcd, alone, base).await?;
    trace.log_watch(etcd, watch, QUIET).await?;
    let others: Vec<usize> = (0..ClusterShape::THREE.members).filter(|member| *member != alone).collect();
    for member in &others {
        etcd.kill(*member).await?;
    }
    let sent = etcd.send("web-1", alone, ANSWER_TIMEOUT, Call::ReadOwnKeys).await?;
    let ended = etcd.heard(watch, Duration::from_secs(10)).await?;
    let words = ended.map(|heard| trace.heard(&heard)).transpose()?;
    trace.add_line(format!("the watch: {words:?}"));
    let kind = etcd.outcome(sent).await?.map(|_| ()).map_err(|error| error.kind);
    trace.add_line(format!("a read that waits: {kind:?}"));
    for call in [Call::Probe, Call::ReadOwnKeys, claim(LEASE), grant(OTHER, LONG)] {
        trace.call(etcd, "web-0", alone, call).await?.ok();
    }
    let refused = etcd.keep_alive(alone, ANSWER_TIMEOUT, LEASE).await?.map(|_| ()).map_err(|error| error.kind);
    trace.add_line(format!("a keep-alive: {refused:?}"));
    let again = trace.open_lock_watch(etcd, alone, base).await?;
    trace.log_watch(etcd, again, QUIET).await?;
    for member in others {
        etcd.restart(member).await?;
    }
    etcd.leader().await?;
    let read = expect_answer(etcd, "web-0", alone, Call::ReadOwnKeys).await?;
    trace.add_line(format!("back: {}", matches!(read.body, Body::Confirmed { lock: Some(_), .. })));
    trace.log_keep_alive(etcd, alone, LEASE).await?;
    Ok(())
}

pub async fn a_stopped_leader_is_replaced_and_learns_of_it(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let old = etcd.leader().await?;
    let follower = other_than(&[old]);
    trace.set_base(etcd, follower).await?;
    expect_answer(etcd, "web-0", follower, grant(LEASE, LONG)).await?;
    expect_answer(etcd, "web-0", follower, claim(LEASE)).await?;
    etcd.stop(old).await?;
    let silent = etcd.keep_alive(old, Duration::from_secs(1), LEASE).await?.map(|_| ()).map_err(|error| error.kind);
    trace.add_line(format!("a stopped member is silent: {}", silent == Err(CallErrorKind::Timeout)));
    let next = etcd.leader().await?;
    trace.add_line(format!("another leads {}", next != old));
    // The header of a keep-alive has the new raft term only when the member has applied an entry of that term.
    expect_answer(etcd, "web-0", next, Call::ReadOwnKeys).await?;
    trace.log_keep_alive(etcd, next, LEASE).await?;
    expect_answer(etcd, "web-1", next, Call::Revoke { lease: LEASE }).await?;
    etcd.continue_process(old).await?;
    etcd.rest(Duration::from_secs(3)).await?;
    trace.log_keep_alive(etcd, old, LEASE).await?;
    trace.call(etcd, "web-0", old, Call::ReadOwnKeys).await?.ok();
    Ok(())
}

pub async fn a_claim_through_a_follower_survives_the_kill_of_the_leader(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let leader = etcd.leader().await?;
    let follower = other_than(&[leader]);
    let base = trace.set_base(etcd, follower).await?;
    expect_answer(etcd, "web-0", follower, grant(LEASE, LONG)).await?;
    let watch = trace.open_lock_watch(etcd, follower, base).await?;
    let sent = etcd.send("web-0", follower, ANSWER_TIMEOUT, claim(LEASE)).await?;
    etcd.kill(leader).await?;
    // The claim was answered in time, or its result is unknown: both are fine.
    etcd.outcome(sent).await?.ok();
    etcd.leader().await?;
    let mut locks = Vec::new();
    for _ in 0..2 {
        if let Ok(answer) = ask(etcd, "web-0", follower, claim(LEASE)).await?
            && let Body::Claimed { lock: Some(lock), .. } = answer.body
        {
            locks.push(lock);
        }
    }
    let one = locks.len() == 2 && locks[0] == locks[1] && locks[0].create_revision.0 == base.0 + 1;
    trace.add_line(format!("one claim, whoever was told of it: {one}"));
    while let Some(heard) = etcd.heard(watch, QUIET).await? {
        if let WatchReport::Changed(..) = heard {
            let words = trace.heard(&heard)?;
            trace.add_line(words);
        }
    }
    Ok(())
}
