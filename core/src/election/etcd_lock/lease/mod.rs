//! The etcd lease: which keys it has, and its move to the next lease.

mod keep_alives;
mod renewals;

use std::time::Duration;

use crate::election::contract::LeaderDeadlines;
use crate::election::etcd::LockKey;
use crate::ids::{LeaseId, RaftTerm, Revision};
use crate::time::Instant;
pub(super) use keep_alives::{KeepAliveResponse, KeepAlives};
pub(super) use renewals::{AttemptStage, Due, KeepAliveStream, RenewalAttempt, Renewals};

/// The state of the lease.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "there is one, and it is held nearly all of the time")]
pub(super) enum LeaseState {
    /// There is none. The next `advance` requests one, if it is needed.
    None,
    /// Requested, first with this id, when this raft term was known. The request that is answered first decides which id
    /// it has.
    Granting(LeaseId, RaftTerm),
    /// Granted, and valid as far as is known.
    Held(Lease),
    /// Being revoked. No keep-alive renews it any more.
    Revoking(LeaseId),
}

impl LeaseState {
    /// After a restore the raft terms come again, and each leader of etcd has a clock for the leases of the backup.
    pub(super) fn forget_raft_terms(&mut self) {
        /// etcd counts from 1.
        const NEVER: RaftTerm = RaftTerm(0);
        match self {
            Self::None | Self::Revoking(_) => {}
            Self::Granting(_, granted_in) => *granted_in = NEVER,
            Self::Held(lease) => {
                lease.granted_in = None;
                if let Some(next) = &mut lease.next {
                    next.granted_in = NEVER;
                }
            }
        }
    }
}

/// A granted lease.
#[derive(Clone, Debug)]
pub(super) struct Lease {
    pub(super) renewals: Renewals,
    pub(super) keep_alives: KeepAlives,
    id: LeaseId,
    usage: LeaseUse,
    /// The raft term that was known before the grant. A process that has inherited the lease does not know it.
    granted_in: Option<RaftTerm>,
    next: Option<NextLease>,
    /// The lease from which the keys were moved, until it is revoked.
    replaced: Option<LeaseId>,
    /// The lease before the first move. In a queue, the key is named after it.
    first: LeaseId,
    /// The `mod_revision` that a move has given to the lock key.
    moved_at: Option<Revision>,
    /// The `create_revision` of the key `held` of a term with this lease, until this candidate has deleted it.
    claimed: Option<Revision>,
}

/// What a lease is for: see `standby_lease.rs`. Without a deputy it is always `Leading`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LeaseUse {
    /// It is too short to lead with.
    Waiting,
    Leading,
    /// A term with a deputy was led with it, or still is.
    Spent,
}

/// The lease to which the keys are being moved.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextLease {
    pub(super) usage: LeaseUse,
    /// The raft term that was known before the grant.
    pub(super) granted_in: RaftTerm,
    pub(super) step: MoveStep,
}

/// The steps of a move, in this order.
#[derive(Clone, Copy, Debug)]
pub(super) enum MoveStep {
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
            first: id,
            moved_at: None,
            claimed: None,
        }
    }

    pub(super) const fn on_led_with_deputy(&mut self) {
        self.usage = LeaseUse::Spent;
    }

    pub(super) const fn begin_move(&mut self, usage: LeaseUse, granted_in: RaftTerm) {
        self.next = Some(NextLease { usage, granted_in, step: MoveStep::Granting });
    }

    pub(super) const fn on_next_granted(&mut self, id: LeaseId, ttl: Duration) {
        if let Some(NextLease { step: step @ MoveStep::Granting, .. }) = &mut self.next {
            *step = MoveStep::Granted { id, ttl };
        }
    }

    pub(super) const fn on_move_sent(&mut self) {
        if let Some(next) = &mut self.next
            && let MoveStep::Granted { id, ttl } = next.step
        {
            next.step = MoveStep::Attaching { id, ttl };
        }
    }

    /// A key has changed, so no copy of the transaction can succeed any more.
    pub(super) const fn on_move_failed(&mut self) {
        if let Some(next) = &mut self.next
            && let MoveStep::Attaching { id, ttl } = next.step
        {
            next.step = MoveStep::Granted { id, ttl };
        }
    }

    pub(super) const fn abandon_move(&mut self) {
        self.next = None;
    }

    /// Continues as the next lease, which has the keys now. The caller closes the streams of the former lease.
    pub(super) fn finish_move(&mut self, moved_at: Option<Revision>, now: Instant) {
        let Some(NextLease { usage, granted_in, step: MoveStep::Attaching { id, .. } }) = self.next else {
            unreachable!("only a transaction that was sent moves the keys")
        };
        *self = Self {
            keep_alives: self.keep_alives.after_move(),
            replaced: Some(self.id),
            first: self.first,
            moved_at,
            claimed: self.claimed,
            ..Self::new(id, self.usage.max(usage), Some(granted_in), now)
        };
    }

    pub(super) const fn on_replaced_revoked(&mut self) {
        self.replaced = None;
    }

    /// The earlier process may have moved the lock key. If another writer has put the key, its value shows that.
    pub(super) fn on_resumed(&mut self, lock: Option<&LockKey>) {
        self.moved_at = lock.map(|lock| lock.mod_revision);
    }

    pub(super) const fn on_held_key_seen(&mut self, create_revision: Revision) {
        self.claimed = Some(create_revision);
    }

    /// Returns whether the key was attached to this lease.
    pub(super) fn on_held_key_deleted(&mut self, create_revision: Revision) -> bool {
        self.claimed.take_if(|claimed| *claimed == create_revision).is_some()
    }

    /// The lease to which a transaction with an unknown result may have moved the keys.
    pub(super) const fn next_in_doubt(&self) -> Option<LeaseId> {
        if let Some(NextLease { step: MoveStep::Attaching { id, .. }, .. }) = self.next { Some(id) } else { None }
    }

    /// Whether the key `held` may be attached to this lease.
    pub(super) const fn has_held_key(&self) -> bool {
        self.claimed.is_some()
    }

    /// Whether this lock key has the lease, and is as this process has last written it.
    pub(super) fn has_unchanged(&self, lock: &LockKey) -> bool {
        lock.lease == Some(self.id) && (lock.is_unmodified() || self.moved_at == Some(lock.mod_revision))
    }

    /// The `mod_revision` with which this process has last written the lock key of this term.
    pub(super) fn version_of(&self, token: Revision) -> Revision {
        self.moved_at.map_or(token, |moved_at| moved_at.max(token))
    }

    pub(super) fn deadlines(&self) -> Option<LeaderDeadlines> {
        self.keep_alives.deadlines()
    }

    pub(super) const fn id(&self) -> LeaseId {
        self.id
    }

    pub(super) const fn usage(&self) -> LeaseUse {
        self.usage
    }

    pub(super) const fn granted_in(&self) -> Option<RaftTerm> {
        self.granted_in
    }

    pub(super) const fn next(&self) -> Option<NextLease> {
        self.next
    }

    pub(super) const fn replaced(&self) -> Option<LeaseId> {
        self.replaced
    }

    pub(super) const fn first(&self) -> LeaseId {
        self.first
    }

    pub(super) const fn moved_at(&self) -> Option<Revision> {
        self.moved_at
    }

    pub(super) const fn claimed(&self) -> Option<Revision> {
        self.claimed
    }
}
