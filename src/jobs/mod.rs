//! Carries out the calls to the store that a request about a job needs. The sidecar's `/once` uses this, and so does
//! `bellwether once` without a sidecar.

mod answer;
mod clients;
mod known_jobs;
pub mod schedule;
mod turns;

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_election::{Holder, RecordSpec};
use bellwether_jobs::{
    Ending, JOBS_MAX, JobMemory, JobName, JobObstacle, JobRecord, JobRequest, JobStep, JobTask, JobWrite,
    RefusalReason, RunId, RunState, StartDecision, StartRequest, TRIES_MAX,
};
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_store::formats::job::{UnreadableJob, read_record, record_json};
use bellwether_store::{ConditionalWrite, NamedRecord, Records, Store, StoreError, WritePurpose};
use bellwether_types::ids::Identity;
use bellwether_types::records::{Lookup, Stored};
use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{Instant, WallTime};
use tracing::warn;

pub(crate) use self::answer::ASK_AGAIN;
pub use self::answer::{AnswerJson, RunJson};
use self::answer::{report_text, warning_text};
pub use self::clients::{ANSWER_TIMEOUT, CLAIM_IS_SENT, WaitingClients};
use self::known_jobs::KnownJobs;
use self::turns::{Turn, Turns};

/// A call that takes longer counts as an outage, unless the store is always that slow. The store limits each call itself.
const OVERDUE_AFTER: Duration = Duration::from_secs(3);
/// How many starts call the store at a time. With 30 ms for a call, that begins all jobs of an election within 5 seconds.
const STARTS_MAX: usize = 32;
/// Renewals have turns of their own, so that no number of starts delays them. That many renew all jobs of an election
/// every 5 seconds, with up to 640 ms for a call. With a healthy store, only a few are in use.
const RENEWALS_MAX: usize = 128;
/// So have ends, because a store that cannot keep up with the renewals needs them most. They come as fast as the starts.
const ENDS_MAX: usize = STARTS_MAX;
/// How long a request waits for its turn. It leaves a little of the [`ANSWER_TIMEOUT`] for the calls. With a shorter
/// wait, the repeated requests of a crowd would take the processor time that the calls need.
const TURN_WAIT_MAX: Duration = Duration::from_secs(3);
/// While starts wait for their turns, a list of names admits new jobs for this long. A loaded store needs seconds for one.
const NAMES_AGE_MAX: Duration = Duration::from_secs(10);

/// The records of an election's jobs.
#[derive(Debug)]
pub struct Jobs {
    records: Box<dyn Records>,
    /// The purpose of a write that begins a run.
    claim: WritePurpose,
    memory: Mutex<JobMemory>,
    read_time: Mutex<ResponseTime>,
    write_time: Mutex<ResponseTime>,
    starts: Turns,
    renewals: Turns,
    ends: Turns,
    /// The run of each job that this process may have begun last. Its client need not name the holder in a renewal.
    claimed: Mutex<BTreeMap<JobName, RunId>>,
    known: Mutex<KnownJobs>,
    /// When the names of the jobs were last requested, and whether that failed. It is locked during that call.
    last_names: tokio::sync::Mutex<Option<(Instant, Result<(), StoreError>)>>,
}

/// Why a request got no answer about the run. A write may have been done nevertheless.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    /// A call to the store has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The record is never overwritten.
    #[error(transparent)]
    Unreadable(#[from] UnreadableJob),
    /// No run may begin in this sidecar now, for this reason.
    #[error("this sidecar takes no runs now: {0}")]
    MayNotBegin(String),
    /// This job would be one too many.
    #[error(
        "the election already has {JOBS_MAX} jobs, the maximum, so {0} cannot be added; remove one that is no longer \
         scheduled with bellwether once --forget"
    )]
    TooManyJobs(JobName),
    /// Only that store has failovers that lose writes.
    #[error("PostgreSQL has failed over and may have lost a run; a new one can begin after one --lease-ttl")]
    Failover,
    /// Another run has begun while the record was being removed.
    #[error("its record has just changed; try again")]
    JustChanged,
    /// The request has used up its tries.
    #[error("other requests changed its record at every attempt")]
    Contended,
    /// The request has had no turn, so it has changed nothing.
    #[error("the sidecar has more requests about jobs than its store can answer in time")]
    NoTurn,
}

impl JobError {
    /// Whether it is useless to ask again until a person has acted.
    #[must_use]
    pub const fn is_final(&self) -> bool {
        matches!(self, Self::TooManyJobs(_) | Self::Store(StoreError::OtherLock(_)))
    }
}

/// An answer, with the record that it is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartAnswer {
    /// Whether the start may begin.
    pub answer: StartDecision,
    /// The request.
    pub start: StartRequest,
    /// Its scheduled time, or the time of the answer if it names none.
    pub slot: WallTime,
    /// The last run: that of this start, or the one that has the run.
    pub record: JobRecord,
    /// What this start must tell a person.
    pub report: Option<String>,
    /// Says that the last run had another program, command or schedule, or that a skipped start is late.
    pub warning: Option<String>,
}

/// A client that waits for an answer. If it is dropped without one, the next start can get a run that was taken for it.
#[derive(Debug)]
pub struct Asker<'a> {
    jobs: &'a Jobs,
    job: &'a JobName,
    run: RunId,
}

impl Asker<'_> {
    /// The client gets this answer.
    pub fn gets(self, answer: &StartAnswer) {
        self.jobs.memory.lock().note_told(self.job, answer.answer);
    }
}

impl Drop for Asker<'_> {
    fn drop(&mut self) {
        self.jobs.memory.lock().client_left(self.job, self.run);
    }
}

impl Jobs {
    /// Connects to nothing before the first request.
    #[must_use]
    pub fn of_sidecar(store: &dyn Store, me: &Identity) -> Self {
        Self {
            records: store.records(),
            claim: WritePurpose::Claim,
            memory: Mutex::new(JobMemory::new(me.clone())),
            read_time: Mutex::default(),
            write_time: Mutex::default(),
            starts: Turns::new(STARTS_MAX),
            renewals: Turns::new(RENEWALS_MAX),
            ends: Turns::new(ENDS_MAX),
            claimed: Mutex::default(),
            known: Mutex::default(),
            last_names: tokio::sync::Mutex::default(),
        }
    }

    /// The same for a process that takes no part in the election.
    #[must_use]
    pub fn without_sidecar(store: &dyn Store, me: &Identity) -> Self {
        Self { claim: WritePurpose::ClaimOutsideElection, ..Self::of_sidecar(store, me) }
    }

    /// Each client of [`Self::ask`] needs one from before its request until it has the answer.
    #[must_use]
    pub fn asker<'a>(&'a self, job: &'a JobName, run: RunId) -> Asker<'a> {
        self.memory.lock().client_waits(job, run);
        Asker { jobs: self, job, run }
    }

    /// Decides whether a start may begin. While a command runs, such requests renew its run. `obstacle`: why no run may
    /// begin here now. With `clients`, a run begins only while one of them waits for the answer.
    ///
    /// # Errors
    /// When the job is refused, or the store does not answer. In the second case the run may have been given out
    /// nevertheless: ask again with the same id.
    pub async fn ask(
        &self,
        job: &JobName,
        ask: &StartRequest,
        obstacle: Option<&str>,
        clients: Option<&WaitingClients>,
    ) -> Result<StartAnswer, JobError> {
        let task = JobTask::Start { ask: ask.clone(), may_begin: obstacle.is_none() };
        let answer =
            self.request(job, task, obstacle.unwrap_or_default(), clients).await?.expect("each start gets an answer");
        let bellwether_jobs::JobAnswer { decision, record, read, reports, written_report } = *answer;
        // An application may not read the report in its answer.
        if let Some(report) = report_text(written_report.as_slice(), &record) {
            warn!(%job, report, "a scheduled job needs attention");
        }
        let warning = read.and_then(|last| warning_text(&last, ask));
        if let (Some(warning), StartDecision::Yours) = (&warning, decision) {
            warn!(%job, warning, "a scheduled job differs from its last run");
        }
        let (now, report) = (clock::now().wall, report_text(&reports, &record));
        let mut answer = StartAnswer {
            answer: decision,
            start: ask.clone(),
            slot: ask.slot.unwrap_or(now),
            record,
            report,
            warning,
        };
        // This may be the first time of a new schedule, so it must not be left out in silence.
        if decision == StartDecision::NotYours(RefusalReason::OtherSchedule) {
            let report = answer.why_not().into_iter().chain(answer.report.take()).collect::<Vec<_>>().join("; ");
            warn!(%job, report, warning = answer.warning, "a scheduled job needs attention");
            answer.report = Some(report);
        }
        let other_command = answer.other_command_warning(self.memory.lock().identity());
        for warning in other_command.into_iter().chain(answer.late_warning(job, now)) {
            // A start that watches the run asks many times.
            if answer.ask_again_in().is_none() {
                warn!(%job, warning, "a start of a scheduled job is skipped");
            }
            answer.warning = Some(answer.warning.iter().cloned().chain([warning]).collect::<Vec<_>>().join("; "));
        }
        Ok(answer)
    }

    /// Writes how a run ended. `None`: the run does not belong to this start, or its end was already written.
    ///
    /// # Errors
    /// When the store does not answer. Then call this again.
    pub async fn end(
        &self,
        job: &JobName,
        run: RunId,
        taken_by: Option<&Identity>,
        ending: Ending,
    ) -> Result<Option<JobRecord>, JobError> {
        let task = JobTask::End { run, taken_by: taken_by.cloned(), ending };
        Ok(self.request(job, task, "", None).await?.map(|answer| answer.record))
    }

    /// Removes a job's record, also one that cannot be read. Its next run may begin at once. `false`: there was none.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn forget(&self, job: &JobName) -> Result<bool, JobError> {
        let _turn = turn_in_time(&self.starts).await?;
        self.memory.lock().forget(job);
        self.noting_silence(async {
            let mut first_run = None;
            for _ in 0..TRIES_MAX {
                let Some(Stored { version, content }) = self.records.read(job).await?.stored else { return Ok(false) };
                // A renewal may come in between. But the caller does not know of a run that has just begun.
                let run = read_record(&content).ok().map(|record| record.run);
                if *first_run.get_or_insert(run) != run {
                    return Err(JobError::JustChanged);
                }
                if self.records.delete(job, &version).await? {
                    self.known.lock().note_response(job, clock::now().boot);
                    return Ok(true);
                }
            }
            Err(JobError::Contended)
        })
        .await
    }

    /// The last run of every job, sorted by name. Where records need rights of their own, the list is empty until this
    /// process has handled a request for a job. A sidecar without jobs usually lacks those rights, and would fill the
    /// store's log with refused requests.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn list(&self) -> Result<Vec<(JobName, JobRecord)>, JobError> {
        if self.records.need_rights_of_their_own() && self.memory.lock().is_empty() {
            return Ok(Vec::new());
        }
        self.noting_silence(async { Ok(readable(self.records.list().await?)) }).await
    }

    async fn request(
        &self,
        job: &JobName,
        task: JobTask,
        obstacle: &str,
        clients: Option<&WaitingClients>,
    ) -> Result<Option<Box<bellwether_jobs::JobAnswer>>, JobError> {
        let arrived = clock::now().boot;
        let turn = self.turn_for(job, &task).await;
        if turn.is_ok() && !matches!(&task, JobTask::Start { ask, .. } if ask.taken_by.is_none()) {
            self.records.expect_renewal(job);
        }
        let mut request = JobRequest::new(job.clone(), task);
        // A request without a turn counts as failed, because the others may have kept their turns during an outage.
        let ended = match turn {
            // The box keeps the memory of the calls out of each request that waits.
            Ok(_turn) => Box::pin(self.noting_silence(self.carry_out(job, &mut request, clients, arrived))).await,
            Err(error) => Err(error),
        };
        let ended = ended.inspect_err(|error| request.on_failure(&mut self.memory.lock(), !error.is_final()))?;
        ended.map_err(|stop| match stop {
            JobObstacle::MayNotBegin => JobError::MayNotBegin(obstacle.to_owned()),
            JobObstacle::TooManyJobs => JobError::TooManyJobs(job.clone()),
            JobObstacle::Failover => JobError::Failover,
            JobObstacle::Contended => JobError::Contended,
        })
    }

    async fn turn_for(&self, job: &JobName, task: &JobTask) -> Result<Turn, JobError> {
        match task {
            // An end is written even if its client has given up, or the run would count as lost.
            JobTask::End { .. } => self.ends.take().await.ok_or(JobError::NoTurn),
            JobTask::Start { ask, .. } if ask.taken_by.is_some() || self.claimed.lock().get(job) == Some(&ask.run) => {
                turn_in_time(&self.renewals).await
            }
            // A further run could not be renewed.
            JobTask::Start { .. } if self.renewals.has_queue() => Err(JobError::NoTurn),
            JobTask::Start { .. } => turn_in_time(&self.starts).await,
        }
    }

    /// Reserves a place for a new job. All requests that arrived before a list of names was requested share that list.
    async fn admit(&self, job: &JobName, arrived: Instant) -> Result<bool, StoreError> {
        let mut last = self.last_names.lock().await;
        let now = clock::now().boot;
        let is_recent = last.as_ref().is_some_and(|(sent, result)| result.is_ok() && now.since(*sent) < NAMES_AGE_MAX);
        // A refusal is final, so it never rests on a list that is older than its request.
        if is_recent && self.starts.has_queue() && self.known.lock().admit(job, now) {
            return Ok(true);
        }
        if let Some((_, result)) = last.as_ref().filter(|(sent, _)| *sent > arrived) {
            result.clone()?;
        } else {
            let sent = clock::now().boot;
            let result = self.records.names().await.map(|names| self.known.lock().note_list(names, sent));
            last.insert((sent, result)).1.clone()?;
        }
        Ok(self.known.lock().admit(job, clock::now().boot))
    }

    fn note_claim(&self, job: &JobName, run: RunId) {
        let mut claimed = self.claimed.lock();
        // There can be more only if jobs were removed.
        if claimed.insert(job.clone(), run).is_none() && claimed.len() > JOBS_MAX {
            claimed.pop_first();
        }
    }

    async fn carry_out(
        &self,
        job: &JobName,
        request: &mut JobRequest,
        clients: Option<&WaitingClients>,
        arrived: Instant,
    ) -> Result<Result<Option<Box<bellwether_jobs::JobAnswer>>, JobObstacle>, JobError> {
        let mut step = request.first_step(&mut self.memory.lock(), clock::now());
        let mut read_time = Duration::ZERO;
        loop {
            step = match step {
                JobStep::Read => {
                    let sent = clock::now().boot;
                    let Lookup { server, stored } = self.timed(job, &self.read_time, self.records.read(job)).await?;
                    read_time = clock::now().boot.since(sent);
                    let parse = |Stored { version, content }: Stored<Vec<u8>>| {
                        read_record(&content).map(|content| Stored { version, content })
                    };
                    let found = Lookup { server, stored: stored.map(parse).transpose()? };
                    request.on_read(&mut self.memory.lock(), found, clock::now())
                }
                JobStep::Count => {
                    let jobs = if self.admit(job, arrived).await? { 0 } else { JOBS_MAX };
                    request.on_count(&mut self.memory.lock(), jobs)
                }
                JobStep::Write(write) => {
                    let JobWrite { unchanged, record, begins_run } = *write;
                    if let Some(clients) = clients.filter(|_| begins_run)
                        && !clients.can_learn_of_run(job, read_time).await
                    {
                        request.on_failure(&mut self.memory.lock(), false);
                        return Err(JobError::MayNotBegin("its store is too slow".into()));
                    }
                    let purpose = if begins_run { self.claim } else { WritePurpose::Update };
                    let write =
                        ConditionalWrite { unchanged, content: record_json(&record), shown: shown(&record), purpose };
                    let version = self.timed(job, &self.write_time, self.records.replace(job, &write)).await;
                    // Only a conflict shows that this start does not have the run.
                    if begins_run && !matches!(version, Ok(None)) {
                        self.note_claim(job, record.run);
                    }
                    let version = version?;
                    self.known.lock().note_response(job, clock::now().boot);
                    request.on_written(&mut self.memory.lock(), version, clock::now())
                }
                JobStep::Done(answer) => return Ok(Ok(answer)),
                JobStep::Stop(obstacle) => return Ok(Err(obstacle)),
            };
        }
    }

    async fn timed<T, E>(
        &self,
        job: &JobName,
        usual: &Mutex<ResponseTime>,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let (sent, overdue_after) = (clock::now().boot, usual.lock().expected_max().max(OVERDUE_AFTER));
        let mut call = std::pin::pin!(call);
        let result = if let Ok(result) = tokio::time::timeout(overdue_after, &mut call).await {
            result
        } else {
            // Another request may get its response first, and the waits after an outage count from its end.
            self.memory.lock().note_overdue(job, clock::now());
            let result = call.await;
            self.memory.lock().note_overdue(job, clock::now());
            result
        };
        result.inspect(|_| usual.lock().note(clock::now().boot.since(sent)))
    }

    async fn noting_silence<T>(&self, calls: impl Future<Output = Result<T, JobError>>) -> Result<T, JobError> {
        let result = calls.await;
        if let Err(JobError::Store(StoreError::Unavailable(_))) = result {
            self.memory.lock().note_silence(clock::now());
        }
        result
    }
}

async fn turn_in_time(turns: &Turns) -> Result<Turn, JobError> {
    tokio::time::timeout(TURN_WAIT_MAX, turns.take()).await.ok().flatten().ok_or(JobError::NoTurn)
}

/// The records that can be read as jobs, sorted by name.
#[must_use]
pub fn readable(records: Vec<NamedRecord>) -> Vec<(JobName, JobRecord)> {
    let read = |(job, stored): NamedRecord| Some((job, read_record(&stored.content).ok()?));
    let mut jobs: Vec<_> = records.into_iter().filter_map(read).collect();
    jobs.sort_by(|(one, _), (other, _)| one.cmp(other));
    jobs
}

/// A run has a holder only while it is renewed.
fn shown(record: &JobRecord) -> RecordSpec {
    let (holder, duration, renewed) = match record.state {
        RunState::Running { keep_alive, renewed_at } => {
            (Some(Holder::new(record.by.as_str())), Some(keep_alive.ttl()), renewed_at)
        }
        RunState::Taken => (None, None, record.taken_at),
        RunState::Ended { at, .. } | RunState::Lost { at, .. } => (None, None, at),
    };
    RecordSpec { holder, duration, acquired: Some(record.taken_at), renewed: Some(renewed), ..RecordSpec::default() }
}
