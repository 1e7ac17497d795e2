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

use crate::election::etcd::{Call, ClaimGuard, HeldKey, LockKey, Operation, WatchTarget};
use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::lease::{Lease, LeaseUse};
use crate::election::etcd_lock::requests::WatchPurpose;
use crate::election::not_leading::NotLeading;
use crate::election::notice::{ClaimResult, Notice};
use crate::ids::{EndpointId, Revision};
use crate::protections::Sabotage;
use crate::time::{ClockReading, Instant};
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
    pub(super) fn forget_store(&mut self) {
        self.held_key = KnownHeldKey::default();
        self.waits.cancel_wait_for_held_key();
    }
}

impl EtcdLock {
    /// What a claim of this candidate requires and writes besides the lock key.
    pub fn claim_guard(&self) -> Option<ClaimGuard> {
        // The keys of a short lease move to a long one.
        let ttl = self.last_keep_alive()?.ttl.max(self.lease_ttl());
        (!Sabotage::NoHeldKey.is_on()).then_some(ClaimGuard { place: self.place()?, ttl })
    }

    /// Since when the lock is free for claims. `None` while it is held, or while a `held` key is in the way.
    pub fn claimable_since(&self) -> Option<Instant> {
        let is_in_the_way =
            self.damage.deleted.waits.for_held_key().is_some() || self.held_lease().is_some_and(Lease::has_held_key);
        let free_since = self.observed_lock.free_since().filter(|_| !is_in_the_way)?;
        Some(self.damage.deleted.waits.end().map_or(free_since, |from| from.max(free_since)))
    }

    /// Whether the lock key or the `held` key is attached to this candidate's lease, as far as is known.
    pub fn has_keys_of_a_term(&self) -> bool {
        self.holds_lock() || self.held_lease().is_some_and(Lease::has_held_key)
    }

    /// Whether the `held` key shows that another term came before this lock key, and has not ended in order. Then no
    /// claim has written the lock key.
    pub fn follows_a_deleted_lock(&self, lock: &LockKey) -> bool {
        let known = &self.damage.deleted.held_key;
        known.is_known_for(lock) && known.current().is_some_and(|held| held.create_revision < lock.create_revision)
    }

    pub fn on_held_key_read(&mut self, now: ClockReading, at: Revision, held: Option<HeldKey>) {
        if !self.damage.deleted.held_key.on_read(at, held) {
            return;
        }
        self.damage.deleted.waits.on_held_key_read(now.boot, at, held);
        if let Some((held, lease)) = held.zip(self.held_lease_mut())
            && held.lease == Some(lease.id())
        {
            lease.on_held_key_seen(held.create_revision);
        }
    }

    /// A lock key without a lease is no term. A watch does not show the `held` key, so a waiting candidate reads it.
    pub fn note_other_term(&mut self, now: ClockReading) {
        let Some(lock) = self.observed_lock.lock().filter(|lock| lock.lease.is_some() && !self.holds_lock()) else {
            return;
        };
        let is_new = self.damage.deleted.held_key.on_other_term(lock.create_revision);
        if is_new && self.damage.deleted.waits.is_for_unknown_lease(now.boot) {
            self.reads.read_by(now.boot);
        }
    }

    /// Whether this candidate may not claim, even if a leader releases the lock for it.
    pub const fn waits_for_own_key(&self) -> bool {
        self.damage.deleted.waits.after_own_key().is_some()
    }

    /// A lock key with this candidate's lease came with a `held` key, which only this candidate removes at once.
    pub fn note_own_claim(&mut self) {
        let Some(lease) = self.held_lease().filter(|lease| !self.is_queue() && !lease.has_held_key()) else { return };
        let own = self.observed_lock.attached_to(lease.id()).filter(|lock| !self.follows_a_deleted_lock(lock));
        if let Some((token, lease)) = own.map(|lock| lock.create_revision).zip(self.held_lease_mut()) {
            lease.on_held_key_seen(token);
        }
    }

    /// etcd has refused a claim although the lock key is missing. `held` is what the same transaction has read.
    pub fn on_claim_refused(&mut self, now: ClockReading, guard: Option<ClaimGuard>, held: Option<HeldKey>) {
        self.report(Notice::ClaimFinished(if held.is_some() { ClaimResult::Lost } else { ClaimResult::LeaseGone }));
        let Some(held) = held else {
            if guard.map(|guard| guard.place) == self.place() {
                self.own_key.forget();
            }
            return;
        };
        let is_own = held.lease.is_some_and(|id| self.has_lease(id));
        if !is_own
            && self.damage.deleted.held_key.current() == Some(held)
            && self.damage.deleted.waits.for_held_key().is_none()
        {
            let wait = if Sabotage::NoHeldWait.is_on() { Duration::ZERO } else { held.ttl };
            self.damage.deleted.waits.wait_for_held_key(held, now.boot.after(wait));
            self.report(Notice::LockKeyDeleted { wait });
        }
    }

    /// This candidate has registered again with the same lease, because somebody had deleted its key.
    pub fn on_own_key_deleted(&mut self, now: ClockReading, registered: Revision) {
        // The deputy's release deletes the key of its leader, which must not keep that one from leading for a long lease.
        if self.is_queue() || self.lease_use() == Some(LeaseUse::LedWithDeputy) || Sabotage::NoOwnKeyWait.is_on() {
            return;
        }
        let granted = self.last_keep_alive().map(|keep_alive| keep_alive.ttl);
        let known = &self.damage.deleted.held_key;
        let longest = granted.into_iter().chain(known.last_ttl()).fold(self.lease_ttl(), Duration::max);
        let wait =
            self.damage.deleted.waits.on_own_key_deleted(now.boot, registered, longest, !known.has_missed_a_term());
        if self.link.term().is_none() {
            self.report(Notice::OwnKeyDeleted { wait });
        }
    }

    /// The awaited `held` key does not exist any more.
    pub fn on_held_key_gone(&mut self, now: ClockReading) {
        self.damage.deleted.waits.on_held_key_gone(now.boot);
    }

    /// This candidate has deleted the keys of its term with this `create_revision`.
    pub fn on_own_held_key_deleted(&mut self, now: ClockReading, token: Revision) {
        if self.held_lease_mut().is_some_and(|lease| lease.on_held_key_deleted(token)) {
            self.damage.deleted.waits.wait_until(now.boot);
        }
    }

    pub fn advance_deleted_lock(&mut self, now: ClockReading) {
        self.damage.deleted.waits.expire(now.boot);
        if !self.holds_lock() {
            self.pending.give_up(Operation::Hold);
        }
        if !self.link.is_standing_by() {
            self.damage.deleted.waits.cancel_wait_for_held_key();
        }
        match self.damage.deleted.waits.for_held_key() {
            Some((held, until)) if now.boot >= until => self.request(now, Call::DeleteHeld(held)),
            Some(_) | None => self.pending.give_up(Operation::DeleteHeld),
        }
        let is_left_behind =
            self.link.is_standing_by() && !self.must_keep_keys() && self.pending_move_target().is_none();
        if let Some(lease) = self.held_lease().filter(|_| is_left_behind)
            && let Some(create_revision) = lease.held_key_revision()
            && self.observed_lock.attached_to(lease.id()).is_none()
            && self.observed_lock.is_known()
        {
            self.delete_lock(now, create_revision, lease.id());
        }
    }

    /// Writes the `held` key if a leader's confirm has just shown that it is missing. Somebody may have deleted it, and
    /// a term that Bellwether 0.3 has begun has none.
    pub fn restore_held_key(&mut self, now: ClockReading) {
        let is_possible = !self.damage.deleted.is_denied && !self.is_queue() && !Sabotage::NoHeldKey.is_on();
        if is_possible
            && self.must_confirm()
            && self.damage.deleted.held_key.current().is_none()
            && let Some(lock) = self.observed_lock.lock().filter(|lock| self.is_own_lock_key(lock))
            && self.damage.deleted.held_key.is_known_for(lock)
            && let Some((lease, keep_alive)) =
                self.held_lease().and_then(|lease| Some((lease.id(), lease.keep_alives.last()?)))
        {
            self.request(now, Call::Hold { lease, token: lock.create_revision, ttl: keep_alive.ttl });
        }
    }

    pub const fn on_hold_response(&mut self, is_permitted: bool) {
        self.damage.deleted.is_denied = !is_permitted;
    }

    /// Watches the `held` key while this candidate waits for it.
    pub fn watch_held_key(&mut self, endpoint: EndpointId, acknowledge_by: Instant) {
        match self.damage.deleted.waits.for_held_key().and(self.damage.deleted.held_key.read_at()) {
            Some(at) => {
                self.watches.open(WatchPurpose::Held, endpoint, WatchTarget::Held, at, acknowledge_by, &mut self.out);
            }
            None => self.watches.close(WatchPurpose::Held, &mut self.out),
        }
    }

    pub fn deleted_lock_deadline(&self) -> Option<Instant> {
        let awaited =
            self.damage.deleted.waits.for_held_key().filter(|_| !self.pending.is_pending(Operation::DeleteHeld));
        awaited
            .map(|(_, until)| until)
            .into_iter()
            .chain(self.damage.deleted.waits.after_own_key().and(self.damage.deleted.waits.end()))
            .min()
    }

    /// Why this candidate does not claim although the lock key is missing.
    pub fn wait_after_deletion(&self) -> Option<NotLeading> {
        let wait = self.damage.deleted.waits.for_held_key().map(|(held, _)| held.ttl).or(self
            .damage
            .deleted
            .waits
            .after_own_key())?;
        Some(NotLeading::KeyDeleted { wait })
    }
}
