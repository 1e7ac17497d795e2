//! Claims the lock. Also handles a lock that is attached to this candidate's lease although the candidate does not
//! lead.

use std::time::Duration;

use super::EtcdLock;
use super::endpoints::Agreement;
use super::lease::{Lease, LeaseUse};
use super::observed_state::Ahead;
use super::pending_requests::SentRequest;
use crate::election::etcd::{CANDIDATES_LISTED_MAX, Call, Header, LockKey, Operation};
use crate::election::notice::{ClaimResult, Notice};
use crate::election::reason::Reason;
use crate::election::succession::successor_timeout;
use crate::ids::{LeaseId, Term};
use crate::time::{ClockReading, Instant};

/// A candidate that is not the heir lets the heir go first for a random time between these two. This is longer than a
/// claim takes on a loaded etcd (p99 12 ms on three members). It is random so that the other candidates do not all
/// claim at once.
const CLAIM_DELAY_MIN: Duration = Duration::from_millis(100);
const CLAIM_DELAY_MAX: Duration = Duration::from_millis(200);
/// After the lock has been free for this long, no other candidate wants it, and a cool-down ends.
pub(super) const UNCLAIMED_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a renewal waits for the answer to a claim. The watch may show this candidate's own claim before the answer
/// arrives. That answer usually allows the candidate to lead without another renewal. It will arrive soon, and a
/// renewal in between would only delay it.
const CLAIM_ANSWER_TIMEOUT: Duration = Duration::from_millis(100);

/// The times that decide when to claim, and what to do with a lock that this candidate holds without leading.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Campaign {
    /// How long this candidate lets the heir go first when the lock is free.
    claim_delay: Option<Duration>,
    /// Since when the lock key is attached to this candidate's lease although the candidate does not lead.
    idle_since: Option<Instant>,
    /// When this candidate was last not allowed to lead, for example because its application was unhealthy.
    ineligible_at: Option<Instant>,
}

impl Campaign {
    /// The lock is held. When it is free again, the delay is drawn again.
    pub(super) const fn forget_claim_delay(&mut self) {
        self.claim_delay = None;
    }

    pub(super) const fn end_idle_time(&mut self) {
        self.idle_since = None;
    }

    pub(super) const fn note_ineligible(&mut self, now: Instant) {
        self.ineligible_at = Some(now);
    }
}

impl EtcdLock {
    pub(super) fn advance_campaign(&mut self, now: ClockReading) {
        self.resolve_idle_lock(now);
        if self.claim_at().is_some_and(|at| now.boot >= at) && !self.pending.is_pending(Operation::Claim) {
            let lease = self.held_lease().expect("only a holder of a lease may claim").id();
            let (record, guard) = (self.record(now, Some(now.wall)), self.claim_guard());
            self.request(now, Call::Claim { lease, record, guard });
        } else if self.observed_lock.free_since().is_some() && self.campaign.claim_delay.is_none() {
            self.campaign.claim_delay = Some(self.out.random.between(CLAIM_DELAY_MIN, CLAIM_DELAY_MAX));
        }
    }

    /// Whether this candidate claims a free lock, as soon as its lease and its key are in place.
    pub(super) fn wants_to_claim(&self) -> bool {
        self.link.is_standing_by()
            && !self.is_barred()
            && !self.is_kept_out()
            && self.comparison.agreement() == Agreement::Agreed
            && self.may_lead()
            && !self.link.desired.work_is_running
    }

    /// When to claim the lock; `None` when this candidate may not.
    fn claim_at(&self) -> Option<Instant> {
        let may = !self.is_queue()
            && self.wants_to_claim()
            && self.place().is_some()
            && self.lease_in_doubt().is_none()
            && !self.has_lease_of_a_term()
            && self.held_lease().is_some_and(|lease| lease.keep_alives.last().is_some());
        let free_since = self.claimable_since().filter(|_| may)?;
        let me = &self.settings.identity;
        if self.successor.is(me) {
            return Some(free_since);
        }
        let free_since = free_since.after(self.link.desired.readiness.job_delay());
        let free_since =
            if self.successor.may_be_other_than(me) { free_since.after(successor_timeout()) } else { free_since };
        let behind_ready = free_since.after(self.link.desired.readiness.claim_delay());
        let in_turn = match self.line.ahead() {
            // A read does not show all of such a line, so a ready pod may be heir too.
            Ahead::Nobody if self.line.is_longer_than(CANDIDATES_LISTED_MAX) => behind_ready,
            Ahead::Nobody => free_since,
            Ahead::Unknown | Ahead::Candidate { .. } => {
                // If the heir has died, each lower priority gets its turn after the one above it.
                let turns = self.line.priorities_above(self.keys.front, self.settings.priority);
                behind_ready.after(self.campaign.claim_delay? + CLAIM_DELAY_MAX.saturating_sub(CLAIM_DELAY_MIN) * turns)
            }
        };
        let back = self.link.not_before().map(|until| until.min(free_since.after(UNCLAIMED_TIMEOUT)));
        Some(back.map_or(in_turn, |back| back.max(in_turn)))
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
        let holds = lock.lease == Some(lease) && self.held_lease().is_some_and(|held| held.id() == lease);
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
        // The condition is false if an earlier claim of this process created the key, or a claim of another process
        // with the same lease. It is also false if the watch has already shown a later change of the key.
        if won && self.adoptable_lock().is_some_and(|lock| lock.create_revision == token) {
            self.confirm_by_claim(sent, header);
            if self.has_time_to_renew(now) {
                self.win(now, Term { epoch: self.settings.epoch, token }, Reason::Claimed);
                return;
            }
        }
        // The next confirmed renewal decides, because it reads the key.
        self.renew_by(now.boot);
    }

    /// Counts the keep-alive before the claim as confirmed, if its answer arrived before the claim was sent and no new
    /// etcd leader was elected in between.
    pub(super) fn confirm_by_claim(&mut self, claim: &SentRequest, header: Header) {
        let keep_alive = self.held_lease().and_then(|lease| lease.keep_alives.answered_by(claim.at.boot));
        if let Some(keep_alive) = keep_alive.filter(|it| it.has_raft_term(header.raft_term) && self.counts(*it)) {
            self.extend_until(keep_alive);
        }
    }

    /// Whether the right outlasts the next renewal. With a slow etcd, the keep-alive before a claim may be too old for that,
    /// and the work would be stopped as soon as it has started.
    pub(super) fn has_time_to_renew(&self, now: ClockReading) -> bool {
        let end = self.held_lease().and_then(Lease::deadlines).map(|deadlines| deadlines.earliest());
        end.is_some_and(|end| !end.passed(now) && end.remaining(now) > self.response_time.of_two_round_trips())
    }

    /// Makes this candidate the leader.
    pub(super) fn win(&mut self, now: ClockReading, term: Term, reason: Reason) {
        // If this candidate was not allowed to lead after the lock became free, the time until now does not measure a
        // failover.
        let freed_at = self
            .observed_lock
            .freed_at()
            .filter(|freed_at| self.campaign.ineligible_at.is_none_or(|ineligible_at| *freed_at > ineligible_at));
        if let Some(freed_at) = freed_at {
            self.report(Notice::TookOver(now.boot.since(freed_at)));
        }
        self.pending.give_up(Operation::Claim);
        self.campaign.idle_since = None;
        let deadlines = self.held_lease().and_then(Lease::deadlines).expect("only a confirmed renewal makes a leader");
        if self.settings.peer().is_some() {
            self.change_lease(Lease::on_led_with_deputy);
        }
        self.link.win(term, deadlines, reason);
    }

    /// The lock key, if this candidate may lead with it: the key has its lease and is as its claim wrote it. During
    /// a cool-down, a claim must also be in flight, which is sent only if no other candidate wants the lock. A key with
    /// a delete in flight does not count, because etcd may apply the delete at any time.
    pub(super) fn adoptable_lock(&self) -> Option<&LockKey> {
        let lease = self.held_lease()?;
        let lock = self.observed_lock.attached_to(lease.id())?;
        if self.pending.is_pending(Operation::DeleteLock) || !self.is_own_place(lock) || self.is_kept_out() {
            return None;
        }
        if self.follows_a_deleted_lock(lock) || lease.usage() == LeaseUse::Spent {
            return None;
        }
        let staying_away = self.link.not_before().is_some() && !self.pending.is_pending(Operation::Claim);
        (!self.is_barred() && self.may_lead() && !staying_away && self.is_as_claimed(lock)).then_some(lock)
    }

    /// Whether the lock key is as this process has written it. An operator can put the key with this candidate's
    /// lease. If it was deleted just before, its revisions do not show this.
    pub(super) fn is_as_claimed(&self, lock: &LockKey) -> bool {
        self.held_lease().is_some_and(|lease| lease.has_unchanged(lock)) && lock.holder == self.settings.identity
    }

    /// Notes since when the lock is held without leading. Runs at every `advance`, because if etcd answers nothing but
    /// keep-alives, no read triggers it.
    pub(super) fn note_idle_lock(&mut self, now: ClockReading) {
        if !self.is_held() || !(self.link.is_standing_by() || self.link.is_in_jeopardy()) {
            self.campaign.idle_since = None;
        } else if self.campaign.idle_since.is_none() && !self.contact.is_unreachable() {
            self.campaign.idle_since = Some(now.boot);
            let delay = if self.pending.is_pending(Operation::Claim) { CLAIM_ANSWER_TIMEOUT } else { Duration::ZERO };
            self.renew_by(now.boot.after(delay));
        }
    }

    /// Resolves a lock key that has my lease although I do not lead, for example because a claim or a release seemed to
    /// be lost. If I may lead, the next confirmed renewal adopts the key. Otherwise the key is deleted. If neither has
    /// happened after one lease TTL, the lease is revoked, because otherwise no candidate could ever lead again. The
    /// key is not deleted while clients may still rely on earlier answers: it protects them even if another writer has
    /// overwritten it.
    fn resolve_idle_lock(&mut self, now: ClockReading) {
        let Some(since) = self.campaign.idle_since else { return };
        if now.boot >= since.after(self.idle_time_max()) {
            if self.link.is_in_jeopardy() {
                self.abandon_lease(now);
                self.link.lose(Reason::LeaseLost);
            } else if self.link.is_standing_by() {
                self.abandon_lease(now);
            }
            return;
        }
        if self.link.is_standing_by()
            && self.adoptable_lock().is_none()
            && !self.must_keep_keys()
            && let Some(lease) = self.held_lease().map(Lease::id)
            && let Some(lock) = self.observed_lock.attached_to(lease)
        {
            if self.is_own_second_key(lock) {
                return self.revoke_lease(now);
            }
            self.delete_lock(now, lock.create_revision, lease);
        }
    }

    /// etcd can refuse a leader's dismissal of its deputy, and still renew its lease. Nobody would lead for two long
    /// leases, so that leader gives up early. It does so only by a revoke, which is repeated until the login works.
    fn idle_time_max(&self) -> Duration {
        let is_stuck = self.link.is_in_jeopardy() && self.is_denied() && self.settings.peer().is_some();
        if is_stuck && !self.must_keep_keys() {
            self.settings.timings.of_standby().lease_ttl()
        } else {
            self.lease_ttl()
        }
    }

    /// Revokes the lease, or lets it expire if the lock must be kept. An inherited lease can be longer than this
    /// process's lease TTL, and so can the answers of the earlier process.
    fn abandon_lease(&mut self, now: ClockReading) {
        if self.must_keep_keys() {
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
    }

    pub(super) fn campaign_deadline(&self) -> Option<Instant> {
        let claim = self.claim_at().filter(|_| !self.pending.is_pending(Operation::Claim));
        let revoke = self.campaign.idle_since.map(|since| since.after(self.idle_time_max()));
        let back = [self.absent_until(), self.counts_as_empty_from().filter(|_| self.gives_way)];
        claim.into_iter().chain(self.own_key.retry_at()).chain(revoke).chain(back.into_iter().flatten()).min()
    }
}
