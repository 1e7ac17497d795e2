//! The order of the work during one leadership: on-lead, the command, on-stand-down, and never two of them at once.
//! This module only decides. It starts and stops nothing itself.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::time::Instant;

use super::protocol::ProcessExit;
use super::{Restart, WorkConfig};

/// The pause after the first run of the command. Its clients do not notice it, but it leaves the processor free if each run
/// ends at once.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
/// The longest pause. When the cause of a failure is fixed, the command runs again within half a minute.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// After a run of at least this length, the pauses start again with the shortest. This is not less than the longest pause,
/// so that a command that keeps failing does not count as stable.
const STABLE_RUN_MIN: Duration = PAUSE_MAX;

/// Under `--restart always`, a shorter run counts as a failure even with exit code 0. A pipeline or a wrapper script often
/// hides the exit code of a program that could not start.
pub(super) const SUCCESSFUL_RUN_MIN: Duration = Duration::from_secs(1);

/// One part of the work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WorkPart {
    /// `--on-lead`
    OnLead,
    /// What `bellwether exec` runs.
    Command,
    /// `--on-stand-down`
    OnStandDown,
}

impl WorkPart {
    /// The name for log lines.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::OnLead => "the on-lead hook",
            Self::Command => "the command",
            Self::OnStandDown => "the on-stand-down hook",
        }
    }
}

/// How a run ended. None of its processes are left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunEnd {
    /// It ended by itself, or because bellwether stopped it.
    Exited(ProcessExit),
    /// The system refused to start it. The exit code says why.
    Refused(u8),
    /// Its guardian stopped it at the deadline, without an order from bellwether.
    CutShort,
    /// Its guardian died, and it was killed.
    GuardianDied,
}

/// What the caller must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WorkAction {
    /// Run this part. No other part runs.
    Begin(WorkPart),
    /// Stop the part that runs.
    Stop,
    /// The on-lead hook has succeeded.
    HookSucceeded,
    /// The on-lead hook failed, so this candidate cannot do the work.
    Failed,
    /// The command has ended for good, with this exit code.
    Finished(u8),
    /// The guardian died, so the work cannot go on.
    GuardianDied,
    /// No part runs any more, and none will start.
    Stopped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorkStep {
    Running(WorkPart),
    /// The command has ended. It starts again at this time.
    Pausing {
        until: Instant,
    },
    /// Nothing runs, and nothing starts before the stop.
    Idle,
    Over,
}

/// The parts that are configured, and when the command runs again.
#[derive(Clone, Copy, Debug)]
struct ConfiguredParts {
    on_lead: bool,
    command: bool,
    on_stand_down: bool,
    restart: Restart,
}

/// The work of one leadership.
#[derive(Debug)]
pub(super) struct WorkSequence {
    parts: ConfiguredParts,
    step: WorkStep,
    /// The work must stop.
    stopping: bool,
    /// Whether on-stand-down must run: a part has started, or there is no on-lead hook.
    began: bool,
    run_began: Instant,
    backoff: Backoff,
    acts: VecDeque<WorkAction>,
}

impl WorkSequence {
    /// Starts with the first part.
    pub(super) fn begin(config: &WorkConfig, now: Instant) -> Self {
        let parts = ConfiguredParts {
            on_lead: config.on_lead.is_some(),
            command: config.command.is_some(),
            on_stand_down: config.on_stand_down.is_some(),
            restart: config.restart,
        };
        let (backoff, acts) = (Backoff::new(PAUSE_FIRST, PAUSE_MAX), VecDeque::new());
        let (stopping, began) = (false, !parts.on_lead);
        let mut sequence = Self { parts, step: WorkStep::Idle, stopping, began, run_began: now, backoff, acts };
        if parts.on_lead {
            sequence.run(now, WorkPart::OnLead);
        } else {
            sequence.run_command(now);
        }
        sequence
    }

    /// The next action; `None`: there is no more for now.
    pub(super) fn next_action(&mut self) -> Option<WorkAction> {
        self.acts.pop_front()
    }

    /// When to call [`due`](Self::due).
    pub(super) const fn wake_at(&self) -> Option<Instant> {
        match self.step {
            WorkStep::Pausing { until } => Some(until),
            WorkStep::Running(_) | WorkStep::Idle | WorkStep::Over => None,
        }
    }

    /// The part that runs.
    pub(super) const fn running(&self) -> Option<WorkPart> {
        match self.step {
            WorkStep::Running(part) => Some(part),
            WorkStep::Pausing { .. } | WorkStep::Idle | WorkStep::Over => None,
        }
    }

    pub(super) const fn is_stopping(&self) -> bool {
        self.stopping
    }

    fn run(&mut self, now: Instant, part: WorkPart) {
        self.step = WorkStep::Running(part);
        self.run_began = now;
        self.acts.push_back(WorkAction::Begin(part));
    }

    fn run_command(&mut self, now: Instant) {
        if self.parts.command {
            self.run(now, WorkPart::Command);
        } else {
            self.step = WorkStep::Idle;
        }
    }

    /// The part that was to run is now a process.
    pub(super) const fn started(&mut self, now: Instant) {
        (self.began, self.run_began) = (true, now);
    }

    /// Whether this end of the running part is an exit with 0 that counts as a failure of the command.
    pub(super) fn is_too_quick(&self, now: Instant, outcome: RunEnd) -> bool {
        self.running() == Some(WorkPart::Command)
            && !self.stopping
            && self.parts.restart == Restart::Always
            && outcome == RunEnd::Exited(ProcessExit::Code(0))
            && now.since(self.run_began) < SUCCESSFUL_RUN_MIN
    }

    /// The part that ran has ended, and none of its processes are left.
    pub(super) fn ended(&mut self, now: Instant, outcome: RunEnd) {
        let WorkStep::Running(part) = self.step else { return };
        if outcome == RunEnd::GuardianDied {
            self.acts.push_back(WorkAction::GuardianDied);
        }
        match part {
            WorkPart::OnStandDown => self.over(),
            WorkPart::OnLead | WorkPart::Command if self.stopping => self.stand_down(now),
            WorkPart::OnLead | WorkPart::Command if outcome == RunEnd::GuardianDied => self.step = WorkStep::Idle,
            WorkPart::OnLead if outcome == RunEnd::Exited(ProcessExit::Code(0)) => {
                self.acts.push_back(WorkAction::HookSucceeded);
                self.run_command(now);
            }
            WorkPart::OnLead => self.idle(WorkAction::Failed),
            WorkPart::Command => self.command_ended(now, outcome),
        }
    }

    fn command_ended(&mut self, now: Instant, outcome: RunEnd) {
        let code = match outcome {
            RunEnd::Exited(ending) => ending.exit_code(),
            RunEnd::Refused(code) => code,
            // The command did not end by itself. Either this candidate still leads, or the order to stop will follow.
            RunEnd::CutShort | RunEnd::GuardianDied => return self.pause(now),
        };
        match (self.parts.restart, code) {
            (Restart::Never, _) | (Restart::OnFailure, 0) => self.idle(WorkAction::Finished(code)),
            (Restart::OnFailure | Restart::Always, _) => self.pause(now),
        }
    }

    fn idle(&mut self, why: WorkAction) {
        self.step = WorkStep::Idle;
        self.acts.push_back(why);
    }

    fn pause(&mut self, now: Instant) {
        if now.since(self.run_began) >= STABLE_RUN_MIN {
            self.backoff.reset();
        }
        let pause = self.backoff.next_wait();
        self.step = WorkStep::Pausing { until: now.after(pause) };
    }

    /// How much of the command's pause is left; `None`: the command does not pause.
    pub(super) fn pause_left(&self, now: Instant) -> Option<Duration> {
        self.wake_at().map(|at| at.since(now))
    }

    /// Runs the command again if its pause is over.
    pub(super) fn due(&mut self, now: Instant) {
        if self.wake_at().is_some_and(|at| now >= at) {
            self.run_command(now);
        }
    }

    /// Stops all of the work.
    pub(super) fn stop(&mut self, now: Instant) {
        if std::mem::replace(&mut self.stopping, true) {
            return;
        }
        match self.step {
            WorkStep::Running(WorkPart::OnLead | WorkPart::Command) => self.acts.push_back(WorkAction::Stop),
            WorkStep::Pausing { .. } | WorkStep::Idle => self.stand_down(now),
            WorkStep::Running(WorkPart::OnStandDown) | WorkStep::Over => {}
        }
    }

    fn stand_down(&mut self, now: Instant) {
        if self.parts.on_stand_down && self.began {
            self.run(now, WorkPart::OnStandDown);
        } else {
            self.over();
        }
    }

    fn over(&mut self) {
        self.step = WorkStep::Over;
        self.acts.push_back(WorkAction::Stopped);
    }
}

#[cfg(test)]
mod tests {
    use super::super::config::KillMode;
    use super::WorkAction::{Begin, Failed, Finished, GuardianDied, HookSucceeded, Stop, Stopped};
    use super::WorkPart::{Command, OnLead, OnStandDown};
    use super::*;

    const NOW: Instant = Instant::from_nanos(1_000_000_000);
    const DONE: RunEnd = RunEnd::Exited(ProcessExit::Code(0));
    const FAILED: RunEnd = RunEnd::Exited(ProcessExit::Code(3));

    fn config(on_lead: bool, command: bool, on_stand_down: bool, restart: Restart) -> WorkConfig {
        let hook = |there: bool| there.then(|| "true".to_owned());
        WorkConfig {
            command: command.then(|| vec!["server".into()]),
            on_lead: hook(on_lead),
            on_stand_down: hook(on_stand_down),
            hook_timeout: Duration::from_secs(10),
            is_probed: false,
            restart,
            kill_mode: KillMode::Group,
        }
    }

    /// A sequence with all parts, of which the first has been asked for.
    fn in_on_lead(restart: Restart) -> WorkSequence {
        let mut sequence = WorkSequence::begin(&config(true, true, true, restart), NOW);
        assert_eq!(acts(&mut sequence), [Begin(OnLead)]);
        sequence
    }

    fn acts(sequence: &mut WorkSequence) -> Vec<WorkAction> {
        std::iter::from_fn(|| sequence.next_action()).collect()
    }

    /// The actions after the part that runs has started and then ended like this.
    fn after(sequence: &mut WorkSequence, outcome: RunEnd) -> Vec<WorkAction> {
        sequence.started(NOW);
        sequence.ended(NOW, outcome);
        acts(sequence)
    }

    fn stop(sequence: &mut WorkSequence) -> Vec<WorkAction> {
        sequence.stop(NOW);
        acts(sequence)
    }

    #[test]
    fn the_parts_run_one_after_another() {
        let mut sequence = in_on_lead(Restart::Never);
        assert_eq!(after(&mut sequence, DONE), [HookSucceeded, Begin(Command)]);
        assert_eq!(stop(&mut sequence), [Stop]);
        assert_eq!(after(&mut sequence, RunEnd::Exited(ProcessExit::Signal(15))), [Begin(OnStandDown)]);
        assert_eq!(after(&mut sequence, DONE), [Stopped]);
    }

    #[test]
    fn an_on_lead_that_still_runs_is_stopped_before_on_stand_down_and_the_command_never_runs() {
        let mut sequence = in_on_lead(Restart::Always);
        assert_eq!(stop(&mut sequence), [Stop]);
        assert_eq!(stop(&mut sequence), [], "a second stop has no effect");
        assert_eq!(after(&mut sequence, DONE), [Begin(OnStandDown)]);
        assert_eq!(after(&mut sequence, FAILED), [Stopped], "a failed on-stand-down command does not block the stop");
    }

    #[test]
    fn a_failing_on_lead_ends_the_leadership_and_runs_on_stand_down() {
        for outcome in [FAILED, RunEnd::Refused(127), RunEnd::CutShort, RunEnd::Exited(ProcessExit::Signal(9))] {
            let mut sequence = in_on_lead(Restart::Always);
            assert_eq!(after(&mut sequence, outcome), [Failed]);
            assert_eq!(stop(&mut sequence), [Begin(OnStandDown)]);
            assert_eq!(after(&mut sequence, DONE), [Stopped]);
        }
    }

    #[test]
    fn on_stand_down_does_not_run_if_nothing_was_started() {
        let mut sequence = in_on_lead(Restart::Never);
        sequence.ended(NOW, RunEnd::CutShort);
        assert_eq!(acts(&mut sequence), [Failed]);
        assert_eq!(stop(&mut sequence), [Stopped]);
    }

    #[test]
    fn a_hook_alone_is_enough() {
        let mut sequence = WorkSequence::begin(&config(true, false, false, Restart::Never), NOW);
        assert_eq!(acts(&mut sequence), [Begin(OnLead)]);
        assert_eq!(after(&mut sequence, DONE), [HookSucceeded]);
        assert_eq!(stop(&mut sequence), [Stopped]);
        let mut sequence = WorkSequence::begin(&config(false, false, true, Restart::Never), NOW);
        assert_eq!(acts(&mut sequence), []);
        assert_eq!(stop(&mut sequence), [Begin(OnStandDown)]);
        assert_eq!(after(&mut sequence, DONE), [Stopped]);
    }

    #[test]
    fn a_command_that_ends_finishes_or_runs_again_as_the_policy_says() {
        for (restart, outcome, finished) in [
            (Restart::Never, DONE, Some(0)),
            (Restart::Never, FAILED, Some(3)),
            (Restart::Never, RunEnd::Refused(127), Some(127)),
            (Restart::Never, RunEnd::Exited(ProcessExit::Signal(9)), Some(137)),
            (Restart::OnFailure, DONE, Some(0)),
            (Restart::OnFailure, FAILED, None),
            (Restart::OnFailure, RunEnd::Refused(126), None),
            (Restart::Always, DONE, None),
            (Restart::Never, RunEnd::CutShort, None),
        ] {
            let mut sequence = WorkSequence::begin(&config(false, true, false, restart), NOW);
            assert_eq!(acts(&mut sequence), [Begin(Command)]);
            let expected: Vec<WorkAction> = finished.map(Finished).into_iter().collect();
            assert_eq!(after(&mut sequence, outcome), expected, "{restart:?} {outcome:?}");
            assert_eq!(sequence.wake_at().is_some(), finished.is_none());
            if let Some(at) = sequence.wake_at() {
                sequence.due(at);
                assert_eq!(acts(&mut sequence), [Begin(Command)], "on-lead does not run again");
            } else {
                assert_eq!(stop(&mut sequence), [Stopped]);
            }
        }
    }

    #[test]
    fn an_exit_with_0_is_too_quick_only_within_a_second_and_if_the_command_is_restarted() {
        let is_too_quick = |restart, run| {
            WorkSequence::begin(&config(false, true, false, restart), NOW).is_too_quick(NOW.after(run), DONE)
        };
        assert!(is_too_quick(Restart::Always, SUCCESSFUL_RUN_MIN / 2));
        assert!(
            !is_too_quick(Restart::Always, SUCCESSFUL_RUN_MIN) && !is_too_quick(Restart::OnFailure, Duration::ZERO)
        );
        assert!(!in_on_lead(Restart::Always).is_too_quick(NOW, DONE), "a hook may be quick");
    }

    #[test]
    fn a_stop_during_a_pause_starts_nothing_but_on_stand_down() {
        let mut sequence = in_on_lead(Restart::Always);
        assert_eq!(after(&mut sequence, DONE), [HookSucceeded, Begin(Command)]);
        assert_eq!(after(&mut sequence, FAILED), []);
        let pause = sequence.wake_at().expect("it waits before the next start");
        assert_eq!(stop(&mut sequence), [Begin(OnStandDown)]);
        sequence.due(pause);
        assert_eq!(acts(&mut sequence), []);
        assert_eq!(after(&mut sequence, DONE), [Stopped]);
    }

    #[test]
    fn the_pauses_of_a_failing_command_double_until_a_run_was_long() {
        let mut sequence = WorkSequence::begin(&config(false, true, false, Restart::Always), NOW);
        let (mut now, mut pauses) = (NOW, Vec::new());
        for run in [Duration::ZERO, Duration::ZERO, Duration::ZERO, STABLE_RUN_MIN] {
            assert_eq!(acts(&mut sequence), [Begin(Command)]);
            sequence.started(now);
            now = now.after(run);
            sequence.ended(now, FAILED);
            let next = sequence.wake_at().expect("it waits before the next start");
            pauses.push(next.since(now).as_millis());
            now = next;
            sequence.due(now);
        }
        assert_eq!(pauses, [100, 200, 400, 100]);
    }

    #[test]
    fn on_stand_down_runs_after_the_guardian_died() {
        let mut sequence = in_on_lead(Restart::Always);
        assert_eq!(after(&mut sequence, DONE), [HookSucceeded, Begin(Command)]);
        assert_eq!(after(&mut sequence, RunEnd::GuardianDied), [GuardianDied]);
        assert_eq!(stop(&mut sequence), [Begin(OnStandDown)]);
    }
}
