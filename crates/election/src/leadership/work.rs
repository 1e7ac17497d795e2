//! The work: the command or the hooks, which run only while this candidate leads. It starts after the view shows this
//! leader. The lock is neither released nor claimed again before all of the work has ended.

use std::time::Duration;

use bellwether_types::ids::{OpId, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, Until};

use super::Leadership;
use crate::effect::Effect;
use crate::outbox::Outbox;
use crate::reason::Reason;

/// The cool-down of a leader that resigns because a hook failed. It equals the default cool-down of `POST /resign`.
const WORK_FAILED_COOLDOWN: Duration = Duration::from_secs(30);

/// The state of the work.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum WorkState {
    /// This candidate has no work.
    None,
    /// Nothing is running.
    Idle,
    /// Started for this term. From `until` on it must be stopped.
    Running { id: OpId, term: Term, until: Until },
    /// Asked to end in a planned stop. It has until `kill_at`, as long as `until` is moved in time.
    Draining { id: OpId, until: Until, kill_at: Instant },
    /// Told to stop, but not ended yet.
    Stopping { id: OpId },
}

impl WorkState {
    pub(super) const fn of(works: bool) -> Self {
        if works { Self::Idle } else { Self::None }
    }

    /// Whether any part of it may still be running.
    pub(super) fn is_running(&self) -> bool {
        let there = match self {
            Self::None | Self::Idle => false,
            Self::Running { .. } | Self::Draining { .. } | Self::Stopping { .. } => true,
        };
        there && !Sabotage::NoWorkWait.is_on()
    }
}

impl Leadership {
    /// Starts, extends or stops the work as the state requires. The view is published before the effects are carried
    /// out, so `/leader` already answers 200 when the work starts, and 503 when it is told to stop.
    pub(crate) fn advance_work(&mut self, now: ClockReading, out: &mut Outbox) {
        let led = self.lead().map(|lead| (lead.term, lead.until));
        match (self.work, led) {
            (WorkState::Idle, Some((term, until))) => {
                let id = out.next_op();
                self.work = WorkState::Running { id, term, until };
                out.push(Effect::StartWork { id, term, until });
            }
            (WorkState::Running { id, term, until: old }, Some((led, until))) if term == led => {
                if old != until {
                    self.work = WorkState::Running { id, term, until };
                    out.push(Effect::ExtendWork { id, until });
                }
            }
            (WorkState::Running { id, until, .. }, _) => self.end_work(now, id, until, None, out),
            (WorkState::Draining { id, until, kill_at }, _) => self.end_work(now, id, until, Some(kill_at), out),
            (WorkState::None | WorkState::Stopping { .. }, _) | (WorkState::Idle, None) => {}
        }
    }

    /// `told_until` and `told_kill_at` are what the guardian knows. It must learn of each change of the right, because a
    /// deputy that is named during the drain may release the lock long before the lease ends.
    fn end_work(
        &mut self,
        now: ClockReading,
        id: OpId,
        told_until: Until,
        told_kill_at: Option<Instant>,
        out: &mut Outbox,
    ) {
        let Some((kill_at, deadlines)) = self.end_of_command_drain().zip(self.deadlines) else {
            let kill_at = now.boot.min(told_until.corrected_for_jump(now)).after(self.settings.timings.stop_time());
            self.work = WorkState::Stopping { id };
            return out.push(Effect::StopWork { id, kill_at });
        };
        let until = if Sabotage::NoPromiseInDrain.is_on() { deadlines.until } else { deadlines.earliest() };
        if until != told_until && !Sabotage::NoRenewalInDrain.is_on() {
            out.push(Effect::ExtendWork { id, until });
        }
        if Some(kill_at) != told_kill_at {
            out.push(Effect::DrainWork { id, kill_at });
        }
        self.work = WorkState::Draining { id, until, kill_at };
    }

    pub(super) fn work_can_drain(&self) -> bool {
        matches!(self.work, WorkState::Running { .. } | WorkState::Draining { .. })
            && self.work.is_running()
            && self.settings.timings.command_drain_time().is_some()
    }

    pub(crate) fn on_work_stopped(&mut self, stopped: OpId) {
        if matches!(self.work, WorkState::Draining { id, .. } | WorkState::Stopping { id } if id == stopped) {
            self.work = WorkState::Idle;
        }
    }

    pub(crate) const fn on_hook_succeeded(&mut self) {
        self.hook.on_success();
    }

    pub(crate) fn on_work_failed(&mut self, now: ClockReading, failed: OpId, out: &mut Outbox) {
        if self.is_working(failed) {
            self.on_resign(now, WORK_FAILED_COOLDOWN, Reason::WorkFailed, out);
        }
    }

    pub(crate) fn on_work_finished(&mut self, now: ClockReading, finished: OpId, out: &mut Outbox) {
        if self.is_working(finished) {
            self.on_stop(now, Reason::WorkFinished, out);
        }
    }

    fn is_working(&self, work: OpId) -> bool {
        matches!(self.work, WorkState::Running { id, .. } if id == work)
    }
}
