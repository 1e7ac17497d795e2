//! Commands and their guardians.

use std::time::Duration;

use bellwether_jobs::CommandOutcome;
use bellwether_types::command::CommandMachine as _;
use bellwether_types::time::Until;

use super::{JobWorld, JobWorldEvent, RunningCommand};

impl JobWorld {
    pub(super) fn starts(&mut self, run: usize, until: Until) {
        let every = self.plan.every;
        // Now and then a command still runs when its next scheduled time comes.
        let most =
            if self.random.once_in(self.plan.hangs_one_in) { every * 2 } else { every.min(Duration::from_secs(60)) };
        let left = self.random.nanos(Duration::from_millis(10), most);
        self.note(format_args!("run {run} starts its command"));
        self.judge.started(self.runs[run].start.time);
        self.judge.runs(run, self.now);
        self.runs[run].command =
            Some(RunningCommand { until, left, since: Some(self.now), plan: 0, is_stopping: false });
        self.at(self.now + left, JobWorldEvent::Ends { run, plan: 0 });
        self.watches(run);
    }

    /// The guardian wakes when the time of its command is up, as far as it knows now.
    pub(super) fn watches(&mut self, run: usize) {
        if let Some(command) = &self.runs[run].command {
            let clock = &self.plan.clocks[self.runs[run].machine];
            let at = clock.true_time(command.until.corrected_for_jump(clock.reading(self.now)));
            self.at(at, JobWorldEvent::Guards { run });
        }
    }

    pub(super) fn guards(&mut self, run: usize) {
        let now = self.reading(self.runs[run].machine);
        let runs = self.runs[run]
            .command
            .as_ref()
            .is_some_and(|it| it.since.is_some() && now.boot >= it.until.corrected_for_jump(now));
        if runs {
            self.stops(run);
        }
    }

    /// A command that is asked to stop takes up to its whole stop time.
    pub(super) fn stops(&mut self, run: usize) {
        let (now, machine) = (self.now, self.runs[run].machine);
        let reading = self.reading(machine);
        let takes = self.random.nanos(Duration::ZERO, self.timings.stop_time());
        let Some(command) = self.runs[run].command.as_mut().filter(|command| !command.is_stopping) else { return };
        let kill_at = self.plan.clocks[machine]
            .true_time(command.until.corrected_for_jump(reading).after(self.timings.stop_time()));
        let must_be_dead = kill_at <= now;
        command.is_stopping = true;
        command.plan += 1;
        let plan = command.plan;
        let at = if must_be_dead { now } else { (now + takes).min(kill_at) };
        self.judge.killed(self.runs[run].start.time, now);
        if must_be_dead { self.ends(run, plan) } else { self.at(at, JobWorldEvent::Ends { run, plan }) }
    }

    pub(super) fn ends(&mut self, run: usize, plan: u64) {
        let it = &mut self.runs[run];
        let Some(command) = it.command.take_if(|command| command.plan == plan && command.since.is_some()) else {
            return;
        };
        self.judge.rests(run);
        let outcome = if command.is_stopping {
            CommandOutcome::CutShort { can_repeat: self.random.coin() }
        } else {
            let exit_code = u8::from(self.random.once_in(10));
            self.judge.ended(it.start.time, exit_code);
            CommandOutcome::Exited(exit_code)
        };
        self.note(format_args!("the command of run {run} ends: {outcome:?}"));
        if self.runs[run].is_alive {
            let now = self.reading(self.runs[run].machine);
            self.runs[run].runner.handle_end(now, outcome);
            self.acts(run);
        }
    }
}
