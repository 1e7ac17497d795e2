//! Acquires the lock with a *claim*: a transaction that creates the lock key if it is missing ([`Call::Claim`]).
//!
//! `conditions.rs` says whether and when this candidate claims, and `on_claimed` handles the response. The lock key's
//! `create_revision` is the fencing token of the new term.

use bellwether_types::ids::{LeaseId, Revision, Term};
use bellwether_types::time::ClockReading;

use super::damaged_store::DeletedLock;
use super::lease::Lease;
use super::line::own_record;
use super::requests::SentRequest;
use super::{EtcdLock, queue};
use crate::etcd::{Call, ClaimGuard, Header, HeldKey, LockKey, Operation};
use crate::notice::{ClaimResult, Notice};
use crate::reason::Reason;

impl EtcdLock {
    pub(super) fn advance_claim(&mut self, now: ClockReading) {
        self.resolve_unused_lock(now);
        if self.claim_at().is_some_and(|at| now.boot >= at) && !self.requests.is_pending(Operation::Claim) {
            let lease = self.facts.lease.id().expect("only a holder of a lease may claim");
            let (record, guard) = (own_record::for_term(&self.facts, now.wall), DeletedLock::claim_guard(&self.facts));
            self.request(now, Call::Claim { lease, record, guard });
        } else if self.facts.observed_lock.free_since().is_some() {
            self.campaign.on_lock_free(&mut self.out.random);
        }
    }

    pub(super) fn on_claimed(
        &mut self,
        now: ClockReading,
        lease: LeaseId,
        sent: &SentRequest,
        header: Header,
        won: bool,
        lock: LockKey,
    ) {
        let holds = lock.lease == Some(lease) && self.facts.lease.is(lease);
        self.out.report(Notice::ClaimFinished(match (won, holds) {
            (true, _) => ClaimResult::Won,
            (false, true) => ClaimResult::HeldAlready,
            (false, false) => ClaimResult::Lost,
        }));
        let token = lock.create_revision;
        self.on_lock_observed(now, header.revision, Some(lock));
        if !self.facts.link.is_standing_by() || !holds {
            return;
        }
        self.facts.link.end_cool_down();
        // `won` is false if the key came from an earlier claim with this lease, perhaps of another process. The second
        // condition is false if the watch has already shown a later change of the key.
        if won && self.token_to_lead_with() == Some(token) {
            self.confirm_by_claim(sent, header);
            if self.has_time_to_renew(now) {
                return self.start_term(now, token, Reason::Claimed);
            }
        }
        // This candidate has the lock key but may not lead yet. The next confirmed renewal decides.
        self.facts.lease.renew_by(now.boot);
    }

    /// A claim is linearizable and shows the lock key. So it confirms the last keep-alive whose response arrived before
    /// it was sent, if both have the raft term of the lease's grant. That saves the new leader a renewal.
    fn confirm_by_claim(&mut self, claim: &SentRequest, header: Header) {
        let keep_alive = self.facts.lease.held().and_then(|lease| lease.keep_alives.last_received_by(claim.at.boot));
        let keep_alive =
            keep_alive.filter(|it| it.has_raft_term(header.raft_term) && self.facts.lease.may_extend_deadline(*it));
        if let Some(keep_alive) = keep_alive {
            self.facts
                .lease
                .change(|lease| lease.keep_alives.extend_deadline(keep_alive, &self.facts.settings.timings));
        }
    }

    /// Whether the leadership deadline leaves time for another renewal. With a slow etcd, the keep-alive before a claim
    /// may be too old for that, and the work would be stopped as soon as it has started.
    fn has_time_to_renew(&self, now: ClockReading) -> bool {
        let end = self.facts.lease.deadlines().map(|deadlines| deadlines.earliest());
        end.is_some_and(|end| !end.passed(now) && end.remaining(now) > self.requests.response_time.of_two_round_trips())
    }

    /// Makes this candidate the leader.
    pub(super) fn start_term(&mut self, now: ClockReading, token: Revision, reason: Reason) {
        if let Some(time) = self.campaign.failover_time(now.boot, &self.facts) {
            self.out.report(Notice::TookOver(time));
        }
        self.requests.give_up(Operation::Claim);
        self.unused_lock.clear();
        let deadlines = self.facts.lease.deadlines().expect("only a confirmed renewal makes a leader");
        if self.facts.uses_deputy() {
            self.facts.lease.change(Lease::on_led_with_deputy);
        }
        self.facts.link.report_acquired(Term { epoch: self.facts.settings.epoch, token }, deadlines, reason);
    }

    /// etcd has refused a claim although the lock key is missing. `held` is what the same transaction has read.
    pub(super) fn on_claim_refused(&mut self, now: ClockReading, guard: Option<ClaimGuard>, held: Option<HeldKey>) {
        self.out.report(Notice::ClaimFinished(if held.is_some() { ClaimResult::Lost } else { ClaimResult::LeaseGone }));
        if let Some(held) = held {
            if let Some(notice) = self.deleted_lock.on_claim_refused(now.boot, &self.facts, held) {
                self.out.report(notice);
            }
        } else if guard.map(|guard| guard.place) == self.facts.place() {
            self.facts.own_key.forget();
        }
    }

    /// Deletes a `held` key that would refuse claims after its term: another leader's after a wait, its own at once.
    pub(super) fn clear_held_keys(&mut self, now: ClockReading) {
        if !self.facts.holds_lock() {
            self.requests.give_up(Operation::Hold);
        }
        let delete = self.deleted_lock.advance(now.boot, &self.facts);
        self.request_or_give_up(now, Operation::DeleteHeld, delete);
        let facts = &self.facts;
        let is_over = facts.link.is_standing_by() && facts.observed_lock.is_known() && !facts.holds_lock();
        let may_delete = is_over && !facts.must_keep_keys() && facts.lease.pending_move_target().is_none();
        if let Some(lease) = facts.lease.held().filter(|_| may_delete)
            && let Some(create_revision) = lease.held_key_revision()
        {
            self.delete_lock(now, create_revision, lease.id());
        }
    }

    /// Ends the state in which the lock key is attached to this lease although this candidate does not lead.
    ///
    /// If this candidate may lead, its next confirmed renewal starts a term with the key. Otherwise the key is deleted,
    /// but not while a 200 response is valid, because even an overwritten key keeps other candidates out. If neither
    /// has happened by its deadline, the lease is given up.
    fn resolve_unused_lock(&mut self, now: ClockReading) {
        let Some(deadline) = self.unused_lock.deadline(&self.facts, &self.requests) else { return };
        if now.boot >= deadline {
            if self.facts.link.is_in_jeopardy() {
                self.abandon_lease(now);
                self.facts.link.report_lost(Reason::LeaseLost);
            } else if self.facts.link.is_standing_by() {
                self.abandon_lease(now);
            }
            return;
        }
        if self.facts.link.is_standing_by()
            && self.token_to_lead_with().is_none()
            && !self.facts.must_keep_keys()
            && let Some(lease) = self.facts.lease.id()
            && let Some(lock) = self.facts.observed_lock.attached_to(lease)
        {
            if queue::is_own_second_key(&self.facts, lock) {
                return self.revoke_lease(now);
            }
            self.delete_lock(now, lock.create_revision, lease);
        }
    }

    /// Revokes the lease, or lets it expire if clients may still rely on the lock. They can even after a lease TTL,
    /// because the responses of an earlier process with a longer lease can be valid for longer.
    fn abandon_lease(&mut self, now: ClockReading) {
        if self.facts.must_keep_keys() {
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
    }
}
