//! Decides from a job's record which replica may start the job. The caller writes the new record only if the old one
//! has not changed.

use std::cmp::Ordering;
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::WallTime;

use super::job::{KeepAlive, RunId, SAME_TIME_WITHIN, StartRequest};
use super::record::{JobRecord, RunState, STARTS_MAX};
use super::trouble::{Report, Trouble};

/// The shortest time between two requests to the store.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);

/// The record of a job as it was read, and what earlier reads show about it.
#[derive(Clone, Copy, Debug, Default)]
pub struct ObservedJob<'a> {
    /// The record; `None`: the job has never run.
    pub record: Option<&'a JobRecord>,
    /// For how long the run has not changed, by the clock of this process, counted from its own first read.
    pub unchanged_for: Duration,
    /// Whether the record changed between two reads that were so close together that its run must go on.
    pub renewed: bool,
    /// Whether the run has changed since this start first read it. Only known with `retry_failed`.
    pub changed_while_watched: bool,
    /// Whether this process took the run for a start that has never learnt of it, and this start may take its place.
    pub is_ungranted: bool,
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartVerdict {
    /// Start, after this record has been written.
    Begin(JobRecord),
    /// Go on, after this record has been written.
    Continue(JobRecord),
    /// Start: the run already belongs to this same start.
    Yours,
    /// Do not start.
    NotYours(RefusalReason),
    /// Do not start, and tell the report in this record after it has been written.
    Report(JobRecord, RefusalReason),
    /// Do not start, and ask again.
    Unknown(UnknownStartReason),
}

/// Why a start is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RefusalReason {
    /// Another start has this scheduled time.
    Taken,
    /// The same, but this start must take the run over or report it if it is lost. Ask again after this time.
    TakenForNow(Duration),
    /// Another start has a later scheduled time.
    Passed,
    /// The last run had another schedule, and its time is so shortly before this one that both stand for the same run.
    OtherSchedule,
    /// The command of the last run still runs.
    StillRunning,
    /// The run cannot be repeated before this time: its machine may be cut off, and not dead.
    MayRunUntil(WallTime),
    /// This same start has already ended.
    Over,
}

/// Why it is not known yet whether to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum UnknownStartReason {
    /// The last run has not ended, but its machine may be dead. Ask again after this time.
    MayStillRun(Duration),
    /// The last run is for a time in the future. So this clock is wrong, or the clock of the machine that ran it.
    InFuture,
}

impl RefusalReason {
    /// When to ask again; `None`: the answer is final.
    #[must_use]
    pub const fn look_again_in(self) -> Option<Duration> {
        match self {
            Self::TakenForNow(after) => Some(after),
            Self::Taken
            | Self::Passed
            | Self::OtherSchedule
            | Self::StillRunning
            | Self::MayRunUntil(_)
            | Self::Over => None,
        }
    }
}

impl UnknownStartReason {
    /// When to ask again.
    #[must_use]
    pub const fn ask_again_in(self) -> Duration {
        match self {
            Self::MayStillRun(after) => after,
            // A clock that is being set needs some seconds.
            Self::InFuture => Duration::from_secs(5),
        }
    }
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Ending {
    /// By itself, with this exit code.
    Exited(u8),
    /// It was stopped before its end.
    Stopped,
}

/// Decides whether a start may begin. A second request with the same id gets the same answer. While a command runs,
/// such requests renew its run.
#[must_use]
pub fn ask(me: &Identity, ask: &StartRequest, seen: ObservedJob<'_>, now: WallTime) -> StartVerdict {
    let me = ask.taken_by.as_ref().unwrap_or(me);
    // A repeated run must not count for the next scheduled time, even if there is no record.
    let last_time = || seen.record.map_or(now.before(ask.every.half()), |last| last.slot);
    let slot = ask.slot.unwrap_or_else(|| if ask.again { last_time() } else { now });
    match seen.record {
        Some(last) => Question { me, ask, slot, last, seen, now }.decide(),
        None => StartVerdict::Begin(JobRecord::begin(me, ask, slot, None, now)),
    }
}

/// A request for a job that has run before.
struct Question<'a> {
    me: &'a Identity,
    ask: &'a StartRequest,
    slot: WallTime,
    last: &'a JobRecord,
    seen: ObservedJob<'a>,
    now: WallTime,
}

impl Question<'_> {
    fn decide(&self) -> StartVerdict {
        let Self { ask, last, .. } = self;
        let order = self.compared_with(last.slot);
        if last.run == ask.run && last.by == *self.me {
            match last.state {
                RunState::Running { keep_alive, .. } => return self.renew(keep_alive),
                RunState::Taken if order.is_le() => return StartVerdict::Yours,
                RunState::Ended { .. } | RunState::Lost { .. } if order.is_le() => {
                    return StartVerdict::NotYours(RefusalReason::Over);
                }
                // The same id for another scheduled time is another start.
                RunState::Taken | RunState::Ended { .. } | RunState::Lost { .. } => {}
            }
        }
        if last.slot.since(self.now) > ask.every.half() {
            return StartVerdict::Unknown(UnknownStartReason::InFuture);
        }
        match order {
            Ordering::Greater if !ask.again && self.follows_other_schedule() => self.same_time_elsewhere(),
            Ordering::Greater => self.next_time(),
            // The request has waited too long.
            Ordering::Less => StartVerdict::NotYours(RefusalReason::Passed),
            // The command of this start still runs, so it must not get a second run.
            Ordering::Equal if ask.taken_by.is_some() => StartVerdict::NotYours(RefusalReason::Taken),
            Ordering::Equal if self.seen.is_ungranted => StartVerdict::Begin(last.inherited(self.me, ask, self.now)),
            Ordering::Equal if ask.again => self.again(),
            Ordering::Equal => self.same_time(),
        }
    }

    /// Whether the request is for an earlier scheduled time than `other`, for the same one, or for a later one.
    fn compared_with(&self, other: WallTime) -> Ordering {
        self.ask.compare(self.slot, other)
    }

    /// Whether this later time is most likely the last run's, as a machine in another time zone reads it. Half of the
    /// shorter interval keeps the next time of either schedule free, so the job goes on whichever machine is left.
    fn follows_other_schedule(&self) -> bool {
        let Self { ask, slot, last, .. } = *self;
        let differ = last.times().zip(ask.times()).is_some_and(|(its, mine)| schedules_differ(its, mine));
        differ && slot.since(last.slot) <= ask.every.min(last.every).half() && !Sabotage::NoScheduleCheck.is_on()
    }

    fn renew(&self, keep_alive: KeepAlive) -> StartVerdict {
        let mut record = self.last.now(RunState::Running { keep_alive, renewed_at: self.now });
        // Its machine was only cut off.
        if record.reported_trouble() == Some(Trouble::Lost) {
            record.report = None;
        }
        StartVerdict::Continue(record)
    }

    /// Decides about a new scheduled time. It is skipped while the command of the last run is still running.
    fn next_time(&self) -> StartVerdict {
        let trouble = match self.last.state {
            RunState::Running { keep_alive, .. } if !self.is_lost(keep_alive) && self.seen.renewed => {
                return self.refuse(RefusalReason::StillRunning, Some(Trouble::Hangs));
            }
            RunState::Running { keep_alive, .. }
                if !self.is_lost(keep_alive) || self.may_run_until(keep_alive).is_some() =>
            {
                return StartVerdict::Unknown(UnknownStartReason::MayStillRun(self.look_again_in(keep_alive)));
            }
            RunState::Running { .. } => Some(Trouble::Lost),
            RunState::Taken | RunState::Ended { .. } | RunState::Lost { .. } => self.last.trouble(),
        };
        StartVerdict::Begin(JobRecord { report: self.report(trouble), ..self.begin(self.slot) })
    }

    /// Decides about the scheduled time of the last run.
    fn same_time(&self) -> StartVerdict {
        let Self { me, ask, last, now, .. } = *self;
        let may_take_over = ask.keep_alive.is_some_and(|mine| mine.take_over) && last.starts < STARTS_MAX;
        let (take_over, trouble) = match last.state {
            RunState::Running { keep_alive, .. } if !self.is_lost(keep_alive) => {
                let stands_by = may_take_over && keep_alive.take_over;
                // A retry follows a process that has just died, whose last renewal is still fresh.
                let watches = ask.retry_failed && !Sabotage::NoRetryWatch.is_on();
                let is_alive = if watches { self.seen.changed_while_watched } else { self.seems_alive() };
                let is_in_doubt = !is_alive && last.trouble() != Some(Trouble::Lost);
                return StartVerdict::NotYours(if stands_by || is_in_doubt {
                    RefusalReason::TakenForNow(self.look_again_in(keep_alive))
                } else {
                    RefusalReason::Taken
                });
            }
            RunState::Running { keep_alive, .. } => (keep_alive.take_over, Some(Trouble::Lost)),
            RunState::Lost { take_over, .. } => (take_over, Some(Trouble::Lost)),
            // The record is that of `again`, which every version knows. So each try can be taken over once.
            RunState::Ended { exit_code: 1.., .. } if ask.retry_failed => {
                return StartVerdict::Begin(self.begin(last.slot));
            }
            RunState::Taken | RunState::Ended { .. } => (false, last.trouble()),
        };
        if take_over && may_take_over {
            StartVerdict::Begin(last.taken_over(me, ask, now))
        } else {
            self.refuse(RefusalReason::Taken, trouble)
        }
    }

    /// Decides about a time of another schedule that stands for the last run. It runs only to retry or take over that run.
    fn same_time_elsewhere(&self) -> StartVerdict {
        match self.same_time() {
            StartVerdict::Begin(record) => StartVerdict::Begin(JobRecord { slot: self.slot, ..record }),
            waits @ StartVerdict::NotYours(RefusalReason::TakenForNow(_)) => waits,
            StartVerdict::Continue(_)
            | StartVerdict::Yours
            | StartVerdict::NotYours(_)
            | StartVerdict::Report(..)
            | StartVerdict::Unknown(_) => StartVerdict::NotYours(RefusalReason::OtherSchedule),
        }
    }

    /// Decides whether the last run may be repeated.
    fn again(&self) -> StartVerdict {
        if let RunState::Running { keep_alive, .. } = self.last.state {
            if !self.is_lost(keep_alive) && self.seems_alive() {
                return StartVerdict::NotYours(RefusalReason::StillRunning);
            }
            if let Some(until) = self.may_run_until(keep_alive) {
                return StartVerdict::NotYours(RefusalReason::MayRunUntil(until));
            }
            if !self.is_lost(keep_alive) {
                return StartVerdict::Unknown(UnknownStartReason::MayStillRun(self.look_again_in(keep_alive)));
            }
        }
        StartVerdict::Begin(self.begin(self.slot.max(self.last.slot)))
    }

    fn begin(&self, slot: WallTime) -> JobRecord {
        JobRecord::begin(self.me, self.ask, slot, Some(self.last), self.now)
    }

    fn refuse(&self, why: RefusalReason, trouble: Option<Trouble>) -> StartVerdict {
        match self.report(trouble) {
            Some(report) => StartVerdict::Report(JobRecord { report: Some(report), ..self.last.clone() }, why),
            None => StartVerdict::NotYours(why),
        }
    }

    /// What no start has reported yet. A run that hangs is reported for each scheduled time that it prevents.
    fn report(&self, trouble: Option<Trouble>) -> Option<Report> {
        let Self { ask, slot, last, .. } = *self;
        let settled = last.settled_up_to();
        let trouble = trouble.filter(|trouble| match trouble {
            Trouble::Hangs => self.compared_with(settled).is_gt(),
            Trouble::Failed(_) | Trouble::Lost => last.reported_trouble() != Some(*trouble),
        });
        // Both schedules must have a time in between, or a change of the schedule would look like a missed run.
        let is_missed = ask.neighbours.is_some_and(|mine| mine.previous.since(settled) >= SAME_TIME_WITHIN)
            && last.neighbours.is_some_and(|its| its.next < slot);
        ((trouble.is_some() || is_missed) && !Sabotage::NoRunReport.is_on()).then(|| Report {
            to: ask.run,
            at: self.now,
            slot: last.slot,
            by: last.by.clone(),
            trouble,
            missed_after: is_missed.then_some(settled),
            up_to: if self.compared_with(settled).is_gt() { slot } else { settled },
        })
    }

    /// Whether the run is lost. Its machine stops the command when it could not renew the run for the TTL, counted from
    /// the sending of the last renewal. That was before this process first read the record.
    fn is_lost(&self, keep_alive: KeepAlive) -> bool {
        Sabotage::NoRunWait.is_on() || self.seen.unchanged_for >= keep_alive.ttl()
    }

    /// This is enough to refuse a start without waiting for the next renewal.
    fn seems_alive(&self) -> bool {
        self.seen.renewed || !self.last.is_overdue(self.now)
    }

    /// Until when the command may still run although its run is not renewed. Without `--take-over`, a command goes on
    /// for a quarter of its interval while the store is unavailable (`Runner::until`). Another quarter is for clocks
    /// that differ.
    fn may_run_until(&self, keep_alive: KeepAlive) -> Option<WallTime> {
        Some(self.last.slot.after(self.last.every.half())).filter(|until| !keep_alive.take_over && self.now < *until)
    }

    fn look_again_in(&self, keep_alive: KeepAlive) -> Duration {
        let left = keep_alive.ttl().saturating_sub(self.seen.unchanged_for);
        left.min(keep_alive.look_again_after()).max(RETRY_AFTER_MIN)
    }
}

/// The record to write when a run has ended; `None`: the run does not belong to this start, or its end was already
/// written.
#[must_use]
pub fn end(me: &Identity, run: RunId, ending: Ending, last: Option<&JobRecord>, now: WallTime) -> Option<JobRecord> {
    let last = last.filter(|last| last.run == run && last.by == *me)?;
    let take_over = match last.state {
        RunState::Taken => false,
        RunState::Running { keep_alive, .. } => keep_alive.take_over,
        RunState::Ended { .. } | RunState::Lost { .. } => return None,
    };
    Some(match ending {
        Ending::Exited(exit_code) => {
            let last_success = if exit_code == 0 { Some(now) } else { last.last_success };
            JobRecord { last_success, ..last.now(RunState::Ended { exit_code, at: now }) }
        }
        Ending::Stopped => last.now(RunState::Lost { at: now, take_over }),
    })
}

/// Whether one schedule has a time where the other has none. Each is known by three times in a row, so two that are far
/// apart cannot be compared.
#[must_use]
pub fn schedules_differ(one: [WallTime; 3], other: [WallTime; 3]) -> bool {
    let is_in_a_gap = |time: &WallTime, of: [WallTime; 3]| {
        of.windows(2).any(|gap| time.since(gap[0]).min(gap[1].since(*time)) >= SAME_TIME_WITHIN)
    };
    one.iter().any(|time| is_in_a_gap(time, other)) || other.iter().any(|time| is_in_a_gap(time, one))
}
