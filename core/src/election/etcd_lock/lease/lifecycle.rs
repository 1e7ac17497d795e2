//! Requests the lease, and ends it: the lease is lost, left to expire, or revoked.

use std::time::Duration;

use super::keep_alives::KeepAliveResponse;
use super::renewal_attempts::KeepAliveStream;
use super::{Lease, LeaseState, OWN_KEY_WRITES};
use crate::election::contract::LeaderDeadlines;
use crate::election::etcd::{Call, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::election::reason::Reason;
use crate::election::settings::Participation;
use crate::ids::LeaseId;
use crate::time::ClockReading;

impl EtcdLock {
    pub const fn held_lease(&self) -> Option<&Lease> {
        if let LeaseState::Held(lease) = &self.lease { Some(lease) } else { None }
    }

    pub const fn held_lease_mut(&mut self) -> Option<&mut Lease> {
        if let LeaseState::Held(lease) = &mut self.lease { Some(lease) } else { None }
    }

    pub fn change_lease(&mut self, change: impl FnOnce(&mut Lease)) {
        if let Some(lease) = self.held_lease_mut() {
            change(lease);
        }
    }

    pub fn lease_id(&self) -> Option<LeaseId> {
        self.held_lease().map(Lease::id)
    }

    pub fn has_lease(&self, id: LeaseId) -> bool {
        self.lease_id() == Some(id)
    }

    pub fn last_keep_alive(&self) -> Option<KeepAliveResponse> {
        self.held_lease()?.keep_alives.last()
    }

    /// When leadership ends. `None` before the first confirmed renewal.
    pub fn deadlines(&self) -> Option<LeaderDeadlines> {
        self.held_lease()?.keep_alives.deadlines()
    }

    /// The grant waits for a first read, because a lease is only of use if the raft term of its grant is known.
    pub fn request_lease(&mut self, now: ClockReading) {
        let is_candidate = self.settings.part == Participation::Candidate;
        let is_ending = self.link.desired.task.is_standing_down() || self.has_seen_reset();
        if let Some(raft_term) = self.raft_term().filter(|_| is_candidate && !is_ending && !self.is_recovery_pending())
        {
            let lease = self.out.random.lease_id();
            self.lease = LeaseState::Granting(lease, raft_term);
            self.request(now, Call::Grant { lease, ttl: self.standby_timings().lease_ttl() });
        }
    }

    pub fn on_granted(&mut self, now: ClockReading, granted: LeaseId, ttl: Duration) {
        if let LeaseState::Granting(_, raft_term) = self.lease {
            self.lease = LeaseState::Held(Lease::new(granted, self.standby_lease_use(), Some(raft_term), now.boot));
        } else {
            self.change_lease(|lease| lease.on_next_lease_granted(granted, ttl));
        }
    }

    /// A request has failed because this lease does not exist.
    pub fn on_lease_missing(&mut self, missing: LeaseId) {
        self.on_next_lease_missing(missing);
        if self.has_lease(missing) {
            self.lose_lease();
        }
    }

    pub fn lose_lease(&mut self) {
        self.drop_lease();
        if self.link.term().is_some() {
            self.forget_ahead();
            self.link.report_lost(Reason::LeaseLost);
        } else {
            self.on_nothing_to_release();
        }
    }

    /// Stops renewing the lease and forgets it, so that it expires in etcd.
    pub fn drop_lease(&mut self) {
        let streams = self.forget_lease();
        self.close_streams(streams);
    }

    /// Forgets the lease and everything attached to it. Returns its streams, which the caller must close.
    fn forget_lease(&mut self) -> Vec<KeepAliveStream> {
        let streams = self.held_lease().map_or_default(|lease| lease.renewals.streams());
        self.lease = LeaseState::None;
        self.own_key.forget_lease();
        self.campaign.end_unused_time();
        self.recovery.on_lease_ended();
        for operation in OWN_KEY_WRITES.into_iter().chain([Operation::Grant, Operation::Move]) {
            self.pending.give_up(operation);
        }
        streams
    }

    /// Revokes the lease, which deletes every key attached to it.
    pub fn revoke_lease(&mut self, now: ClockReading) {
        let id = match &self.lease {
            LeaseState::None => return,
            LeaseState::Granting(id, _) | LeaseState::Revoking(id) => *id,
            LeaseState::Held(lease) => lease.id(),
        };
        if let Some((lease, endpoint)) = self.give_up_move().zip(self.endpoints.preferred()) {
            self.revoke_once(now, endpoint, lease);
        }
        if self.observed_lock.attached_to(id).is_some() {
            self.release.set_may_hold_lock(true);
        }
        let streams = self.forget_lease();
        self.pending.give_up(Operation::DeleteLock);
        self.lease = LeaseState::Revoking(id);
        self.request(now, Call::Revoke { lease: id });
        // Other candidates wait for the revoke, so it goes first. Closing a stream costs etcd time too.
        self.close_streams(streams);
    }

    pub fn on_revoked(&mut self, revoked: LeaseId) {
        self.on_next_lease_revoked(revoked);
        self.recovery.on_revoked(revoked);
        if !matches!(self.lease, LeaseState::Revoking(id) if id == revoked) {
            return;
        }
        self.lease = LeaseState::None;
        self.release.set_may_hold_lock(false);
        self.on_nothing_to_release();
    }
}
