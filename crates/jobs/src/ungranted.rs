//! The runs that this process has taken in the store, but has not granted to their starts.
//!
//! A slow write can succeed after its client has given up. The command of such a run has never started, so the next start of
//! that scheduled time may take its place. That is safe because each grant of a renewed run needs a write of its own:
//!
//! * A record that shows a remembered write has led to no grant so far, here or in another process.
//! * If no client of its start waits, a grant needs a further write. That and the takeover replace the same version, so
//!   only one of them succeeds.
//!
//! A run without a TTL is granted again by a mere read, so it is never taken over. For the same reason no run is given back.

use std::collections::{BTreeMap, VecDeque};

use bellwether_types::protections::Sabotage;

use super::history::JOBS_MAX;
use super::job::{JobName, RunId, StartRequest};
use super::record::{JobRecord, RunState};

/// The writes of one job that are remembered: enough for several starts whose writes overlap. A forgotten run counts as lost.
const WRITES_MAX: usize = 16;

/// What one process knows of such runs.
#[derive(Debug, Default)]
pub(super) struct Ungranted {
    /// The write that was sent or read last is at the back.
    writes: BTreeMap<JobName, VecDeque<Write>>,
    /// One entry for each request whose client waits, so the limit of connections applies.
    waiting: Vec<(JobName, RunId)>,
}

/// A write that may have succeeded. Its state has the time of the write, which tells it from that of another process.
#[derive(Clone, Copy, Debug)]
struct Write {
    run: RunId,
    state: RunState,
    entitlement: Entitlement,
}

/// Why a run could begin. A start that takes its place needs the same reason, or it would repeat a job without being asked to.
#[derive(Clone, Copy, Debug)]
enum Entitlement {
    FirstRun,
    TakeOver,
    RetryFailed,
    Again,
}

impl Ungranted {
    pub(super) fn client_waits(&mut self, job: &JobName, run: RunId) {
        self.waiting.push((job.clone(), run));
    }

    pub(super) fn client_left(&mut self, job: &JobName, run: RunId) {
        if let Some(place) = self.waiting.iter().position(|it| (&it.0, it.1) == (job, run)) {
            self.waiting.swap_remove(place);
        }
    }

    pub(super) fn note_grant(&mut self, job: &JobName) {
        if !Sabotage::GrantedRunIsFree.is_on() {
            self.writes.remove(job);
        }
    }

    /// `new` is about to replace `last`, for a client that has no grant. `begins`: the start whose run this write begins.
    pub(super) fn note_write(
        &mut self,
        job: &JobName,
        last: Option<&JobRecord>,
        new: &JobRecord,
        begins: Option<&StartRequest>,
    ) {
        let of_last = last.and_then(|last| self.find(job, last));
        let entitlement = match begins {
            None => of_last,
            Some(ask) if last.is_none_or(|last| ask.compare(new.slot, last.slot).is_gt()) => {
                Some(Entitlement::FirstRun)
            }
            Some(_) if of_last.is_some() => of_last,
            Some(ask) if ask.again => Some(Entitlement::Again),
            Some(_) => Some(if new.starts > 1 { Entitlement::TakeOver } else { Entitlement::RetryFailed }),
        };
        let (Some(entitlement), RunState::Running { .. } | RunState::Lost { .. }) = (entitlement, new.state) else {
            return;
        };
        // The store limits the number of jobs. There can be more here only if some were removed there.
        if self.writes.len() >= JOBS_MAX && !self.writes.contains_key(job) {
            self.writes.pop_first();
        }
        let writes = self.writes.entry(job.clone()).or_default();
        if writes.len() == WRITES_MAX {
            writes.pop_front();
        }
        writes.push_back(Write { run: new.run, state: new.state, entitlement });
    }

    /// Whether this start may take the place of the one in the record, if both are for the same scheduled time.
    pub(super) fn is_free_for(&mut self, job: &JobName, record: &JobRecord, ask: &StartRequest) -> bool {
        let is_entitled = self.find(job, record).is_some_and(|needed| match needed {
            Entitlement::FirstRun => true,
            Entitlement::TakeOver => ask.again || ask.keep_alive.is_some_and(|it| it.take_over),
            Entitlement::RetryFailed => ask.again || ask.retry_failed,
            Entitlement::Again => ask.again,
        });
        is_entitled
            && !self.waiting.iter().any(|it| (&it.0, it.1) == (job, record.run))
            && !Sabotage::NoUngrantedRuns.is_on()
    }

    /// Also moves the write to the back, so that failing writes do not displace the one that the store has.
    fn find(&mut self, job: &JobName, record: &JobRecord) -> Option<Entitlement> {
        let writes = self.writes.get_mut(job)?;
        let write = writes.remove(writes.iter().position(|it| (it.run, it.state) == (record.run, record.state))?)?;
        writes.push_back(write);
        Some(write.entitlement)
    }
}
