//! A leader finds out whether its successor is alive. The key does not show that: it stays until its lease ends.
//!
//! The leader sets `invited` in the successor's key. Each candidate watches its own key, and accepts by clearing that
//! (`line/own_record.rs`). The leader repeats its call until the response shows this. The call writes only once,
//! because it names the version that it replaces.

use bellwether_types::backoff::Backoff;
use bellwether_types::ids::{Identity, LeaseId, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::etcd::{Call, CandidateKey, CandidateRecord};

/// The successor that a leader waits for, with its key as the leader has found it.
#[derive(Clone, Debug)]
pub struct Invitation {
    to: Identity,
    lease: LeaseId,
    place: Revision,
    replaces: Revision,
    record: CandidateRecord,
    ask_at: Instant,
    backoff: Backoff,
}

impl Invitation {
    /// `None` if the owner of the key cannot accept: the key is in a queue, or lacks the field `invited`.
    pub fn of(key: &CandidateKey, now: Instant) -> Option<Self> {
        let record = key.record.clone().filter(|record| record.invited.is_some() && !Sabotage::NoAcceptance.is_on())?;
        Some(Self {
            to: key.identity.clone(),
            lease: key.lease?,
            place: key.create_revision,
            replaces: key.mod_revision,
            record: CandidateRecord { invited: Some(true), ..record },
            ask_at: now,
            backoff: Backoff::STORE,
        })
    }

    pub fn is_for(&self, successor: Option<&Identity>) -> bool {
        successor == Some(&self.to)
    }

    /// Whether this is the registration that was invited.
    pub fn is_same_registration(&self, key: &CandidateKey) -> bool {
        key.create_revision == self.place
    }

    pub const fn due_at(&self) -> Instant {
        self.ask_at
    }

    pub fn call(&self) -> Call {
        Call::Invite { to: self.to.clone(), lease: self.lease, replaces: self.replaces, record: self.record.clone() }
    }

    pub fn ask_again_later(&mut self, now: Instant) {
        self.ask_at = now.after(self.backoff.next_wait());
    }
}
