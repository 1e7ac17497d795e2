//! The records of jobs. Each is in a Lease object of its own, not in the one that is the lock.

use k8s_openapi::api::coordination::v1::Lease as ApiLease;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, ListParams, PostParams};
use serde_json::json;
use tokio::sync::Mutex;

use super::access::{ClientCache, with_timeout};
use super::fault::{ApiCode, ApiFault, ApiOperation};
use crate::config::{ElectionName, LeaseConfig};
use crate::jobs::{JobsFault, StoredRecord, read_record, record_json};
use crate::once::{JOBS_MAX, JobName, JobRecord, RunState};
use crate::protections::Protection;
use crate::timestamps::timestamp;

const OPERATION: ApiOperation = ApiOperation::Lease;
/// The label with the job's name.
const JOB_LABEL: &str = "bellwether.dev/job";
/// The label with the election's name.
const ELECTION_LABEL: &str = "bellwether.dev/election";
/// The annotation with the record.
const RECORD: &str = "bellwether.dev/once";

/// Reads and writes the records of an election's jobs.
pub struct JobLeases {
    election: String,
    config: LeaseConfig,
    client_cache: Mutex<ClientCache>,
}

/// The object as the API server sent it. A write replaces the whole object, and keeps the fields that this program does
/// not know.
#[derive(Debug)]
pub(crate) struct JobObject(DynamicObject);

impl std::fmt::Debug for JobLeases {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JobLeases").field("config", &self.config).finish_non_exhaustive()
    }
}

impl JobLeases {
    /// Creates it without connecting: the first call connects.
    #[must_use]
    pub fn new(election: &ElectionName, config: &LeaseConfig) -> Self {
        let client_cache = Mutex::new(ClientCache::new(config.api_server.clone()));
        Self { election: election.name.clone(), config: config.clone(), client_cache }
    }

    /// The current record. A get without a version is never older than the last write.
    pub(crate) async fn read(&self, job: &JobName) -> Result<Option<StoredRecord<JobObject>>, JobsFault> {
        let (api, name) = (self.api().await?, self.name(job));
        let found = self.check_result(with_timeout(OPERATION, api.get_opt(&name)).await).await?;
        let Some(object) = found else { return Ok(None) };
        let record = record_of(&object).map(|text| read_record(text.as_bytes())).transpose()?;
        Ok(Some(StoredRecord { record, version: JobObject(object) }))
    }

    /// Replaces exactly this version, or creates the object if `last` is `None`. Returns `false` if another writer was
    /// faster.
    pub(crate) async fn write(
        &self,
        job: &JobName,
        last: Option<JobObject>,
        record: &JobRecord,
    ) -> Result<bool, JobsFault> {
        let (api, name, params) = (self.api().await?, self.name(job), PostParams::default());
        let written = if let Some(JobObject(mut object)) = last {
            if Protection::NoRunCompare.is_off() {
                object.metadata.resource_version = None;
            }
            self.fill(&mut object, job, record);
            with_timeout(OPERATION, api.replace(&name, &params, &object)).await
        } else {
            let mut object = DynamicObject::new(&name, &ApiResource::erase::<ApiLease>(&()));
            self.fill(&mut object, job, record);
            with_timeout(OPERATION, api.create(&params, &object)).await
        };
        match written {
            Ok(_object) => Ok(true),
            // Another writer has replaced, created or removed the object.
            Err(fault) if matches!(fault.code, ApiCode::Conflict | ApiCode::NotFound) => Ok(false),
            Err(fault) => self.check_result(Err(fault)).await,
        }
    }

    /// Removes the record but keeps the object, so that no right to delete Leases is needed.
    pub(crate) async fn forget(&self, job: &JobName) -> Result<bool, JobsFault> {
        let (api, name) = (self.api().await?, self.name(job));
        let found = self.check_result(with_timeout(OPERATION, api.get_opt(&name)).await).await?;
        let Some(mut object) = found.filter(|object| record_of(object).is_some()) else { return Ok(false) };
        object.metadata.annotations.get_or_insert_default().remove(RECORD);
        match with_timeout(OPERATION, api.replace(&name, &PostParams::default(), &object)).await {
            Err(fault) if fault.code == ApiCode::Conflict => {
                Err(JobsFault("its record has just changed; try again".into()))
            }
            replaced => self.check_result(replaced).await.map(|_object| true),
        }
    }

    /// Every record that can be read.
    pub(crate) async fn list(&self) -> Result<Vec<(JobName, JobRecord)>, JobsFault> {
        let api = self.api().await?;
        let of_this_election = format!("{ELECTION_LABEL}={},{JOB_LABEL}", self.election);
        let params = ListParams::default().labels(&of_this_election).limit(u32::try_from(JOBS_MAX).unwrap_or(u32::MAX));
        let found = self.check_result(with_timeout(OPERATION, api.list(&params)).await).await?;
        let read = |object: DynamicObject| {
            let job = JobName::parse(object.metadata.labels.as_ref()?.get(JOB_LABEL)?).ok()?;
            (object.metadata.name.as_ref()? == &self.name(&job)).then_some(())?;
            Some((job, read_record(record_of(&object)?.as_bytes()).ok()?))
        };
        Ok(found.items.into_iter().filter_map(read).collect())
    }

    fn name(&self, job: &JobName) -> String {
        object_name(&self.config.name, job)
    }

    fn fill(&self, object: &mut DynamicObject, job: &JobName, record: &JobRecord) {
        let labels = object.metadata.labels.get_or_insert_default();
        labels.insert(ELECTION_LABEL.to_owned(), self.election.clone());
        labels.insert(JOB_LABEL.to_owned(), job.to_string());
        object.metadata.annotations.get_or_insert_default().insert(RECORD.to_owned(), record_json(record));
        // Only for people who list Leases. This program reads only the annotation.
        let (holder, ttl, renewed) = match record.state {
            RunState::Running { keep_alive, renewed_at } => {
                (record.by.as_str(), keep_alive.ttl().as_secs(), renewed_at)
            }
            RunState::Taken => ("", 1, record.taken_at),
            RunState::Ended { at, .. } | RunState::Lost { at, .. } => ("", 1, at),
        };
        let time = |at| format!("{:.6}", timestamp(at));
        object.data["spec"] = json!({
            "holderIdentity": holder, "leaseDurationSeconds": ttl, "acquireTime": time(record.taken_at), "renewTime": time(renewed),
        });
    }

    async fn api(&self) -> Result<Api<DynamicObject>, JobsFault> {
        let clients = self.client_cache.lock().await.clients(OPERATION).await;
        let client = clients.map_err(|fault| JobsFault(fault.message))?.calls;
        Ok(Api::namespaced_with(client, &self.config.namespace, &ApiResource::erase::<ApiLease>(&())))
    }

    async fn check_result<T>(&self, result: Result<T, ApiFault>) -> Result<T, JobsFault> {
        let fault = match result {
            Ok(done) => return Ok(done),
            Err(fault) => fault,
        };
        self.client_cache.lock().await.drop_failed_clients(&fault);
        Err(JobsFault(if fault.code == ApiCode::Forbidden {
            format!(
                "the API server refuses: {}; jobs need to get, list, create and update Leases in the namespace {}: set \
                 rbac.jobs to true in the chart's values, or add the rule in docs/once.md",
                fault.message, self.config.namespace
            )
        } else {
            format!("the API server: {}", fault.message)
        }))
    }
}

/// The annotation with the record. `None` when the record was removed.
fn record_of(object: &DynamicObject) -> Option<&String> {
    object.metadata.annotations.as_ref()?.get(RECORD)
}

/// Job names have no dot, so the names of two elections' objects are never the same.
///
/// The name of an object cannot contain `_`. So that becomes `-`, and its positions follow, one bit for each. Then the
/// last part but one has a `-`, where all other names have `once`.
fn object_name(lease: &str, job: &JobName) -> String {
    match job.as_str().bytes().rev().fold(0_u64, |bits, byte| bits << 1 | u64::from(byte == b'_')) {
        0 => format!("{lease}.once.{job}"),
        positions => format!("{lease}.once.{}.{positions:x}", job.as_str().replace('_', "-")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_the_objects_are_stable() {
        for (job, name) in [("a-b-c", "web.once.a-b-c"), ("a_b-c", "web.once.a-b-c.2"), ("a_b_c", "web.once.a-b-c.a")] {
            assert_eq!(object_name("web", &JobName::parse(job).expect("the name is valid")), name);
        }
    }
}
