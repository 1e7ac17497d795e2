//! The invariants.

pub(super) mod lost_writes;

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_jobs::{JobRecord, RefusalReason, Report, RunId, RunState, Trouble};
use bellwether_types::time::WallTime;

use self::lost_writes::LostWrites;
use super::plan::JobPlan;
use super::timetable::true_wall;
use crate::clock::nanos;
use crate::{Excuse, RunTally, Violation};

/// What has happened for one scheduled time.
#[derive(Clone, Copy, Debug, Default)]
struct ScheduledTime {
    starts: u64,
    /// How often `--again` has got the run.
    repeated: u64,
    /// How often `--retry-failed` has got it.
    retried: u64,
    /// How often `--take-over` has got it.
    taken_over: u64,
    killed: u64,
    killed_at: u64,
    succeeded: u64,
    failed: u64,
    failures_told: u64,
    is_told: bool,
    is_report_lost: bool,
    /// Starts that the store has forgotten. Each can be given out again.
    forgotten_starts: u64,
    /// Reports of a failure that the store has forgotten. Each can be made again.
    forgotten_failures: u64,
}

pub(super) struct JobJudge {
    take_over: bool,
    pub(super) retry_failed: bool,
    has_schedule: bool,
    /// How long a takeover needs at most, with some lost requests. `None`: most requests fail.
    take_over_time: Option<Duration>,
    slots: Vec<WallTime>,
    times: Vec<ScheduledTime>,
    /// The starts that were told that they have the run.
    pub(super) granted: BTreeSet<RunId>,
    /// The runs whose command runs now.
    running: Vec<usize>,
    /// The runs whose last renewal the store has forgotten.
    forgotten_runs: Vec<usize>,
    /// The store has forgotten the whole record at this scheduled time, so no start can report an earlier one.
    first_on_record: usize,
    /// When the store has last shown a sign of life: a run began or was renewed, or a failover changed the record.
    pub(super) changed_at: u64,
    pub(super) lost_writes: LostWrites,
    pub(super) tally: RunTally,
    pub(super) broken: Option<Violation>,
}

impl JobJudge {
    pub(super) fn new(plan: &JobPlan) -> Self {
        Self {
            take_over: plan.take_over,
            retry_failed: plan.retry_failed,
            has_schedule: plan.schedule.is_some(),
            take_over_time: (plan.loses_one_in >= 20).then_some(plan.lease_ttl * 5),
            slots: plan.times.iter().copied().map(true_wall).collect(),
            times: vec![ScheduledTime::default(); plan.times.len() - 1],
            granted: BTreeSet::new(),
            running: Vec::new(),
            forgotten_runs: Vec::new(),
            first_on_record: 0,
            changed_at: 0,
            lost_writes: LostWrites::new(plan.lease_ttl),
            tally: RunTally::default(),
            broken: None,
        }
    }

    /// The number of the scheduled time. With `--every`, a record's time is some seconds off.
    pub(super) fn time_of(&self, slot: WallTime) -> usize {
        let passed = self.slots.partition_point(|time| *time <= slot.after(Duration::from_secs(15)));
        passed.clamp(1, self.times.len()) - 1
    }

    /// A command begins to run, or continues.
    pub(super) fn runs(&mut self, run: usize, now: u64) {
        let is_on_record = |run: &usize| !self.forgotten_runs.contains(run);
        if let Some(other) = self.running.iter().find(|other| is_on_record(other) && is_on_record(&run)) {
            self.fail("commands_of_a_job_never_overlap", format!("run {run} at {now}, while {other} runs"));
        }
        self.tally.excuse_if(!self.running.is_empty(), Excuse::ForgottenRun);
        self.running.push(run);
    }

    /// A command stands still with its machine, or has ended.
    pub(super) fn rests(&mut self, run: usize) {
        self.running.retain(|other| *other != run);
    }

    /// The store has given a scheduled time to another start. `again`: that start has `--again`.
    pub(super) fn repeats(&mut self, time: usize, record: &JobRecord, again: bool) {
        let it = &mut self.times[time];
        match (record.starts, again) {
            (1, true) => it.repeated += 1,
            (1, false) => it.retried += u64::from(self.retry_failed),
            _ => it.taken_over += 1,
        }
    }

    /// Whether `new` only takes the place of a start on the same machine that has never learnt of its run.
    pub(super) fn inherits(&self, last: &JobRecord, new: &JobRecord) -> bool {
        (&last.by, last.starts) == (&new.by, new.starts) && !self.granted.contains(&last.run)
    }

    /// A sidecar refuses a start because of a run that it took for an earlier one, which has ended without learning of it.
    pub(super) fn refused_for_ungranted_run(&mut self, time: usize) {
        let ScheduledTime { starts, repeated, retried, taken_over, .. } = self.times[time];
        if starts + repeated + retried + taken_over == 0 {
            self.fail("a_run_that_was_never_granted_goes_to_the_next_start", format!("time {time}"));
        }
    }

    /// A start that began at `began` gets its final refusal. Its scheduler takes that for a success, unless the run is lost.
    pub(super) fn refused(&mut self, why: RefusalReason, record: &JobRecord, began: u64) {
        if !self.retry_failed || why != RefusalReason::Taken {
            return;
        }
        let what = format!("time {}: {:?}", self.time_of(record.slot), record.state);
        match (record.trouble(), record.state) {
            (Some(Trouble::Failed(_)), _) => self.fail("a_retry_repeats_a_failed_run", what),
            (None | Some(Trouble::Hangs), RunState::Running { .. }) if self.changed_at < began => {
                self.fail("a_retry_leaves_a_run_only_after_a_sign_of_life", what);
            }
            _ => {}
        }
    }

    pub(super) fn started(&mut self, time: usize) {
        self.times[time].starts += 1;
        let ScheduledTime { starts, repeated, retried, failed, forgotten_starts, .. } = self.times[time];
        if retried > failed + forgotten_starts {
            self.fail("only_a_failed_run_is_retried", format!("time {time}"));
        }
        // Another invariant checks that the first command has ended or stands still.
        if starts > self.starts_allowed(repeated + retried) + forgotten_starts {
            self.fail("a_scheduled_time_is_taken_once", format!("time {time} had {starts} starts"));
        }
    }

    const fn starts_allowed(&self, repeated: u64) -> u64 {
        (1 + repeated) * if self.take_over { 2 } else { 1 }
    }

    /// The store has forgotten that it gave this scheduled time to a start.
    pub(super) fn start_forgotten(&mut self, time: usize) {
        self.times[time].forgotten_starts += 1;
    }

    /// The store has forgotten a start or a renewal. The command can run beside another one until its next renewal.
    pub(super) fn run_forgotten(&mut self, run: usize) {
        self.forgotten_runs.push(run);
    }

    pub(super) fn run_recorded(&mut self, run: usize) {
        self.forgotten_runs.retain(|other| *other != run);
    }

    pub(super) fn report_forgotten(&mut self, report: &Report) {
        let time = self.time_of(report.slot);
        self.times[time].forgotten_failures += u64::from(matches!(report.trouble, Some(Trouble::Failed(_))));
    }

    /// The record is created again, for this scheduled time.
    pub(super) fn record_forgotten(&mut self, time: usize) {
        self.first_on_record = self.first_on_record.max(time);
    }

    /// A command was ended from outside.
    pub(super) fn killed(&mut self, time: usize, now: u64) {
        self.times[time].killed += 1;
        self.times[time].killed_at = now;
    }

    pub(super) fn ended(&mut self, time: usize, exit_code: u8) {
        self.times[time].succeeded += u64::from(exit_code == 0);
        self.times[time].failed += u64::from(exit_code != 0);
        // A run is taken over also if its success could not be recorded.
        let ScheduledTime { succeeded, repeated, taken_over, forgotten_starts, .. } = self.times[time];
        if succeeded > 1 + repeated + taken_over + forgotten_starts {
            self.fail("a_scheduled_time_succeeds_once", format!("time {time}"));
        }
    }

    /// A start says that it could not run the command, or had to stop it.
    pub(super) fn complained(&mut self, time: usize) {
        self.times[time].is_told = true;
    }

    /// A start gets a report. `is_new`: it gets it for the first time, and the store has accepted it.
    pub(super) fn told(&mut self, report: &Report, is_new: bool) {
        for time in self.times_in(report) {
            self.times[time].is_told = true;
        }
        let time = self.time_of(report.slot);
        self.times[time].failures_told += u64::from(is_new && matches!(report.trouble, Some(Trouble::Failed(_))));
        if self.times[time].failures_told > self.times[time].failed + self.times[time].forgotten_failures {
            self.fail("a_failure_is_reported_once", format!("time {time}"));
        }
    }

    pub(super) fn report_lost(&mut self, report: &Report) {
        for time in self.times_in(report) {
            self.times[time].is_report_lost = true;
        }
    }

    /// The scheduled times that a report names as not done.
    fn times_in(&self, report: &Report) -> Vec<usize> {
        let up_to = self.time_of(report.up_to);
        let troubled = report.trouble.map(|it| if it == Trouble::Hangs { up_to } else { self.time_of(report.slot) });
        report.missed_after.map_or(0..0, |after| self.time_of(after) + 1..up_to).chain(troubled).collect()
    }

    /// A run has stopped waiting for another machine's run, which had only one start. It has waited without faults
    /// since `calm_since`.
    pub(super) fn gave_up(&mut self, time: usize, now: u64, calm_since: u64) {
        let ScheduledTime { starts, killed, killed_at, repeated, .. } = self.times[time];
        let had_time = self.take_over_time.is_some_and(|most| now > killed_at.max(calm_since) + nanos(most));
        if self.take_over && had_time && (starts, killed, repeated) == (1, 1, 0) {
            self.fail("with_take_over_a_run_is_lost_only_with_both_starts", format!("time {time}"));
        }
    }

    pub(super) fn fail(&mut self, invariant: &'static str, what: String) {
        self.broken.get_or_insert(Violation { invariant, what });
    }

    /// Only a later start can report a scheduled time, and only if there is a record from before.
    pub(super) fn finish(&mut self) {
        let times = std::mem::take(&mut self.times);
        let has_run = |time: &ScheduledTime| time.starts > 0;
        let first = times.iter().position(has_run).unwrap_or(0);
        let judged = first..times.iter().rposition(has_run).unwrap_or(0);
        for (number, time) in times.iter().enumerate() {
            self.tally.count("runs repeated with --again", time.repeated);
            self.tally.count("failed runs that were retried", time.retried);
            let excused = time.starts.saturating_sub(self.starts_allowed(time.repeated + time.retried));
            self.tally.excuse_if(excused > 0 || time.retried > time.failed, Excuse::ForgottenStart);
            self.tally.excuse_if(time.failures_told > time.failed, Excuse::ForgottenReport);
            self.tally.count("takeovers", (time.starts - excused).saturating_sub(1 + time.repeated + time.retried));
            match time {
                ScheduledTime { succeeded: 1.., .. } => self.tally.count("times that ended well", 1),
                ScheduledTime { is_told: true, .. } => self.tally.count("times that did not, with a message", 1),
                ScheduledTime { is_report_lost: true, .. } => self.tally.excuse(Excuse::LostReport),
                _ if !self.has_schedule => self.tally.excuse(Excuse::NoSchedule),
                _ if !judged.contains(&number) => self.tally.excuse(Excuse::NoReportingStart),
                _ if number < self.first_on_record => self.tally.excuse(Excuse::ForgottenReport),
                _ => self.fail("a_scheduled_time_has_a_success_or_a_message", format!("time {number}: {time:?}")),
            }
        }
    }
}
