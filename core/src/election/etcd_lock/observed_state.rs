//! What a candidate knows about the lock key and its place in the line, and since when.

use std::collections::BTreeSet;

use crate::election::etcd::{CandidateKey, LockKey};
use crate::election::view::CandidateView;
use crate::ids::{Identity, LeaseId, Priority, Revision};
use crate::protections::Protection;
use crate::time::Instant;

/// The lock key at a revision of the store.
#[derive(Clone, Debug)]
pub(super) struct ObservedLock {
    known: Option<KnownLock>,
    /// Older states of the lock key than this revision are ignored.
    floor: Revision,
}

#[derive(Clone, Debug)]
struct KnownLock {
    at: Revision,
    lock: Option<LockKey>,
    /// When the lock was first seen free: now, or before its current holder claimed it.
    freed_at: Option<Instant>,
}

impl ObservedLock {
    pub(super) const fn unknown() -> Self {
        Self { known: None, floor: Revision(0) }
    }

    /// Stores the state of the lock key at revision `at`, unless a newer state is known. Returns whether it was stored.
    pub(super) fn update(&mut self, now: Instant, at: Revision, lock: Option<LockKey>) -> bool {
        if at < self.floor || self.known.as_ref().is_some_and(|known| known.at > at) {
            return false;
        }
        let freed_at = match (&self.known, &lock) {
            (Some(KnownLock { lock: None, freed_at, .. }), _) => *freed_at,
            (Some(KnownLock { lock: Some(old), freed_at, .. }), Some(new)) if old.is_same_claim(new) => *freed_at,
            (_, None) => Some(now),
            (_, Some(_)) => None,
        };
        self.known = Some(KnownLock { at, lock, freed_at });
        true
    }

    /// Forgets the lock key, and ignores its states before this revision. An answer that was in flight during a release
    /// would show the lock as still held.
    pub(super) fn forget(&mut self, before: Revision) {
        let floor = if Protection::NoReleaseFloor.is_off() { Revision(0) } else { before };
        *self = Self { known: None, floor };
    }

    pub(super) const fn is_known(&self) -> bool {
        self.known.is_some()
    }

    /// The revision at which the lock key is known.
    pub(super) fn at(&self) -> Option<Revision> {
        self.known.as_ref().map(|known| known.at)
    }

    pub(super) fn lock(&self) -> Option<&LockKey> {
        self.known.as_ref().and_then(|known| known.lock.as_ref())
    }

    /// Since when the lock has been seen free; `None` if it is held or not known.
    pub(super) fn free_since(&self) -> Option<Instant> {
        self.known.as_ref().filter(|known| known.lock.is_none()).and_then(|known| known.freed_at)
    }

    /// When the lock was first seen free, now or before its current holder claimed it.
    pub(super) fn freed_at(&self) -> Option<Instant> {
        self.known.as_ref().and_then(|known| known.freed_at)
    }

    /// The lock key, if it is attached to this lease.
    pub(super) fn attached_to(&self, lease: LeaseId) -> Option<&LockKey> {
        self.lock().filter(|lock| lock.lease == Some(lease))
    }
}

impl LockKey {
    /// Whether the key has not been written again since it was created.
    pub(super) fn is_unmodified(&self) -> bool {
        self.mod_revision == self.create_revision
    }

    fn is_same_claim(&self, other: &Self) -> bool {
        self.create_revision == other.create_revision
    }
}

/// The candidate directly ahead of this one in the [line](super::line), without the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ahead {
    /// Not known: the next observation finds out.
    Unknown,
    /// No candidate is ahead: this one is the heir.
    Nobody,
    /// This candidate is ahead.
    Candidate { identity: Identity, create_revision: Revision },
}

impl Ahead {
    pub(super) fn is(&self, other: &Identity) -> bool {
        match self {
            Self::Candidate { identity, .. } => identity == other,
            Self::Unknown | Self::Nobody => false,
        }
    }

    /// Whether the candidate ahead also registered before `place`.
    pub(super) fn registered_before(&self, place: Revision) -> bool {
        match self {
            Self::Candidate { create_revision, .. } => *create_revision < place,
            Self::Unknown | Self::Nobody => false,
        }
    }
}

/// The line as of the last read.
#[derive(Clone, Debug)]
pub(super) struct ObservedLine {
    /// The oldest candidates.
    candidates: Vec<CandidateView>,
    total: u64,
    /// The last part of the oldest key's name, and its `create_revision`.
    oldest_key: Option<(Identity, Revision)>,
    ahead: Ahead,
    /// The store revision to which `ahead` belongs.
    ahead_revision: Revision,
}

impl ObservedLine {
    pub(super) const UNKNOWN: Self =
        Self { candidates: Vec::new(), total: 0, oldest_key: None, ahead: Ahead::Unknown, ahead_revision: Revision(0) };

    pub(super) fn on_read(&mut self, oldest: &[CandidateKey], total: u64) {
        self.oldest_key = oldest.first().map(|first| (first.identity.clone(), first.create_revision));
        self.candidates = oldest.iter().map(CandidateView::of_key).collect();
        self.total = total;
    }

    /// Returns whether another candidate is ahead than before.
    pub(super) fn set_ahead(&mut self, ahead: Ahead, at: Revision) -> bool {
        let has_changed = self.ahead != ahead;
        (self.ahead, self.ahead_revision) = (ahead, at);
        has_changed
    }

    pub(super) const fn ahead(&self) -> &Ahead {
        &self.ahead
    }

    pub(super) const fn ahead_revision(&self) -> Revision {
        self.ahead_revision
    }

    pub(super) fn candidates(&self) -> &[CandidateView] {
        &self.candidates
    }

    pub(super) const fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn oldest_key(&self) -> Option<Identity> {
        self.oldest_key.as_ref().map(|(name, _)| name.clone())
    }

    /// Whether the last read has shown this lock as the oldest key, under this name.
    pub(super) fn is_oldest(&self, name: &Identity, lock: &LockKey) -> bool {
        self.oldest_key.as_ref().is_some_and(|(oldest, created)| oldest == name && *created == lock.create_revision)
    }

    pub(super) const fn is_longer_than(&self, front: usize) -> bool {
        self.total > front as u64
    }

    /// How many different priorities above `own` the first `front` places have.
    pub(super) fn priorities_above(&self, front: usize, own: Priority) -> u32 {
        let front = self.candidates.iter().take(front).map(|candidate| candidate.priority);
        let above: BTreeSet<Priority> = front.filter(|priority| *priority > own).collect();
        u32::try_from(above.len()).unwrap_or(u32::MAX)
    }

    /// Whether other candidates than `me` fill the first `front` places.
    pub(super) fn has_front_without(&self, front: usize, me: &Identity) -> bool {
        self.candidates.get(..front).is_some_and(|front| front.iter().all(|candidate| candidate.identity != *me))
    }
}
