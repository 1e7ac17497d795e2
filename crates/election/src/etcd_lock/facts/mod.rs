//! What this candidate knows about itself and about the store. The main job changes these facts, and each part decides
//! from them.

mod history;
mod layout;
mod observed_line;
mod observed_lock;
mod own_key;

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{Identity, LeaseId, PodRevision, Revision, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::timings::Timings;

use super::lease::{Lease, LeaseState, LeaseUse};
use crate::contract::{DesiredState, LeadershipLink};
use crate::etcd::{CandidateKey, EtcdKeys, Layout, LockKey};
use crate::settings::Settings;
use history::History;
pub use observed_line::Ahead;
use observed_line::ObservedLine;
use observed_lock::ObservedLock;
use own_key::OwnKey;
pub use own_key::Registration;

#[derive(Clone, Debug)]
pub struct Facts {
    pub settings: Arc<Settings>,
    pub etcd: EtcdKeys,
    pub link: LeadershipLink,
    pub lease: LeaseState,
    pub own_key: OwnKey,
    pub line: ObservedLine,
    pub observed_lock: ObservedLock,
    pub history: History,
}

impl Facts {
    pub fn new(settings: Arc<Settings>, etcd: EtcdKeys, desired: DesiredState) -> Self {
        Self {
            settings,
            etcd,
            link: LeadershipLink::new(desired),
            lease: LeaseState::None,
            own_key: OwnKey::default(),
            line: ObservedLine::UNKNOWN,
            observed_lock: ObservedLock::unknown(),
            history: History::EMPTY,
        }
    }

    pub const fn layout(&self) -> Layout {
        self.etcd.layout
    }

    pub fn lease_ttl(&self) -> Duration {
        self.settings.timings.lease_ttl()
    }

    /// Whether this candidate takes part in the heartbeat between a leader and its deputy.
    pub fn uses_deputy(&self) -> bool {
        self.settings.peer().is_some()
    }

    /// The timings of a candidate that does not hold the lock.
    pub fn standby_timings(&self) -> Timings {
        if self.uses_deputy() { self.settings.timings.of_standby() } else { self.settings.timings }
    }

    /// What a lease is for that a candidate requests without holding the lock.
    pub fn standby_lease_use(&self) -> LeaseUse {
        if self.standby_timings().lease_ttl() < self.lease_ttl() { LeaseUse::Standby } else { LeaseUse::Leader }
    }

    /// Whether the store was wiped or restored, so that this candidate must not lead until its process is restarted.
    pub const fn has_seen_reset(&self) -> bool {
        self.history.is_lost()
    }

    /// The lock key, if it is known to exist.
    pub fn lock_key(&self) -> Option<&LockKey> {
        self.observed_lock.lock()
    }

    /// The term to which this lock key belongs.
    pub fn term_of(&self, lock: &LockKey) -> Term {
        Term { epoch: self.settings.epoch, token: lock.create_revision }
    }

    /// The lock key, if it is attached to this candidate's lease.
    pub fn attached_lock_key(&self) -> Option<&LockKey> {
        self.observed_lock.attached_to(self.lease.id()?)
    }

    /// Whether the lock key is attached to this candidate's lease, as far as is known.
    pub fn holds_lock(&self) -> bool {
        self.attached_lock_key().is_some()
    }

    /// Whether the lock key is as this process has written it. The value is compared too, because an operator can
    /// delete the key and put a new one with this candidate's lease, which the revisions do not reveal.
    pub fn is_own_lock_key(&self, lock: &LockKey) -> bool {
        self.lease.held().is_some_and(|lease| lease.has_unchanged_lock_key(lock))
            && lock.holder == self.settings.identity
    }

    /// Whether clients or work may still act on a term of this candidate, so that deletes and revokes must wait. Most
    /// callers check this first, because a waiting revoke ends the renewals, and a waiting delete forbids leading.
    pub fn must_keep_keys(&self) -> bool {
        self.link.is_relied_on() && (!Sabotage::HeldDeletedAtOnce.is_on() || self.holds_lock())
    }

    /// Whether another process of this candidate has written its key, and so has taken over its lease. That process
    /// leads from its own confirmed renewal on. This process must not use or release anything attached to the lease.
    pub fn is_superseded(&self, key: Option<&CandidateKey>) -> bool {
        let writer = key.and_then(CandidateKey::writer);
        writer.is_some_and(|writer| writer != self.settings.nonce) && !Sabotage::NoNonceCheck.is_on()
    }

    /// In a queue: the lease after which this candidate's key is named.
    pub fn queue_lease(&self) -> Option<LeaseId> {
        self.lease.held().map(Lease::original_id).filter(|_| self.layout().is_queue())
    }

    /// The last part of this candidate's key.
    pub fn key_name(&self) -> Identity {
        self.queue_lease()
            .map_or_else(|| self.settings.identity.clone(), |lease| Identity::new(&format!("{:x}", lease.0)))
    }

    /// The `create_revision` of this candidate's key, if it is registered.
    pub const fn place(&self) -> Option<Revision> {
        self.own_key.place()
    }

    /// The pod revision, if it affects the order of the line.
    pub fn pod_revision(&self) -> Option<&PodRevision> {
        self.settings.pod_revision.as_ref().filter(|_| self.layout().has_ranks())
    }

    pub fn is_at_front(&self) -> bool {
        !self.line.is_behind_front(self.etcd.front, &self.settings.identity)
    }

    /// Leaves the line. The next registration is at its end.
    pub fn leave_line(&mut self) {
        if self.layout().is_queue() && self.holds_lock() && !self.link.is_starting() {
            // In a queue the candidate key is the lock, so only a release may delete it. A candidate that is still
            // starting has never led with its key.
            return;
        }
        if let Some(place) = self.place() {
            self.own_key.leave(place);
        }
    }

    /// Stores the current version of this candidate's key, as a transaction has returned it.
    pub fn on_own_key_returned(&mut self, key: Option<CandidateKey>) {
        let Some(place) = self.place() else { return };
        match key.filter(|key| key.create_revision == place && self.lease.has_key(key)) {
            Some(key) => self.own_key.on_read(&key),
            // Another writer has deleted or replaced the key.
            None => self.own_key.forget(),
        }
    }
}
