//! Moves this candidate's keys to a new lease when etcd has elected a new leader of its own.
//!
//! A former etcd leader keeps its expiry timers. When it continues after a pause, it can revoke a lease that the new
//! etcd leader has renewed all the time. But it has no timer for a lease that was granted after its time. So a
//! keep-alive counts only in the raft term in which its lease was granted. In any other raft term, the candidate gets a
//! new lease and attaches its keys to it in one transaction, the *move*. The keys keep their `create_revision`, so the
//! fencing token stays.
//!
//! The new lease is granted after the last keep-alive that counted, and is no shorter than the old one. So it lasts
//! beyond the leadership deadline.

use std::time::Duration;

use bellwether_types::ids::{LeaseId, RaftTerm, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::keep_alives::KeepAliveResponse;
use super::{Lease, LeaseState, LeaseUse, MoveStep, NextLease};

/// The raft term of a linearizable response. A later grant is applied in this raft term or a newer one. The grant's own
/// response does not tell which, because a new etcd leader can commit a request of its predecessor.
#[derive(Clone, Copy, Debug)]
pub struct KnownRaftTerm {
    pub term: RaftTerm,
    pub arrived: Instant,
}

/// What a move needs next.
#[derive(Clone, Copy, Debug)]
pub enum MoveAction {
    /// Request a new lease, whose grant is applied in this raft term or a newer one.
    Grant(RaftTerm),
    /// The new lease is outdated or not needed. It has no keys yet, so it may expire by itself.
    Abandon,
    /// Attach the keys to the new lease.
    Attach { to: LeaseId, ttl: Duration },
}

impl LeaseState {
    /// Whether this keep-alive may extend the leadership deadline once it is confirmed: it must have the raft term of
    /// the lease's grant, no move may be under way, and the lease must be long enough to lead with.
    pub fn may_extend_deadline(&self, keep_alive: KeepAliveResponse) -> bool {
        let is_of_raft_term = |lease: &Lease| lease.granted_in == Some(keep_alive.raft_term) && lease.next.is_none();
        let has_raft_term_of_grant = self.held().is_some_and(is_of_raft_term) || ignores_raft_terms();
        has_raft_term_of_grant && self.usage() != Some(LeaseUse::Standby)
    }

    /// Whether a move has begun, and the new lease does not have the keys yet.
    pub fn is_moving(&self) -> bool {
        self.held().is_some_and(|lease| lease.next.is_some())
    }

    /// The lease to which a transaction with an unknown result may have moved the keys.
    pub fn pending_move_target(&self) -> Option<LeaseId> {
        if let MoveStep::Attaching { id, .. } = self.held()?.next?.step { Some(id) } else { None }
    }

    /// A restored etcd repeats raft terms, and each of its leaders has a timer for the leases of the backup. So no
    /// earlier grant counts as one of the current raft term.
    pub fn forget_raft_terms(&mut self) {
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

impl Lease {
    /// The next step towards a lease for this usage that was granted in this raft term. Without a raft term, the keys
    /// need not move.
    pub fn move_action(&self, usage: LeaseUse, raft_term: Option<RaftTerm>) -> Option<MoveAction> {
        let is_outdated = (self.granted_in != raft_term && !ignores_raft_terms()) || self.usage < usage;
        let wanted_in = raft_term.filter(|_| is_outdated);
        let Some(next) = self.next else { return wanted_in.map(MoveAction::Grant) };
        match next.step {
            MoveStep::Attaching { .. } => None,
            MoveStep::Granting | MoveStep::Granted { .. } if wanted_in != Some(next.granted_in) => {
                Some(MoveAction::Abandon)
            }
            MoveStep::Granting => None,
            MoveStep::Granted { id, ttl } => Some(MoveAction::Attach { to: id, ttl }),
        }
    }

    /// Whether the move is only for a longer lease, and not because etcd has elected a new leader.
    pub fn is_only_lengthened(&self) -> bool {
        self.next.is_some_and(|next| self.usage < next.usage && self.granted_in == Some(next.granted_in))
    }

    pub const fn begin_move(&mut self, usage: LeaseUse, granted_in: RaftTerm) {
        self.next = Some(NextLease { usage, granted_in, step: MoveStep::Granting });
    }

    pub const fn on_next_lease_granted(&mut self, id: LeaseId, ttl: Duration) {
        if let Some(NextLease { step: step @ MoveStep::Granting, .. }) = &mut self.next {
            *step = MoveStep::Granted { id, ttl };
        }
    }

    pub const fn on_move_sent(&mut self) {
        if let Some(next) = &mut self.next
            && let MoveStep::Granted { id, ttl } = next.step
        {
            next.step = MoveStep::Attaching { id, ttl };
        }
    }

    /// A key has changed since the move was sent, so no retry of that transaction can succeed any more.
    pub const fn on_move_failed(&mut self) {
        if let Some(next) = &mut self.next
            && let MoveStep::Attaching { id, ttl } = next.step
        {
            next.step = MoveStep::Granted { id, ttl };
        }
    }

    pub const fn abandon_move(&mut self) {
        self.next = None;
    }

    /// Continues as the next lease, which has the keys now. The caller closes the streams of the former lease.
    pub fn finish_move(&mut self, moved_at: Option<Revision>, now: Instant) {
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

    pub const fn on_old_lease_revoked(&mut self) {
        self.replaced = None;
    }
}

fn ignores_raft_terms() -> bool {
    Sabotage::NoLeaseMove.is_on() || Sabotage::NoRaftTermCheck.is_on()
}
