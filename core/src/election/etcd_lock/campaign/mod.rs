//! Acquires the lock with a *claim*: a transaction that creates the lock key if it is missing ([`Call::Claim`]).
//!
//! etcd lets only one claim succeed, so the order of the claims matters only for speed and fairness. `claim_at` says
//! when this candidate claims, and `on_claimed` handles the response. The lock key's `create_revision` is the fencing
//! token of the new term.

mod unused_lock;

use std::time::Duration;

use super::EtcdLock;
use super::lease::{Lease, LeaseUse};
use super::line::Ahead;
use super::requests::{SentRequest, StoreAgreement};
use crate::election::etcd::{CANDIDATES_LISTED_MAX, Call, Header, LockKey, Operation};
use crate::election::notice::{ClaimResult, Notice};
use crate::election::reason::Reason;
use crate::election::succession::successor_timeout;
use crate::ids::{LeaseId, Revision, Term};
use crate::time::{ClockReading, Instant};

/// The heir goes first. Every other standby waits at least for a random time between these limits, so that not all
/// claim together. The minimum is longer than a claim takes on a loaded etcd (p99 12 ms on three members).
const CLAIM_DELAY_MIN: Duration = Duration::from_millis(100);
const CLAIM_DELAY_MAX: Duration = Duration::from_millis(200);
/// A lock that stays free for this long is wanted by no other candidate, so a candidate that has resigned may claim it.
pub(super) const UNCLAIMED_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
pub struct Campaign {
    /// How long this candidate lets the heir go first when the lock is free.
    claim_delay: Option<Duration>,
    /// Since when the lock key is attached to this candidate's lease although the candidate does not lead.
    unused_since: Option<Instant>,
    /// When this candidate was last not allowed to lead, for example because its application was unhealthy.
    ineligible_at: Option<Instant>,
}

impl Campaign {
    /// Called while the lock is held, so that each failover draws a new random delay.
    pub(super) const fn forget_claim_delay(&mut self) {
        self.claim_delay = None;
    }

    pub(super) const fn end_unused_time(&mut self) {
        self.unused_since = None;
    }

    pub(super) const fn note_ineligible(&mut self, now: Instant) {
        self.ineligible_at = Some(now);
    }
}

impl EtcdLock {
    pub(super) fn advance_campaign(&mut self, now: ClockReading) {
        self.resolve_unused_lock(now);
        if self.claim_at().is_some_and(|at| now.boot >= at) && !self.pending.is_pending(Operation::Claim) {
            let lease = self.lease_id().expect("only a holder of a lease may claim");
            let (record, guard) = (self.own_record(now, Some(now.wall)), self.claim_guard());
            self.request(now, Call::Claim { lease, record, guard });
        } else if self.observed_lock.free_since().is_some() && self.campaign.claim_delay.is_none() {
            self.campaign.claim_delay = Some(self.out.random.between(CLAIM_DELAY_MIN, CLAIM_DELAY_MAX));
        }
    }

    /// Whether this candidate claims a free lock, as soon as its lease and its key are in place.
    pub(super) fn wants_to_claim(&self) -> bool {
        self.link.is_standing_by()
            && !self.has_seen_reset()
            && !self.is_blocked()
            && self.damage.agreement() == StoreAgreement::Agreed
            && self.may_lead()
            && !self.link.desired.work_is_running
    }

    /// When to claim the lock; `None` when this candidate may not.
    fn claim_at(&self) -> Option<Instant> {
        let may_claim = !self.is_queue()
            && self.wants_to_claim()
            && self.place().is_some()
            && self.pending_move_target().is_none()
            && !self.has_lease_of_past_term()
            && self.last_keep_alive().is_some();
        let free_since = self.claimable_since().filter(|_| may_claim)?;
        let (me, successor) = (&self.settings.identity, self.switchover.successor());
        if successor.is(me) {
            return Some(free_since);
        }
        let free_since = free_since.after(self.link.desired.readiness.job_delay());
        let free_since =
            if successor.may_be_other_than(me) { free_since.after(successor_timeout()) } else { free_since };
        let behind_ready = free_since.after(self.link.desired.readiness.claim_delay());
        let in_turn = match self.line.ahead() {
            // A read shows only a part of a long line, so a ready pod that it has left out may come first.
            Ahead::Nobody if self.line.is_longer_than(CANDIDATES_LISTED_MAX) => behind_ready,
            Ahead::Nobody => free_since,
            Ahead::Unknown | Ahead::Candidate { .. } => {
                // If the heir has died, standbys with a higher priority get their turns first.
                let turns = self.line.priorities_above(self.etcd.front, self.settings.priority);
                behind_ready.after(self.campaign.claim_delay? + CLAIM_DELAY_MAX.saturating_sub(CLAIM_DELAY_MIN) * turns)
            }
        };
        let after_cool_down = self.link.cool_down_end().map(|until| until.min(free_since.after(UNCLAIMED_TIMEOUT)));
        Some(after_cool_down.map_or(in_turn, |at| at.max(in_turn)))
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
        let holds = lock.lease == Some(lease) && self.has_lease(lease);
        self.report(Notice::ClaimFinished(match (won, holds) {
            (true, _) => ClaimResult::Won,
            (false, true) => ClaimResult::HeldAlready,
            (false, false) => ClaimResult::Lost,
        }));
        let token = lock.create_revision;
        self.on_lock_observed(now, header.revision, Some(lock));
        if !self.link.is_standing_by() || !holds {
            return;
        }
        self.link.end_cool_down();
        // `won` is false if the key came from an earlier claim with this lease, perhaps of another process. The second
        // condition is false if the watch has already shown a later change of the key.
        if won && self.token_to_lead_with() == Some(token) {
            self.confirm_by_claim(sent, header);
            if self.has_time_to_renew(now) {
                return self.start_term(now, token, Reason::Claimed);
            }
        }
        // This candidate has the lock key but may not lead yet. The next confirmed renewal decides.
        self.renew_by(now.boot);
    }

    /// A claim is linearizable and shows the lock key. So it confirms the last keep-alive whose response arrived before
    /// it was sent, if both have the raft term of the lease's grant. That saves the new leader a renewal.
    fn confirm_by_claim(&mut self, claim: &SentRequest, header: Header) {
        let keep_alive = self.held_lease().and_then(|lease| lease.keep_alives.last_received_by(claim.at.boot));
        let keep_alive = keep_alive.filter(|it| it.has_raft_term(header.raft_term) && self.may_extend_deadline(*it));
        if let Some(keep_alive) = keep_alive {
            self.extend_deadline(keep_alive);
        }
    }

    /// Whether the leadership deadline leaves time for another renewal. With a slow etcd, the keep-alive before a claim
    /// may be too old for that, and the work would be stopped as soon as it has started.
    fn has_time_to_renew(&self, now: ClockReading) -> bool {
        let end = self.deadlines().map(|deadlines| deadlines.earliest());
        end.is_some_and(|end| !end.passed(now) && end.remaining(now) > self.response_time.of_two_round_trips())
    }

    /// Makes this candidate the leader.
    pub(super) fn start_term(&mut self, now: ClockReading, token: Revision, reason: Reason) {
        // The time since the lock became free measures a failover only if this candidate was eligible all along.
        let freed_at = self.observed_lock.freed_at().filter(|at| Some(*at) > self.campaign.ineligible_at);
        if let Some(freed_at) = freed_at {
            self.report(Notice::TookOver(now.boot.since(freed_at)));
        }
        self.pending.give_up(Operation::Claim);
        self.campaign.unused_since = None;
        let deadlines = self.deadlines().expect("only a confirmed renewal makes a leader");
        if self.settings.peer().is_some() {
            self.change_lease(Lease::on_led_with_deputy);
        }
        self.link.report_acquired(Term { epoch: self.settings.epoch, token }, deadlines, reason);
    }

    /// The fencing token of the lock key, if that key is this candidate's and nothing forbids leading with it. A key
    /// with a delete in flight does not count, because etcd may apply the delete at any time. During a cool-down, a
    /// claim must also be in flight, which shows that no other candidate wants the lock.
    pub(super) fn token_to_lead_with(&self) -> Option<Revision> {
        let lease = self.held_lease()?;
        let lock = self.observed_lock.attached_to(lease.id())?;
        if self.pending.is_pending(Operation::DeleteLock) || !self.is_own_place(lock) || self.is_blocked() {
            return None;
        }
        if self.follows_a_deleted_lock(lock) || lease.usage() == LeaseUse::LedWithDeputy {
            return None;
        }
        let is_cooling_down = self.link.cool_down_end().is_some() && !self.pending.is_pending(Operation::Claim);
        let may_lead = !self.has_seen_reset() && self.may_lead() && !is_cooling_down;
        (may_lead && self.is_own_lock_key(lock)).then_some(lock.create_revision)
    }

    /// Whether the lock key is as this process has written it. The value is compared too, because an operator can
    /// delete the key and put a new one with this candidate's lease, which the revisions do not reveal.
    pub(super) fn is_own_lock_key(&self, lock: &LockKey) -> bool {
        self.held_lease().is_some_and(|lease| lease.has_unchanged_lock_key(lock))
            && lock.holder == self.settings.identity
    }

    pub(super) fn campaign_deadline(&self) -> Option<Instant> {
        let claim = self.claim_at().filter(|_| !self.pending.is_pending(Operation::Claim));
        let revoke = self.campaign.unused_since.map(|since| since.after(self.unused_time_max()));
        claim.into_iter().chain(self.own_key.retry_at()).chain(revoke).min()
    }
}
