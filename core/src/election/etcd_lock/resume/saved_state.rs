//! The saved state with which the next process of this candidate resumes the term, or releases the lock.

use crate::election::contract::{LockStatus, LockTask};
use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::lease::LeaseState;
use crate::election::settings::{Held, SavedState};
use crate::ids::Term;

impl EtcdLock {
    pub(in crate::election) fn saved_state(&self) -> Option<SavedState> {
        let term = match (self.link.status, self.link.desired.task) {
            // While this process is starting, the state that an earlier process saved still applies. It also
            // applies while this process stops and has not touched that lease.
            (LockStatus::Unknown, task) if !task.is_standing_down() || self.is_recovery_pending() => {
                return self.inherited_saved_state();
            }
            (LockStatus::NoTerm, _) if self.settings.peer().is_some() => return self.saved_state_of_claim(),
            (LockStatus::Unknown | LockStatus::NoTerm, _) | (LockStatus::Holding(_), LockTask::Release { .. }) => {
                return None;
            }
            (LockStatus::Holding(term), _) => term,
        };
        let lease = self.held_lease()?;
        let last_confirmed = lease.keep_alives.last_confirmed()?;
        let cluster = self.endpoints.cluster()?;
        let (sent, validity) = (last_confirmed.sent.boot, self.settings.timings.answer_validity());
        let held = Held::EtcdLease { cluster, lease: lease.id(), other_lease: self.pending_move_target() };
        Some(SavedState { held, ttl: last_confirmed.ttl, term, sent, validity, is_for_release: false })
    }

    /// This process has forgotten a lease that has ended, or that another process has taken over.
    pub(in crate::election) fn may_still_hold(&self, saved: &SavedState) -> bool {
        let Held::EtcdLease { lease, other_lease, .. } = saved.held else { return false };
        let own = match &self.lease {
            LeaseState::Held(held) => held.id(),
            LeaseState::Revoking(id) => *id,
            LeaseState::None | LeaseState::Granting(..) => return false,
        };
        (own == lease || Some(own) == other_lease) && !self.has_seen_reset()
    }

    /// A claim moves to the long lease before its term begins, and no deputy could release it then.
    fn saved_state_of_claim(&self) -> Option<SavedState> {
        let lease = self.held_lease().filter(|_| self.deadlines().is_none())?;
        let other_lease = Some(self.pending_move_target().or(lease.replaced())?);
        let token = self.observed_lock.attached_to(lease.id())?.create_revision;
        Some(SavedState {
            held: Held::EtcdLease { cluster: self.endpoints.cluster()?, lease: lease.id(), other_lease },
            ttl: self.lease_ttl(),
            term: Term { epoch: self.settings.epoch, token },
            sent: self.reachability.responded_at?,
            validity: self.settings.timings.answer_validity(),
            is_for_release: true,
        })
    }

    fn inherited_saved_state(&self) -> Option<SavedState> {
        let mut saved = self.recovery.saved_state()?.clone();
        if let Held::EtcdLease { other_lease, .. } = &mut saved.held {
            *other_lease = other_lease.or(self.pending_move_target());
        }
        Some(saved)
    }
}
