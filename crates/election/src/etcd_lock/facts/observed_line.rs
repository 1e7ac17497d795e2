//! What this candidate has read of the line: the oldest candidates, and who is directly ahead of it.

use std::collections::BTreeSet;

use bellwether_types::ids::{Identity, Priority, Revision};

use crate::etcd::{CandidateKey, LockKey};
use crate::view::CandidateView;

/// The candidate directly ahead of this one in the line, not counting the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ahead {
    /// The next read of the line finds out.
    Unknown,
    /// No candidate is ahead: this one is the heir.
    Nobody,
    Candidate {
        identity: Identity,
        create_revision: Revision,
    },
}

impl Ahead {
    /// Whether the candidate ahead also registered before `place`.
    pub fn registered_before(&self, place: Revision) -> bool {
        matches!(self, Self::Candidate { create_revision, .. } if *create_revision < place)
    }
}

#[derive(Clone, Debug)]
pub struct ObservedLine {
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
    pub const UNKNOWN: Self =
        Self { candidates: Vec::new(), total: 0, oldest_key: None, ahead: Ahead::Unknown, ahead_revision: Revision(0) };

    pub fn on_read(&mut self, oldest: &[CandidateKey], total: u64) {
        self.oldest_key = oldest.first().map(|first| (first.identity.clone(), first.create_revision));
        self.candidates = oldest.iter().map(CandidateView::from_key).collect();
        self.total = total;
    }

    /// Returns whether the candidate ahead has changed.
    pub fn set_ahead(&mut self, ahead: Ahead, at: Revision) -> bool {
        let has_changed = self.ahead != ahead;
        (self.ahead, self.ahead_revision) = (ahead, at);
        has_changed
    }

    pub const fn ahead(&self) -> &Ahead {
        &self.ahead
    }

    /// Whether this candidate is the first in line.
    pub fn is_heir(&self) -> bool {
        self.ahead == Ahead::Nobody
    }

    pub const fn ahead_revision(&self) -> Revision {
        self.ahead_revision
    }

    pub fn candidates(&self) -> &[CandidateView] {
        &self.candidates
    }

    pub const fn total(&self) -> u64 {
        self.total
    }

    pub fn oldest_key(&self) -> Option<Identity> {
        self.oldest_key.as_ref().map(|(name, _)| name.clone())
    }

    /// Whether the last read has shown this lock as the oldest key, under this name.
    pub fn is_oldest(&self, name: &Identity, lock: &LockKey) -> bool {
        self.oldest_key.as_ref().is_some_and(|(oldest, created)| oldest == name && *created == lock.create_revision)
    }

    pub const fn is_longer_than(&self, front: usize) -> bool {
        self.total > front as u64
    }

    /// How many different priorities above `own` the first `front` places have.
    pub fn priorities_above(&self, front: usize, own: Priority) -> u32 {
        let front = self.candidates.iter().take(front).map(|candidate| candidate.priority);
        let above: BTreeSet<Priority> = front.filter(|priority| *priority > own).collect();
        u32::try_from(above.len()).unwrap_or(u32::MAX)
    }

    /// Whether the first `front` places are all taken by other candidates than `me`.
    pub(super) fn is_behind_front(&self, front: usize, me: &Identity) -> bool {
        self.candidates.get(..front).is_some_and(|front| front.iter().all(|candidate| candidate.identity != *me))
    }
}
