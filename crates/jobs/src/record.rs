//! What is stored of a job: its last run. Each job has one record of constant size.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::time::WallTime;
use strum::IntoStaticStr;

use super::job::{CommandHash, JobInterval, KeepAlive, Neighbours, RunId, StartRequest};
use super::trouble::{Report, Trouble};

/// With `--take-over`: the first start and one more. If a command has brought two machines down, a third does not run
/// it.
pub const STARTS_MAX: u8 = 2;

/// The last run of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JobRecord {
    /// The id of the start.
    pub run: RunId,
    /// The replica that took the run.
    pub by: Identity,
    /// How often the job runs.
    pub every: JobInterval,
    /// The scheduled time.
    pub slot: WallTime,
    /// When the run was taken, by the clock of that replica.
    pub taken_at: WallTime,
    /// How many starts this scheduled time has had.
    pub starts: u8,
    /// The state of the run.
    pub state: RunState,
    /// When a run last ended with exit code 0.
    pub last_success: Option<WallTime>,
    /// They are known if the job has a schedule.
    pub neighbours: Option<Neighbours>,
    /// The file name of the program.
    pub program: Option<Arc<str>>,
    /// It tells two commands with the same program apart.
    pub command_hash: Option<CommandHash>,
    /// The last report, on this run or on the one before.
    pub report: Option<Report>,
}

/// The state of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum RunState {
    /// A replica took it, and nothing more is known.
    Taken,
    /// Its machine watches the command and renews the run.
    Running {
        /// How long the run stays valid without a renewal.
        keep_alive: KeepAlive,
        /// When its machine last renewed it, by its own clock. Each renewal has another time, so others see that the
        /// run goes on.
        renewed_at: WallTime,
    },
    /// It has ended.
    Ended {
        /// With this exit code.
        exit_code: u8,
        /// When it ended.
        at: WallTime,
    },
    /// It was stopped before its end.
    Lost {
        /// When it was stopped.
        at: WallTime,
        /// Whether another machine may start it again.
        take_over: bool,
    },
}

impl JobRecord {
    /// A run that begins now.
    pub(super) fn begin(me: &Identity, ask: &StartRequest, slot: WallTime, last: Option<&Self>, now: WallTime) -> Self {
        Self {
            run: ask.run,
            by: me.clone(),
            every: ask.every,
            slot,
            taken_at: now,
            starts: 1,
            state: ask
                .keep_alive
                .map_or(RunState::Taken, |keep_alive| RunState::Running { keep_alive, renewed_at: now }),
            last_success: last.and_then(|last| last.last_success),
            neighbours: ask.neighbours,
            program: ask.program.clone(),
            command_hash: ask.command_hash,
            report: None,
        }
    }

    /// The second start of the same scheduled time.
    pub(super) fn taken_over(&self, me: &Identity, ask: &StartRequest, now: WallTime) -> Self {
        Self { starts: self.starts + 1, ..Self::begin(me, ask, self.slot, Some(self), now) }
    }

    /// The same start of the command, for another client. That one also tells what the first has not told.
    pub(super) fn inherited(&self, me: &Identity, ask: &StartRequest, now: WallTime) -> Self {
        let report = self.report_to(self.run).map(|report| Report { to: ask.run, ..report.clone() });
        Self { starts: self.starts, report, ..Self::begin(me, ask, self.slot, Some(self), now) }
    }

    /// What is known to be wrong with the run.
    #[must_use]
    pub fn trouble(&self) -> Option<Trouble> {
        match self.state {
            RunState::Taken | RunState::Ended { exit_code: 0, .. } => None,
            RunState::Running { .. } => self.reported_trouble(),
            RunState::Ended { exit_code, .. } => Some(Trouble::Failed(exit_code)),
            RunState::Lost { .. } => Some(Trouble::Lost),
        }
    }

    /// The same for a reader that looks only once: an overdue run counts as lost.
    #[must_use]
    pub fn trouble_at(&self, now: WallTime) -> Option<Trouble> {
        if self.is_overdue(now) { Some(Trouble::Lost) } else { self.trouble() }
    }

    /// Whether the last renewal is older than the TTL. This compares the clocks of two machines, so it proves nothing.
    /// If the clocks differ by more than two thirds of the TTL, `bellwether status` can show a healthy run as lost.
    pub(super) fn is_overdue(&self, now: WallTime) -> bool {
        matches!(self.state, RunState::Running { keep_alive, renewed_at } if now.since(renewed_at) > keep_alive.ttl())
    }

    /// What a start has reported on this run.
    pub(super) fn reported_trouble(&self) -> Option<Trouble> {
        self.report.as_ref().filter(|report| report.slot == self.slot)?.trouble
    }

    /// The latest scheduled time that has had a run or a report.
    pub(super) fn settled_up_to(&self) -> WallTime {
        self.report.as_ref().map_or(self.slot, |report| report.up_to.max(self.slot))
    }

    /// What this start must tell a person.
    #[must_use]
    pub fn report_to(&self, start: RunId) -> Option<&Report> {
        self.report.as_ref().filter(|report| report.to == start)
    }

    /// The report that this record adds to the last one.
    #[must_use]
    pub fn new_report(&self, last: Option<&Self>) -> Option<Report> {
        self.report.clone().filter(|_| last.is_some_and(|last| last.report != self.report))
    }

    /// Its scheduled time, between those before and after it; `None`: the run had no schedule.
    #[must_use]
    pub fn times(&self) -> Option<[WallTime; 3]> {
        self.neighbours.map(|it| [it.previous, self.slot, it.next])
    }

    /// The longer one of the gaps before and after this run.
    #[must_use]
    pub fn longest_gap(&self) -> Duration {
        self.neighbours.map_or(self.every.interval(), |it| self.slot.since(it.previous).max(it.next.since(self.slot)))
    }

    /// From when the job has gone without a success for too long. The alert `BellwetherJobLate` has the same rule, but
    /// allows for the time between scrapes. If no end of a run is reported, its start counts as the success.
    #[must_use]
    pub fn late_from(&self) -> WallTime {
        let patience = self.longest_gap().saturating_mul(3) / 2;
        match (self.last_success, self.state) {
            (Some(at), _) | (None, RunState::Ended { exit_code: 0, at }) => at.after(patience),
            (None, RunState::Taken | RunState::Running { .. }) => self.taken_at.after(patience),
            (None, RunState::Ended { at, .. } | RunState::Lost { at, .. }) => at,
        }
    }

    /// The same run, in another state.
    pub(super) fn now(&self, state: RunState) -> Self {
        Self { state, ..self.clone() }
    }
}
