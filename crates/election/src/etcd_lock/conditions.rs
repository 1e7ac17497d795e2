//! The reasons why this candidate does not claim the lock, or does not lead with a lock key that it has. If none applies, a
//! claim still waits after a deleted key (`DeletedLock::claimable_from`), and then for its turn (`Campaign::turn_at`).
//!
//! A new reason needs a variant of [`Restriction`], its condition in `applies`, and a place in at least one of the lists.

use bellwether_types::ids::Revision;
use bellwether_types::time::Instant;

use super::lease::LeaseUse;
use super::requests::StoreAgreement;
use super::{EtcdLock, deputy, queue};
use crate::contract::LockTask;
use crate::etcd::Operation;

#[derive(Clone, Copy, Debug)]
enum Restriction {
    /// This candidate is starting, has a term, or is standing down.
    NotStandingBy,
    /// Leadership does not want it to lead, for example because its application is unhealthy.
    NotEligible,
    /// A command or hook of one of its terms still runs.
    WorkIsRunning,
    /// It has resigned, and has no claim in flight that would show that no other candidate wants the lock.
    CoolingDown,
    /// The store was wiped or restored, so a fencing token could repeat.
    StoreReset,
    /// The store has a key that forbids leading, or this candidate has left a queue because there are several stores.
    Blocked,
    /// It is not certain that all endpoints lead to one store.
    StoresMayDiffer,

    /// In a queue, the oldest key is the lock without any claim.
    Queue,
    NotRegistered,
    /// No keep-alive has shown that the lease exists.
    NoKeepAlive,
    /// Either of two leases may have the keys.
    MoveInFlight,
    /// With a deputy, each term needs a new lease.
    LeaseOfPastTerm,
    /// The `held` key of an earlier term is in the way, so its leader may still act.
    HeldKey,

    /// The lock key is missing, or is not as this process has written it.
    NotOwnLockKey,
    /// etcd may apply a delete of the lock key at any time.
    DeleteInFlight,
    /// The key is no longer this candidate's place in the queue, so it is being deleted.
    LeftQueue,
    /// No claim has written the lock key, and an earlier leader may still act.
    FollowsDeletedLock,
    /// The lease has served a term, for which its key may still name a deputy.
    LeaseHasLedWithDeputy,
}

/// A standby that does not want the lock neither claims it nor accepts a switchover.
const AGAINST_WANTING_THE_LOCK: &[Restriction] = &[
    Restriction::NotStandingBy,
    Restriction::NotEligible,
    Restriction::WorkIsRunning,
    Restriction::StoreReset,
    Restriction::Blocked,
    Restriction::StoresMayDiffer,
];

/// A claim also needs a candidate that wants the lock.
const AGAINST_A_CLAIM: &[Restriction] = &[
    Restriction::Queue,
    Restriction::NotRegistered,
    Restriction::NoKeepAlive,
    Restriction::MoveInFlight,
    Restriction::LeaseOfPastTerm,
    Restriction::HeldKey,
];

const AGAINST_LEADING: &[Restriction] = &[
    Restriction::NotOwnLockKey,
    Restriction::DeleteInFlight,
    Restriction::LeftQueue,
    Restriction::FollowsDeletedLock,
    Restriction::LeaseHasLedWithDeputy,
    Restriction::NotEligible,
    Restriction::CoolingDown,
    Restriction::StoreReset,
    Restriction::Blocked,
];

impl EtcdLock {
    fn applies(&self, restriction: Restriction) -> bool {
        let Self { facts, requests, .. } = self;
        let lock = facts.lock_key();
        match restriction {
            Restriction::NotStandingBy => !facts.link.is_standing_by(),
            Restriction::NotEligible => !self.may_lead(),
            Restriction::WorkIsRunning => facts.link.desired.work_is_running,
            Restriction::CoolingDown => facts.link.cool_down_end().is_some() && !requests.is_pending(Operation::Claim),
            Restriction::StoreReset => facts.has_seen_reset(),
            Restriction::Blocked => self.is_blocked(),
            Restriction::StoresMayDiffer => self.stores.agreement() != StoreAgreement::Agreed,
            Restriction::Queue => facts.layout().is_queue(),
            Restriction::NotRegistered => facts.place().is_none(),
            Restriction::NoKeepAlive => facts.lease.last_keep_alive().is_none(),
            Restriction::MoveInFlight => facts.lease.pending_move_target().is_some(),
            Restriction::LeaseOfPastTerm => deputy::lease::is_of_past_term(facts),
            Restriction::HeldKey => self.deleted_lock.waits_for_held_key() || facts.lease.has_held_key(),
            Restriction::NotOwnLockKey => !lock.is_some_and(|lock| facts.is_own_lock_key(lock)),
            Restriction::DeleteInFlight => requests.is_pending(Operation::DeleteLock),
            Restriction::LeftQueue => lock.is_some_and(|lock| queue::has_left(facts, requests, lock)),
            Restriction::FollowsDeletedLock => lock.is_some_and(|lock| self.deleted_lock.is_after_deletion(lock)),
            Restriction::LeaseHasLedWithDeputy => facts.lease.usage() == Some(LeaseUse::LedWithDeputy),
        }
    }

    fn is_free_of(&self, restrictions: &[Restriction]) -> bool {
        !restrictions.iter().any(|restriction| self.applies(*restriction))
    }

    /// Whether this candidate claims a free lock, as soon as its lease and its key are in place.
    pub(super) fn wants_lock(&self) -> bool {
        self.is_free_of(AGAINST_WANTING_THE_LOCK)
    }

    /// When to claim the lock; `None` when it is not free, or this candidate may not claim it.
    pub(super) fn claim_at(&self) -> Option<Instant> {
        let free_since = self.deleted_lock.claimable_from(&self.facts)?;
        let may_claim = self.wants_lock() && self.is_free_of(AGAINST_A_CLAIM);
        self.campaign.turn_at(&self.facts, free_since, &self.successor).filter(|_| may_claim)
    }

    /// The fencing token of the lock key, if that key is this candidate's and nothing forbids leading with it.
    pub(super) fn token_to_lead_with(&self) -> Option<Revision> {
        self.facts.lock_key().filter(|_| self.is_free_of(AGAINST_LEADING)).map(|lock| lock.create_revision)
    }

    /// The same for a term that begins with a renewal. A claim is only sent while all endpoints lead to one store, but a
    /// queue has no claims.
    pub(super) fn token_to_lead_with_after_renewal(&self) -> Option<Revision> {
        self.token_to_lead_with()
            .filter(|_| !(self.applies(Restriction::Queue) && self.applies(Restriction::StoresMayDiffer)))
    }

    /// Whether a renewal must be confirmed, by a read that shows that the lock key still belongs to this candidate.
    pub(super) fn must_confirm(&self) -> bool {
        // A restarted process confirms only after it has written its nonce into the candidate key. Only from then on
        // would the earlier process notice that it was replaced.
        let resumes = || self.facts.link.is_starting() && self.recovery.is_resuming() && self.facts.place().is_some();
        self.facts.link.term().is_some()
            || ((self.facts.link.is_standing_by() || resumes()) && self.token_to_lead_with().is_some())
    }

    /// Whether leadership wants this candidate to lead, or to resume an earlier term.
    pub(crate) const fn may_lead(&self) -> bool {
        match self.facts.link.desired.task {
            LockTask::Contend { .. } | LockTask::Lead | LockTask::Regain => true,
            LockTask::Resume => self.recovery.is_resuming(),
            LockTask::Watch | LockTask::Keep | LockTask::Release { .. } => false,
        }
    }

    /// Whether this candidate belongs in the line: it leads, or it may lead.
    pub(super) fn belongs_in_line(&self) -> bool {
        self.facts.link.term().is_some() || (self.facts.link.is_follower() && self.may_lead())
    }

    /// Whether this candidate must have no key, although it wants to lead.
    pub(super) fn must_stay_out(&self) -> bool {
        self.queue.must_stay_out(&self.facts, self.is_blocked())
    }

    /// Whether this candidate may create its key. In a queue it reads the blockers first, because its key would end the
    /// term of a leader with the other layout.
    pub(super) fn may_register(&self) -> bool {
        self.belongs_in_line() && !self.must_stay_out() && (!self.facts.layout().is_queue() || self.blocker.was_read())
    }

    /// Whether what this candidate has found in the store forbids it to take the lock.
    pub(super) const fn is_blocked(&self) -> bool {
        self.blocker.get().is_some() || self.queue.waits_for_one_store()
    }
}
