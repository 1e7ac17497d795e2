//! Keeps a second leader out after somebody has deleted or overwritten the lock key. Its leader may not know that yet.
//!
//! A claim also creates the key `held`, and requires that both keys are missing. A release and an expiry remove both,
//! so they cost no wait. A leader that has lost only the lock key removes `held` when its answers have expired and its
//! work has ended. If it does not, the others wait for its lease: no renewal counts without the lock key.
//!
//! If the whole prefix was deleted, `held` is gone too, and so are the keys of the standbys. A claim requires the own
//! key, and a standby that has lost it waits for a lease. A queue has none of this.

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

/// The lease of a leader whose key `held` was not read. The other stores have the same limit after a deletion.
const UNKNOWN_LEASE: Duration = Duration::from_mins(1);

/// What this candidate knows about leaders that may act without the lock key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DeletedLock {
    /// The key `held` as the newest read has shown it, and the revision of that read.
    read: Option<(Option<HeldKey>, Revision)>,
    /// The last key `held` that was read, even if it is gone.
    last: Option<HeldKey>,
    /// The token of the newest term of another candidate. A watch shows a term, but not its lease.
    newest_term: Option<Revision>,
    /// The key that has refused a claim, and when this candidate may delete it.
    awaited: Option<(HeldKey, Instant)>,
    /// The lock counts as free from this instant at the earliest. So the candidates claim in their usual order.
    free_from: Option<Instant>,
    /// The wait for a leader whose lease is not known: the revision of the new own key, and the end. It ends early when
    /// a key `held` is read after that revision, because this candidate would otherwise miss its turn.
    unknown_lease: Option<(Revision, Instant)>,
    /// The duration of the wait, if this candidate's own key was deleted.
    own_key_wait: Option<Duration>,
    /// This user may not write the key `held`, so a leader does not try at each renewal.
    is_denied: bool,
}

impl DeletedLock {
    fn free_from(&mut self, at: Instant) {
        self.free_from = self.free_from.max(Some(at));
    }

    fn end_of_waits(&self) -> Option<Instant> {
        self.free_from.max(self.unknown_lease.map(|(_, until)| until))
    }

    /// The revisions of another store say nothing.
    pub(super) const fn forget_store(&mut self) {
        (self.read, self.awaited, self.last, self.newest_term) = (None, None, None, None);
    }
}

impl EtcdLock {
    /// What a claim of this candidate requires and writes besides the lock key.
    pub(super) fn claim_guard(&self) -> Option<ClaimGuard> {
        // The keys of a short lease move to a long one.
        let ttl = self.held_lease()?.last_keep_alive?.ttl.max(self.lease_ttl());
        Some(ClaimGuard { place: self.place()?, ttl }).filter(|_| !Protection::NoHeldKey.is_off())
    }

    /// Since when the lock is free for claims. `None` while it is held, or while a key `held` is in the way.
    pub(super) fn claimable_since(&self) -> Option<Instant> {
        let is_in_the_way = self.deleted.awaited.is_some() || self.held_lease().is_some_and(Lease::has_held_key);
        let free_since = self.observed_lock.free_since().filter(|_| !is_in_the_way)?;
        Some(self.deleted.end_of_waits().map_or(free_since, |from| from.max(free_since)))
    }

    /// Whether the lock key or the key `held` is attached to this candidate's lease, as far as is known.
    pub(super) fn has_keys_of_a_term(&self) -> bool {
        self.is_held() || self.held_lease().is_some_and(Lease::has_held_key)
    }

    /// Whether the key `held` shows that another term came before this lock key, and has not ended in order. Then no
    /// claim has written the lock key.
    pub(super) fn follows_a_deleted_lock(&self, lock: &LockKey) -> bool {
        let Some((Some(held), at)) = self.deleted.read else { return false };
        held.create_revision < lock.create_revision && lock.create_revision <= at
    }

    pub(super) fn on_held_key_read(&mut self, now: ClockReading, at: Revision, held: Option<HeldKey>) {
        if self.deleted.read.is_some_and(|(_, known)| at < known) {
            return;
        }
        self.deleted.read = Some((held, at));
        self.deleted.last = held.or(self.deleted.last);
        self.deleted.unknown_lease.take_if(|(registered, _)| held.is_some() && *registered <= at);
        if let Some((held, lease)) =
            held.zip(self.held_lease_mut()).filter(|(held, lease)| held.lease == Some(lease.id))
        {
            lease.claimed = Some(held.create_revision);
        }
        if self.deleted.awaited.is_some_and(|(awaited, _)| Some(awaited) != held) {
            self.on_held_key_gone(now);
        }
    }

    /// A lock key without a lease is no term. A watch does not show the key `held`, so a waiting candidate reads it.
    pub(super) fn note_other_term(&mut self, now: ClockReading) {
        let Some(lock) = self.observed_lock.lock().filter(|lock| lock.lease.is_some() && !self.is_held()) else {
            return;
        };
        let is_new = self.deleted.newest_term.replace(lock.create_revision) != Some(lock.create_revision);
        if is_new && self.deleted.unknown_lease.is_some_and(|(_, until)| now.boot < until) {
            self.reads.read_by(now.boot);
        }
    }

    /// Whether this candidate may not claim, even if a leader releases the lock for it.
    pub(super) const fn waits_for_own_key(&self) -> bool {
        self.deleted.own_key_wait.is_some()
    }

    /// A lock key with this candidate's lease came with a key `held`, which only this candidate removes at once.
    pub(super) fn note_own_claim(&mut self) {
        let Some(lease) = self.held_lease().filter(|_| !self.is_queue()) else { return };
        let own = self.observed_lock.attached_to(lease.id).filter(|lock| !self.follows_a_deleted_lock(lock));
        if let Some((token, lease)) = own.map(|lock| lock.create_revision).zip(self.held_lease_mut()) {
            lease.claimed.get_or_insert(token);
        }
    }

    /// etcd has refused a claim although the lock key is missing. `held` is what the same transaction has read.
    pub(super) fn on_claim_refused(&mut self, now: ClockReading, guard: Option<ClaimGuard>, held: Option<HeldKey>) {
        self.report(Notice::ClaimAnswered(if held.is_some() { ClaimResult::Lost } else { ClaimResult::LeaseGone }));
        let Some(held) = held else {
            if guard.map(|guard| guard.place) == self.place() {
                self.own_key.forget();
            }
            return;
        };
        let is_own = self.held_lease().is_some_and(|lease| held.lease == Some(lease.id));
        if !is_own
            && self.deleted.read.is_some_and(|(newest, _)| newest == Some(held))
            && self.deleted.awaited.is_none()
        {
            let wait = if Protection::NoHeldWait.is_off() { Duration::ZERO } else { held.ttl };
            self.deleted.awaited = Some((held, now.boot.after(wait)));
            self.report(Notice::LockKeyDeleted { wait });
        }
    }

    /// This candidate has registered again with the same lease, because somebody had deleted its key.
    pub(super) fn on_own_key_deleted(&mut self, now: ClockReading, registered: Revision) {
        // The deputy's release deletes the key of its leader, which must not keep that one from leading for a long lease.
        if self.is_queue() || self.lease_use() == Some(LeaseUse::Spent) || Protection::NoOwnKeyWait.is_off() {
            return;
        }
        let granted = self.held_lease().and_then(|lease| lease.last_keep_alive).map(|keep_alive| keep_alive.ttl);
        let last = self.deleted.last;
        let mut wait = granted.into_iter().chain(last.map(|held| held.ttl)).fold(self.lease_ttl(), Duration::max);
        self.deleted.free_from(now.boot.after(wait));
        if self.deleted.newest_term > last.map(|held| held.create_revision) {
            self.deleted.unknown_lease = Some((registered, now.boot.after(UNKNOWN_LEASE)));
            wait = wait.max(UNKNOWN_LEASE);
        }
        self.deleted.own_key_wait = Some(wait);
        if self.link.term().is_none() {
            self.report(Notice::OwnKeyDeleted { wait });
        }
    }

    /// The awaited key `held` does not exist any more.
    pub(super) fn on_held_key_gone(&mut self, now: ClockReading) {
        if self.deleted.awaited.take().is_some() {
            self.deleted.free_from(now.boot);
        }
    }

    /// This candidate has deleted the keys of its term with this `create_revision`.
    pub(super) fn on_own_held_key_deleted(&mut self, now: ClockReading, token: Revision) {
        if self.held_lease_mut().and_then(|lease| lease.claimed.take_if(|claimed| *claimed == token)).is_some() {
            self.deleted.free_from(now.boot);
        }
    }

    pub(super) fn advance_deleted_lock(&mut self, now: ClockReading) {
        if self.deleted.end_of_waits().is_none_or(|from| now.boot >= from) {
            self.deleted.own_key_wait = None;
        }
        if !self.is_held() {
            self.pending.give_up(Operation::Hold);
        }
        self.deleted.awaited = self.deleted.awaited.filter(|_| self.link.is_standing_by());
        match self.deleted.awaited {
            Some((held, until)) if now.boot >= until => self.request(now, Call::DeleteHeld(held)),
            Some(_) | None => self.pending.give_up(Operation::DeleteHeld),
        }
        let is_left_behind = self.link.is_standing_by() && !self.must_keep_keys() && self.lease_in_doubt().is_none();
        if let Some(lease) = self.held_lease().filter(|_| is_left_behind)
            && let Some(create_revision) = lease.claimed
            && self.observed_lock.attached_to(lease.id).is_none()
            && self.observed_lock.is_known()
        {
            self.delete_lock(now, create_revision, lease.id);
        }
    }

    /// Writes the key `held` if a leader's confirm has just shown that it is missing. Somebody may have deleted it, and a
    /// term that Bellwether 0.3 has begun has none.
    pub(super) fn restore_held_key(&mut self, now: ClockReading) {
        let is_possible = !self.deleted.is_denied && !self.is_queue() && !Protection::NoHeldKey.is_off();
        if is_possible
            && self.must_confirm()
            && let Some((None, at)) = self.deleted.read
            && let Some(lock) =
                self.observed_lock.lock().filter(|lock| self.is_as_claimed(lock) && lock.create_revision <= at)
            && let Some((lease, keep_alive)) =
                self.held_lease().and_then(|lease| Some((lease.id, lease.last_keep_alive?)))
        {
            self.request(now, Call::Hold { lease, token: lock.create_revision, ttl: keep_alive.ttl });
        }
    }

    pub(super) const fn on_hold_answered(&mut self, is_permitted: bool) {
        self.deleted.is_denied = !is_permitted;
    }

    /// Watches the key `held` while this candidate waits for it.
    pub(super) fn watch_held_key(&mut self, endpoint: EndpointId, acknowledge_by: Instant) {
        match self.deleted.awaited.and(self.deleted.read) {
            Some((_, at)) => {
                self.watches.open(Watched::Held, endpoint, WatchTarget::Held, at, acknowledge_by, &mut self.out);
            }
            None => self.watches.close(Watched::Held, &mut self.out),
        }
    }

    pub(super) fn deleted_lock_deadline(&self) -> Option<Instant> {
        let awaited = self.deleted.awaited.filter(|_| !self.pending.is_pending(Operation::DeleteHeld));
        awaited
            .map(|(_, until)| until)
            .into_iter()
            .chain(self.deleted.own_key_wait.and(self.deleted.end_of_waits()))
            .min()
    }

    /// Why this candidate does not claim although the lock key is missing.
    pub(super) fn wait_after_deletion(&self) -> Option<NotLeading> {
        let wait = self.deleted.awaited.map(|(held, _)| held.ttl).or(self.deleted.own_key_wait)?;
        Some(NotLeading::KeyDeleted { wait })
    }
}
