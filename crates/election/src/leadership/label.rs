//! Decides which role the pod's label shows, so that a Service can route to the leader. This file only emits
//! `Effect::SetLabel`, and `crates/kubernetes-pod/src/` patches the pod. A step-down waits briefly for the leader's label to be removed
//! before it releases the lock. Start with `update_label`, which runs in every turn of the candidate.

use std::time::Duration;

use bellwether_types::ids::{Identity, OpId};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};

use super::Leadership;
use super::state::{CandidateState, StepDownPhase};
use crate::diagnosis::PodFault;
use crate::effect::{Effect, LabelUpdate, Role};
use crate::outbox::Outbox;
use crate::settings::Participation;

/// The longest time that a release waits for the pod to lose the leader's label. The wait is short because the API
/// server may be unreachable, and because the next leader also removes the old label.
const LABEL_REMOVAL_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a leader may lack its label before the diagnosis fails. An API server restarts within this time, and a patch
/// that was refused is repeated.
pub const LABEL_TIMEOUT: Duration = Duration::from_secs(40);

/// The role that was last requested for the pod's label.
#[derive(Clone, Debug, Default)]
pub(super) struct PodLabel {
    role: Option<Role>,
    /// The id of the unconfirmed update that removes the leader's label, and until when a release may wait for it.
    removal: Option<(OpId, Instant)>,
    /// Present while `role` is the leader's: the id of that update, and what has become of it.
    of_leader: Option<(OpId, LeaderLabel)>,
}

/// Whether the leader's pod has its label. An outage of the API server changes no label, so it changes nothing here.
#[derive(Clone, Copy, Debug)]
enum LeaderLabel {
    Set,
    /// The label is missing, which counts as a fault from this instant on.
    Awaited(PodFault, Instant),
    Overdue(PodFault),
}

impl PodLabel {
    pub(super) fn advance(&mut self, now: Instant) {
        if let Some((_, label)) = &mut self.of_leader
            && let LeaderLabel::Awaited(fault, deadline) = *label
            && now >= deadline
        {
            *label = LeaderLabel::Overdue(fault);
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        if let Some((_, LeaderLabel::Awaited(_, deadline))) = self.of_leader { Some(deadline) } else { None }
    }

    pub(super) const fn fault(&self) -> Option<PodFault> {
        if let Some((_, LeaderLabel::Overdue(fault))) = self.of_leader { Some(fault) } else { None }
    }
}

impl Leadership {
    /// Requests a new label if the role has changed. In a step-down, `/leader` responds with 503 before the label
    /// changes, because the view is published before the effects are carried out. The lock is released in a later turn.
    /// `last_leader` is the last leader that this candidate has seen.
    pub(crate) fn update_label(&mut self, now: ClockReading, last_leader: Option<&Identity>, out: &mut Outbox) {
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
        self.label.of_leader = matches!(role, Role::Leader { .. })
            .then(|| (id, LeaderLabel::Awaited(PodFault::LabelMissing, now.boot.after(LABEL_TIMEOUT))));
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

    pub(crate) fn on_label_failed(&mut self, now: ClockReading, fault: PodFault) {
        if let Some((_, label)) = &mut self.label.of_leader {
            *label = match *label {
                LeaderLabel::Set => LeaderLabel::Awaited(fault, now.boot.after(LABEL_TIMEOUT)),
                LeaderLabel::Awaited(_, deadline) => LeaderLabel::Awaited(fault, deadline),
                LeaderLabel::Overdue(_) => LeaderLabel::Overdue(fault),
            };
        }
    }

    pub(crate) fn on_label_set(&mut self, confirmed: OpId) {
        if let Some((_, label)) = self.label.of_leader.as_mut().filter(|(id, _)| *id == confirmed) {
            *label = LeaderLabel::Set;
        }
        if self.label.removal.is_none_or(|(id, _)| id != confirmed) {
            return;
        }
        self.label.removal = None;
        if let Some(StepDownPhase::RemovingLabel { .. }) = self.state.phase() {
            self.state.set_phase(StepDownPhase::Releasing);
        }
    }
}
