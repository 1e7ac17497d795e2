//! Handles a lock key that is attached to this candidate's lease although the candidate does not lead.
//!
//! That happens in jeopardy, and when the response to a claim or a release is lost. No other candidate can lead
//! meanwhile, so this state must end: the candidate leads, or it gives the lock up.

use std::time::Duration;

use crate::election::etcd::Operation;
use crate::election::etcd_lock::EtcdLock;
use crate::election::reason::Reason;
use crate::time::ClockReading;

/// The watch may show this candidate's own claim before the claim's response arrives. That response usually lets the
/// candidate lead at once, and a renewal in between would only delay it. So the renewal waits for this long.
const CLAIM_RESPONSE_TIMEOUT: Duration = Duration::from_millis(100);

impl EtcdLock {
    /// Notes since when the lock is unused, and renews soon. Runs in every `advance`, because if etcd responds to
    /// nothing but keep-alives, no read triggers it.
    pub fn note_unused_lock(&mut self, now: ClockReading) {
        if !self.holds_lock() || !(self.link.is_standing_by() || self.link.is_in_jeopardy()) {
            self.campaign.unused_since = None;
        } else if self.campaign.unused_since.is_none() && !self.reachability.is_unreachable() {
            self.campaign.unused_since = Some(now.boot);
            let delay = if self.pending.is_pending(Operation::Claim) { CLAIM_RESPONSE_TIMEOUT } else { Duration::ZERO };
            self.renew_by(now.boot.after(delay));
        }
    }

    /// If this candidate may lead, its next confirmed renewal starts a term with the key. Otherwise the key is deleted,
    /// but not while a 200 response is valid, because even an overwritten key keeps other candidates out. If neither
    /// has happened after `unused_time_max`, the lease is given up.
    pub(super) fn resolve_unused_lock(&mut self, now: ClockReading) {
        let Some(since) = self.campaign.unused_since else { return };
        if now.boot >= since.after(self.unused_time_max()) {
            if self.link.is_in_jeopardy() {
                self.abandon_lease(now);
                self.link.report_lost(Reason::LeaseLost);
            } else if self.link.is_standing_by() {
                self.abandon_lease(now);
            }
            return;
        }
        if self.link.is_standing_by()
            && self.token_to_lead_with().is_none()
            && !self.must_keep_keys()
            && let Some(lease) = self.lease_id()
            && let Some(lock) = self.observed_lock.attached_to(lease)
        {
            if self.is_own_second_key(lock) {
                return self.revoke_lease(now);
            }
            self.delete_lock(now, lock.create_revision, lease);
        }
    }

    /// How long the lock may stay unused: usually one lease TTL. But etcd can renew a lease while it refuses the login
    /// that a leader needs to dismiss its deputy. Nobody would lead for two of the long leases that go with a deputy,
    /// so that leader gives up earlier. It does so only with a revoke, which is repeated until the login works.
    pub(super) fn unused_time_max(&self) -> Duration {
        let is_stuck = self.link.is_in_jeopardy() && self.is_denied() && self.settings.peer().is_some();
        if is_stuck && !self.must_keep_keys() {
            self.settings.timings.of_standby().lease_ttl()
        } else {
            self.lease_ttl()
        }
    }

    /// Revokes the lease, or lets it expire if clients may still rely on the lock. They can even after a lease TTL,
    /// because the responses of an earlier process with a longer lease can be valid for longer.
    fn abandon_lease(&mut self, now: ClockReading) {
        if self.must_keep_keys() {
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
    }
}
