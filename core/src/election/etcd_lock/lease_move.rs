//! Moves this candidate's keys to a new lease when etcd has a new leader.
//!
//! A former leader of etcd keeps its clocks for the leases. When it continues after a pause, it can revoke a lease that
//! the new leader has renewed all the time. But it has no clock for a lease that was granted after its time. So a
//! keep-alive counts only in the raft term in which its lease was granted. In any other raft term, the candidate gets a
//! new lease and attaches its keys to it in one transaction. They keep their `create_revision`, and so the term stays.
//!
//! The new lease is granted after the last keep-alive that counted, and is no shorter than the old one. So it lasts
//! beyond `until`.

use super::EtcdLock;
use super::announcement::AnnouncementState;
use super::lease::{KeepAliveResponse, Lease, LeaseUse, MoveStep};
use super::observed_state::Ahead;
use crate::election::etcd::{Call, CandidateKey, Header, LockKey, MovedKeys, Operation};
use crate::election::notice::Notice;
use crate::ids::{EndpointId, LeaseId, RaftTerm, Revision};
use crate::protections::Protection;
use crate::time::{ClockReading, Instant};

/// The calls that change a key which a move compares.
const WRITES_OF_OWN_KEYS: [Operation; 7] = [
    Operation::Register,
    Operation::Amend,
    Operation::Appoint,
    Operation::Unregister,
    Operation::Claim,
    Operation::Resume,
    Operation::DeleteLock,
];

/// The raft term of a linearizable answer. A grant that is sent later is applied in this raft term or in a later one.
/// The grant's own answer does not say in which: a new etcd leader can commit it for the one before.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnownRaftTerm {
    term: RaftTerm,
    arrived: Instant,
}

impl EtcdLock {
    pub(super) fn raft_term(&self) -> Option<RaftTerm> {
        self.raft_term.map(|known| known.term)
    }

    /// Notes the raft term of a linearizable answer. A lower one is a late answer, unless its request was sent after
    /// the higher one was known. Then the store was restored.
    pub(super) fn note_raft_term(&mut self, now: ClockReading, sent: Instant, term: RaftTerm) {
        if self.raft_term.is_none_or(|known| term > known.term || sent >= known.arrived) {
            if self.raft_term() > Some(term) {
                self.lease.forget_raft_terms();
            }
            self.raft_term = Some(KnownRaftTerm { term, arrived: now.boot });
        }
    }

    /// Whether this keep-alive may extend `until`, once it is confirmed.
    pub(super) fn counts(&self, keep_alive: KeepAliveResponse) -> bool {
        let is_of_its_time = |lease: &Lease| lease.granted_in() == Some(keep_alive.raft_term) && lease.next().is_none();
        let is_in_time = self.held_lease().is_some_and(is_of_its_time) || ignores_raft_terms();
        is_in_time && self.lease_use() != Some(LeaseUse::Waiting)
    }

    /// A standby sends no confirm, so only its keep-alive shows that etcd has a new leader.
    pub(super) fn read_raft_term_if_next(&mut self, now: ClockReading, answered_in: RaftTerm) {
        if self.is_next_to_lead() && self.raft_term() < Some(answered_in) {
            self.reads.read_by(now.boot);
        }
    }

    /// Whether a new lease is on its way, or has not got the keys yet.
    pub(super) fn is_moving(&self) -> bool {
        self.held_lease().is_some_and(|lease| lease.next().is_some())
    }

    /// The lease to which a transaction with an unknown result may have moved the keys.
    pub(super) fn lease_in_doubt(&self) -> Option<LeaseId> {
        self.held_lease()?.next_in_doubt()
    }

    pub(super) fn advance_move(&mut self, now: ClockReading) {
        let Some(lease) = self.held_lease() else { return };
        let (from, next, last_keep_alive) = (lease.id(), lease.next(), lease.keep_alives.last());
        let usage = if self.leads_with_lock() { LeaseUse::Leading } else { self.use_of_standby() };
        let is_outdated = (lease.granted_in() != self.raft_term() && !ignores_raft_terms()) || lease.usage() < usage;
        let wanted_in = self.raft_term().filter(|_| is_outdated && (self.leads_with_lock() || self.is_next_to_lead()));
        match (next.map(|next| next.step), wanted_in) {
            (None, None) | (Some(MoveStep::Attaching { .. }), _) => {}
            (None, Some(granted_in)) => {
                // An inherited lease can be longer than this process would make it.
                let wanted =
                    if usage == LeaseUse::Waiting { self.standby_timings().lease_ttl() } else { self.lease_ttl() };
                let Some(ttl) = last_keep_alive.map(|keep_alive| keep_alive.ttl.max(wanted)) else { return };
                self.change_lease(|lease| lease.begin_move(usage, granted_in));
                let lease = self.out.random.lease_id();
                self.request(now, Call::Grant { lease, ttl });
            }
            (Some(_), _) if wanted_in != next.map(|next| next.granted_in) => {
                // No key is attached to that lease, and it expires by itself.
                self.pending.give_up(Operation::Grant);
                self.change_lease(Lease::abandon_move);
                self.advance_move(now);
            }
            (Some(MoveStep::Granting), _) => {}
            (Some(MoveStep::Granted { id, ttl }), _) => {
                if let Some(keys) = self.keys_to_move() {
                    self.change_lease(Lease::on_move_sent);
                    self.request(now, Call::Move { from, to: id, ttl, keys });
                }
            }
        }
    }

    /// Whether this candidate leads, or would lead after a renewal that counts. One that stands down needs no more
    /// than the right that it has.
    fn leads_with_lock(&self) -> bool {
        self.must_confirm() && self.is_held()
    }

    /// Whether this standby will probably claim next. It moves ahead of time, so that the handover takes no longer. The
    /// others do not, because a thousand moves would delay that of the leader.
    fn is_next_to_lead(&self) -> bool {
        let is_next =
            *self.line.ahead() == Ahead::Nobody || self.own_key.stored().is_some_and(CandidateKey::is_invited);
        let is_led = self.observed_lock.lock().is_some() && !self.has_keys_of_a_term();
        is_next && is_led && self.link.is_standing_by() && self.place().is_some()
    }

    /// The versions that a move compares. `None` while they may be about to change.
    fn keys_to_move(&self) -> Option<MovedKeys> {
        let lease = self.held_lease()?.id();
        let own = self.own_key.stored().filter(|key| key.lease == Some(lease));
        let is_changing = WRITES_OF_OWN_KEYS.into_iter().any(|operation| self.pending.is_pending(operation));
        if is_changing || self.is_superseded(own.and_then(CandidateKey::writer)) {
            return None;
        }
        let lock = self.observed_lock.attached_to(lease).filter(|_| !self.is_queue());
        let keys = MovedKeys {
            lock: lock.map(|lock| (lock.create_revision, lock.mod_revision)),
            candidate: own.map(|key| key.mod_revision),
        };
        (keys.lock.is_some() || keys.candidate.is_some()).then_some(keys)
    }

    /// The new lease has expired before it got the keys. The next `advance` requests another one.
    pub(super) fn on_next_lease_missing(&mut self, missing: LeaseId) {
        if self.lease_in_doubt() == Some(missing) {
            self.change_lease(Lease::abandon_move);
        }
    }

    /// The keys are as they were after the transaction, or after a later copy of it.
    pub(super) fn on_move_answered(
        &mut self,
        now: ClockReading,
        header: Header,
        lock: Option<LockKey>,
        candidate: Option<CandidateKey>,
    ) {
        let Some(id) = self.lease_in_doubt() else { return };
        self.note_moved_lock(now, lock.as_ref());
        if let Some(key) = candidate.as_ref().filter(|key| key.lease == Some(id)) {
            self.finish_move(now, self.is_queue().then_some(key.mod_revision), false);
        }
        // The move has failed if neither key has finished it.
        self.change_lease(Lease::on_move_failed);
        if self.is_superseded(candidate.as_ref().filter(|key| self.has_own_lease(key)).and_then(CandidateKey::writer)) {
            self.on_superseded();
        } else {
            self.on_own_key_returned(candidate);
        }
        self.on_lock_observed(now, header.revision, lock);
    }

    /// Any read and the watch can show the result of a move before its answer does.
    pub(super) fn note_moved_lock(&mut self, now: ClockReading, lock: Option<&LockKey>) {
        if let Some(lock) = lock.filter(|lock| lock.lease.is_some() && lock.lease == self.lease_in_doubt()) {
            self.finish_move(now, Some(lock.mod_revision), true);
        }
    }

    /// Continues with the new lease. `lock_version` is the `mod_revision` of the key that is or can become the lock.
    fn finish_move(&mut self, now: ClockReading, lock_version: Option<Revision>, has_lock: bool) {
        let Some(lease) = self.held_lease_mut() else { return };
        let Some((next, id)) = lease.next().zip(lease.next_in_doubt()) else { return };
        let only_lengthens = lease.usage() < next.usage && lease.granted_in() == Some(next.granted_in);
        let streams = lease.renewals.streams();
        lease.finish_move(lock_version, now.boot);
        self.close_streams(streams);
        self.pending.give_up(Operation::Move);
        // Their answers may show the key with the old lease, which would count as a key of another store.
        self.direct.give_up_checks();
        self.recovering.on_moved(id);
        // The announcement ends with the old lease.
        self.announcement = AnnouncementState::None;
        self.pending.give_up(Operation::Announce);
        if !only_lengthens {
            self.report(Notice::LeaseMoved { has_lock });
        }
    }

    /// Revokes the lease that the keys have left. That costs etcd a write to disk, so it comes after the first renewal
    /// of the new one. By then the saved state names the new one, too. If the request fails, the lease expires.
    pub(super) fn revoke_replaced_lease(&mut self, now: ClockReading, endpoint: EndpointId) {
        if let Some(lease) = self.held_lease().and_then(Lease::replaced) {
            self.revoke_once(now, endpoint, lease);
        }
        self.change_lease(Lease::on_replaced_revoked);
    }

    /// Stops waiting for an unanswered move. Returns its lease, which may have the keys.
    pub(super) fn give_up_move(&mut self) -> Option<LeaseId> {
        let lease = self.lease_in_doubt()?;
        self.pending.give_up(Operation::Move);
        self.change_lease(Lease::abandon_move);
        Some(lease)
    }
}

fn ignores_raft_terms() -> bool {
    Protection::NoLeaseMove.is_off() || Protection::NoRaftTermCheck.is_off()
}
