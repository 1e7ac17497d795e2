//! Requests the lease, replaces it with a new one (`lease/move_keys.rs` says why), and ends it.

use std::time::Duration;

use bellwether_types::ids::{EndpointId, LeaseId, RaftTerm, Revision};
use bellwether_types::time::{ClockReading, Instant};

use super::EtcdLock;
use super::lease::{KeepAliveStream, KnownRaftTerm, Lease, LeaseState, LeaseUse, MoveAction};
use crate::etcd::{Call, CandidateKey, LockKey, MovedKeys, Operation};
use crate::notice::Notice;
use crate::settings::Participation;

/// The calls that write this candidate's key.
const OWN_KEY_WRITES: [Operation; 6] = [
    Operation::Register,
    Operation::Amend,
    Operation::Appoint,
    Operation::Unregister,
    Operation::Claim,
    Operation::Resume,
];

impl EtcdLock {
    /// The grant waits for a first read, because a lease is only of use if the raft term of its grant is known.
    pub(super) fn request_lease(&mut self, now: ClockReading) {
        let is_candidate = self.facts.settings.part == Participation::Candidate;
        let is_ending = self.facts.link.desired.task.is_standing_down() || self.facts.has_seen_reset();
        if let Some(raft_term) = self.raft_term().filter(|_| is_candidate && !is_ending && !self.recovery.is_pending())
        {
            let lease = self.out.random.lease_id();
            self.facts.lease = LeaseState::Granting(lease, raft_term);
            self.request(now, Call::Grant { lease, ttl: self.facts.standby_timings().lease_ttl() });
        }
    }

    pub(super) fn on_granted(&mut self, now: ClockReading, granted: LeaseId, ttl: Duration) {
        if let LeaseState::Granting(_, raft_term) = self.facts.lease {
            self.facts.lease =
                LeaseState::Held(Lease::new(granted, self.facts.standby_lease_use(), Some(raft_term), now.boot));
        } else {
            self.facts.lease.change(|lease| lease.on_next_lease_granted(granted, ttl));
        }
    }

    pub(super) fn raft_term(&self) -> Option<RaftTerm> {
        self.raft_term.map(|known| known.term)
    }

    /// Notes the raft term of a linearizable response. A lower raft term than the known one means a late response,
    /// unless the request was sent after the higher one was known. In that case the store was restored.
    pub(super) fn note_raft_term(&mut self, now: ClockReading, sent: Instant, term: RaftTerm) {
        if self.raft_term.is_none_or(|known| term > known.term || sent >= known.arrived) {
            if self.raft_term() > Some(term) {
                self.facts.lease.forget_raft_terms();
            }
            self.raft_term = Some(KnownRaftTerm { term, arrived: now.boot });
        }
    }

    pub(super) fn advance_move(&mut self, now: ClockReading) {
        // This candidate leads, drains, or would lead after a confirmed renewal.
        // After its drain, a leader that steps down needs no move, because it does not extend its deadline any more.
        let may_lead = self.must_confirm() && self.facts.holds_lock();
        let usage = if may_lead { LeaseUse::Leader } else { self.facts.standby_lease_use() };
        let raft_term = self.raft_term().filter(|_| may_lead || self.will_claim_next());
        let Some(lease) = self.facts.lease.held() else { return };
        match lease.move_action(usage, raft_term) {
            None => {}
            Some(MoveAction::Grant(granted_in)) => {
                let Some(keep_alive) = lease.keep_alives.last() else { return };
                let timings =
                    if usage == LeaseUse::Standby { self.facts.standby_timings() } else { self.facts.settings.timings };
                // An inherited lease can be longer than this process would make it.
                let call =
                    Call::Grant { lease: self.out.random.lease_id(), ttl: keep_alive.ttl.max(timings.lease_ttl()) };
                self.facts.lease.change(|lease| lease.begin_move(usage, granted_in));
                self.request(now, call);
            }
            Some(MoveAction::Abandon) => {
                self.requests.give_up(Operation::Grant);
                self.facts.lease.change(Lease::abandon_move);
                self.advance_move(now);
            }
            Some(MoveAction::Attach { to, ttl }) => {
                let Some(keys) = self.keys_to_move(lease.id()) else { return };
                let call = Call::Move { from: lease.id(), to, ttl, keys };
                self.facts.lease.change(Lease::on_move_sent);
                self.request(now, call);
            }
        }
    }

    /// Whether this standby will probably claim next. It moves its key ahead of time, so that a failover takes no
    /// longer. Other standbys do not, because a thousand moves would delay the leader's move.
    pub(super) fn will_claim_next(&self) -> bool {
        let is_next = self.facts.line.is_heir() || self.facts.own_key.stored().is_some_and(CandidateKey::is_invited);
        let is_led = self.facts.lock_key().is_some() && !self.facts.holds_lock() && !self.facts.lease.has_held_key();
        is_next && is_led && self.facts.link.is_standing_by() && self.facts.place().is_some()
    }

    /// The versions of the keys that a move must compare. `None` while a write in flight may change them.
    fn keys_to_move(&self, lease: LeaseId) -> Option<MovedKeys> {
        let own = self.facts.own_key.stored().filter(|key| key.lease == Some(lease));
        let mut writes = OWN_KEY_WRITES.into_iter().chain([Operation::DeleteLock]);
        let is_changing = writes.any(|operation| self.requests.is_pending(operation));
        if is_changing || self.facts.is_superseded(own) {
            return None;
        }
        let lock = self.facts.observed_lock.attached_to(lease).filter(|_| !self.facts.layout().is_queue());
        let keys = MovedKeys {
            lock: lock.map(|lock| (lock.create_revision, lock.mod_revision)),
            candidate: own.map(|key| key.mod_revision),
        };
        (keys.lock.is_some() || keys.candidate.is_some()).then_some(keys)
    }

    /// Any read and the watch can show the result of a move before its response does.
    pub(super) fn note_moved_lock(&mut self, now: ClockReading, lock: Option<&LockKey>) {
        if let Some(lock) =
            lock.filter(|lock| lock.lease.is_some() && lock.lease == self.facts.lease.pending_move_target())
        {
            self.finish_move(now, Some(lock.mod_revision), true);
        }
    }

    /// Continues with the new lease. `lock_version` is the `mod_revision` of the key that is or can become the lock.
    pub(super) fn finish_move(&mut self, now: ClockReading, lock_version: Option<Revision>, has_lock: bool) {
        let Some((id, lease)) = self.facts.lease.pending_move_target().zip(self.facts.lease.held_mut()) else { return };
        let (only_lengthens, streams) = (lease.is_only_lengthened(), lease.renewals.streams());
        lease.finish_move(lock_version, now.boot);
        self.close_streams(streams);
        self.requests.give_up(Operation::Move);
        // A store check in flight may show the key with the old lease, which would look like another store's key.
        self.requests.direct.give_up_store_checks();
        self.recovery.on_moved(id);
        self.announcement.on_moved();
        self.requests.give_up(Operation::Announce);
        if !only_lengthens {
            self.out.report(Notice::LeaseMoved { has_lock });
        }
    }

    /// Revokes the lease that the keys have left. That costs etcd a write to disk, so it waits for the new lease's
    /// first renewal. By then the saved state names the new lease, too. If the revoke fails, the old lease expires.
    pub(super) fn revoke_replaced_lease(&mut self, now: ClockReading, endpoint: EndpointId) {
        if let Some(lease) = self.facts.lease.held().and_then(Lease::replaced) {
            self.revoke_once(now, endpoint, lease);
        }
        self.facts.lease.change(Lease::on_old_lease_revoked);
    }

    /// Stops waiting for the response to a move. Returns the new lease, which may have the keys.
    pub(super) fn give_up_move(&mut self) -> Option<LeaseId> {
        let lease = self.facts.lease.pending_move_target()?;
        self.requests.give_up(Operation::Move);
        self.facts.lease.change(Lease::abandon_move);
        Some(lease)
    }

    /// Stops renewing the lease and forgets it, so that it expires in etcd.
    pub(super) fn drop_lease(&mut self) {
        let streams = self.forget_lease();
        self.close_streams(streams);
    }

    /// Revokes the lease, which deletes every key attached to it.
    pub(super) fn revoke_lease(&mut self, now: ClockReading) {
        let id = match &self.facts.lease {
            LeaseState::None => return,
            LeaseState::Granting(id, _) | LeaseState::Revoking(id) => *id,
            LeaseState::Held(lease) => lease.id(),
        };
        if let Some((lease, endpoint)) = self.give_up_move().zip(self.requests.endpoints.preferred()) {
            self.revoke_once(now, endpoint, lease);
        }
        if self.facts.observed_lock.attached_to(id).is_some() {
            self.may_hold_lock = true;
        }
        let streams = self.forget_lease();
        self.requests.give_up(Operation::DeleteLock);
        self.facts.lease = LeaseState::Revoking(id);
        self.request(now, Call::Revoke { lease: id });
        // Other candidates wait for the revoke, so it goes first. Closing a stream costs etcd time too.
        self.close_streams(streams);
    }

    /// Forgets the lease and everything attached to it. Returns its streams, which the caller must close.
    fn forget_lease(&mut self) -> Vec<KeepAliveStream> {
        let streams = self.facts.lease.streams();
        self.facts.lease = LeaseState::None;
        self.facts.own_key.forget_lease();
        self.unused_lock.clear();
        self.recovery.end_resuming();
        for operation in OWN_KEY_WRITES.into_iter().chain([Operation::Grant, Operation::Move]) {
            self.requests.give_up(operation);
        }
        streams
    }
}
