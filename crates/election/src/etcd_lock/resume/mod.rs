//! Resumes the term of an earlier process of this candidate, or releases what that process held.
//!
//! When a process dies, its lease lives on for its TTL, and so does the lock. A new process that starts in time writes
//! its own nonce into the candidate key. This transaction succeeds only if the lock key and the candidate key are still
//! attached to that lease. Then a confirmed renewal makes the new process the leader of the same term. A process that was
//! replaced sees the nonce with its watch, its next confirm or its next read, also when it does not lead any more. The
//! core cannot know whether the earlier process is dead: its caller passes [`Recovery::Resume`] only then.
//!
//! A process that died during a move has left two leases, and either may have the keys. Its term is not resumed: both
//! are revoked.

mod saved_state;

use std::time::Duration;

use bellwether_types::ids::{LeaseId, Term};
use bellwether_types::time::Instant;

use super::facts::Facts;
use super::requests::Requests;
use crate::etcd::Operation;
use crate::settings::{Held, Recovery, SavedState};
pub use saved_state::may_still_hold;

/// The state that an earlier process left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryState {
    /// Nothing, or nothing that is still needed.
    Nothing,
    /// It is not known yet which cluster responds.
    Waiting(Recovery),
    /// This process has taken over the earlier lease. It does not know yet whether the lock key is still attached to
    /// it. Its keep-alives hold the lock, so from the first one on it has a deadline for leading.
    Resuming { saved: SavedState, lead_by: Option<Instant> },
}

/// What must be done with the lease of the earlier process.
#[derive(Clone, Copy, Debug)]
pub enum RecoveryAction {
    /// The lease is not in this store.
    Forget(Term),
    /// Revoke the second lease of a process that died during a move. Its first one follows.
    RevokeSecond(LeaseId),
    Revoke(LeaseId),
    /// Renew the lease as this process's own. The 200 responses of the earlier process last for at most `validity`.
    TakeOver {
        lease: LeaseId,
        term: Term,
        validity: Duration,
    },
}

impl RecoveryState {
    pub fn of(recovery: Recovery) -> Self {
        match recovery {
            Recovery::Nothing => Self::Nothing,
            Recovery::Resume(_) | Recovery::Release { .. } => Self::Waiting(recovery),
        }
    }

    /// Whether the earlier process's state must still be handled. Until then this candidate gets no lease of its own
    /// and no place in the line.
    pub const fn is_pending(&self) -> bool {
        matches!(self, Self::Waiting(_))
    }

    /// The term that this process tries to resume.
    pub const fn resumed_term(&self) -> Option<Term> {
        if let Self::Resuming { saved, .. } = self { Some(saved.term) } else { None }
    }

    pub const fn is_resuming(&self) -> bool {
        self.resumed_term().is_some()
    }

    /// Decides about the earlier process's lease, once the cluster is known.
    pub fn advance(&mut self, now: Instant, facts: &Facts, requests: &Requests) -> Option<RecoveryAction> {
        let (saved, not_before) = self.waiting()?;
        let cluster = requests.endpoints.cluster()?;
        let SavedState { term, validity, .. } = saved;
        let (lease, other_lease) = match saved.held {
            Held::EtcdLease { cluster: held_in, lease, other_lease }
                if held_in == cluster && !facts.has_seen_reset() =>
            {
                (lease, other_lease)
            }
            Held::EtcdLease { .. } | Held::Record { .. } => {
                *self = Self::Nothing;
                return Some(RecoveryAction::Forget(term));
            }
        };
        match (not_before, other_lease) {
            (Some(not_before), _) if now < not_before => None,
            (Some(_), Some(second)) => Some(RecoveryAction::RevokeSecond(second)),
            (Some(_), None) => {
                *self = Self::Nothing;
                Some(RecoveryAction::Revoke(lease))
            }
            (None, _) => {
                *self = Self::Resuming { saved, lead_by: None };
                Some(RecoveryAction::TakeOver { lease, term, validity })
            }
        }
    }

    /// Returns the term if the attempt to resume it has lasted for one lease TTL, and must end. Until this process
    /// leads, its keep-alives hold the lock although no process leads.
    pub fn expire(&mut self, now: Instant, facts: &Facts) -> Option<Term> {
        let Self::Resuming { saved, lead_by } = self else { return None };
        *lead_by = lead_by.or(facts.lease.last_keep_alive().map(|_| now.after(facts.lease_ttl())));
        (facts.link.is_starting() && lead_by.is_some_and(|by| now >= by)).then_some(saved.term)
    }

    /// Plans the release of the earlier process's lock, if this process stops before it has handled that lock. Returns
    /// when the responses of the earlier process have expired. None of them is valid for longer than its lease.
    pub fn release_instead(&mut self, now: Instant) -> Option<Instant> {
        let (saved, not_before) = self.waiting()?;
        let not_before = not_before.unwrap_or(now.after(saved.validity)).clamp(now, now.after(saved.ttl));
        *self = Self::Waiting(Recovery::Release { saved, not_before });
        Some(not_before)
    }

    pub fn deadline(&self, facts: &Facts, requests: &Requests) -> Option<Instant> {
        match self {
            Self::Waiting(Recovery::Release { not_before, .. }) => {
                // Until the cluster is known, and during a revoke, this waits for a response of etcd, not for a time.
                requests.endpoints.cluster().filter(|_| !requests.is_pending(Operation::Revoke)).map(|_| *not_before)
            }
            Self::Resuming { lead_by, .. } => lead_by.filter(|_| facts.link.is_starting()),
            Self::Waiting(Recovery::Nothing | Recovery::Resume(_)) | Self::Nothing => None,
        }
    }

    /// The state that must still be handled, and when it may be released if it must not be resumed.
    fn waiting(&self) -> Option<(SavedState, Option<Instant>)> {
        match self {
            Self::Waiting(Recovery::Resume(saved)) => Some((saved.clone(), None)),
            Self::Waiting(Recovery::Release { saved, not_before }) => Some((saved.clone(), Some(*not_before))),
            Self::Waiting(Recovery::Nothing) | Self::Resuming { .. } | Self::Nothing => None,
        }
    }

    /// The term is resumed, or cannot be, for example because its lease has ended.
    pub fn end_resuming(&mut self) {
        if let Self::Resuming { .. } = self {
            *self = Self::Nothing;
        }
    }

    /// The keys of the inherited term have moved to this lease.
    pub const fn on_moved(&mut self, to: LeaseId) {
        if let Self::Resuming { saved: SavedState { held: Held::EtcdLease { lease, .. }, .. }, .. } = self {
            *lease = to;
        }
    }

    /// The second lease of an earlier process that died during a move is gone. Its first one is released next.
    pub fn on_revoked(&mut self, revoked: LeaseId) {
        if let Self::Waiting(Recovery::Release { saved: SavedState { held, .. }, .. }) = self
            && let Held::EtcdLease { other_lease, .. } = held
        {
            other_lease.take_if(|lease| *lease == revoked);
        }
    }

    /// The saved state of the earlier process, while it is still of use.
    const fn inherited(&self) -> Option<&SavedState> {
        match self {
            Self::Waiting(Recovery::Resume(saved) | Recovery::Release { saved, .. }) | Self::Resuming { saved, .. } => {
                Some(saved)
            }
            Self::Waiting(Recovery::Nothing) | Self::Nothing => None,
        }
    }
}
