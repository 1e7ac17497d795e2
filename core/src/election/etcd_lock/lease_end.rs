//! Ends the lease: it is lost, left to expire, or revoked.

use super::EtcdLock;
use super::lease::{KeepAliveStream, LeaseState};
use super::resume::Recovering;
use crate::election::etcd::{Call, Operation};
use crate::election::reason::Reason;
use crate::ids::LeaseId;
use crate::time::ClockReading;

impl EtcdLock {
    /// A request has failed because this lease does not exist.
    pub(super) fn on_lease_missing(&mut self, missing: LeaseId) {
        self.on_next_lease_missing(missing);
        if self.held_lease().is_some_and(|lease| lease.id() == missing) {
            self.lose_lease();
        }
    }

    pub(super) fn lose_lease(&mut self) {
        self.drop_lease();
        if self.link.term().is_some() {
            self.forget_ahead();
            self.link.lose(Reason::LeaseLost);
        } else {
            self.on_nothing_held();
        }
    }

    /// Forgets the lease and everything attached to it, and closes its streams.
    pub(super) fn drop_lease(&mut self) {
        let streams = self.forget_lease();
        self.close_streams(streams);
    }

    /// Forgets the lease and everything attached to it. Returns its streams, which the caller must close.
    fn forget_lease(&mut self) -> Vec<KeepAliveStream> {
        let streams = self.held_lease().map(|lease| lease.renewals.streams()).unwrap_or_default();
        self.lease = LeaseState::None;
        self.own_key.forget_lease();
        self.campaign.end_idle_time();
        if self.is_resuming() {
            self.recovering = Recovering::Nothing;
        }
        let attaching = [
            Operation::Grant,
            Operation::Register,
            Operation::Amend,
            Operation::Appoint,
            Operation::Unregister,
            Operation::Claim,
            Operation::Move,
            Operation::Resume,
        ];
        for operation in attaching {
            self.pending.give_up(operation);
        }
        streams
    }

    /// Revokes the lease, which deletes every key attached to it.
    pub(super) fn revoke_lease(&mut self, now: ClockReading) {
        let id = match &self.lease {
            LeaseState::None => return,
            LeaseState::Granting(id, _) | LeaseState::Revoking(id) => *id,
            LeaseState::Held(lease) => lease.id(),
        };
        if let Some((lease, endpoint)) = self.give_up_move().zip(self.endpoints.preferred()) {
            self.revoke_once(now, endpoint, lease);
        }
        self.releases_claim |= self.observed_lock.attached_to(id).is_some();
        let streams = self.forget_lease();
        self.pending.give_up(Operation::DeleteLock);
        self.lease = LeaseState::Revoking(id);
        self.request(now, Call::Revoke { lease: id });
        // After the revoke, because other candidates wait for that. Closing a stream costs etcd time too.
        self.close_streams(streams);
    }

    pub(super) fn on_revoked(&mut self, revoked: LeaseId) {
        self.on_next_lease_revoked(revoked);
        self.recovering.on_revoked(revoked);
        if !matches!(self.lease, LeaseState::Revoking(id) if id == revoked) {
            return;
        }
        self.lease = LeaseState::None;
        self.releases_claim = false;
        self.on_nothing_held();
    }
}
