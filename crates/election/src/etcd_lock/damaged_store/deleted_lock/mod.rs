//! Keeps a second leader out after somebody has deleted or overwritten the lock key. Its leader may not know that yet.
//!
//! A claim also creates the `held` key, and requires that both keys are missing. A release and an expiry remove both,
//! so they cost no wait. A leader that has lost only the lock key removes `held` when its responses have expired and
//! its work has ended. If it does not, the others wait for its lease: no renewal counts without the lock key.
//!
//! If the whole prefix was deleted, `held` is gone too, and so are the keys of the standbys. A claim requires the own
//! key, and a standby that has lost it waits for a lease. A queue has none of this.

mod held_key;
mod waits;

use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::etcd::{Call, ClaimGuard, HeldKey, LockKey, Operation};
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::lease::LeaseUse;
use crate::etcd_lock::requests::Requests;
use crate::not_leading::NotLeading;
use crate::notice::Notice;
use held_key::KnownHeldKey;
use waits::Waits;

/// What this candidate knows about leaders that may act without the lock key.
#[derive(Clone, Copy, Debug, Default)]
pub struct DeletedLock {
    held_key: KnownHeldKey,
    waits: Waits,
    /// This user may not write the `held` key, so a leader does not try at each renewal.
    is_denied: bool,
}

impl DeletedLock {
    /// The revisions of another store say nothing.
    pub fn forget_store(&mut self) {
        self.held_key = KnownHeldKey::default();
        self.waits.cancel_wait_for_held_key();
    }

    /// What a claim of this candidate requires and writes besides the lock key.
    pub fn claim_guard(facts: &Facts) -> Option<ClaimGuard> {
        // The keys of a short lease move to a long one.
        let ttl = facts.lease.last_keep_alive()?.ttl.max(facts.lease_ttl());
        (!Sabotage::NoHeldKey.is_on()).then_some(ClaimGuard { place: facts.place()?, ttl })
    }

    /// Whether another leader's `held` key has refused a claim, and is still there.
    pub const fn waits_for_held_key(&self) -> bool {
        self.waits.for_held_key().is_some()
    }

    /// Whether this candidate may not claim, even if a leader releases the lock for it.
    pub const fn waits_for_own_key(&self) -> bool {
        self.waits.after_own_key().is_some()
    }

    /// From when the lock counts as free for claims. `None` while it is held.
    pub fn claimable_from(&self, facts: &Facts) -> Option<Instant> {
        let free_since = facts.observed_lock.free_since()?;
        Some(self.waits.end().map_or(free_since, |from| from.max(free_since)))
    }

    /// Whether the `held` key shows that another term came before this lock key, and has not ended in order. Then no
    /// claim has written the lock key.
    pub fn is_after_deletion(&self, lock: &LockKey) -> bool {
        self.held_key.is_known_for(lock)
            && self.held_key.current().is_some_and(|held| held.create_revision < lock.create_revision)
    }

    /// Returns `false` if a newer read is known.
    pub fn on_held_key_read(&mut self, now: Instant, at: Revision, held: Option<HeldKey>) -> bool {
        let is_newest = self.held_key.on_read(at, held);
        if is_newest {
            self.waits.on_held_key_read(now, at, held);
        }
        is_newest
    }

    /// Returns whether this waiting candidate must read the `held` key of a new term, which a watch does not show. A lock
    /// key without a lease is no term.
    pub fn on_lock_observed(&mut self, now: Instant, facts: &Facts) -> bool {
        let of_other = facts.lock_key().filter(|lock| lock.lease.is_some() && !facts.holds_lock());
        of_other.is_some_and(|lock| self.held_key.on_other_term(lock.create_revision))
            && self.waits.is_for_unknown_lease(now)
    }

    /// The `create_revision` of the `held` key that came with this candidate's lock key, if its lease does not know it yet.
    /// Only this candidate removes that key at once.
    pub fn new_own_held_key(&self, facts: &Facts) -> Option<Revision> {
        let is_new = facts.layout().has_held_key() && !facts.lease.has_held_key();
        facts
            .attached_lock_key()
            .filter(|lock| is_new && !self.is_after_deletion(lock))
            .map(|lock| lock.create_revision)
    }

    /// This `held` key has refused a claim although the lock key is missing. Returns the notice of a new wait.
    pub fn on_claim_refused(&mut self, now: Instant, facts: &Facts, held: HeldKey) -> Option<Notice> {
        let is_own = held.lease.is_some_and(|id| facts.lease.is(id));
        if is_own || self.held_key.current() != Some(held) || self.waits_for_held_key() {
            return None;
        }
        let wait = if Sabotage::NoHeldWait.is_on() { Duration::ZERO } else { held.ttl };
        self.waits.wait_for_held_key(held, now.after(wait));
        Some(Notice::LockKeyDeleted { wait })
    }

    /// This candidate has registered again with the same lease, because somebody had deleted its key. Returns the notice
    /// of a standby's wait.
    pub fn on_own_key_deleted(&mut self, now: Instant, facts: &Facts, registered: Revision) -> Option<Notice> {
        // The deputy's release deletes the key of its leader, which must not keep that one from leading for a long lease.
        let led_with_deputy = facts.lease.usage() == Some(LeaseUse::LedWithDeputy);
        if !facts.layout().has_held_key() || led_with_deputy || Sabotage::NoOwnKeyWait.is_on() {
            return None;
        }
        let granted = facts.lease.last_keep_alive().map(|keep_alive| keep_alive.ttl);
        let longest = granted.into_iter().chain(self.held_key.last_ttl()).fold(facts.lease_ttl(), Duration::max);
        let wait = self.waits.on_own_key_deleted(now, registered, longest, !self.held_key.has_missed_a_term());
        facts.link.term().is_none().then_some(Notice::OwnKeyDeleted { wait })
    }

    /// The awaited `held` key does not exist any more.
    pub fn on_held_key_gone(&mut self, now: Instant) {
        self.waits.on_held_key_gone(now);
    }

    /// This candidate has deleted the `held` key of its own term.
    pub fn on_own_held_key_deleted(&mut self, now: Instant) {
        self.waits.wait_until(now);
    }

    /// Ends the waits that are over. Returns the delete of another leader's `held` key, while one is due.
    pub fn advance(&mut self, now: Instant, facts: &Facts) -> Option<Call> {
        self.waits.expire(now);
        if !facts.link.is_standing_by() {
            self.waits.cancel_wait_for_held_key();
        }
        self.waits.for_held_key().filter(|(_, until)| now >= *until).map(|(held, _)| Call::DeleteHeld(held))
    }

    /// The write of the `held` key, if a leader's confirm has just shown that somebody has deleted it.
    pub fn held_key_write(&self, facts: &Facts) -> Option<Call> {
        let is_possible = !self.is_denied && facts.layout().has_held_key() && !Sabotage::NoHeldKey.is_on();
        let lock = facts.lock_key().filter(|lock| is_possible && facts.is_own_lock_key(lock))?;
        let is_missing = self.held_key.current().is_none() && self.held_key.is_known_for(lock);
        let (lease, ttl) = (facts.lease.id()?, facts.lease.last_keep_alive()?.ttl);
        is_missing.then_some(Call::Hold { lease, token: lock.create_revision, ttl })
    }

    pub const fn on_held_key_written(&mut self, is_permitted: bool) {
        self.is_denied = !is_permitted;
    }

    /// While this candidate waits for the `held` key: the revision after which it watches that key.
    pub fn watch_after(&self) -> Option<Revision> {
        self.waits.for_held_key().and(self.held_key.read_at())
    }

    pub fn deadline(&self, requests: &Requests) -> Option<Instant> {
        let awaited = self.waits.for_held_key().filter(|_| !requests.is_pending(Operation::DeleteHeld));
        awaited.map(|(_, until)| until).into_iter().chain(self.waits.after_own_key().and(self.waits.end())).min()
    }

    /// Why this candidate does not claim although the lock key is missing.
    pub fn not_leading(&self) -> Option<NotLeading> {
        let wait = self.waits.for_held_key().map(|(held, _)| held.ttl).or(self.waits.after_own_key())?;
        Some(NotLeading::KeyDeleted { wait })
    }
}
