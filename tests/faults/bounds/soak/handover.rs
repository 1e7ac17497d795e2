//! The leader stops voluntarily, or is killed.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::Moment;
use support::amount::trials;
use support::etcd::EtcdCluster;
use support::group::NEVER_EXPIRES;

use crate::bounds::SOAK_TRIALS;
use crate::bounds::figures::BoundedDurations;
use crate::bounds::scene::{five, three_members};
use crate::circumstances::circumstances;
use crate::fixture::VALID_UNTIL_LEASE_END;

/// How long a handover may take after the answers have expired. In this time the label is removed, the lease is
/// revoked, and the heir claims. The rest of the half second is for a busy machine.
const HANDOVER: Duration = Duration::from_millis(500);
/// The default of `--answer-validity`.
const ANSWER_VALIDITY: Duration = Duration::from_secs(1);
/// How long a takeover may take after the lease has expired. etcd looks for expired leases every 500 ms and revokes
/// them through its majority. Then the heir claims; if it does not, the others wait 200 ms before they claim. The rest
/// of the two seconds is for a busy machine.
const EXPIRY: Duration = Duration::from_secs(2);

/// Sends SIGTERM to the leader in each trial. The old leader then comes back at the end of the line.
async fn leaders_are_told_to_stop(validity: Duration) -> Result<()> {
    let etcd = EtcdCluster::start(three_members()).await?;
    let validity_text = format!("{}ms", validity.as_millis());
    let (mut group, mut lead) = five(&etcd.endpoints(), &[&NEVER_EXPIRES, &["--answer-validity", &validity_text]])?;
    let what = format!("SIGTERM of the leader, answers valid for {validity:?}: time without a leader");
    let mut figures = BoundedDurations::new(&what, Duration::ZERO..=validity + HANDOVER);
    for _ in 0..trials(4, SOAK_TRIALS)? {
        let told = Moment::now();
        group.sidecar(&lead.name)?.signal(Signal::SIGTERM)?;
        let next = group.wait_for_next_term(&lead)?;
        let without_leader = next.sample.received.since(group.last_of_term(&lead)?.received);
        figures.add(without_leader, circumstances(&mut group, told, &[&lead, &next])?);
        let status = group.sidecar(&lead.name)?.wait_exit()?;
        ensure!(status.code() == Some(0), "{status}");
        group.come_back(&lead.name)?;
        lead = next;
    }
    group.end()?;
    figures.judge()
}

#[tokio::test]
async fn on_sigterm_nobody_leads_for_at_most_the_answer_validity_and_half_a_second() -> Result<()> {
    leaders_are_told_to_stop(ANSWER_VALIDITY).await
}

#[tokio::test]
async fn on_sigterm_with_answers_that_promise_nothing_nobody_leads_for_at_most_half_a_second() -> Result<()> {
    leaders_are_told_to_stop(Duration::ZERO).await
}

/// The leader is killed. With the TTL T and the keep-alive interval K, its last keep-alive is at most K old. So the
/// lease lives for at least T − K and at most T.
async fn leaders_are_killed(ttl: u64, in_make_test: usize) -> Result<()> {
    let etcd = EtcdCluster::start(three_members()).await?;
    let lease = ["--lease-ttl", &format!("{ttl}s")];
    let (mut group, mut lead) = five(&etcd.endpoints(), &[&lease, &VALID_UNTIL_LEASE_END])?;
    let (ttl, interval) = (Duration::from_secs(ttl), Duration::from_secs(ttl) / 3);
    let what = format!("kill -9 of the leader, lease {ttl:?}: to the next leader's 200");
    let mut figures = BoundedDurations::new(&what, ttl.saturating_sub(interval)..=ttl + EXPIRY);
    for _ in 0..trials(in_make_test, SOAK_TRIALS)? {
        let killed = Moment::now();
        group.sidecar(&lead.name)?.kill9()?;
        let next = group.wait_for_next_term(&lead)?;
        figures.add(next.sample.received.since(killed), circumstances(&mut group, killed, &[&next])?);
        group.come_back(&lead.name)?;
        lead = next;
    }
    group.end()?;
    figures.judge()
}

#[tokio::test]
async fn after_kill_9_another_leads_when_a_short_lease_has_expired_and_not_sooner() -> Result<()> {
    leaders_are_killed(3, 4).await
}

#[tokio::test]
async fn after_kill_9_another_leads_when_the_lease_of_15_s_has_expired_and_not_sooner() -> Result<()> {
    leaders_are_killed(15, 1).await
}
