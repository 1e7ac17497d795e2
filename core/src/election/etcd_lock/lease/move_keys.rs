//! Moves this candidate's keys to a new lease when etcd has elected a new leader of its own.
//!
//! A former etcd leader keeps its expiry timers. When it continues after a pause, it can revoke a lease that the new
//! etcd leader has renewed all the time. But it has no timer for a lease that was granted after its time. So a
//! keep-alive counts only in the raft term in which its lease was granted. In any other raft term, the candidate gets a
//! new lease and attaches its keys to it in one transaction, the *move*. The keys keep their `create_revision`, so the
//! fencing token stays.
//!
//! The new lease is granted after the last keep-alive that counted, and is no shorter than the old one. So it lasts
//! beyond the leadership deadline.

use super::keep_alives::KeepAliveResponse;
use super::{Lease, LeaseUse, MoveStep, OWN_KEY_WRITES};
use crate::election::etcd::{Call, CandidateKey, Header, LockKey, MovedKeys, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::election::notice::Notice;
use crate::ids::{EndpointId, LeaseId, RaftTerm, Revision};
use crate::protections::Sabotage;
use crate::time::{ClockReading, Instant};

/// The raft term of a linearizable response. A later grant is applied in this raft term or a newer one. The grant's own
/// response does not tell which, because a new etcd leader can commit a request of its predecessor.
#[derive(Clone, Copy, Debug)]
pub struct KnownRaftTerm {
    term: RaftTerm,
    arrived: Instant,
}

impl EtcdLock {
    pub fn raft_term(&self) -> Option<RaftTerm> {
        self.raft_term.map(|known| known.term)
    }

    /// Notes the raft term of a linearizable response. A lower raft term than the known one means a late response,
    /// unless the request was sent after the higher one was known. In that case the store was restored.
    pub fn note_raft_term(&mut self, now: ClockReading, sent: Instant, term: RaftTerm) {
        if self.raft_term.is_none_or(|known| term > known.term || sent >= known.arrived) {
            if self.raft_term() > Some(term) {
                self.lease.forget_raft_terms();
            }
            self.raft_term = Some(KnownRaftTerm { term, arrived: now.boot });
        }
    }

    /// Whether this keep-alive may extend the leadership deadline once it is confirmed: it must have the raft term of
    /// the lease's grant, no move may be under way, and the lease must be long enough to lead with.
    pub fn may_extend_deadline(&self, keep_alive: KeepAliveResponse) -> bool {
        let is_of_raft_term = |lease: &Lease| lease.granted_in == Some(keep_alive.raft_term) && lease.next.is_none();
        let has_raft_term_of_grant = self.held_lease().is_some_and(is_of_raft_term) || ignores_raft_terms();
        has_raft_term_of_grant && self.lease_use() != Some(LeaseUse::Standby)
    }

    /// A standby sends no confirm, so only its keep-alives hint at a new raft term. The next in line then reads at
    /// once, because only a linearizable response proves the raft term.
    pub fn read_raft_term_if_heir(&mut self, now: ClockReading, raft_term: RaftTerm) {
        if self.will_claim_next() && self.raft_term() < Some(raft_term) {
            self.reads.read_by(now.boot);
        }
    }

    /// Whether a move has begun, and the new lease does not have the keys yet.
    pub fn is_moving(&self) -> bool {
        self.held_lease().is_some_and(|lease| lease.next.is_some())
    }

    /// The lease to which a transaction with an unknown result may have moved the keys.
    pub fn pending_move_target(&self) -> Option<LeaseId> {
        self.held_lease()?.pending_move_target()
    }

    pub fn advance_move(&mut self, now: ClockReading) {
        let Some(lease) = self.held_lease() else { return };
        let (from, next, last_keep_alive) = (lease.id(), lease.next, lease.keep_alives.last());
        let usage = if self.leads_with_lock() { LeaseUse::Leader } else { self.standby_lease_use() };
        let is_outdated = (lease.granted_in != self.raft_term() && !ignores_raft_terms()) || lease.usage() < usage;
        let wanted_in = self.raft_term().filter(|_| is_outdated && (self.leads_with_lock() || self.will_claim_next()));
        match (next.map(|next| next.step), wanted_in) {
            (None, None) | (Some(MoveStep::Attaching { .. }), _) => {}
            (None, Some(granted_in)) => {
                // An inherited lease can be longer than this process would make it.
                let wanted =
                    if usage == LeaseUse::Standby { self.standby_timings().lease_ttl() } else { self.lease_ttl() };
                let Some(ttl) = last_keep_alive.map(|keep_alive| keep_alive.ttl.max(wanted)) else { return };
                self.change_lease(|lease| lease.begin_move(usage, granted_in));
                let lease = self.out.random.lease_id();
                self.request(now, Call::Grant { lease, ttl });
            }
            (Some(_), _) if wanted_in != next.map(|next| next.granted_in) => {
                // The new lease is outdated or not needed. It has no keys yet, so it may expire by itself.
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

    /// Whether this candidate leads, drains, or would lead after a confirmed renewal. After its drain, a leader that
    /// steps down needs no move, because it does not extend its deadline any more.
    fn leads_with_lock(&self) -> bool {
        self.must_confirm() && self.holds_lock()
    }

    /// Whether this standby will probably claim next. It moves its key ahead of time, so that a failover takes no
    /// longer. Other standbys do not, because a thousand moves would delay the leader's move.
    fn will_claim_next(&self) -> bool {
        let is_next = self.line.is_heir() || self.own_key.stored().is_some_and(CandidateKey::is_invited);
        let is_led = self.observed_lock.lock().is_some() && !self.has_keys_of_a_term();
        is_next && is_led && self.link.is_standing_by() && self.place().is_some()
    }

    /// The versions of the keys that a move must compare. `None` while a write in flight may change them.
    fn keys_to_move(&self) -> Option<MovedKeys> {
        let lease = self.held_lease()?.id();
        let own = self.own_key.stored().filter(|key| key.lease == Some(lease));
        let mut writes = OWN_KEY_WRITES.into_iter().chain([Operation::DeleteLock]);
        let is_changing = writes.any(|operation| self.pending.is_pending(operation));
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
        if self.pending_move_target() == Some(missing) {
            self.change_lease(Lease::abandon_move);
        }
    }

    /// `lock` and `candidate` are the keys as the move's transaction, or a retry of it, has left them.
    pub fn on_move_response(
        &mut self,
        now: ClockReading,
        header: Header,
        lock: Option<LockKey>,
        candidate: Option<CandidateKey>,
    ) {
        let Some(id) = self.pending_move_target() else { return };
        self.note_moved_lock(now, lock.as_ref());
        if let Some(key) = candidate.as_ref().filter(|key| key.lease == Some(id)) {
            self.finish_move(now, self.is_queue().then_some(key.mod_revision), false);
        }
        // This does nothing if one of the two keys has just shown that the move succeeded.
        self.change_lease(Lease::on_move_failed);
        if self.is_superseded(candidate.as_ref().filter(|key| self.has_own_lease(key)).and_then(CandidateKey::writer)) {
            self.on_superseded();
        } else {
            self.on_own_key_returned(candidate);
        }
        self.on_lock_observed(now, header.revision, lock);
    }

    /// Any read and the watch can show the result of a move before its response does.
    pub fn note_moved_lock(&mut self, now: ClockReading, lock: Option<&LockKey>) {
        if let Some(lock) = lock.filter(|lock| lock.lease.is_some() && lock.lease == self.pending_move_target()) {
            self.finish_move(now, Some(lock.mod_revision), true);
        }
    }

    /// Continues with the new lease. `lock_version` is the `mod_revision` of the key that is or can become the lock.
    fn finish_move(&mut self, now: ClockReading, lock_version: Option<Revision>, has_lock: bool) {
        let Some(lease) = self.held_lease_mut() else { return };
        let Some((next, id)) = lease.next.zip(lease.pending_move_target()) else { return };
        let only_lengthens = lease.usage() < next.usage && lease.granted_in == Some(next.granted_in);
        let streams = lease.renewals.streams();
        lease.finish_move(lock_version, now.boot);
        self.close_streams(streams);
        self.pending.give_up(Operation::Move);
        // A store check in flight may show the key with the old lease, which would look like another store's key.
        self.direct.give_up_store_checks();
        self.recovery.on_moved(id);
        self.announce_again();
        if !only_lengthens {
            self.report(Notice::LeaseMoved { has_lock });
        }
    }

    /// Revokes the lease that the keys have left. That costs etcd a write to disk, so it waits for the new lease's
    /// first renewal. By then the saved state names the new lease, too. If the revoke fails, the old lease expires.
    pub fn revoke_replaced_lease(&mut self, now: ClockReading, endpoint: EndpointId) {
        if let Some(lease) = self.held_lease().and_then(Lease::replaced) {
            self.revoke_once(now, endpoint, lease);
        }
        self.change_lease(Lease::on_old_lease_revoked);
    }

    /// Stops waiting for the response to a move. Returns the new lease, which may have the keys.
    pub fn give_up_move(&mut self) -> Option<LeaseId> {
        let lease = self.pending_move_target()?;
        self.pending.give_up(Operation::Move);
        self.change_lease(Lease::abandon_move);
        Some(lease)
    }
}

fn ignores_raft_terms() -> bool {
    Sabotage::NoLeaseMove.is_on() || Sabotage::NoRaftTermCheck.is_on()
}
