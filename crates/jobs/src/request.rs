//! One request about a job, as calls to the store: read the record, apply the rules, and write the new record if the old
//! one has not changed. The program and the simulation carry out the same steps.

use bellwether_types::ids::Identity;
use bellwether_types::records::{Lookup, Stored, Unchanged, Version};
use bellwether_types::time::ClockReading;

use super::failovers::Failovers;
use super::history::{History, JOBS_MAX};
use super::job::{JobName, RunId, StartRequest};
use super::record::JobRecord;
use super::rules::{self, Ending, ObservedJob, RefusalReason, StartVerdict, UnknownStartReason};
use super::trouble::Report;
use super::ungranted::Ungranted;

/// If this many requests come at the same moment, one of them gets the run at each try, and the others then read its
/// record.
pub const TRIES_MAX: usize = 8;

/// What all requests of one process share.
#[derive(Debug)]
pub struct JobMemory {
    me: Identity,
    history: History,
    failovers: Failovers,
    ungranted: Ungranted,
}

impl JobMemory {
    /// The memory of a process that has just started.
    #[must_use]
    pub fn new(me: Identity) -> Self {
        Self { me, history: History::default(), failovers: Failovers::default(), ungranted: Ungranted::default() }
    }

    /// The name of this replica in the records.
    #[must_use]
    pub const fn identity(&self) -> &Identity {
        &self.me
    }

    /// Whether no request has read a record yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.history.is_empty()
    }

    /// The job's record is being removed on purpose, so its last write must not count as lost.
    pub fn forget(&mut self, job: &JobName) {
        self.failovers.forget(job);
    }

    /// A client of this start waits for an answer, until [`Self::client_left`]. No other start takes its place meanwhile.
    pub fn client_waits(&mut self, job: &JobName, run: RunId) {
        self.ungranted.client_waits(job, run);
    }

    /// That client has its answer, or will not get it.
    pub fn client_left(&mut self, job: &JobName, run: RunId) {
        self.ungranted.client_left(job, run);
    }

    /// A client gets this decision. Call this before it leaves, or the run could be granted to another start too.
    pub fn note_told(&mut self, job: &JobName, decision: StartDecision) {
        if decision == StartDecision::Yours {
            self.ungranted.note_grant(job);
        }
    }

    /// A call about this job is overdue. That counts as an outage, also if its response still comes.
    pub fn note_overdue(&mut self, job: &JobName, now: ClockReading) {
        self.note_silence(now);
        self.history.store_failed(job, None);
    }

    /// A call has got no answer. A failover begins like that.
    pub const fn note_silence(&mut self, now: ClockReading) {
        self.failovers.note_silence(now.boot);
    }
}

/// What a request wants.
#[derive(Clone, Debug)]
pub enum JobTask {
    /// To learn whether a start may begin. While a command runs, such requests renew its run.
    Start {
        /// The start.
        ask: StartRequest,
        /// `false`: no run may begin in this process now.
        may_begin: bool,
    },
    /// To write how a run ended.
    End {
        /// The run.
        run: RunId,
        /// Who took it, if that was not this process.
        taken_by: Option<Identity>,
        /// How it ended.
        ending: Ending,
    },
}

/// What the caller must do next. If the call fails, it calls [`JobRequest::on_failure`].
#[derive(Clone, Debug, Hash)]
pub enum JobStep {
    /// Read the record, then call [`JobRequest::on_read`].
    Read,
    /// Count the election's jobs, then call [`JobRequest::on_count`].
    Count,
    /// Write the record, then call [`JobRequest::on_written`].
    Write(Box<JobWrite>),
    /// The answer. `None`: the run does not belong to this start, or its end was already written.
    Done(Option<Box<JobAnswer>>),
    /// There is no answer, although the store works.
    Stop(JobObstacle),
}

/// A write of a job's record.
#[derive(Clone, Debug, Hash)]
pub struct JobWrite {
    /// The write must fail unless this holds.
    pub unchanged: Unchanged,
    /// The new record.
    pub record: JobRecord,
    /// It lets a command begin.
    pub begins_run: bool,
}

/// An answer, with the record that it is about.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JobAnswer {
    /// Whether the start may begin.
    pub decision: StartDecision,
    /// The last run: that of this start, or the one that has the run.
    pub record: JobRecord,
    /// The record as this request has read it.
    pub read: Option<JobRecord>,
    /// What this start must tell a person.
    pub reports: Vec<Report>,
    /// The report that this request has written.
    pub written_report: Option<Report>,
}

/// Whether the start may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StartDecision {
    /// It has the run.
    Yours,
    /// It must not run the command.
    NotYours(RefusalReason),
    /// It must ask again.
    Unknown(UnknownStartReason),
}

/// Why a request has ended without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JobObstacle {
    /// A run would begin, and [`JobTask::Start`] forbids that.
    MayNotBegin,
    /// The job is new, and the election has [`JOBS_MAX`] jobs.
    TooManyJobs,
    /// A run would begin within one TTL after a failover.
    Failover,
    /// Other requests changed the record at each of the [`TRIES_MAX`] tries.
    Contended,
}

/// One request.
#[derive(Debug)]
pub struct JobRequest {
    job: JobName,
    task: JobTask,
    tries: usize,
    state: State,
}

#[derive(Debug)]
enum State {
    Reading,
    Counting(Box<Plan>),
    Writing(Box<Plan>),
}

/// A write, and the answer if it succeeds.
#[derive(Debug)]
struct Plan {
    write: JobWrite,
    decision: StartDecision,
    read: Option<JobRecord>,
}

impl Plan {
    fn report(&self) -> Option<Report> {
        self.write.record.new_report(self.read.as_ref())
    }
}

impl JobRequest {
    /// A request that has not read yet.
    #[must_use]
    pub const fn new(job: JobName, task: JobTask) -> Self {
        Self { job, task, tries: 0, state: State::Reading }
    }

    /// A renewal replaces the version that this process has seen last, so that it takes one round trip. If that version is
    /// outdated, the write fails and a read follows. Each other request begins with a read.
    pub fn first_step(&mut self, memory: &mut JobMemory, now: ClockReading) -> JobStep {
        let JobTask::Start { ask, .. } = &self.task else { return JobStep::Read };
        let Some(last) = memory.failovers.take_for_renewal(&self.job, ask.run) else { return JobStep::Read };
        let read = last.stored.as_ref().map(|stored| stored.content.clone());
        let seen = ObservedJob { record: read.as_ref(), ..ObservedJob::default() };
        let StartVerdict::Continue(record) = rules::ask(&memory.me, ask, seen, now.wall) else { return JobStep::Read };
        let write = JobWrite { unchanged: last.unchanged(), record, begins_run: false };
        self.write(memory, Box::new(Plan { write, decision: StartDecision::Yours, read }))
    }

    /// The answer to [`JobStep::Read`].
    pub fn on_read(&mut self, memory: &mut JobMemory, found: Lookup<JobRecord>, now: ClockReading) -> JobStep {
        let unchanged = found.unchanged();
        let read = memory.failovers.note(&self.job, found, now.boot);
        let (decision, record, begins_run) = match &self.task {
            JobTask::End { run, taken_by, ending } => {
                match rules::end(taken_by.as_ref().unwrap_or(&memory.me), *run, *ending, read.as_ref(), now.wall) {
                    Some(record) => (StartDecision::NotYours(RefusalReason::Over), record, false),
                    None => return JobStep::Done(None),
                }
            }
            JobTask::Start { ask, may_begin } => {
                let mut seen = read.as_ref().map_or_default(|it| memory.history.observe(&self.job, it, now.boot));
                seen.changed_while_watched = ask.retry_failed && memory.history.watch(&self.job, ask.run);
                seen.is_ungranted = read.as_ref().is_some_and(|it| memory.ungranted.is_free_for(&self.job, it, ask));
                match rules::ask(&memory.me, ask, seen, now.wall) {
                    StartVerdict::Begin(_) if !may_begin => return self.stop(memory, JobObstacle::MayNotBegin),
                    StartVerdict::Begin(record) => (StartDecision::Yours, record, true),
                    StartVerdict::Continue(record) => (StartDecision::Yours, record, false),
                    StartVerdict::Report(record, why) => (StartDecision::NotYours(why), record, false),
                    StartVerdict::Yours => return self.answer_as_read(memory, StartDecision::Yours, read),
                    StartVerdict::NotYours(why) => {
                        return self.answer_as_read(memory, StartDecision::NotYours(why), read);
                    }
                    StartVerdict::Unknown(why) => {
                        return self.answer_as_read(memory, StartDecision::Unknown(why), read);
                    }
                }
            }
        };
        if memory.failovers.must_wait(&self.job, &record, now.boot) {
            return self.stop(memory, JobObstacle::Failover);
        }
        let plan = Box::new(Plan { write: JobWrite { unchanged, record, begins_run }, decision, read });
        if plan.read.is_some() {
            return self.write(memory, plan);
        }
        self.state = State::Counting(plan);
        JobStep::Count
    }

    /// The answer to [`JobStep::Count`].
    pub fn on_count(&mut self, memory: &mut JobMemory, jobs: usize) -> JobStep {
        let State::Counting(plan) = self.take_state() else { unreachable!("only a count is answered with a number") };
        if jobs < JOBS_MAX { self.write(memory, plan) } else { self.stop(memory, JobObstacle::TooManyJobs) }
    }

    /// The answer to [`JobStep::Write`]. `None`: its condition did not hold.
    pub fn on_written(&mut self, memory: &mut JobMemory, version: Option<Version>, now: ClockReading) -> JobStep {
        let State::Writing(plan) = self.take_state() else { unreachable!("only a write is answered with a version") };
        let Some(version) = version else {
            self.tries += 1;
            return if self.tries < TRIES_MAX { JobStep::Read } else { self.stop(memory, JobObstacle::Contended) };
        };
        let written_report = plan.report();
        let Plan { write: JobWrite { unchanged, record, .. }, decision, read } = *plan;
        let stored = Some(Stored { version, content: record.clone() });
        memory.failovers.note(&self.job, Lookup { server: unchanged.server, stored }, now.boot);
        if let JobTask::Start { .. } = self.task {
            memory.history.observe(&self.job, &record, now.boot);
        }
        let reports = self.reports(memory, &record);
        JobStep::Done(Some(Box::new(JobAnswer { decision, record, read, reports, written_report })))
    }

    /// The last step has failed, or has taken too long. That ends the request. `may_be_written` is `false` only if the
    /// store has surely changed nothing.
    pub fn on_failure(&mut self, memory: &mut JobMemory, may_be_written: bool) {
        let unanswered = match self.take_state() {
            State::Writing(plan) if may_be_written => plan.report(),
            State::Reading | State::Counting(_) | State::Writing(_) => None,
        };
        if let JobTask::Start { .. } = self.task {
            memory.history.store_failed(&self.job, unanswered);
        }
    }

    const fn take_state(&mut self) -> State {
        std::mem::replace(&mut self.state, State::Reading)
    }

    fn write(&mut self, memory: &mut JobMemory, plan: Box<Plan>) -> JobStep {
        let (taken_by, begins) = match &self.task {
            JobTask::Start { ask, .. } => (&ask.taken_by, plan.write.begins_run.then_some(ask)),
            JobTask::End { taken_by, .. } => (taken_by, None),
        };
        if taken_by.is_none() {
            memory.ungranted.note_write(&self.job, plan.read.as_ref(), &plan.write.record, begins);
        }
        let step = JobStep::Write(Box::new(plan.write.clone()));
        self.state = State::Writing(plan);
        step
    }

    fn stop(&mut self, memory: &mut JobMemory, obstacle: JobObstacle) -> JobStep {
        self.on_failure(memory, false);
        JobStep::Stop(obstacle)
    }

    fn answer_as_read(&self, memory: &mut JobMemory, decision: StartDecision, read: Option<JobRecord>) -> JobStep {
        let record = read.clone().expect("without a record, a run begins");
        let reports = self.reports(memory, &record);
        JobStep::Done(Some(Box::new(JobAnswer { decision, record, read, reports, written_report: None })))
    }

    fn reports(&self, memory: &mut JobMemory, record: &JobRecord) -> Vec<Report> {
        match &self.task {
            JobTask::Start { ask, .. } => memory.history.reports(&self.job, record, ask.run),
            JobTask::End { .. } => Vec::new(),
        }
    }
}
