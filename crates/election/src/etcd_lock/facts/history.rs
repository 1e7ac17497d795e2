//! What this candidate has seen of its store. A store that contradicts it was wiped or restored.

use bellwether_types::ids::{EndpointId, LeaseId, Revision};

use crate::etcd::LockKey;

/// The highest revision and the newest lock key that this candidate has seen.
#[derive(Clone, Debug)]
pub struct History {
    revision: Revision,
    lock: SeenLock,
    /// Present once this candidate has found that the store was reset.
    lost: Option<LostHistory>,
}

/// A lock key of any holder.
#[derive(Clone, Copy, Debug)]
struct SeenLock {
    /// The store revision at which the key was seen.
    at: Revision,
    token: Revision,
    lease: Option<LeaseId>,
}

/// What this candidate knew when it found that the store was reset.
#[derive(Clone, Debug)]
struct LostHistory {
    /// The highest revision of each endpoint.
    revisions: Vec<Revision>,
    lock: SeenLock,
}

impl SeenLock {
    const NONE: Self = Self { at: Revision(0), token: Revision(0), lease: None };

    /// Whether `later` cannot follow this key: its token is lower, or equal although another lease has created it.
    fn contradicts(&self, later: &LockKey) -> bool {
        let is_other_claim = later.is_unmodified() && later.lease != self.lease;
        later.create_revision < self.token || (later.create_revision == self.token && is_other_claim)
    }
}

impl History {
    pub const EMPTY: Self = Self { revision: Revision(0), lock: SeenLock::NONE, lost: None };

    /// The highest revision in any header from this candidate's store. A linearizable response with a lower one comes
    /// from a store that was reset.
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    pub fn note_revision(&mut self, revision: Revision) {
        self.revision = self.revision.max(revision);
    }

    /// The store was reset, and counts on from this revision.
    pub const fn restart_at(&mut self, revision: Revision) {
        self.revision = revision;
    }

    /// Notes the lock key at revision `at`. If it contradicts the newest one, the error is the token of that one.
    pub fn note_lock(&mut self, at: Revision, lock: &LockKey) -> Result<(), Revision> {
        // A late response shows an earlier state.
        if at < self.lock.at {
            return Ok(());
        }
        if self.lock.contradicts(lock) && !self.is_lost() {
            return Err(self.lock.token);
        }
        self.lock = SeenLock { at, token: lock.create_revision, lease: lock.lease };
        Ok(())
    }

    /// Forgets what may have come from another store. A loss stays known.
    pub const fn forget_store(&mut self) {
        (self.revision, self.lock) = (Revision(0), SeenLock::NONE);
    }

    /// The store has lost this history. `revisions` has the highest revision of each endpoint.
    pub fn lose(&mut self, revisions: Vec<Revision>) {
        self.lost = Some(LostHistory { revisions, lock: self.lock });
    }

    pub const fn is_lost(&self) -> bool {
        self.lost.is_some()
    }

    /// Whether a read at revision `at` contradicts what the same endpoint had shown before the loss was found.
    pub fn is_loss_proven(&self, endpoint: EndpointId, at: Revision, lock: Option<&LockKey>) -> bool {
        let Some(lost) = &self.lost else { return false };
        at < lost.revisions[endpoint.0] || lock.is_some_and(|lock| lost.lock.contradicts(lock))
    }
}
