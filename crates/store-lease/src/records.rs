//! Records by name. Each is an annotation on a Lease object of its own, not on the one that is the lock.
//!
//! A deletion removes the annotation and keeps the object, so that no right to delete Leases is needed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bellwether_election::{Holder, RecordSpec};
use bellwether_jobs::JobName;
use bellwether_kubernetes_client::ATTEMPT_TIMEOUT;
use bellwether_process::mutex::Mutex;
use bellwether_store::{
    ConditionalWrite, NAMES_LISTED_MAX, NamedRecord, RECORDS_LISTED_MAX, Records, StoreCall, StoreError,
};
use bellwether_types::ids::{Revision, Uid};
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Stored, Version};
use kube::ResourceExt as _;
use kube::api::{DynamicObject, ListParams};
use serde_json::json;

use super::api::Leases;
use super::error::{LeaseError, LeaseUser};
use super::object::time;
use super::{LeaseConfig, lease_resource};

/// The label with the record's name.
const NAME_LABEL: &str = "bellwether.dev/job";
/// The label with the election's name.
pub(super) const ELECTION_LABEL: &str = "bellwether.dev/election";
/// The annotation with the record.
const RECORD: &str = "bellwether.dev/once";

#[derive(Debug)]
pub(super) struct RecordLeases {
    leases: Leases,
    known: Mutex<Known>,
}

/// Each has at most [`RECORDS_LISTED_MAX`] entries.
#[derive(Debug, Default)]
struct Known {
    /// The objects as the API server last sent them. A write replaces the whole object, and must keep the fields that
    /// this program does not know.
    objects: BTreeMap<JobName, DynamicObject>,
    /// The next write renews or ends a run: the caller says so, or the last write of this process had a holder.
    renewed_here: BTreeSet<JobName>,
}

impl Records for RecordLeases {
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>> {
        self.call(
            Some(name),
            async move { Ok(Lookup::on_only_server(self.get(name).await?.as_ref().and_then(stored))) },
        )
    }

    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>> {
        self.call(None, list(&self.leases))
    }

    /// Only the annotation tells a job from one that was deleted, so the API server has to send it.
    fn names(&self) -> StoreCall<'_, Vec<JobName>> {
        self.call(None, collect(&self.leases, NAMES_LISTED_MAX, |(name, _)| name))
    }

    fn replace<'a>(&'a self, name: &'a JobName, write: &'a ConditionalWrite) -> StoreCall<'a, Option<Version>> {
        self.call(Some(name), async move {
            let (config, wanted) = (&self.leases.config, write.unchanged.version.as_ref());
            let mut object = match self.object_with(name, wanted).await? {
                Some(object) if is_at(&object, wanted) => object,
                None if wanted.is_none() => DynamicObject::new(&object_name(&config.name, name), &lease_resource()),
                Some(_) | None => return Ok(None),
            };
            object.labels_mut().insert(ELECTION_LABEL.to_owned(), config.election.name.clone());
            object.labels_mut().insert(NAME_LABEL.to_owned(), name.to_string());
            object.annotations_mut().insert(RECORD.to_owned(), write.content.clone());
            object.data["spec"] = spec(&write.shown);
            let written = self.put(name, object, write.shown.holder.is_some()).await?;
            Ok(written.as_ref().and_then(stored).map(|stored| stored.version))
        })
    }

    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool> {
        self.call(Some(name), async move {
            let found = self.object_with(name, Some(version)).await?;
            let Some(mut object) = found.filter(|object| is_at(object, Some(version))) else { return Ok(false) };
            object.annotations_mut().remove(RECORD);
            Ok(self.put(name, object, false).await?.is_some())
        })
    }

    fn expect_renewal(&self, name: &JobName) {
        self.known.lock().note_run(name, true);
    }

    /// A Role for the lock can be limited to its name.
    fn need_rights_of_their_own(&self) -> bool {
        true
    }
}

impl RecordLeases {
    /// Creates it without connecting: the first call connects.
    pub(super) fn new(config: &LeaseConfig) -> Self {
        Self { leases: Leases::new(config, LeaseUser::Jobs), known: Mutex::default() }
    }

    /// A run that is under way does not wait for `Retry-After`: its command would be stopped.
    fn call<'a, T: Send + 'a>(
        &'a self,
        name: Option<&'a JobName>,
        requests: impl Future<Output = Result<T, LeaseError>> + Send + 'a,
    ) -> StoreCall<'a, T> {
        Box::pin(async move {
            let is_renewed = name.is_some_and(|name| self.known.lock().renewed_here.contains(name));
            let requests = async {
                if !is_renewed {
                    self.leases.obey_retry_after(ATTEMPT_TIMEOUT).await?;
                }
                requests.await
            };
            self.leases.call(ATTEMPT_TIMEOUT, requests).await.map_err(StoreError::from)
        })
    }

    async fn get(&self, name: &JobName) -> Result<Option<DynamicObject>, LeaseError> {
        let found = self.leases.get(&object_name(&self.leases.config.name, name)).await?;
        self.known.lock().keep(name, found.as_ref());
        Ok(found)
    }

    /// The object from an earlier answer if that has this version, else the current one.
    async fn object_with(
        &self,
        name: &JobName,
        version: Option<&Version>,
    ) -> Result<Option<DynamicObject>, LeaseError> {
        // An object without a record may have had one meanwhile, so it is always read again.
        let kept =
            self.known.lock().objects.get(name).filter(|object| version.is_some() && is_at(object, version)).cloned();
        if kept.is_some() { Ok(kept) } else { self.get(name).await }
    }

    /// Replaces the version that the object names, or creates it if it names none. `None`: another writer has replaced,
    /// created or removed it.
    async fn put(
        &self,
        name: &JobName,
        mut object: DynamicObject,
        has_holder: bool,
    ) -> Result<Option<DynamicObject>, LeaseError> {
        let written = if object.metadata.resource_version.is_none() {
            self.leases.create(&object).await?
        } else {
            object.metadata.resource_version.take_if(|_| Sabotage::NoRunCompare.is_on());
            self.leases.replace(&object).await?
        };
        let mut known = self.known.lock();
        known.keep(name, written.as_ref());
        if written.is_some() {
            known.note_run(name, has_holder);
        }
        Ok(written)
    }
}

impl Known {
    fn keep(&mut self, name: &JobName, object: Option<&DynamicObject>) {
        self.objects.remove(name);
        if self.objects.len() >= RECORDS_LISTED_MAX {
            self.objects.pop_first();
        }
        if let Some(mut object) = object.cloned() {
            // They are most of an object's size, and the API server keeps them if a write has none.
            object.metadata.managed_fields = None;
            self.objects.insert(name.clone(), object);
        }
    }

    fn note_run(&mut self, name: &JobName, has_holder: bool) {
        self.renewed_here.remove(name);
        if self.renewed_here.len() >= RECORDS_LISTED_MAX {
            self.renewed_here.pop_first();
        }
        self.renewed_here.extend(has_holder.then(|| name.clone()));
    }
}

pub(super) async fn list(leases: &Leases) -> Result<Vec<NamedRecord>, LeaseError> {
    collect(leases, RECORDS_LISTED_MAX, |record| record).await
}

/// A part of each of the election's first `most` records. Another election can have the same name and another Lease.
///
/// The request has no limit, because the objects of deleted records would count towards it.
async fn collect<T: Send>(leases: &Leases, most: usize, part: fn(NamedRecord) -> T) -> Result<Vec<T>, LeaseError> {
    let LeaseConfig { election, name: lease, .. } = &leases.config;
    let params = ListParams::default().labels(&format!("{ELECTION_LABEL}={},{NAME_LABEL}", election.name));
    let mut found = Vec::new();
    let mut visit = |object: &DynamicObject| {
        found.extend(record_in(object).filter(|(its, _)| its == lease).map(|(_, record)| part(record)));
        if found.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    leases.for_each(&params, &mut visit).await?;
    Ok(found)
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
