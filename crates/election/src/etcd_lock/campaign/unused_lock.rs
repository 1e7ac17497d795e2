//! A lock key that is attached to this candidate's lease although the candidate does not lead.
//!
//! That happens in jeopardy, and when the response to a claim or a release is lost. No other candidate can lead
//! meanwhile, so this state must end: the candidate leads, or it gives the lock up.

use std::time::Duration;

use bellwether_types::time::Instant;

use crate::etcd::Operation;
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::requests::Requests;

/// The watch may show this candidate's own claim before the claim's response arrives. That response usually lets the
/// candidate lead at once, and a renewal in between would only delay it. So the renewal waits for this long.
const CLAIM_RESPONSE_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, Default)]
pub struct UnusedLock {
    since: Option<Instant>,
}

impl UnusedLock {
    /// If the lock has just become unused, returns when the lease must be renewed, which may start a term.
    pub fn update(&mut self, now: Instant, facts: &Facts, requests: &Requests) -> Option<Instant> {
        if !facts.holds_lock() || !(facts.link.is_standing_by() || facts.link.is_in_jeopardy()) {
            self.since = None;
        } else if self.since.is_none() && !requests.reachability.is_unreachable() {
            self.since = Some(now);
            return Some(if requests.is_pending(Operation::Claim) { now.after(CLAIM_RESPONSE_TIMEOUT) } else { now });
        }
        None
    }

    /// The time counts only while etcd responds. It does count if one operation fails again and again while keep-alives
    /// succeed.
    pub fn clear_if_etcd_is_silent(&mut self, now: Instant, facts: &Facts, requests: &Requests) {
        let renewal = facts.settings.timings.keepalive_interval() + facts.settings.timings.attempt_timeout();
        if requests.reachability.is_unreachable() && requests.reachability.is_silent_for(now, renewal) {
            self.clear();
        }
    }

    pub const fn clear(&mut self) {
        self.since = None;
    }

    /// When the unused lock must be given up: usually after one lease TTL. But etcd can renew a lease while it refuses the
    /// login that a leader needs to dismiss its deputy. Nobody would lead for two of the long leases that go with a
    /// deputy, so that leader gives up earlier. It does so only with a revoke, which is repeated until the login works.
    pub fn deadline(&self, facts: &Facts, requests: &Requests) -> Option<Instant> {
        let since = self.since?;
        let is_stuck = facts.link.is_in_jeopardy() && requests.is_denied() && !facts.must_keep_keys();
        Some(since.after(if is_stuck { facts.standby_timings().lease_ttl() } else { facts.lease_ttl() }))
    }
}
