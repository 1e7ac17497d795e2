//! Only the leader's sidecar is cut off from etcd. A userland proxy does this, so the kernel still accepts connections.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::amount::trials;
use support::etcd::EtcdCluster;
use support::{Direction, Flow, Moment, Proxy};

use crate::bounds::SOAK_TRIALS;
use crate::bounds::figures::BoundedDurations;
use crate::bounds::scene::{five_with_the_leader_behind, proxies, three_members};
use crate::circumstances::circumstances;
use crate::fixture::VALID_UNTIL_LEASE_END;

const TTL: Duration = Duration::from_secs(4);
/// Attempts have the longest timeout that is allowed. So each one is hedged before it ends, as with the default lease.
const TIMINGS: [&str; 6] = ["--lease-ttl", "4s", "--keepalive-interval", "1s", "--attempt-timeout", "1100ms"];
/// TTL − margin (T/5).
const LEADS_ON: Duration = Duration::from_millis(4000 - 800);
/// etcd expires a lease up to 500 ms late and revokes it through its majority. Then another sidecar claims the lock.
const EXPIRY: Duration = Duration::from_secs(2);

async fn the_leader_is_cut_off(how: &str, bound: Duration, cut: impl Fn(&Proxy)) -> Result<()> {
    let mut figures =
        BoundedDurations::new(&format!("{how}: to the next leader's 200, lease 4 s"), Duration::ZERO..=bound);
    let mut stopped =
        BoundedDurations::new(&format!("{how}: to the last 200 of the old leader"), Duration::ZERO..=LEADS_ON);
    let etcd = EtcdCluster::start(three_members()).await?;
    for _ in 0..trials(1, SOAK_TRIALS)? {
        let (proxies, through_proxies) = proxies(&etcd)?;
        let (mut group, old) =
            five_with_the_leader_behind(&through_proxies, &etcd.endpoints(), &[&TIMINGS, &VALID_UNTIL_LEASE_END])?;
        let begin = Moment::now();
        proxies.iter().for_each(&cut);
        let no = group.wait_for_not_leading(&old.name, begin)?;
        let new = group.wait_for_next_term(&old)?;
        ensure!(new.name != old.name, "{} leads although it is cut off", new.name);
        ensure!(no.received < new.sample.sent, "the old leader had not answered 503 before {new:?}");
        figures.add(new.sample.received.since(begin), circumstances(&mut group, begin, &[&old, &new])?);
        stopped.add(group.last_of_term(&old)?.sent.since(begin), circumstances(&mut group, begin, &[&old, &new])?);
        proxies.iter().for_each(Proxy::heal);
        group.wait_for(&old.name, |_, body| body["state"] == "standby" && body["name"] == new.name.as_str())?;
        // What the proxies held back has arrived now. It must not end the term of the new leader.
        group.has_led_since(&new)?;
        let audit = group.end()?;
        ensure!(audit.terms.len() == 2, "{audit}");
    }
    stopped.judge()?;
    figures.judge()
}

#[tokio::test]
async fn a_leader_cut_off_both_ways_has_stopped_when_another_leads_within_a_lease_and_two_seconds() -> Result<()> {
    the_leader_is_cut_off("partition of the leader's sidecar, both ways", TTL + EXPIRY, Proxy::black_hole).await
}

/// Here the keep-alives reach etcd and keep the lease alive, so only the sidecar itself can end the term. It receives
/// no answers. After one lease without answers it sends no more keep-alives, and the last one keeps the lock for
/// another lease.
#[tokio::test]
async fn a_leader_that_hears_nothing_has_stopped_when_another_leads_within_two_leases_and_two_seconds() -> Result<()> {
    let silence = |proxy: &Proxy| proxy.set(Direction::ToClient, Flow::Silent);
    the_leader_is_cut_off("partition of the leader's sidecar, answers lost", 2 * TTL + EXPIRY, silence).await
}

/// Here nothing reaches etcd, as when both directions are cut.
#[tokio::test]
async fn a_leader_that_is_not_heard_has_stopped_when_another_leads_within_a_lease_and_two_seconds() -> Result<()> {
    let silence = |proxy: &Proxy| proxy.set(Direction::ToServer, Flow::Silent);
    the_leader_is_cut_off("partition of the leader's sidecar, requests lost", TTL + EXPIRY, silence).await
}
