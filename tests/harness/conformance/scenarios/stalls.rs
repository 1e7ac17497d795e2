//! An etcd leader whose disk has stalled: what it does while the others have another leader, and
//! afterwards.

use std::time::Duration;

use anyhow::{Result, ensure};
use bellwether_election::etcd::{Body, Call};

use super::{LEASE, LONG, LeaseId, OTHER};
use crate::tested_etcd::{ClusterShape, TestedEtcd};
use crate::trace::{ANSWER_TIMEOUT, Trace, claim, expect_answer, grant};

/// Stalls the disk of etcd's leader and makes it write. Returns the old leader and the next one.
async fn stalls_the_leader(etcd: &mut impl TestedEtcd, lifetime: u64) -> Result<(usize, usize)> {
    let old = etcd.leader().await?;
    let follower = (old + 1) % ClusterShape::THREE.members;
    expect_answer(etcd, "web-0", follower, grant(LEASE, lifetime)).await?;
    expect_answer(etcd, "web-0", follower, claim(LEASE)).await?;
    // The store flushes applied entries a little later. If the disk stalled then, every read would wait for it, and the
    // leader would be as silent as a stopped one. In these scenarios only the raft log must wait for the disk.
    etcd.rest(Duration::from_millis(500)).await?;
    etcd.keep_alive(old, ANSWER_TIMEOUT, LEASE).await?.ok();
    etcd.stall(old).await?;
    // A majority may have written this grant or not: the next leader decides.
    let sent = etcd.send("web-1", follower, Duration::from_secs(1), grant(OTHER, LONG)).await?;
    etcd.outcome(sent).await?.ok();
    let next = etcd.leader().await?;
    ensure!(next != old, "the other members elected no new leader");
    Ok((old, next))
}

/// Old servers acknowledge keep-alives, current ones do not. No server answers a linearizable read.
pub async fn the_version_decides_whether_a_stalled_leader_answers_keep_alives(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let (old, next) = stalls_the_leader(etcd, LONG).await?;
    for member in [old, next] {
        let renewed = etcd.keep_alive(member, ANSWER_TIMEOUT, LEASE).await?;
        trace.add_line(format!("keep-alive: {:?}", renewed.map(|(_, seconds)| seconds).map_err(|error| error.kind)));
    }
    let sent = etcd.send("web-0", old, ANSWER_TIMEOUT, Call::ReadOwnKeys).await?;
    let read = etcd.outcome(sent).await?;
    trace.add_line(format!("read at the old one: {:?}", read.map(|_| ()).map_err(|error| error.kind)));
    etcd.end_stall(old).await?;
    etcd.rest(Duration::from_secs(2)).await?;
    trace.log_keep_alive(etcd, old, LEASE).await?;
    Ok(())
}

/// The new leader renews the lease all the time. For the old leader it has expired. An old server revokes it as soon as
/// it can.
pub async fn the_version_decides_whether_a_leader_revokes_a_renewed_lease_after_a_stall(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    const LIFETIME: u64 = 3;
    let (old, next) = stalls_the_leader(etcd, LIFETIME).await?;
    for _ in 0..8 {
        let renewed = etcd.keep_alive(next, ANSWER_TIMEOUT, LEASE).await?.map(|(_, seconds)| seconds);
        trace.add_line(format!("{:?}", renewed.map_err(|error| error.kind)));
        etcd.rest(Duration::from_millis(700)).await?;
    }
    let lock = expect_answer(etcd, "web-0", next, Call::ReadOwnKeys).await?;
    trace.add_line(format!("held {}", matches!(lock.body, Body::Confirmed { lock: Some(_), .. })));
    etcd.end_stall(old).await?;
    for _ in 0..2 {
        etcd.keep_alive(next, ANSWER_TIMEOUT, LEASE).await?.ok();
        etcd.rest(Duration::from_secs(1)).await?;
    }
    let lock = expect_answer(etcd, "web-0", next, Call::ReadOwnKeys).await?;
    trace.add_line(format!("held after the thaw {}", matches!(lock.body, Body::Confirmed { lock: Some(_), .. })));
    let other = etcd.keep_alive(next, ANSWER_TIMEOUT, LeaseId(1)).await?.map(|(_, seconds)| seconds);
    trace.add_line(format!("one that never was {:?}", other.map_err(|error| error.kind)));
    Ok(())
}
