//! The invariants of failovers, as docs/limits.md#scheduled-jobs-in-a-postgresql-failover states them.
//!
//! A lost write excuses nothing by itself. The first write on the new server decides: the lost writes that its process
//! has seen are *restored*, and the others are *forgotten*. Only a forgotten write excuses a second start or an overlap.
//! If that process finds no record, all lost writes are forgotten.
//!
//! The control `no-failover-wait` breaks the invariant about the wait, and `no-lost-writes` breaks the other two.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_jobs::{JobRecord, JobStep, JobWrite, Report, RunId, RunState, Trouble};
use bellwether_types::ids::Server;
use bellwether_types::records::{Lookup, Stored};
use bellwether_types::time::Instant;

use super::JobJudge;

/// A write that the store has carried out.
#[derive(Clone, Debug)]
pub struct Written {
    /// Counts the writes on all servers, from 1.
    pub number: u64,
    pub stored: Stored<JobRecord>,
    /// The run that wrote it, and its scheduled time.
    pub run: usize,
    pub time: usize,
    pub begins_run: bool,
    /// It lets the writer's command run.
    pub gives_time: bool,
    pub report: Option<Report>,
}

/// An answer of the store, with the number of the write that it shows. 0: there is no record.
#[derive(Clone, Debug)]
pub struct Shown {
    pub number: u64,
    pub found: Lookup<JobRecord>,
}

/// What one process can know.
#[derive(Debug, Default)]
struct Witness {
    /// The latest write that an answer has shown to it, with its number.
    seen: Option<(u64, JobRecord)>,
    /// Its last answer lacked that write.
    misses_it: bool,
    /// The timeline of its last answer.
    timeline: Option<u32>,
    /// When a request last got no answer, or a new server lacked a write.
    disturbed_at: Option<Instant>,
    /// The last such time before an answer that has shown a failover.
    noticed_at: Option<Instant>,
}

/// The lost writes, and who has seen them.
pub struct LostWrites {
    ttl: Duration,
    witnesses: BTreeMap<usize, Witness>,
    /// They are neither restored nor forgotten yet.
    open: Vec<Written>,
    /// By the number of the write that has restored them. They are lost again with it.
    restored: BTreeMap<u64, Vec<Written>>,
}

impl LostWrites {
    pub const fn new(ttl: Duration) -> Self {
        Self { ttl, witnesses: BTreeMap::new(), open: Vec::new(), restored: BTreeMap::new() }
    }

    /// A request of the process has got no answer.
    pub fn silence(&mut self, process: usize, now: Instant) {
        self.witnesses.entry(process).or_default().disturbed_at = Some(now);
    }

    /// The process gets the answer to a read, or to a write that has succeeded.
    pub fn shown(&mut self, process: usize, Shown { number, found }: &Shown, now: Instant) {
        let it = self.witnesses.entry(process).or_default();
        let timeline = found.server.timeline;
        let is_new_server = it.timeline.replace(timeline).is_some_and(|before| before < timeline);
        it.misses_it = it.seen.as_ref().is_some_and(|(seen, _)| seen > number);
        if !it.misses_it {
            it.seen = found.stored.as_ref().map(|stored| (*number, stored.content.clone()));
        } else if is_new_server {
            it.disturbed_at = Some(now);
        }
        // If the first answer shows a write of the new server, another start was faster, and nothing shows a failover.
        let written_on = found.stored.as_ref().map_or(Server::ONLY, |stored| stored.version.written_on);
        if is_new_server || written_on.timeline < timeline {
            it.noticed_at = it.disturbed_at;
        }
    }

    /// The lost write that the process has seen, if its last answer lacked one.
    pub fn missed_by(&self, process: usize) -> Option<&(u64, JobRecord)> {
        self.witnesses.get(&process).filter(|it| it.misses_it)?.seen.as_ref()
    }
}

impl JobJudge {
    /// Another server is the primary, and lacks these writes.
    pub fn failed_over(&mut self, lost: Vec<Written>) {
        for write in lost {
            self.lost_writes.open.extend(self.lost_writes.restored.remove(&write.number).unwrap_or_default());
            self.lost_writes.open.push(write);
        }
    }

    /// The store has carried out a write. `goes_on_from`: the number of the lost write that its process had to keep to.
    pub fn written(&mut self, write: &Written, goes_on_from: Option<u64>, creates: bool) {
        let is_restored = |lost: &Written| goes_on_from.is_some_and(|seen| lost.number <= seen);
        let (restored, forgotten): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.lost_writes.open).into_iter().partition(is_restored);
        if creates && !forgotten.is_empty() {
            self.record_forgotten(write.time);
        }
        let mut kept = restored;
        self.tally.count("writes that went on from a lost one", u64::from(!kept.is_empty()));
        for lost in forgotten {
            if let Some(report) = &lost.report {
                self.report_forgotten(report);
            }
            // The run is on record again, whatever its process has seen.
            if lost.stored.content.run == write.stored.content.run && lost.run == write.run {
                kept.push(lost);
                continue;
            }
            if lost.begins_run {
                self.start_forgotten(lost.time);
            }
            if lost.gives_time {
                self.run_forgotten(lost.run);
            }
        }
        if !kept.is_empty() {
            self.lost_writes.restored.insert(write.number, kept);
        }
        if write.gives_time {
            self.run_recorded(write.run);
        }
    }

    /// The next step of a start that has read the record. Without this write, the wait of the others would be useless.
    pub fn a_lost_run_is_written_again_by_its_next_renewal(&mut self, process: usize, run: RunId, step: &JobStep) {
        let is_its_own =
            |(_, lost): &(u64, JobRecord)| lost.run == run && matches!(lost.state, RunState::Running { .. });
        if self.lost_writes.missed_by(process).is_some_and(is_its_own)
            && !matches!(step, JobStep::Write(_) | JobStep::Count)
        {
            self.fail("a_lost_run_is_written_again_by_its_next_renewal", format!("process {process}: {step:?}"));
        }
    }

    /// A write must be one that could follow the lost write, unless the record is missing. `again`: of `--again`.
    pub fn a_process_keeps_to_a_lost_write_that_it_has_seen(&mut self, process: usize, write: &JobWrite, again: bool) {
        let Some((_, lost)) = self.lost_writes.missed_by(process).filter(|_| write.unchanged.version.is_some()) else {
            return;
        };
        let new = &write.record;
        let (time, lost_time) = (self.time_of(new.slot), self.time_of(lost.slot));
        let follows = if new.run == lost.run {
            new.starts == lost.starts && (matches!(lost.state, RunState::Running { .. }) || new.state == lost.state)
        } else {
            let takes_over = new.starts > lost.starts && !matches!(lost.state, RunState::Ended { .. });
            let retries = self.retry_failed && matches!(lost.trouble(), Some(Trouble::Failed(_)));
            write.begins_run
                && (time > lost_time
                    || time == lost_time && (again || takes_over || retries || self.inherits(lost, new)))
        };
        if !follows {
            let what = format!("process {process}: start {} of time {time}, {:?}", new.starts, new.state);
            self.fail("a_process_keeps_to_a_lost_write_that_it_has_seen", what);
        }
    }

    /// In that time a command whose run was lost writes it again, or is stopped.
    pub fn no_run_begins_for_one_ttl_after_a_noticed_failover(
        &mut self,
        process: usize,
        write: &JobWrite,
        now: Instant,
    ) {
        let Some(it) = self.lost_writes.witnesses.get(&process) else { return };
        let is_new_run = it.seen.as_ref().is_none_or(|(_, seen)| seen.run != write.record.run);
        let waited = it.noticed_at.map(|at| now.since(at));
        if let Some(waited) = waited.filter(|waited| is_new_run && *waited < self.lost_writes.ttl) {
            let what = format!("process {process}: time {}, after {waited:?}", self.time_of(write.record.slot));
            self.fail("no_run_begins_for_one_ttl_after_a_noticed_failover", what);
        }
    }
}
