//! Decides which role the pod's label shows, so that a Service can route to the leader. This file only emits
//! `Effect::SetLabel`, and `src/pod/` patches the pod. A step-down waits briefly for the leader's label to be removed
//! before it releases the lock. Start with `update_label`, which runs in every turn of the candidate.

use std::time::Duration;

use super::Leadership;
use super::state::{CandidateState, StepDownPhase};
use crate::election::effect::{Effect, LabelUpdate, Role};
use crate::election::outbox::Outbox;
use crate::election::settings::Participation;
use crate::ids::{Identity, OpId};
use crate::protections::Sabotage;
use crate::time::{ClockReading, Instant};

/// The longest time that a release waits for the pod to lose the leader's label. The wait is short because the API
/// server may be unreachable, and because the next leader also removes the old label.
const LABEL_REMOVAL_TIMEOUT: Duration = Duration::from_millis(500);

/// The role that was last requested for the pod's label.
#[derive(Clone, Debug, Default)]
pub(super) struct PodLabel {
    role: Option<Role>,
    /// The id of the unconfirmed update that removes the leader's label, and until when a release may wait for it.
    removal: Option<(OpId, Instant)>,
}

impl Leadership {
    /// Requests a new label if the role has changed. In a step-down, `/leader` responds with 503 before the label
    /// changes, because the view is published before the effects are carried out. The lock is released in a later turn.
    /// `last_leader` is the last leader that this candidate has seen.
    pub(in crate::election) fn update_label(
        &mut self,
        now: ClockReading,
        last_leader: Option<&Identity>,
        out: &mut Outbox,
    ) {
        let role = self.role(last_leader);
        if !self.settings.labels_pod || self.label.role.as_ref().is_some_and(|shown| shown.has_same_label(&role)) {
            return;
        }
        let had_leader_label = matches!(self.label.role, Some(Role::Leader { .. }));
        let id = out.next_op();
        self.label.removal = match role {
            Role::Leader { .. } => None,
            Role::Unknown | Role::Follower if had_leader_label => Some((id, now.boot.after(LABEL_REMOVAL_TIMEOUT))),
            // If the removal of the leader's label is not confirmed yet, the release now waits for this update instead.
            Role::Unknown | Role::Follower => self.label.removal.map(|(_, deadline)| (id, deadline)),
        };
        self.label.role = Some(role.clone());
        out.push(Effect::SetLabel(LabelUpdate { id, role }));
    }

    fn role(&self, last_leader: Option<&Identity>) -> Role {
        match self.state {
            CandidateState::Leading { term } => {
                let predecessor = last_leader.filter(|last| **last != self.settings.identity).cloned();
                Role::Leader { term, predecessor }
            }
            CandidateState::Standby => match self.settings.part {
                Participation::Candidate => Role::Follower,
                Participation::Observer => Role::Unknown,
            },
            CandidateState::Starting
            | CandidateState::Jeopardy { .. }
            | CandidateState::StandingDown(_)
            | CandidateState::Stopped => Role::Unknown,
        }
    }

    /// Until when a release may wait for the leader's label to be removed. `None` if there is nothing to wait for.
    pub(super) fn label_removal_deadline(&self) -> Option<Instant> {
        let deadline = self.label.removal.map(|(_, deadline)| deadline);
        deadline.filter(|_| !Sabotage::NoLabelWait.is_on())
    }

    pub(in crate::election) fn on_label_set(&mut self, confirmed: OpId) {
        if self.label.removal.is_none_or(|(id, _)| id != confirmed) {
            return;
        }
        self.label.removal = None;
        if let Some(StepDownPhase::RemovingLabel { .. }) = self.state.phase() {
            self.state.set_phase(StepDownPhase::Releasing);
        }
    }
}
