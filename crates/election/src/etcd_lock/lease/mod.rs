//! The etcd lease to which all keys of this candidate are attached.

mod keep_alives;
mod move_keys;
mod renewal_attempts;

use std::time::Duration;

use bellwether_types::ids::{LeaseId, RaftTerm, Revision};
use bellwether_types::time::Instant;

use crate::contract::LeaderDeadlines;
use crate::etcd::{CandidateKey, LockKey};
pub use keep_alives::KeepAliveResponse;
use keep_alives::KeepAlives;
pub use move_keys::{KnownRaftTerm, MoveAction};
use renewal_attempts::Renewals;
pub use renewal_attempts::{AttemptStage, DueAttempt, KeepAliveStream, RenewalAttempt};

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "there is one, and it is held nearly all of the time")]
pub enum LeaseState {
    /// The next `advance` requests a lease, if one is needed.
    None,
    /// The grant was sent with this id, when this raft term was known. A retry on another endpoint uses another id, and
    /// the first response decides which lease is used.
    Granting(LeaseId, RaftTerm),
    /// Granted, and valid as far as is known.
    Held(Lease),
    /// Being revoked. No keep-alive renews it any more.
    Revoking(LeaseId),
}

impl LeaseState {
    pub const fn held(&self) -> Option<&Lease> {
        if let Self::Held(lease) = self { Some(lease) } else { None }
    }

    pub const fn held_mut(&mut self) -> Option<&mut Lease> {
        if let Self::Held(lease) = self { Some(lease) } else { None }
    }

    /// Changes the lease, if one is held.
    pub fn change(&mut self, change: impl FnOnce(&mut Lease)) {
        if let Some(lease) = self.held_mut() {
            change(lease);
        }
    }

    pub fn id(&self) -> Option<LeaseId> {
        self.held().map(Lease::id)
    }

    pub fn is(&self, id: LeaseId) -> bool {
        self.id() == Some(id)
    }

    pub fn usage(&self) -> Option<LeaseUse> {
        self.held().map(Lease::usage)
    }

    pub fn last_keep_alive(&self) -> Option<KeepAliveResponse> {
        self.held()?.keep_alives.last()
    }

    /// When leadership ends. `None` before the first confirmed renewal.
    pub fn deadlines(&self) -> Option<LeaderDeadlines> {
        self.held()?.keep_alives.deadlines()
    }

    /// Renews at this instant at the latest.
    pub fn renew_by(&mut self, at: Instant) {
        self.change(|lease| lease.renewals.renew_by(at));
    }

    pub fn streams(&self) -> Vec<KeepAliveStream> {
        self.held().map_or_default(|lease| lease.renewals.streams())
    }

    /// Whether the `held` key may be attached to this lease.
    pub fn has_held_key(&self) -> bool {
        self.held().is_some_and(|lease| lease.held_key_revision.is_some())
    }

    /// Whether this key is attached to this lease, or to the one to which the keys may have moved.
    pub fn has_key(&self, key: &CandidateKey) -> bool {
        key.lease.is_some() && [self.id(), self.pending_move_target()].contains(&key.lease)
    }
}

#[derive(Clone, Debug)]
pub struct Lease {
    pub(super) renewals: Renewals,
    pub(super) keep_alives: KeepAlives,
    id: LeaseId,
    usage: LeaseUse,
    /// The raft term that was known before the grant. A process that has inherited the lease does not know it.
    granted_in: Option<RaftTerm>,
    next: Option<NextLease>,
    /// The lease from which the keys were moved, until it is revoked.
    replaced: Option<LeaseId>,
    /// The id of the lease before its first move. In a queue, the candidate key is named after this id.
    original_id: LeaseId,
    /// The `mod_revision` that a move has given to the lock key.
    moved_at: Option<Revision>,
    /// The `create_revision` of this lease's `held` key, until this candidate has deleted that key.
    held_key_revision: Option<Revision>,
}

/// Only an election with a deputy has different leases for standbys and leaders (`deputy/lease.rs`). In any
/// other election, each lease is `Leader`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeaseUse {
    /// The lease is too short to lead with.
    Standby,
    Leader,
    /// The lease has served a term with a deputy, or still does. It serves no second term.
    LedWithDeputy,
}

/// The lease to which the keys are being moved.
#[derive(Clone, Copy, Debug)]
struct NextLease {
    usage: LeaseUse,
    /// The raft term that was known before the grant.
    granted_in: RaftTerm,
    step: MoveStep,
}

/// The steps of a move, in this order.
#[derive(Clone, Copy, Debug)]
enum MoveStep {
    /// The lease is requested.
    Granting,
    /// The lease exists, and has no keys.
    Granted { id: LeaseId, ttl: Duration },
    /// The transaction was sent, so either lease may have the keys.
    Attaching { id: LeaseId, ttl: Duration },
}

impl Lease {
    pub(super) fn new(id: LeaseId, usage: LeaseUse, granted_in: Option<RaftTerm>, now: Instant) -> Self {
        Self {
            renewals: Renewals::new(now),
            keep_alives: KeepAlives::default(),
            id,
            usage,
            granted_in,
            next: None,
            replaced: None,
            original_id: id,
            moved_at: None,
            held_key_revision: None,
        }
    }

    pub(super) const fn on_led_with_deputy(&mut self) {
        self.usage = LeaseUse::LedWithDeputy;
    }

    /// Accepts the lock key's current version as this process's own, because the earlier process may have moved the
    /// key. If another writer has put the key, its value shows that.
    pub(super) fn on_resumed(&mut self, lock: Option<&LockKey>) {
        self.moved_at = lock.map(|lock| lock.mod_revision);
    }

    pub(super) const fn on_held_key_seen(&mut self, create_revision: Revision) {
        self.held_key_revision = Some(create_revision);
    }

    /// Returns whether the deleted `held` key was attached to this lease.
    pub(super) fn on_held_key_deleted(&mut self, create_revision: Revision) -> bool {
        self.held_key_revision.take_if(|known| *known == create_revision).is_some()
    }

    /// Whether `lock` is attached to this lease, and nobody has written it since this process's claim or last move.
    pub(super) fn has_unchanged_lock_key(&self, lock: &LockKey) -> bool {
        lock.lease == Some(self.id) && (lock.is_unmodified() || self.moved_at == Some(lock.mod_revision))
    }

    /// The `mod_revision` with which this process has last written the lock key of this term.
    pub(super) fn lock_key_version(&self, token: Revision) -> Revision {
        self.moved_at.map_or(token, |moved_at| moved_at.max(token))
    }

    pub(super) const fn id(&self) -> LeaseId {
        self.id
    }

    pub(super) const fn usage(&self) -> LeaseUse {
        self.usage
    }

    pub(super) const fn replaced(&self) -> Option<LeaseId> {
        self.replaced
    }

    pub(super) const fn original_id(&self) -> LeaseId {
        self.original_id
    }

    pub(super) const fn moved_at(&self) -> Option<Revision> {
        self.moved_at
    }

    pub(super) const fn held_key_revision(&self) -> Option<Revision> {
        self.held_key_revision
    }
}
