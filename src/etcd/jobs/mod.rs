//! The records of jobs: one key for each job, named after the lock key, without a lease. They have their own
//! connections, which are made for the first request about a job. So no renewal of the lock ever waits for a job.

mod call;
mod layouts;
mod stores;

use std::sync::Arc;

use etcd_client::{Client, Compare, CompareOp, GetOptions, Txn, TxnOp};
use tokio::sync::Mutex;

use self::call::call_at;
use self::layouts::{LayoutCheck, check_layout};
use self::stores::foreign_endpoint;
use super::credentials::Credentials;
use super::endpoint::{CONNECT_TIMEOUT_MAX, Endpoint};
use super::error::EtcdError;
use super::names::LockKeyName;
use crate::config::EtcdConfig;
use crate::election::{CallError, CallErrorKind, Revision};
use crate::jobs::{JobCall, JobRecords, JobsFault, StoredRecord, read_record, record_json};
use crate::once::{JOBS_MAX, JobName, JobRecord, RunId, RunState};
use crate::protections::Protection;

/// The records in etcd.
pub struct JobKeys {
    config: EtcdConfig,
    /// `<lock key>/once/`, in a queue `<lock key>:once/`.
    prefix: String,
    lock: LockKeyName,
    /// A sidecar need not check the layout for each run: it watches for the other one all the time.
    checks_layout: bool,
    endpoints: Mutex<Option<JobEndpoints>>,
}

/// The endpoints, with the credentials from when they were created. The one that answered last is the first.
#[derive(Clone)]
struct JobEndpoints(Vec<Arc<Endpoint>>);

impl std::fmt::Debug for JobKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JobKeys").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

impl JobRecords for JobKeys {
    fn read<'a>(&'a self, job: &'a JobName) -> JobCall<'a, Option<StoredRecord<Revision>>> {
        Box::pin(self.get(job))
    }

    fn write<'a>(&'a self, job: &'a JobName, last: Option<Revision>, record: &'a JobRecord) -> JobCall<'a, bool> {
        Box::pin(self.put(job, last, record))
    }

    fn refusal<'a>(&'a self, job: &'a JobName, last: Option<Revision>) -> JobCall<'a, Option<String>> {
        Box::pin(async move {
            Ok(match self.layout(&self.endpoints().await?, job, last).await? {
                LayoutCheck::Passed(_) => None,
                LayoutCheck::Failed(why) => Some(why),
            })
        })
    }

    fn forget<'a>(&'a self, job: &'a JobName) -> JobCall<'a, bool> {
        Box::pin(self.delete(job))
    }

    fn list(&self) -> JobCall<'_, Vec<(JobName, JobRecord)>> {
        Box::pin(self.get_all())
    }
}

impl JobKeys {
    /// Makes no connection before the first call.
    #[must_use]
    pub fn new(lock: &LockKeyName, config: &EtcdConfig) -> Self {
        let (config, prefix) = (config.clone(), lock.jobs_prefix());
        Self { config, prefix, lock: lock.clone(), checks_layout: false, endpoints: Mutex::new(None) }
    }

    /// Refuses runs if the lock key is used with the other `--lock`.
    #[must_use]
    pub fn with_layout_check(self) -> Self {
        Self { checks_layout: true, ..self }
    }

    /// The current record: the read is linearizable.
    async fn get(&self, job: &JobName) -> Result<Option<StoredRecord<Revision>>, JobsFault> {
        let found = self.call(|mut client| async move { client.get(self.key(job), None).await }).await?;
        let Some(kv) = found.kvs().first() else { return Ok(None) };
        Ok(Some(StoredRecord { record: Some(read_record(kv.value())?), version: Revision(kv.mod_revision()) }))
    }

    /// Refuses to begin a run if the endpoints belong to several etcds.
    async fn put(&self, job: &JobName, last: Option<Revision>, record: &JobRecord) -> Result<bool, JobsFault> {
        // A run begins at the endpoint that was checked, even if another request changes the order meanwhile.
        let known = self.endpoints().await?;
        if begins_run(record) && !Protection::NoStoreCheck.is_off() {
            self.check_one_store(&known, record.run).await?;
        }
        let key = self.key(job);
        let mut conditions = if_unchanged(&key, last);
        // The first starts of a job find no record in either layout, and only one of them may write one.
        if last.is_none() {
            let LayoutCheck::Passed(unchanged) = self.layout(&known, job, last).await? else { return Ok(false) };
            conditions.extend(unchanged);
        }
        let put = &Txn::new().when(conditions).and_then([TxnOp::put(key, record_json(record), None)]);
        // Sent only once: if the answer is lost, the caller must read the record to learn the result.
        let written = self.call_once(&known, |mut client| async move { client.txn(put.clone()).await }).await?;
        Ok(written.succeeded())
    }

    /// Removes the record. The condition prevents a late request from removing the record of the next run.
    async fn delete(&self, job: &JobName) -> Result<bool, JobsFault> {
        let key = self.key(job);
        let found = self.call(|mut client| async move { client.get(self.key(job), None).await }).await?;
        let Some(last) = found.kvs().first().map(|kv| Revision(kv.mod_revision())) else { return Ok(false) };
        let known = self.endpoints().await?;
        let delete = &Txn::new().when(if_unchanged(&key, Some(last))).and_then([TxnOp::delete(key, None)]);
        let deleted = self.call_once(&known, |mut client| async move { client.txn(delete.clone()).await }).await?;
        if deleted.succeeded() { Ok(true) } else { Err(JobsFault("its record has just changed; try again".into())) }
    }

    async fn get_all(&self) -> Result<Vec<(JobName, JobRecord)>, JobsFault> {
        let options = || GetOptions::new().with_prefix().with_limit(i64::try_from(JOBS_MAX).unwrap_or(i64::MAX));
        let prefix = self.prefix.as_str();
        let found = self.call(|mut client| async move { client.get(prefix, Some(options())).await }).await?;
        let read = |kv: &etcd_client::KeyValue| {
            let name = kv.key_str().ok()?.strip_prefix(prefix)?;
            Some((JobName::parse(name).ok()?, read_record(kv.value()).ok()?))
        };
        Ok(found.kvs().iter().filter_map(read).collect())
    }

    async fn check_one_store(&self, known: &JobEndpoints, run: RunId) -> Result<(), JobsFault> {
        let found = foreign_endpoint(&known.0, &self.prefix, run).await;
        let Some(foreign) = self.check_result(known, found).await? else { return Ok(()) };
        Err(JobsFault(format!(
            "--etcd-endpoints names more than one etcd cluster: {} and {} do not share their keys, so the job would \
             run once in each; name the members of one cluster, on every machine",
            known.0[0].url(),
            foreign.url()
        )))
    }

    async fn layout(
        &self,
        known: &JobEndpoints,
        job: &JobName,
        last: Option<Revision>,
    ) -> Result<LayoutCheck, JobsFault> {
        let Some(endpoint) = known.0.first().filter(|_| self.checks_layout) else {
            return Ok(LayoutCheck::Passed(None));
        };
        self.check_result(known, Box::pin(check_layout(endpoint, &self.lock, job, last)).await).await
    }

    fn key(&self, job: &JobName) -> String {
        format!("{}{job}", self.prefix)
    }

    /// Makes a call that changes nothing, to one endpoint after another until one answers.
    async fn call<T, Answer>(&self, call: impl Fn(Client) -> Answer) -> Result<T, JobsFault>
    where
        Answer: Future<Output = Result<T, etcd_client::Error>>,
    {
        // One attempt more than there are endpoints: the first one fails if its connection or its files are outdated.
        let mut last = None;
        for _ in 0..=self.config.endpoints.len() {
            match self.call_once(&self.endpoints().await?, &call).await {
                Ok(answer) => return Ok(answer),
                Err(fault) => last = Some(fault),
            }
        }
        Err(last.unwrap_or_else(|| JobsFault("there is no endpoint".into())))
    }

    /// Makes a call to the endpoint that answered last. If it fails, the next call goes to the next endpoint.
    async fn call_once<T, Answer>(&self, known: &JobEndpoints, call: impl Fn(Client) -> Answer) -> Result<T, JobsFault>
    where
        Answer: Future<Output = Result<T, etcd_client::Error>>,
    {
        let endpoint = known.0.first().ok_or_else(|| JobsFault("there is no endpoint".into()))?;
        self.check_result(known, call_at(endpoint, call).await).await
    }

    async fn check_result<T>(&self, known: &JobEndpoints, result: Result<T, CallError>) -> Result<T, JobsFault> {
        if let Err(error) = &result {
            self.handle_failure(known, error).await;
        }
        result.map_err(|error| self.jobs_fault(&error))
    }

    async fn endpoints(&self) -> Result<JobEndpoints, JobsFault> {
        let mut endpoints = self.endpoints.lock().await;
        Ok(match &*endpoints {
            Some(known) => known.clone(),
            None => endpoints.insert(JobEndpoints(self.connect().await?)).clone(),
        })
    }

    /// Reads the files on another thread, because reading a file can hang.
    async fn connect(&self) -> Result<Vec<Arc<Endpoint>>, JobsFault> {
        let config = self.config.clone();
        let made = tokio::task::spawn_blocking(move || {
            Endpoint::all(&config, &Credentials::read(&config)?, CONNECT_TIMEOUT_MAX, None)
        });
        let made: Result<_, EtcdError> = made.await.map_err(|error| JobsFault(error.to_string()))?;
        made.map_err(|error| JobsFault(error.to_string()))
    }

    /// Moves the endpoint that failed to the end of the list. If outdated files may be the cause, the next call creates
    /// all endpoints again from the current files.
    async fn handle_failure(&self, failed: &JobEndpoints, error: &CallError) {
        let mut endpoints = self.endpoints.lock().await;
        let is_current =
            endpoints.as_ref().is_some_and(|now| now.0.first().is_some_and(|first| Arc::ptr_eq(first, &failed.0[0])));
        if !is_current {
            return;
        }
        match error.kind {
            CallErrorKind::Unauthenticated | CallErrorKind::Tls => *endpoints = None,
            CallErrorKind::Unavailable
            | CallErrorKind::Timeout
            | CallErrorKind::LeaseNotFound
            | CallErrorKind::Compacted
            | CallErrorKind::PermissionDenied
            | CallErrorKind::NoSpace
            | CallErrorKind::Corrupt
            | CallErrorKind::Unsupported(_)
            | CallErrorKind::Other => {
                if let Some(JobEndpoints(all)) = &mut *endpoints {
                    all.rotate_left(1);
                }
            }
        }
    }

    fn jobs_fault(&self, error: &CallError) -> JobsFault {
        JobsFault(if error.kind == CallErrorKind::PermissionDenied {
            format!(
                "etcd refuses: {}; the user of --etcd-user needs to read and write keys that begin with {}",
                error.message, self.prefix
            )
        } else {
            format!("etcd: {}", error.message)
        })
    }
}

/// The condition that the record still has this version, or still does not exist: then its revision is 0.
fn if_unchanged(key: &str, last: Option<Revision>) -> Vec<Compare> {
    if Protection::NoRunCompare.is_off() {
        return Vec::new();
    }
    vec![Compare::mod_revision(key, CompareOp::Equal, last.map_or(0, |last| last.0))]
}

/// Whether this is the first record of a start, which lets a command begin.
fn begins_run(record: &JobRecord) -> bool {
    match record.state {
        RunState::Taken => true,
        RunState::Running { renewed_at, .. } => renewed_at == record.taken_at,
        RunState::Ended { .. } | RunState::Lost { .. } => false,
    }
}
