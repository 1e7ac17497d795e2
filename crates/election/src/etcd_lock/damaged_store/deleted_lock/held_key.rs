//! What this candidate knows about the `held` key.

use std::time::Duration;

use bellwether_types::ids::Revision;

use crate::etcd::{HeldKey, LockKey};

#[derive(Clone, Copy, Debug, Default)]
pub struct KnownHeldKey {
    /// The key as the newest read has shown it, and the revision of that read.
    read: Option<(Option<HeldKey>, Revision)>,
    /// The last key that was read, even if it is gone.
    last: Option<HeldKey>,
    /// The token of the newest term of another candidate. A watch shows a term, but not its `held` key.
    newest_term: Option<Revision>,
}

impl KnownHeldKey {
    /// Returns `false` if a newer read is known.
    pub fn on_read(&mut self, at: Revision, held: Option<HeldKey>) -> bool {
        let is_newest = self.read_at() <= Some(at);
        if is_newest {
            (self.read, self.last) = (Some((held, at)), held.or(self.last));
        }
        is_newest
    }

    /// Returns whether the term is new.
    pub(super) fn on_other_term(&mut self, token: Revision) -> bool {
        self.newest_term.replace(token) != Some(token)
    }

    pub fn read_at(&self) -> Option<Revision> {
        self.read.map(|(_, at)| at)
    }

    pub fn current(&self) -> Option<HeldKey> {
        self.read?.0
    }

    /// Whether the key was read after this lock key was created.
    pub(super) fn is_known_for(&self, lock: &LockKey) -> bool {
        self.read_at() >= Some(lock.create_revision)
    }

    /// The lease of the last leader whose key was read.
    pub(super) fn last_ttl(&self) -> Option<Duration> {
        self.last.map(|held| held.ttl)
    }

    /// Whether a later leader is known, whose lease may be longer.
    pub(super) fn has_missed_a_term(&self) -> bool {
        self.newest_term > self.last.map(|held| held.create_revision)
    }
}
