//! Records by name. Each is an annotation on a Lease object of its own, not on the one that is the lock.
//!
//! A deletion removes the annotation and keeps the object, so that no right to delete Leases is needed.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use kube::api::{DynamicObject, ListParams, PostParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;
use tokio::sync::Mutex;

use super::{LeaseConfig, OPERATION, lease_resource};
use crate::contract::{NamedRecord, RECORDS_LISTED_MAX, RecordWrite, Records, StoreCall, StoreError};
use crate::election::{Holder, RecordSpec, Revision, Uid};
use crate::kubernetes::{ApiCode, ApiFault, ClientCache, Clients, with_timeout};
use crate::once::JobName;
use crate::protections::Protection;
use crate::records::{Lookup, Stored, Version};
use crate::timestamps::timestamp;

/// The label with the record's name.
const NAME_LABEL: &str = "bellwether.dev/job";
/// The label with the election's name.
pub(super) const ELECTION_LABEL: &str = "bellwether.dev/election";
/// The annotation with the record.
const RECORD: &str = "bellwether.dev/once";

pub(super) struct RecordLeases {
    config: LeaseConfig,
    client_cache: Mutex<ClientCache>,
    /// The objects as the API server last sent them. A write replaces the whole object, and must keep the fields that
    /// this program does not know.
    objects: std::sync::Mutex<BTreeMap<JobName, DynamicObject>>,
}

impl std::fmt::Debug for RecordLeases {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordLeases").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Records for RecordLeases {
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>> {
        Box::pin(async move { Ok(Lookup::on_only_server(self.get(name).await?.as_ref().and_then(stored))) })
    }

    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>> {
        Box::pin(async move {
            let found = self.call(self.api().await?.list(&list_params(&self.config))).await?;
            Ok(records_of(&self.config.name, &found.items))
        })
    }

    fn replace<'a>(&'a self, name: &'a JobName, write: &'a RecordWrite) -> StoreCall<'a, Option<Version>> {
        Box::pin(async move {
            let wanted = write.unchanged.version.as_ref();
            let mut object = match self.object_with(name, wanted).await? {
                Some(object) if is_at(&object, wanted) => object,
                None if wanted.is_none() => {
                    DynamicObject::new(&object_name(&self.config.name, name), &lease_resource())
                }
                Some(_) | None => return Ok(None),
            };
            object.labels_mut().insert(ELECTION_LABEL.to_owned(), self.config.election.name.clone());
            object.labels_mut().insert(NAME_LABEL.to_owned(), name.to_string());
            object.annotations_mut().insert(RECORD.to_owned(), write.content.clone());
            object.data["spec"] = spec(&write.shown);
            Ok(self.put(name, object).await?.as_ref().and_then(stored).map(|stored| stored.version))
        })
    }

    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool> {
        Box::pin(async move {
            let found = self.object_with(name, Some(version)).await?;
            let Some(mut object) = found.filter(|object| is_at(object, Some(version))) else { return Ok(false) };
            object.annotations_mut().remove(RECORD);
            Ok(self.put(name, object).await?.is_some())
        })
    }

    /// A Role for the lock can be limited to its name.
    fn need_rights_of_their_own(&self) -> bool {
        true
    }
}

impl RecordLeases {
    /// Creates it without connecting: the first call connects.
    pub(super) fn new(config: &LeaseConfig) -> Self {
        let client_cache = Mutex::new(ClientCache::new(config.api_server.clone()));
        Self { config: config.clone(), client_cache, objects: std::sync::Mutex::default() }
    }

    /// A get without a version is never older than the last write.
    async fn get(&self, name: &JobName) -> Result<Option<DynamicObject>, StoreError> {
        let found = self.call(self.api().await?.get_opt(&object_name(&self.config.name, name))).await?;
        self.keep(name, found.as_ref());
        Ok(found)
    }

    /// The object from an earlier answer if that has this version, else the current one.
    async fn object_with(
        &self,
        name: &JobName,
        version: Option<&Version>,
    ) -> Result<Option<DynamicObject>, StoreError> {
        let objects = || self.objects.lock().unwrap_or_else(PoisonError::into_inner);
        // An object without a record may have had one meanwhile, so it is always read again.
        let kept = objects().get(name).filter(|object| version.is_some() && is_at(object, version)).cloned();
        if kept.is_some() { Ok(kept) } else { self.get(name).await }
    }

    fn keep(&self, name: &JobName, object: Option<&DynamicObject>) {
        let mut objects = self.objects.lock().unwrap_or_else(PoisonError::into_inner);
        objects.remove(name);
        if objects.len() >= RECORDS_LISTED_MAX {
            objects.pop_first();
        }
        objects.extend(object.map(|object| (name.clone(), object.clone())));
    }

    /// Replaces the version that the object names, or creates it if it names none. `None`: another writer has replaced,
    /// created or removed it.
    async fn put(&self, name: &JobName, mut object: DynamicObject) -> Result<Option<DynamicObject>, StoreError> {
        let (api, params) = (self.api().await?, PostParams::default());
        let written = if object.metadata.resource_version.is_none() {
            with_timeout(OPERATION, api.create(&params, &object)).await
        } else {
            object.metadata.resource_version.take_if(|_| Protection::NoRunCompare.is_off());
            with_timeout(OPERATION, api.replace(&object.name_any(), &params, &object)).await
        };
        let written = match written {
            Err(fault) if matches!(fault.code, ApiCode::Conflict | ApiCode::NotFound) => None,
            written => Some(self.check_result(written).await?),
        };
        self.keep(name, written.as_ref());
        Ok(written)
    }

    async fn clients(&self) -> Result<Clients, StoreError> {
        self.client_cache.lock().await.clients(OPERATION).await.map_err(|fault| StoreError::Refused(fault.message))
    }

    async fn api(&self) -> Result<Api<DynamicObject>, StoreError> {
        Ok(self.config.leases(self.clients().await?.calls))
    }

    async fn call<T>(&self, call: impl Future<Output = kube::Result<T>>) -> Result<T, StoreError> {
        self.check_result(with_timeout(OPERATION, call).await).await
    }

    async fn check_result<T>(&self, result: Result<T, ApiFault>) -> Result<T, StoreError> {
        if let Err(fault) = &result {
            self.client_cache.lock().await.drop_failed_clients(fault);
        }
        result.map_err(|fault| store_error(&fault, &self.config))
    }
}

pub(super) fn store_error(ApiFault { code, message, .. }: &ApiFault, config: &LeaseConfig) -> StoreError {
    if *code == ApiCode::Forbidden {
        return StoreError::Refused(format!(
            "the API server refuses: {message}; jobs need to get, list, create and update Leases in the namespace {}: set \
             rbac.jobs to true in the chart's values, or add the rule in docs/once.md",
            config.election.namespace
        ));
    }
    StoreError::Unavailable(format!("the API server: {message}"))
}

fn selector(config: &LeaseConfig) -> String {
    format!("{ELECTION_LABEL}={},{NAME_LABEL}", config.election.name)
}

pub(super) fn list_params(config: &LeaseConfig) -> ListParams {
    ListParams::default().labels(&selector(config)).limit(u32::try_from(RECORDS_LISTED_MAX).unwrap_or(u32::MAX))
}

/// The records that belong to the lock `lease`.
pub(super) fn records_of(lease: &str, objects: &[DynamicObject]) -> Vec<NamedRecord> {
    objects.iter().filter_map(record_in).filter(|(its, _)| *its == lease).map(|(_, record)| record).collect()
}

/// The record in an object, with the name of the Lease that is the lock of its election.
pub(super) fn record_in(object: &DynamicObject) -> Option<(&str, NamedRecord)> {
    let name = JobName::parse(object.labels().get(NAME_LABEL)?).ok()?;
    let lease = object.metadata.name.as_ref()?.strip_suffix(&object_name("", &name))?;
    Some((lease, (name, stored(object)?)))
}

fn stored(object: &DynamicObject) -> Option<Stored<Vec<u8>>> {
    let content = object.annotations().get(RECORD)?.clone().into_bytes();
    // Kubernetes promises only that a version is a text. So it is part of the uid, which is compared as one.
    let uid = Uid(format!("{}/{}", object.uid()?, object.resource_version()?).into());
    Some(Stored { version: Version { uid, ..Version::numbered(Revision(0)) }, content })
}

/// Whether the object has the record with this version, or has none.
fn is_at(object: &DynamicObject, version: Option<&Version>) -> bool {
    stored(object).map(|stored| stored.version).as_ref() == version
}

/// Only for people who list Leases. This program reads only the annotation.
fn spec(shown: &RecordSpec) -> serde_json::Value {
    let time = |at: Option<_>| at.map(|at| format!("{:.6}", timestamp(at)));
    json!({
        "holderIdentity": shown.holder.as_ref().map_or("", Holder::as_str),
        "leaseDurationSeconds": shown.duration.map_or(1, |duration| duration.as_secs()),
        "acquireTime": time(shown.acquired),
        "renewTime": time(shown.renewed),
    })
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
