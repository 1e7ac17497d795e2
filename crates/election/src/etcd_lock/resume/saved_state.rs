//! The saved state with which the next process of this candidate resumes the term, or releases the lock.

use bellwether_types::ids::Term;

use super::RecoveryState;
use crate::contract::{LockStatus, LockTask};
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::lease::LeaseState;
use crate::etcd_lock::requests::Requests;
use crate::settings::{Held, SavedState};

impl RecoveryState {
    pub fn state_to_save(&self, facts: &Facts, requests: &Requests) -> Option<SavedState> {
        match (facts.link.status, facts.link.desired.task) {
            // While this process is starting, the state that an earlier process saved still applies. It also
            // applies while this process stops and has not touched that lease.
            (LockStatus::Unknown, task) if !task.is_standing_down() || self.is_pending() => {
                let mut saved = self.inherited()?.clone();
                if let Held::EtcdLease { other_lease, .. } = &mut saved.held {
                    *other_lease = other_lease.or(facts.lease.pending_move_target());
                }
                Some(saved)
            }
            (LockStatus::NoTerm, _) if facts.uses_deputy() => state_of_claim(facts, requests),
            (LockStatus::Unknown | LockStatus::NoTerm, _) | (LockStatus::Holding(_), LockTask::Release { .. }) => None,
            (LockStatus::Holding(term), _) => state_of_term(facts, requests, term),
        }
    }
}

/// This process has forgotten a lease that has ended, or that another process has taken over.
pub fn may_still_hold(facts: &Facts, saved: &SavedState) -> bool {
    let Held::EtcdLease { lease, other_lease, .. } = saved.held else { return false };
    let own = match &facts.lease {
        LeaseState::Held(held) => held.id(),
        LeaseState::Revoking(id) => *id,
        LeaseState::None | LeaseState::Granting(..) => return false,
    };
    (own == lease || Some(own) == other_lease) && !facts.has_seen_reset()
}

fn state_of_term(facts: &Facts, requests: &Requests, term: Term) -> Option<SavedState> {
    let lease = facts.lease.held()?;
    let last_confirmed = lease.keep_alives.last_confirmed()?;
    let cluster = requests.endpoints.cluster()?;
    let (sent, validity) = (last_confirmed.sent.boot, facts.settings.timings.answer_validity());
    let held = Held::EtcdLease { cluster, lease: lease.id(), other_lease: facts.lease.pending_move_target() };
    Some(SavedState { held, ttl: last_confirmed.ttl, term, sent, validity, is_for_release: false })
}

/// A claim moves to the long lease before its term begins, and no deputy could release it then.
fn state_of_claim(facts: &Facts, requests: &Requests) -> Option<SavedState> {
    let lease = facts.lease.held().filter(|_| facts.lease.deadlines().is_none())?;
    let other_lease = Some(facts.lease.pending_move_target().or(lease.replaced())?);
    Some(SavedState {
        held: Held::EtcdLease { cluster: requests.endpoints.cluster()?, lease: lease.id(), other_lease },
        ttl: facts.lease_ttl(),
        term: facts.term_of(facts.attached_lock_key()?),
        sent: requests.reachability.responded_at?,
        validity: facts.settings.timings.answer_validity(),
        is_for_release: true,
    })
}
