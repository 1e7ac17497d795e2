//! Publishes the role of this candidate in the cluster, for clients that route by it.

use std::time::Duration;

use super::Leadership;
use super::state::{CandidateState, StandingDown, StepDownPhase};
use crate::election::effect::{Effect, LabelUpdate, Role};
use crate::election::outbox::Outbox;
use crate::election::settings::Participation;
use crate::ids::{Identity, OpId};
use crate::protections::Protection;
use crate::time::{ClockReading, Instant};

/// The longest time that a release waits until the cluster no longer shows the leader's role. The API server may be
/// unreachable, and the next leader removes the old role as well.
const LABEL_REMOVAL_TIMEOUT: Duration = Duration::from_millis(500);

/// The role that was published last.
#[derive(Clone, Debug, Default)]
pub(super) struct PodLabel {
    role: Option<Role>,
    /// The publication that replaces the leader's role, and until when a release may wait for it.
    removal: Option<(OpId, Instant)>,
}

impl Leadership {
    /// Publishes the role if it has changed. The order is: first answer 503, then change the label, and release the
    /// lock last. For that, the view of this turn is published before its effects are carried out, and the lock is
    /// released in a later turn.
    /// `last_leader` is the last leader that this candidate has seen.
    pub(in crate::election) fn update_label(
        &mut self,
        now: ClockReading,
        last_leader: Option<&Identity>,
        out: &mut Outbox,
    ) {
        let role = self.role(last_leader);
        if !self.settings.labels_pod || self.label.role.as_ref().is_some_and(|shown| shown.looks_like(&role)) {
            return;
        }
        let led = matches!(self.label.role, Some(Role::Leader { .. }));
        let id = out.next_op();
        self.label.removal = match role {
            Role::Leader { .. } => None,
            Role::Unknown | Role::Follower if led => Some((id, now.boot.after(LABEL_REMOVAL_TIMEOUT))),
            // If the publication that replaces the leader's role is not visible yet, this one replaces it too.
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

    /// Until when a release may wait for the leader's role to be replaced. `None` if there is nothing to wait for.
    pub(super) fn label_removal_deadline(&self) -> Option<Instant> {
        let deadline = self.label.removal.map(|(_, deadline)| deadline);
        deadline.filter(|_| !Protection::NoLabelWait.is_off())
    }

    pub(in crate::election) fn on_label_set(&mut self, seen: OpId) {
        if self.label.removal.is_none_or(|(id, _)| id != seen) {
            return;
        }
        self.label.removal = None;
        if let CandidateState::StandingDown(StandingDown { phase: StepDownPhase::RemovingLabel { .. }, .. }) =
            self.state
        {
            self.state.set_phase(StepDownPhase::Releasing);
        }
    }
}
