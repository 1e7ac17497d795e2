//! Leases: how long they last, when they expire, and which keys are deleted with them.

use std::time::Duration;

use anyhow::Result;
use bellwether_election::etcd::{Body, Call, WatchTarget};
use bellwether_types::ids::Identity;
use bellwether_types::named::Named as _;

use super::{LEASE, LONG, OTHER, QUIET};
use crate::tested_etcd::{TestedEtcd, WatchReport};
use crate::trace::{ANSWER_TIMEOUT, Trace, ask, claim, expect_answer, grant, register};

/// How often a server looks for expired leases.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);

pub async fn a_repeated_grant_returns_the_first_ttl(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    trace.call(etcd, "web-0", 0, grant(LEASE, LONG)).await?.ok();
    trace.call(etcd, "web-0", 0, grant(LEASE, 2 * LONG)).await?.ok();
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    // The shortest TTL: one and a half election timeouts, rounded up to whole seconds.
    trace.call(etcd, "web-0", 0, grant(OTHER, 0)).await?.ok();
    Ok(())
}

pub async fn a_keep_alive_of_a_missing_lease_answers_zero(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    trace.call(etcd, "web-0", 0, grant(LEASE, LONG)).await?.ok();
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    trace.call(etcd, "web-0", 0, claim(LEASE)).await?.ok();
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: LEASE }).await?.ok();
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    Ok(())
}

pub async fn a_lease_lasts_its_lifetime_and_half_a_second_at_most(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    const LIFETIME: Duration = Duration::from_secs(2);
    let base = trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LIFETIME.as_secs())).await?;
    expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    let watch = trace.open_lock_watch(etcd, 0, base).await?;
    trace.log_watch(etcd, watch, QUIET).await?;
    let renewed = etcd.clock();
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    let answered = etcd.clock();
    let latest = LIFETIME + EXPIRY_INTERVAL + etcd.slack();
    let heard = etcd.heard(watch, latest).await?;
    let gone = etcd.clock();
    let in_time = gone - renewed >= LIFETIME && gone - answered <= latest;
    let words = heard.map(|heard| trace.heard(&heard)).transpose()?;
    trace.add_line(format!("gone within its window {in_time}: {words:?}"));
    trace.call(etcd, "web-0", 0, Call::Observe { place: None }).await?.ok();
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    Ok(())
}

/// The lease has expired, but is not revoked yet. A keep-alive waits for the revoke, and does not save the lease.
pub async fn a_keep_alive_after_the_lifetime_finds_nothing(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    for round in 0..4 {
        expect_answer(etcd, "web-0", 0, grant(LEASE, 1)).await?;
        let renewed = etcd.keep_alive(0, ANSWER_TIMEOUT, LEASE).await?.is_ok_and(|(_, seconds)| seconds == 1);
        etcd.rest(Duration::from_millis(1000 + 10 * round)).await?;
        let late = etcd.keep_alive(0, ANSWER_TIMEOUT, LEASE).await?.map(|(_, seconds)| seconds).ok();
        trace.add_line(format!("renewed in time {renewed}, afterwards {late:?}"));
    }
    Ok(())
}

pub async fn a_revoke_takes_all_keys_in_one_revision(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    expect_answer(etcd, "web-1", 0, register(LEASE)).await?;
    let mut watches = vec![trace.open_lock_watch(etcd, 0, base).await?];
    for name in ["web-0", "web-1"] {
        watches.push(trace.open_watch(etcd, "web-2", 0, WatchTarget::Candidate(Identity::new(name)), base).await?);
    }
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: LEASE }).await?.ok();
    for watch in watches {
        trace.log_watch(etcd, watch, QUIET).await?;
    }
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: LEASE }).await?.ok();
    // The revoke of a lease without keys writes nothing.
    expect_answer(etcd, "web-0", 0, grant(OTHER, LONG)).await?;
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: OTHER }).await?.ok();
    Ok(())
}

pub async fn a_full_store_refuses_only_puts_and_grants(etcd: &mut impl TestedEtcd, trace: &mut Trace) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    for (who, lease) in [("web-0", LEASE), ("web-1", OTHER)] {
        expect_answer(etcd, who, 0, grant(lease, 3)).await?;
        expect_answer(etcd, who, 0, register(lease)).await?;
    }
    let claimed = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    let watch = trace.open_lock_watch(etcd, 0, base).await?;
    trace.log_watch(etcd, watch, QUIET).await?;
    etcd.fill().await?;
    // Revisions count from here again, without those of the filling.
    trace.set_base(etcd, 0).await?;
    trace.call(etcd, "web-0", 0, Call::Probe).await?.ok();
    for call in [grant(super::LeaseId(1), LONG), claim(OTHER), register(OTHER), Call::Confirm] {
        let kind = ask(etcd, "web-1", 0, call.clone()).await?.map(|_| "fine").map_err(|error| error.kind);
        trace.add_line(format!("{} when full: {kind:?}", call.operation().as_str()));
    }
    trace.log_keep_alive(etcd, 0, LEASE).await?;
    trace.call(etcd, "web-1", 0, Call::Unregister { create_revision: claimed.header.revision }).await?.ok();
    trace.call(etcd, "web-1", 0, Call::Revoke { lease: OTHER }).await?.ok();
    let gone = etcd.heard(watch, Duration::from_secs(8)).await?;
    trace.add_line(format!("expires when full: {}", matches!(gone, Some(WatchReport::Changed(..)))));
    etcd.make_room().await?;
    trace.set_base(etcd, 0).await?;
    trace.call(etcd, "web-0", 0, Call::Probe).await?.ok();
    trace.call(etcd, "web-0", 0, grant(LEASE, LONG)).await?.ok();
    let again = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?;
    trace.add_line(format!("claims again: {}", matches!(again.body, Body::Claimed { won: true, .. })));
    Ok(())
}
