//! Voluntary standing down: first answer 503, then wait until earlier answers have expired, then wait until the pod no
//! longer has the leader's label, then release the lock.

use std::time::Duration;

use super::state::{Awaited, CandidateState, Goal, StandingDown, StepDownPhase};
use super::{CoolDown, Leadership};
use crate::election::effect::Effect;
use crate::election::notice::Notice;
use crate::election::outbox::Outbox;
use crate::election::reason::Reason;
use crate::election::settings::AppHealthCheck;
use crate::ids::OpId;
use crate::time::{ClockReading, Instant};

impl Leadership {
    pub(in crate::election) fn on_stop(&mut self, now: ClockReading, reason: Reason, out: &mut Outbox) {
        self.on_step_down(now, reason, out);
        match &self.state {
            CandidateState::StandingDown(StandingDown { goal: Goal::Stop, .. }) | CandidateState::Stopped => {}
            CandidateState::Leading { .. }
            | CandidateState::Jeopardy { .. }
            | CandidateState::StandingDown(StandingDown { phase: StepDownPhase::AwaitingClients { .. }, .. }) => {
                self.begin_step_down(now, Goal::Stop, reason, out);
            }
            CandidateState::Starting | CandidateState::Standby
                if self.may_have_valid_responses() || self.work.is_running() =>
            {
                self.begin_step_down(now, Goal::Stop, reason, out);
            }
            CandidateState::StandingDown(StandingDown {
                phase: phase @ StepDownPhase::RemovingLabel { .. }, ..
            }) => {
                let phase = *phase;
                self.transition(reason, out, |state| state.step_down(Goal::Stop, phase));
            }
            CandidateState::Starting | CandidateState::Standby | CandidateState::StandingDown(_) => {
                self.transition(reason, out, |state| state.step_down(Goal::Stop, StepDownPhase::Releasing));
            }
        }
    }

    pub(in crate::election) fn on_resign(
        &mut self,
        now: ClockReading,
        cooldown: Duration,
        reason: Reason,
        out: &mut Outbox,
    ) {
        self.on_step_down(now, reason, out);
        let resigns = match self.state {
            CandidateState::Leading { .. } => true,
            // It was the leader when it accepted the request, so it must not continue the term.
            CandidateState::Jeopardy { .. } => reason == Reason::Resigned,
            CandidateState::Starting
            | CandidateState::Standby
            | CandidateState::StandingDown(_)
            | CandidateState::Stopped => false,
        };
        if resigns {
            self.begin_step_down(now, Goal::StandBy { cooldown, reason }, reason, out);
        }
    }

    /// Answers 503 from now on, and waits until nothing acts on earlier answers any more.
    fn begin_step_down(&mut self, now: ClockReading, goal: Goal, reason: Reason, out: &mut Outbox) {
        let id = out.next_op();
        let application = match (goal, self.settings.application) {
            (Goal::Stop, AppHealthCheck::Checked) => self.state.term().is_some(),
            (Goal::Stop, AppHealthCheck::NotChecked | AppHealthCheck::Watched) | (Goal::StandBy { .. }, _) => false,
        };
        let awaited = Awaited { responses: Some(id), application };
        let deadline = now.boot.after(self.settings.timings.drain_timeout());
        self.transition(reason, out, |state| {
            state.step_down(goal, StepDownPhase::AwaitingClients { awaited, deadline })
        });
        out.push(Effect::AwaitResponseExpiry(id));
    }

    pub(in crate::election) fn on_responses_expired(&mut self, expired: OpId) {
        if let CandidateState::StandingDown(StandingDown {
            phase: StepDownPhase::AwaitingClients { awaited, deadline },
            ..
        }) = self.state
            && awaited.responses == Some(expired)
        {
            self.state.set_phase(StepDownPhase::AwaitingClients {
                awaited: Awaited { responses: None, ..awaited },
                deadline,
            });
        }
    }

    pub(in crate::election) const fn awaits_application(&self) -> bool {
        matches!(
            self.state,
            CandidateState::StandingDown(StandingDown { phase: StepDownPhase::AwaitingClients { awaited, .. }, .. })
                if awaited.application
        )
    }

    pub(in crate::election) fn on_application_exit(&mut self) {
        if let CandidateState::StandingDown(StandingDown {
            phase: StepDownPhase::AwaitingClients { awaited, deadline },
            ..
        }) = self.state
        {
            self.state.set_phase(StepDownPhase::AwaitingClients {
                awaited: Awaited { application: false, ..awaited },
                deadline,
            });
        }
    }

    /// Also ends the wait for the answers of an earlier process, because the same clients got them.
    pub(in crate::election) fn on_clients_gone(&mut self) {
        if let CandidateState::StandingDown(StandingDown {
            goal: Goal::Stop,
            phase: StepDownPhase::AwaitingClients { deadline, .. },
            ..
        }) = self.state
        {
            self.inherited_responses_until = None;
            self.state.set_phase(StepDownPhase::AwaitingClients { awaited: Awaited::NOTHING, deadline });
        }
    }

    pub(super) fn advance_step_down(&mut self, now: ClockReading) {
        let CandidateState::StandingDown(StandingDown { phase, .. }) = self.state else { return };
        match phase {
            StepDownPhase::AwaitingClients { awaited, deadline } => {
                self.advance_wait_for_clients(now, awaited, deadline)
            }
            StepDownPhase::RemovingLabel { deadline } if now.boot >= deadline => {
                self.state.set_phase(StepDownPhase::Releasing);
            }
            StepDownPhase::RemovingLabel { .. } | StepDownPhase::Releasing => {}
        }
    }

    /// Takes the next step when the wait is over. Two waits do not end with the deadline. Answers of an earlier process
    /// expire by the clock, because this process cannot count them. The work was told to stop and is killed in time.
    fn advance_wait_for_clients(&mut self, now: ClockReading, awaited: Awaited, deadline: Instant) {
        if now.boot < deadline && awaited != Awaited::NOTHING {
            return;
        }
        let next = if self.inherited_responses_until.is_some() || self.work.is_running() {
            StepDownPhase::AwaitingClients { awaited: Awaited::NOTHING, deadline }
        } else {
            let label_until = self.label_removal_deadline().filter(|deadline| now.boot < *deadline);
            label_until.map_or(StepDownPhase::Releasing, |deadline| StepDownPhase::RemovingLabel { deadline })
        };
        self.state.set_phase(next);
    }

    /// The lock is released, or it will expire.
    pub(super) fn on_released(&mut self, now: ClockReading, out: &mut Outbox) {
        let CandidateState::StandingDown(StandingDown { goal, .. }) = self.state else {
            unreachable!("only who stands down releases the lock")
        };
        match goal {
            Goal::Stop => self.transition(Reason::Stopped, out, CandidateState::stop),
            Goal::StandBy { cooldown, reason } => {
                self.responses_valid_until = None;
                // With a duration of zero there must be no cool-down, and so no deadline.
                let cool_down = CoolDown { until: now.boot.after(cooldown), reason };
                self.cool_down = (!cooldown.is_zero()).then_some(cool_down);
                self.transition(reason, out, CandidateState::rejoin);
                if reason == Reason::WorkFailed {
                    out.report(Notice::HookFailed { pause: self.hook.pause(now.boot) });
                }
            }
        }
    }

    pub(super) fn step_down_deadline(&self) -> Option<Instant> {
        match self.state {
            CandidateState::StandingDown(StandingDown { phase, .. }) => match phase {
                // `AwaitingClients` now waits for the work, which reports its end, or for the answers of an earlier process,
                // which have their own deadline. `Releasing` waits for the lock, which has its own deadlines.
                StepDownPhase::AwaitingClients { awaited: Awaited::NOTHING, .. } | StepDownPhase::Releasing => None,
                StepDownPhase::AwaitingClients { deadline, .. } | StepDownPhase::RemovingLabel { deadline } => {
                    Some(deadline)
                }
            },
            CandidateState::Starting
            | CandidateState::Standby
            | CandidateState::Leading { .. }
            | CandidateState::Jeopardy { .. }
            | CandidateState::Stopped => None,
        }
    }
}
