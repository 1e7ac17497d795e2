//! Keeps a second leader out after somebody has deleted or overwritten the lock key. Its leader may not know that yet.
//!
//! A claim also creates the key `held`, and requires that both keys are missing. A release and an expiry remove both,
//! so they cost no wait. A leader that has lost only the lock key removes `held` when its answers have expired and its
//! work has ended. If it does not, the others wait for its lease: no renewal counts without the lock key.
//!
//! If the whole prefix was deleted, `held` is gone too, and so are the keys of the standbys. A claim requires the own
//! key, and a standby that has lost it waits for a lease. A queue has none of this.

mod held_key;
mod waits;

use std::time::Duration;

use super::EtcdLock;
use super::lease::{Lease, LeaseUse};
use super::watches::Watched;
use crate::election::etcd::{Call, ClaimGuard, HeldKey, LockKey, Operation, WatchTarget};
use crate::election::not_leading::NotLeading;
use crate::election::notice::{ClaimResult, Notice};
use crate::ids::{EndpointId, Revision};
use crate::protections::Protection;
use crate::time::{ClockReading, Instant};
use held_key::KnownHeldKey;
use waits::Waits;

/// What this candidate knows about leaders that may act without the lock key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DeletedLock {
    held_key: KnownHeldKey,
    waits: Waits,
    /// This user may not write the key `held`, so a leader does not try at each renewal.
    is_denied: bool,
}

impl DeletedLock {
    /// The revisions of another store say nothing.
    pub(super) fn forget_store(&mut self) {
        self.held_key = KnownHeldKey::default();
        self.waits.cancel_wait_for_held_key();
    }
}

impl EtcdLock {
    /// What a claim of this candidate requires and writes besides the lock key.
    pub(super) fn claim_guard(&self) -> Option<ClaimGuard> {
        // The keys of a short lease move to a long one.
        let ttl = self.held_lease()?.keep_alives.last()?.ttl.max(self.lease_ttl());
        Some(ClaimGuard { place: self.place()?, ttl }).filter(|_| !Protection::NoHeldKey.is_off())
    }

    /// Since when the lock is free for claims. `None` while it is held, or while a key `held` is in the way.
    pub(super) fn claimable_since(&self) -> Option<Instant> {
        let is_in_the_way =
            self.deleted.waits.for_held_key().is_some() || self.held_lease().is_some_and(Lease::has_held_key);
        let free_since = self.observed_lock.free_since().filter(|_| !is_in_the_way)?;
        Some(self.deleted.waits.end().map_or(free_since, |from| from.max(free_since)))
    }

    /// Whether the lock key or the key `held` is attached to this candidate's lease, as far as is known.
    pub(super) fn has_keys_of_a_term(&self) -> bool {
        self.is_held() || self.held_lease().is_some_and(Lease::has_held_key)
    }

    /// Whether the key `held` shows that another term came before this lock key, and has not ended in order. Then no
    /// claim has written the lock key.
    pub(super) fn follows_a_deleted_lock(&self, lock: &LockKey) -> bool {
        let known = &self.deleted.held_key;
        known.is_known_for(lock) && known.current().is_some_and(|held| held.create_revision < lock.create_revision)
    }

    pub(super) fn on_held_key_read(&mut self, now: ClockReading, at: Revision, held: Option<HeldKey>) {
        if !self.deleted.held_key.on_read(at, held) {
            return;
        }
        self.deleted.waits.on_held_key_read(now.boot, at, held);
        if let Some((held, lease)) = held.zip(self.held_lease_mut())
            && held.lease == Some(lease.id())
        {
            lease.on_held_key_seen(held.create_revision);
        }
    }

    /// A lock key without a lease is no term. A watch does not show the key `held`, so a waiting candidate reads it.
    pub(super) fn note_other_term(&mut self, now: ClockReading) {
        let Some(lock) = self.observed_lock.lock().filter(|lock| lock.lease.is_some() && !self.is_held()) else {
            return;
        };
        let is_new = self.deleted.held_key.on_other_term(lock.create_revision);
        if is_new && self.deleted.waits.is_for_unknown_lease(now.boot) {
            self.reads.read_by(now.boot);
        }
    }

    /// Whether this candidate may not claim, even if a leader releases the lock for it.
    pub(super) const fn waits_for_own_key(&self) -> bool {
        self.deleted.waits.after_own_key().is_some()
    }

    /// A lock key with this candidate's lease came with a key `held`, which only this candidate removes at once.
    pub(super) fn note_own_claim(&mut self) {
        let Some(lease) = self.held_lease().filter(|lease| !self.is_queue() && !lease.has_held_key()) else { return };
        let own = self.observed_lock.attached_to(lease.id()).filter(|lock| !self.follows_a_deleted_lock(lock));
        if let Some((token, lease)) = own.map(|lock| lock.create_revision).zip(self.held_lease_mut()) {
            lease.on_held_key_seen(token);
        }
    }

    /// etcd has refused a claim although the lock key is missing. `held` is what the same transaction has read.
    pub(super) fn on_claim_refused(&mut self, now: ClockReading, guard: Option<ClaimGuard>, held: Option<HeldKey>) {
        self.report(Notice::ClaimFinished(if held.is_some() { ClaimResult::Lost } else { ClaimResult::LeaseGone }));
        let Some(held) = held else {
            if guard.map(|guard| guard.place) == self.place() {
                self.own_key.forget();
            }
            return;
        };
        let is_own = self.held_lease().is_some_and(|lease| held.lease == Some(lease.id()));
        if !is_own && self.deleted.held_key.current() == Some(held) && self.deleted.waits.for_held_key().is_none() {
            let wait = if Protection::NoHeldWait.is_off() { Duration::ZERO } else { held.ttl };
            self.deleted.waits.wait_for_held_key(held, now.boot.after(wait));
            self.report(Notice::LockKeyDeleted { wait });
        }
    }

    /// This candidate has registered again with the same lease, because somebody had deleted its key.
    pub(super) fn on_own_key_deleted(&mut self, now: ClockReading, registered: Revision) {
        // The deputy's release deletes the key of its leader, which must not keep that one from leading for a long lease.
        if self.is_queue() || self.lease_use() == Some(LeaseUse::Spent) || Protection::NoOwnKeyWait.is_off() {
            return;
        }
        let granted = self.held_lease().and_then(|lease| lease.keep_alives.last()).map(|keep_alive| keep_alive.ttl);
        let known = &self.deleted.held_key;
        let longest = granted.into_iter().chain(known.last_ttl()).fold(self.lease_ttl(), Duration::max);
        let wait = self.deleted.waits.on_own_key_deleted(now.boot, registered, longest, !known.has_missed_a_term());
        if self.link.term().is_none() {
            self.report(Notice::OwnKeyDeleted { wait });
        }
    }

    /// The awaited key `held` does not exist any more.
    pub(super) fn on_held_key_gone(&mut self, now: ClockReading) {
        self.deleted.waits.on_held_key_gone(now.boot);
    }

    /// This candidate has deleted the keys of its term with this `create_revision`.
    pub(super) fn on_own_held_key_deleted(&mut self, now: ClockReading, token: Revision) {
        if self.held_lease_mut().is_some_and(|lease| lease.on_held_key_deleted(token)) {
            self.deleted.waits.wait_until(now.boot);
        }
    }

    pub(super) fn advance_deleted_lock(&mut self, now: ClockReading) {
        self.deleted.waits.expire(now.boot);
        if !self.is_held() {
            self.pending.give_up(Operation::Hold);
        }
        if !self.link.is_standing_by() {
            self.deleted.waits.cancel_wait_for_held_key();
        }
        match self.deleted.waits.for_held_key() {
            Some((held, until)) if now.boot >= until => self.request(now, Call::DeleteHeld(held)),
            Some(_) | None => self.pending.give_up(Operation::DeleteHeld),
        }
        let is_left_behind = self.link.is_standing_by() && !self.must_keep_keys() && self.lease_in_doubt().is_none();
        if let Some(lease) = self.held_lease().filter(|_| is_left_behind)
            && let Some(create_revision) = lease.claimed()
            && self.observed_lock.attached_to(lease.id()).is_none()
            && self.observed_lock.is_known()
        {
            self.delete_lock(now, create_revision, lease.id());
        }
    }

    /// Writes the key `held` if a leader's confirm has just shown that it is missing. Somebody may have deleted it, and a
    /// term that Bellwether 0.3 has begun has none.
    pub(super) fn restore_held_key(&mut self, now: ClockReading) {
        let is_possible = !self.deleted.is_denied && !self.is_queue() && !Protection::NoHeldKey.is_off();
        if is_possible
            && self.must_confirm()
            && self.deleted.held_key.current().is_none()
            && let Some(lock) = self.observed_lock.lock().filter(|lock| self.is_as_claimed(lock))
            && self.deleted.held_key.is_known_for(lock)
            && let Some((lease, keep_alive)) =
                self.held_lease().and_then(|lease| Some((lease.id(), lease.keep_alives.last()?)))
        {
            self.request(now, Call::Hold { lease, token: lock.create_revision, ttl: keep_alive.ttl });
        }
    }

    pub(super) const fn on_hold_answered(&mut self, is_permitted: bool) {
        self.deleted.is_denied = !is_permitted;
    }

    /// Watches the key `held` while this candidate waits for it.
    pub(super) fn watch_held_key(&mut self, endpoint: EndpointId, acknowledge_by: Instant) {
        match self.deleted.waits.for_held_key().and(self.deleted.held_key.read_at()) {
            Some(at) => {
                self.watches.open(Watched::Held, endpoint, WatchTarget::Held, at, acknowledge_by, &mut self.out);
            }
            None => self.watches.close(Watched::Held, &mut self.out),
        }
    }

    pub(super) fn deleted_lock_deadline(&self) -> Option<Instant> {
        let awaited = self.deleted.waits.for_held_key().filter(|_| !self.pending.is_pending(Operation::DeleteHeld));
        awaited
            .map(|(_, until)| until)
            .into_iter()
            .chain(self.deleted.waits.after_own_key().and(self.deleted.waits.end()))
            .min()
    }

    /// Why this candidate does not claim although the lock key is missing.
    pub(super) fn wait_after_deletion(&self) -> Option<NotLeading> {
        let wait =
            self.deleted.waits.for_held_key().map(|(held, _)| held.ttl).or(self.deleted.waits.after_own_key())?;
        Some(NotLeading::KeyDeleted { wait })
    }
}
