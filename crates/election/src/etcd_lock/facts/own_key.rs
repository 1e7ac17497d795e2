//! This candidate's own key, which is its place in the line.

use bellwether_types::ids::{LeaseId, Priority, Revision};
use bellwether_types::time::Instant;

use crate::etcd::CandidateKey;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Registration {
    /// Not registered: the next `advance` registers, if the candidate belongs in the line.
    #[default]
    None,
    /// In line, at this place.
    Registered { create_revision: Revision },
    /// Another process has registered this identity. The next attempt is at `retry_at`.
    Taken { retry_at: Instant },
    /// The candidate key is being deleted. The next registration is at the end of the line.
    Leaving { create_revision: Revision },
}

/// What this candidate knows about its key, and about its earlier registrations.
#[derive(Clone, Debug, Default)]
pub struct OwnKey {
    state: Registration,
    was_in_line: bool,
    /// The priority in the last registration.
    priority: Priority,
    /// The newest version of the key that is known.
    stored: Option<CandidateKey>,
    /// The lease of the last other process that had registered this identity, and when this candidate first noticed it.
    taken_by: Option<(Option<LeaseId>, Instant)>,
    /// The place of a key that disappeared although this candidate did not leave, until the next registration.
    lost_place: Option<Revision>,
}

impl OwnKey {
    pub const fn state(&self) -> Registration {
        self.state
    }

    pub const fn place(&self) -> Option<Revision> {
        if let Registration::Registered { create_revision } = self.state { Some(create_revision) } else { None }
    }

    /// Whether this candidate has registered in this store before. If so, a new registration does not make its pod
    /// count as a new one in a rolling update.
    pub const fn was_in_line(&self) -> bool {
        self.was_in_line
    }

    pub const fn was_identity_taken(&self) -> bool {
        self.taken_by.is_some()
    }

    pub const fn priority(&self) -> Priority {
        self.priority
    }

    pub const fn retry_at(&self) -> Option<Instant> {
        if let Registration::Taken { retry_at } = self.state { Some(retry_at) } else { None }
    }

    /// The candidate key as it was last seen, while this candidate is registered.
    pub fn stored(&self) -> Option<&CandidateKey> {
        self.stored.as_ref().filter(|_| self.place().is_some())
    }

    /// Whether this process has registered or resumed, and knows no newer version of its key than `key`.
    pub fn is_current(&self, key: &CandidateKey) -> bool {
        self.stored.as_ref().is_some_and(|stored| stored.mod_revision <= key.mod_revision)
    }

    /// Keeps this version of the key, unless a newer one is known.
    pub fn on_read(&mut self, key: &CandidateKey) {
        if self.stored.as_ref().is_some_and(|stored| stored.mod_revision < key.mod_revision) {
            self.stored = Some(key.clone());
        }
    }

    /// Returns whether somebody had deleted the previous key, which shows as a new place on the same lease.
    pub fn on_registered(&mut self, key: &CandidateKey) -> bool {
        let was_deleted = self.lost_place.is_some_and(|place| place != key.create_revision);
        let state = Registration::Registered { create_revision: key.create_revision };
        let (priority, stored) = (key.priority(), Some(key.clone()));
        *self = Self { state, was_in_line: true, priority, stored, taken_by: self.taken_by, lost_place: None };
        was_deleted
    }

    /// This process has taken over the key of an earlier one.
    pub fn on_resumed(&mut self, key: CandidateKey) {
        self.state = Registration::Registered { create_revision: key.create_revision };
        self.stored = Some(key);
    }

    /// Another process has registered this identity, with the lease `by`. Returns when that lease was first seen there.
    pub fn on_identity_taken(&mut self, now: Instant, by: Option<LeaseId>, retry_at: Instant) -> Instant {
        let since = self.taken_by.filter(|(lease, _)| *lease == by).map_or(now, |(_, since)| since);
        self.state = Registration::Taken { retry_at };
        self.taken_by = Some((by, since));
        since
    }

    /// Marks the key with this `create_revision` for deletion. The next `advance` sends the request.
    pub const fn leave(&mut self, create_revision: Revision) {
        self.state = Registration::Leaving { create_revision };
    }

    /// The candidate has no key any more.
    pub fn forget(&mut self) {
        self.lost_place = self.lost_place.or(self.place());
        self.state = Registration::None;
    }

    /// The lease is given up, and the key disappears with it. So nobody else is suspected of having deleted the key.
    pub const fn forget_lease(&mut self) {
        (self.state, self.lost_place) = (Registration::None, None);
    }

    pub const fn forget_store(&mut self) {
        self.was_in_line = false;
    }
}
