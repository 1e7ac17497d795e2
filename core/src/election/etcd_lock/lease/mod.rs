//! The etcd lease to which all keys of this candidate are attached. This file has its state.

mod keep_alives;
mod lifecycle;
mod move_keys;
mod renewal_attempts;

use std::time::Duration;

use crate::election::etcd::{LockKey, Operation};
use crate::ids::{LeaseId, RaftTerm, Revision};
use crate::time::Instant;
pub use keep_alives::KeepAliveResponse;
use keep_alives::KeepAlives;
pub use move_keys::KnownRaftTerm;
use renewal_attempts::Renewals;
pub use renewal_attempts::{AttemptStage, DueAttempt, KeepAliveStream, RenewalAttempt};

/// The calls that write this candidate's key.
const OWN_KEY_WRITES: [Operation; 6] = [
    Operation::Register,
    Operation::Amend,
    Operation::Appoint,
    Operation::Unregister,
    Operation::Claim,
    Operation::Resume,
];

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
    /// A restored etcd repeats raft terms, and each of its leaders has a timer for the leases of the backup. So no
    /// earlier grant counts as one of the current raft term.
    fn forget_raft_terms(&mut self) {
        /// etcd counts from 1.
        const NO_RAFT_TERM: RaftTerm = RaftTerm(0);
        match self {
            Self::None | Self::Revoking(_) => {}
            Self::Granting(_, granted_in) => *granted_in = NO_RAFT_TERM,
            Self::Held(lease) => {
                lease.granted_in = None;
                if let Some(next) = &mut lease.next {
                    next.granted_in = NO_RAFT_TERM;
                }
            }
        }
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

/// Only an election with a deputy has different leases for standbys and leaders (`deputy/standby_lease.rs`). In any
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
pub struct NextLease {
    usage: LeaseUse,
    /// The raft term that was known before the grant.
    granted_in: RaftTerm,
    step: MoveStep,
}

/// The steps of a move, in this order.
#[derive(Clone, Copy, Debug)]
pub enum MoveStep {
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

    const fn begin_move(&mut self, usage: LeaseUse, granted_in: RaftTerm) {
        self.next = Some(NextLease { usage, granted_in, step: MoveStep::Granting });
    }

    const fn on_next_lease_granted(&mut self, id: LeaseId, ttl: Duration) {
        if let Some(NextLease { step: step @ MoveStep::Granting, .. }) = &mut self.next {
            *step = MoveStep::Granted { id, ttl };
        }
    }

    const fn on_move_sent(&mut self) {
        if let Some(next) = &mut self.next
            && let MoveStep::Granted { id, ttl } = next.step
        {
            next.step = MoveStep::Attaching { id, ttl };
        }
    }

    /// A key has changed since the move was sent, so no retry of that transaction can succeed any more.
    const fn on_move_failed(&mut self) {
        if let Some(next) = &mut self.next
            && let MoveStep::Attaching { id, ttl } = next.step
        {
            next.step = MoveStep::Granted { id, ttl };
        }
    }

    const fn abandon_move(&mut self) {
        self.next = None;
    }

    /// Continues as the next lease, which has the keys now. The caller closes the streams of the former lease.
    fn finish_move(&mut self, moved_at: Option<Revision>, now: Instant) {
        let Some(NextLease { usage, granted_in, step: MoveStep::Attaching { id, .. } }) = self.next else {
            unreachable!("only a transaction that was sent moves the keys")
        };
        *self = Self {
            keep_alives: self.keep_alives.after_move(),
            replaced: Some(self.id),
            original_id: self.original_id,
            moved_at,
            held_key_revision: self.held_key_revision,
            ..Self::new(id, self.usage.max(usage), Some(granted_in), now)
        };
    }

    const fn on_old_lease_revoked(&mut self) {
        self.replaced = None;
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

    /// The lease to which a transaction with an unknown result may have moved the keys.
    const fn pending_move_target(&self) -> Option<LeaseId> {
        if let Some(NextLease { step: MoveStep::Attaching { id, .. }, .. }) = self.next { Some(id) } else { None }
    }

    /// Whether the `held` key may be attached to this lease.
    pub(super) const fn has_held_key(&self) -> bool {
        self.held_key_revision.is_some()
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
