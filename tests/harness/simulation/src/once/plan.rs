//! What a seed decides before anything happens.
//!
//! The plans leave out two primaries at a time, a second server on the same timeline, `POST /once` without a TTL, and a
//! sidecar that restarts while a command runs.

use std::time::Duration;

use super::timetable::{Timetable, true_wall};
use crate::clock::{MachineClock, nanos};
use crate::random::SeededRandom;

/// Like three replicas of an application, or three hosts.
pub(super) const MACHINES: usize = 3;
/// Scheduled times in a short plan.
const TIMES: usize = 12;
/// Schedules for short plans: the step of their minutes, and their shortest gap in seconds.
const FREQUENT: [(i64, u64); 3] = [(1, 60), (5, 300), (45, 900)];
/// A late start keeps this distance from the scheduled times, so that all clocks agree which one it is for.
const LATE_MARGIN: Duration = Duration::from_secs(20);
/// By how much the clocks of the machines may be wrong, in each direction. Half of the shortest interval is more than
/// twice that.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(3);
/// How often a scheduler that retries starts the line after the first time, like `backoffLimit` of a Kubernetes Job.
const RETRIES_MAX: u8 = 3;
/// Failovers in one plan at most. With one for each scheduled time, some follow each other within a TTL.
const FAILOVERS_MAX: usize = TIMES;
/// Scheduled times with slow writes in one plan at most. Most times must be left for the other faults.
const SLOW_TIMES_MAX: usize = 3;
/// How many writes a failover loses at most: enough for a whole short run and the end of the one before.
const LOST_WRITES_MAX: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(super) enum JobFault {
    /// The process of the run is killed, or the whole machine dies. The guardian ends the command.
    Kill,
    /// The same, but the machine's sidecar lives on.
    KillStarts,
    /// The whole machine stands still. If the hypervisor stops it, its boot clock does too.
    Freeze { lasts: Duration, stops_the_clock: bool },
    /// Nothing that the machine sends arrives.
    Cut { lasts: Duration },
    /// Each write takes longer than a start waits for its answer. Reads are quick.
    SlowWrites { lasts: Duration },
    /// The store answers no machine.
    Outage { lasts: Duration },
    /// The same, and then a server on the next timeline answers. It lacks the last `lost` writes.
    Failover { lasts: Duration, lost: usize },
}

impl JobFault {
    /// The name of its kind, in the tally.
    pub(super) const fn kind(self) -> &'static str {
        match self {
            Self::Kill => "process killed",
            Self::KillStarts => "process killed beside its sidecar",
            Self::SlowWrites { .. } => "slow writes",
            Self::Freeze { stops_the_clock: false, .. } => "machine stopped",
            Self::Freeze { stops_the_clock: true, .. } => "guest stopped with its clock",
            Self::Cut { .. } => "machine cut off",
            Self::Outage { .. } => "outage of the store",
            Self::Failover { .. } => "failover",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedJobFault {
    pub(super) at: u64,
    pub(super) machine: usize,
    pub(super) fault: JobFault,
}

/// A start of `bellwether once`, by cron or by a person.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedStart {
    pub(super) at: u64,
    pub(super) machine: usize,
    /// The number of the scheduled time that it is meant for.
    pub(super) time: usize,
    pub(super) again: bool,
    /// How many starts of this line have failed before it.
    pub(super) retries: u8,
}

/// The crontab, the machines and their faults.
pub(super) struct JobPlan {
    pub(super) seed: u64,
    /// `None`: the crontab has `--every`.
    pub(super) schedule: Option<Timetable>,
    /// The usual gap.
    pub(super) every: Duration,
    pub(super) lease_ttl: Duration,
    pub(super) take_over: bool,
    /// The line has `--retry-failed`, and its scheduler starts it again when it fails.
    pub(super) retry_failed: bool,
    /// The scheduled times, in true time. The last one has no starts.
    pub(super) times: Vec<u64>,
    pub(super) starts: Vec<PlannedStart>,
    pub(super) clocks: Vec<MachineClock>,
    pub(super) faults: Vec<PlannedJobFault>,
    /// One message in this many is lost.
    pub(super) loses_one_in: u64,
    /// One command in this many can run for longer than the usual gap.
    pub(super) hangs_one_in: u64,
    /// The starts of a machine ask its sidecar, which remembers what all of them have read.
    pub(super) has_sidecars: bool,
}

impl JobPlan {
    /// Twelve scheduled times with many faults.
    pub(super) fn short(seed: u64) -> Self {
        let mut random = SeededRandom::of(seed, "once");
        let (step, every) = FREQUENT[random.below(FREQUENT.len())];
        let (schedule, every) = (random.coin().then(|| Timetable::every(step)), Duration::from_secs(every));
        let times = match &schedule {
            Some(schedule) => schedule.true_times().map(nanos).take(TIMES + 1).collect(),
            None => (1..).take(TIMES + 1).map(|number| nanos(every) * number).collect(),
        };
        let mut plan = Self::draw(seed, &mut random, schedule, every, times, 200);
        plan.has_sidecars = random.coin();
        for _ in 0..random.below(SLOW_TIMES_MAX + 1) {
            plan.add_slow_writes(&mut random);
        }
        plan
    }

    /// They begin before a scheduled time. Its starts give up or are killed, and further ones follow.
    fn add_slow_writes(&mut self, random: &mut SeededRandom) {
        let (time, lasts) = (random.below(TIMES), random.between(CLOCK_ERROR_MAX, self.lease_ttl * 6));
        let at = self.times[time] - nanos(CLOCK_ERROR_MAX);
        self.faults.push(PlannedJobFault { at, machine: 0, fault: JobFault::SlowWrites { lasts } });
        for machine in 0..MACHINES {
            if random.coin() {
                let at = at + random.nanos(Duration::ZERO, lasts);
                self.faults.push(PlannedJobFault { at, machine, fault: JobFault::KillStarts });
            }
            let at = at + random.nanos(lasts / 2, lasts * 2);
            self.starts.extend(self.time_at(at).map(|time| PlannedStart {
                at,
                machine,
                time,
                again: false,
                retries: 0,
            }));
        }
    }

    /// The short plan of this seed on PostgreSQL, with failovers that lose writes.
    pub(super) fn failovers(seed: u64) -> Self {
        let mut random = SeededRandom::of(seed, "once failovers");
        let mut plan = Self::short(seed);
        for _ in 0..=random.below(FAILOVERS_MAX) {
            plan.add_failover(&mut random);
        }
        plan
    }

    /// It comes while a run begins, is renewed, or is taken over.
    fn add_failover(&mut self, random: &mut SeededRandom) {
        let (due, ttl) = (self.times[random.below(TIMES)], self.lease_ttl);
        let latest = [CLOCK_ERROR_MAX, ttl, ttl * 3][random.below(3)];
        let after = random.between(Duration::ZERO, latest);
        // Nobody may notice a short outage, and a long one stops commands.
        let longest = [Duration::ZERO, ttl / 2, ttl * 2][random.below(3)];
        let lasts = random.between(Duration::ZERO, longest);
        let (machine, lost) = (random.below(MACHINES), random.below(LOST_WRITES_MAX + 1));
        self.faults.push(PlannedJobFault {
            at: due + nanos(after),
            machine,
            fault: JobFault::Failover { lasts, lost },
        });
        // A machine on the side of the replica server reaches no primary until the failover.
        if random.once_in(3) {
            let cut = random.between(Duration::ZERO, after.min(CLOCK_ERROR_MAX * 2));
            let fault = JobFault::Cut { lasts: after.saturating_sub(cut) };
            self.faults.push(PlannedJobFault { at: due + nanos(cut), machine, fault });
        }
    }

    /// The start that follows one that has failed or was killed, on any machine. `None`: the scheduler gives up.
    pub(super) fn retry(&self, failed: PlannedStart, now: u64, random: &mut SeededRandom) -> Option<PlannedStart> {
        if !self.retry_failed || failed.again || failed.retries == RETRIES_MAX {
            return None;
        }
        let at = now + random.nanos(Duration::from_millis(100), Duration::from_secs(10));
        let (time, retries) = (self.time_at(at)?, failed.retries + 1);
        Some(PlannedStart { at, machine: random.below(MACHINES), time, retries, ..failed })
    }

    /// The scheduled time of a late start. `None`: the clocks would not agree on it.
    fn time_at(&self, at: u64) -> Option<usize> {
        let time = self.times.partition_point(|due| due + nanos(CLOCK_ERROR_MAX) <= at).checked_sub(1)?;
        let (due, next) = (self.times[time], *self.times.get(time + 1)?);
        let ends = if self.schedule.is_some() {
            next - nanos(LATE_MARGIN)
        } else {
            due.midpoint(next) - nanos(CLOCK_ERROR_MAX * 3)
        };
        (at < ends).then_some(time)
    }

    /// A year of one crontab. A time service keeps the clocks from drifting.
    pub(super) fn year(seed: u64, schedule: Timetable) -> Self {
        let mut random = SeededRandom::of(seed, "year");
        let day = Duration::from_hours(24);
        let times = schedule.true_times().take_while(|at| *at < day * 367).map(nanos).collect();
        let plan = Self::draw(seed, &mut random, Some(schedule), day, times, 0);
        // This lease is longer than `--wait`.
        Self { lease_ttl: Duration::from_mins(2), loses_one_in: 1000, hangs_one_in: 50, ..plan }
    }

    fn draw(
        seed: u64,
        random: &mut SeededRandom,
        schedule: Option<Timetable>,
        every: Duration,
        times: Vec<u64>,
        drift_max: u8,
    ) -> Self {
        let clocks: Vec<_> = (0..MACHINES).map(|_| clock(random, drift_max)).collect();
        let starts = starts(random, &times, &clocks, schedule.is_some());
        let faults = (0..random.below(times.len())).map(|_| planned(random, &times, every)).collect();
        let (take_over, loses_one_in) = (random.coin(), [3, 20, 1000][random.below(3)]);
        let lease_ttl = Duration::from_secs(15);
        Self {
            seed,
            schedule,
            every,
            lease_ttl,
            take_over,
            retry_failed: SeededRandom::of(seed, "retry failed").once_in(3),
            times,
            starts,
            clocks,
            faults,
            loses_one_in,
            hangs_one_in: 8,
            has_sidecars: false,
        }
    }
}

fn clock(random: &mut SeededRandom, drift_max: u8) -> MachineClock {
    let drift = i64::try_from(random.below(usize::from(drift_max) * 2 + 1)).expect("a small number");
    let mut clock = MachineClock::new(drift - i64::from(drift_max));
    clock.wall_jumps(
        random.nanos(Duration::ZERO, CLOCK_ERROR_MAX * 2).cast_signed() - nanos(CLOCK_ERROR_MAX).cast_signed(),
    );
    clock
}

/// Each machine's cron fires by its own clock. With a schedule, machines are also off, catch up later, or have the
/// line twice, and people start the job by hand.
fn starts(random: &mut SeededRandom, times: &[u64], clocks: &[MachineClock], has_schedule: bool) -> Vec<PlannedStart> {
    let mut starts = Vec::new();
    for (time, pair) in times.windows(2).enumerate() {
        let (due, gap) = (pair[0], Duration::from_nanos(pair[1] - pair[0]));
        let all_are_off = random.once_in(15);
        for (machine, clock) in clocks.iter().enumerate() {
            let at = due.saturating_add_signed(true_wall(due).unix_nanos() - clock.reading(due).wall.unix_nanos());
            let start = PlannedStart { at, machine, time, again: false, retries: 0 };
            if !has_schedule {
                starts.push(start);
                continue;
            }
            let lines = if all_are_off || random.once_in(8) { 0 } else { 1 + usize::from(random.once_in(10)) };
            starts.extend(std::iter::repeat_n(start, lines));
            if random.once_in(6) {
                let at = at + random.nanos(LATE_MARGIN, gap.saturating_sub(LATE_MARGIN));
                starts.push(PlannedStart { at, again: random.once_in(4), ..start });
            }
        }
    }
    starts
}

/// Most faults come just after a scheduled time, when there is something to break.
fn planned(random: &mut SeededRandom, times: &[u64], every: Duration) -> PlannedJobFault {
    let after = if random.once_in(3) { every } else { Duration::from_secs(40).min(every) };
    let lasts = random.between(Duration::from_secs(1), Duration::from_secs(100));
    let fault = match random.below(5) {
        0 | 1 => JobFault::Kill,
        2 => JobFault::Freeze { lasts, stops_the_clock: random.coin() },
        3 => JobFault::Cut { lasts },
        _ => JobFault::Outage { lasts },
    };
    let at = times[random.below(times.len() - 1)] - nanos(Duration::from_secs(4)) + random.nanos(Duration::ZERO, after);
    PlannedJobFault { at, machine: random.below(MACHINES), fault }
}
