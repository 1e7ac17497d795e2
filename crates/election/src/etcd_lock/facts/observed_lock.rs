//! The newest state of the lock key that any read, watch or transaction has shown.

use bellwether_types::ids::{LeaseId, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::etcd::LockKey;

#[derive(Clone, Debug)]
pub struct ObservedLock {
    known: Option<KnownLock>,
    /// Older states of the lock key than this revision are ignored.
    min_revision: Revision,
}

#[derive(Clone, Debug)]
struct KnownLock {
    at: Revision,
    lock: Option<LockKey>,
    /// When this candidate saw the lock become free. The time is kept during the term that follows.
    freed_at: Option<Instant>,
}

impl ObservedLock {
    pub const fn unknown() -> Self {
        Self { known: None, min_revision: Revision(0) }
    }

    /// Stores the state of the lock key at revision `at`, unless a newer state is known. Returns whether it was stored.
    pub fn update(&mut self, now: Instant, at: Revision, lock: Option<LockKey>) -> bool {
        if at < self.min_revision || self.known.as_ref().is_some_and(|known| known.at > at) {
            return false;
        }
        let freed_at = match (&self.known, &lock) {
            (Some(KnownLock { lock: None, freed_at, .. }), _) => *freed_at,
            (Some(KnownLock { lock: Some(old), freed_at, .. }), Some(new))
                if old.create_revision == new.create_revision =>
            {
                *freed_at
            }
            (_, None) => Some(now),
            (_, Some(_)) => None,
        };
        self.known = Some(KnownLock { at, lock, freed_at });
        true
    }

    /// Forgets the lock key, and ignores its states before this revision. A response that was in flight during a
    /// release would show the lock as still held.
    pub fn forget(&mut self, before: Revision) {
        let min_revision = if Sabotage::NoReleaseFloor.is_on() { Revision(0) } else { before };
        *self = Self { known: None, min_revision };
    }

    pub const fn is_known(&self) -> bool {
        self.known.is_some()
    }

    /// The revision at which the lock key is known.
    pub fn at(&self) -> Option<Revision> {
        self.known.as_ref().map(|known| known.at)
    }

    pub fn lock(&self) -> Option<&LockKey> {
        self.known.as_ref().and_then(|known| known.lock.as_ref())
    }

    /// Since when the lock has been seen free; `None` if it is held or not known.
    pub fn free_since(&self) -> Option<Instant> {
        self.known.as_ref().filter(|known| known.lock.is_none()).and_then(|known| known.freed_at)
    }

    /// When this candidate saw the lock become free, also if it has been claimed since.
    pub fn freed_at(&self) -> Option<Instant> {
        self.known.as_ref().and_then(|known| known.freed_at)
    }

    /// The lock key, if it is attached to this lease.
    pub fn attached_to(&self, lease: LeaseId) -> Option<&LockKey> {
        self.lock().filter(|lock| lock.lease == Some(lease))
    }
}

impl LockKey {
    /// Whether the key has not been written again since it was created.
    pub fn is_unmodified(&self) -> bool {
        self.mod_revision == self.create_revision
    }
}
