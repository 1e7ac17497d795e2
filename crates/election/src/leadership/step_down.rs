//! Steps down voluntarily, because the process stops or the leader resigns. First `/leader` responds with 503. Then the
//! candidate waits until its 200 responses have expired and its work has ended, then waits briefly until the pod has
//! lost the leader's label, and only then releases the lock. Start with `begin_step_down`, which `on_stop` and
//! `on_resign` call. `advance_step_down` moves on to the later phases.

use std::time::Duration;

use bellwether_types::ids::OpId;
use bellwether_types::time::{ClockReading, Instant};

use super::state::{Awaited, CandidateState, Goal, StandingDown, StepDownPhase};
use super::{CoolDown, Leadership};
use crate::effect::Effect;
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::reason::Reason;
use crate::settings::AppHealthCheck;

impl Leadership {
    pub(crate) fn on_stop(&mut self, now: ClockReading, reason: Reason, out: &mut Outbox) {
        self.begin_or_cut_drain(now, reason, out);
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
            CandidateState::Starting | CandidateState::Standby | CandidateState::StandingDown(_) => {
                // A resignation that is under way keeps its phase.
                let phase = self.state.phase().unwrap_or(StepDownPhase::Releasing);
                self.transition(reason, out, |state| state.step_down(Goal::Stop, phase));
            }
        }
    }

    pub(crate) fn on_resign(&mut self, now: ClockReading, cooldown: Duration, reason: Reason, out: &mut Outbox) {
        self.begin_or_cut_drain(now, reason, out);
        let resigns = match self.state {
            CandidateState::Leading { .. } => true,
            // The candidate still led when it accepted `POST /resign`, so it must not continue the term.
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

    /// Makes `/leader` respond with 503, and begins the wait until nothing acts on earlier 200 responses any more.
    fn begin_step_down(&mut self, now: ClockReading, goal: Goal, reason: Reason, out: &mut Outbox) {
        let id = out.next_op();
        let application = match (goal, self.settings.application) {
            (Goal::Stop, AppHealthCheck::Checked) => self.state.term().is_some(),
            (Goal::Stop, AppHealthCheck::NotChecked | AppHealthCheck::Watched) | (Goal::StandBy { .. }, _) => false,
        };
        let awaited = Awaited { responses: Some(id), application };
        let deadline = now.boot.after(self.settings.timings.drain_timeout());
        let phase = StepDownPhase::AwaitingClients { awaited, deadline };
        self.transition(reason, out, |state| state.step_down(goal, phase));
        out.push(Effect::AwaitResponseExpiry(id));
    }

    pub(crate) fn on_responses_expired(&mut self, expired: OpId) {
        if self.state.awaited().responses == Some(expired) {
            self.state.set_awaited(Awaited { responses: None, ..self.state.awaited() });
        }
    }

    pub(crate) const fn awaits_application(&self) -> bool {
        self.state.awaited().application
    }

    pub(crate) const fn on_application_exit(&mut self) {
        self.state.set_awaited(Awaited { application: false, ..self.state.awaited() });
    }

    /// Ends a stop's wait for 200 responses, including those of an earlier process, which went to the same clients.
    pub(crate) const fn on_clients_gone(&mut self) {
        if let CandidateState::StandingDown(StandingDown { goal: Goal::Stop, phase, .. }) = self.state
            && let StepDownPhase::AwaitingClients { .. } = phase
        {
            self.inherited_responses_until = None;
            self.state.set_awaited(Awaited::NOTHING);
        }
    }

    pub(super) fn advance_step_down(&mut self, now: ClockReading) {
        let Some(phase) = self.state.phase() else { return };
        match phase {
            StepDownPhase::AwaitingClients { awaited, deadline } => self.await_clients(now, awaited, deadline),
            StepDownPhase::RemovingLabel { deadline } if now.boot >= deadline => {
                self.state.set_phase(StepDownPhase::Releasing);
            }
            StepDownPhase::RemovingLabel { .. } | StepDownPhase::Releasing => {}
        }
    }

    /// Begins the next phase when the wait for clients is over. `deadline` ends only the wait for `awaited`. The 200
    /// responses of an earlier process expire by the clock, because this process cannot count them. The work is awaited
    /// without a limit here, because it was told to stop and is killed in time.
    fn await_clients(&mut self, now: ClockReading, awaited: Awaited, deadline: Instant) {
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

    /// Ends the step-down, after the lock was released or left to expire.
    pub(super) fn on_released(&mut self, now: ClockReading, out: &mut Outbox) {
        let CandidateState::StandingDown(StandingDown { goal, .. }) = self.state else {
            unreachable!("only who stands down releases the lock")
        };
        match goal {
            Goal::Stop => self.transition(Reason::Stopped, out, CandidateState::stop),
            Goal::StandBy { cooldown, reason } => {
                self.responses_valid_until = None;
                // A duration of zero must give no cool-down, so that no timer is set for it.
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
        match self.state.phase()? {
            // `AwaitingClients` now waits for the work, which reports its end, or for an earlier process's 200
            // responses, which have their own timer. `Releasing` waits for the lock, which has its own timers.
            StepDownPhase::AwaitingClients { awaited: Awaited::NOTHING, .. } | StepDownPhase::Releasing => None,
            StepDownPhase::AwaitingClients { deadline, .. } | StepDownPhase::RemovingLabel { deadline } => {
                Some(deadline)
            }
        }
    }
}
