//! Records by name: one key for each, named after the lock key, without a lease.

mod call;
mod layouts;
mod stores;

use std::sync::Arc;

use etcd_client::{Client, Compare, CompareOp, GetOptions, KeyValue, Txn, TxnOp, WatchOptions};
use futures_util::StreamExt as _;
use tokio::sync::Mutex;

use self::call::call_at;
use self::layouts::{LayoutCheck, check_layout};
use self::stores::foreign_endpoint;
use super::EtcdConfig;
use super::credentials::Credentials;
use super::endpoint::{CONNECT_TIMEOUT_MAX, Endpoint, Session};
use super::error::{call_error, from_client_error};
use super::keys::header;
use super::watch::next_response;
use crate::contract::{
    Changes, NamedRecord, RECORDS_LISTED_MAX, RecordWrite, Records, StoreCall, StoreError, WritePurpose,
};
use crate::election::{CallError, CallErrorKind, Revision};
use crate::lock_key::LockKeyName;
use crate::once::JobName;
use crate::protections::Protection;
use crate::records::{Lookup, Stored, Version};

pub(super) struct RecordKeys {
    config: EtcdConfig,
    /// `<lock key>/once/`, in a queue `<lock key>:once/`.
    prefix: String,
    lock: LockKeyName,
    endpoints: Mutex<Option<Endpoints>>,
}

/// The endpoints, with the credentials from when they were created. The one that answered last is the first.
#[derive(Clone)]
struct Endpoints(Vec<Arc<Endpoint>>);

impl std::fmt::Debug for RecordKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordKeys").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

impl Records for RecordKeys {
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>> {
        Box::pin(async move {
            let found = self.call(|mut client| async move { client.get(self.key(name), None).await }).await?;
            Ok(Lookup::on_only_server(found.kvs().first().map(stored)))
        })
    }

    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>> {
        Box::pin(self.call(|client| list(client, &self.prefix)))
    }

    fn replace<'a>(&'a self, name: &'a JobName, write: &'a RecordWrite) -> StoreCall<'a, Option<Version>> {
        Box::pin(async move {
            // A claim is written at the endpoint that was checked, even if another request changes the order meanwhile.
            let known = self.endpoints().await?;
            let (key, last) = (self.key(name), write.unchanged.version.as_ref().map(|version| version.number));
            let mut conditions = if_unchanged(&key, last);
            if write.purpose == WritePurpose::ClaimOutsideElection {
                // The first claims of a name find no record in either layout, and only one of them may write one.
                conditions.extend(self.check_layout(&known, name, last).await?.filter(|_| last.is_none()));
            }
            if write.purpose != WritePurpose::Update && !Protection::NoStoreCheck.is_off() {
                self.check_one_store(&known).await?;
            }
            self.change(&known, conditions, TxnOp::put(key, write.content.as_str(), None)).await
        })
    }

    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool> {
        Box::pin(async move {
            let (known, key) = (self.endpoints().await?, self.key(name));
            let conditions = if_unchanged(&key, Some(version.number));
            Ok(self.change(&known, conditions, TxnOp::delete(key, None)).await?.is_some())
        })
    }

    fn watch<'a>(&'a self, prefix: &'a str) -> StoreCall<'a, Changes<'a>> {
        Box::pin(async move {
            let (known, keys) = (self.endpoints().await?, &format!("{}{prefix}", self.prefix));
            let open = |session: Session| async move {
                let (mut client, options) = (session.client().await?, WatchOptions::new().with_prefix());
                let mut stream =
                    client.watch(keys.as_str(), Some(options)).await.map_err(|it| from_client_error(&it))?;
                // The first response says that the watch exists.
                next_response(&mut stream).await.map(|_created| stream)
            };
            let stream = self.check_result(&known, known.0[0].call(call::CALL_TIMEOUT, open).await).await?;
            let next = move |mut stream| async move {
                let _change = next_response(&mut stream).await.map_err(|error| store_error(&error, &self.prefix))?;
                Ok(Some(((), stream)))
            };
            Ok(futures_util::stream::try_unfold(stream, next).boxed())
        })
    }
}

impl RecordKeys {
    /// Makes no connection before the first call.
    pub(super) fn new(lock: &LockKeyName, config: &EtcdConfig) -> Self {
        Self { config: config.clone(), prefix: lock.jobs_prefix(), lock: lock.clone(), endpoints: Mutex::new(None) }
    }

    /// It is sent only once: if the answer is lost, the caller must read the record to learn the result.
    async fn change(
        &self,
        known: &Endpoints,
        conditions: Vec<Compare>,
        change: TxnOp,
    ) -> Result<Option<Version>, StoreError> {
        let txn = &Txn::new().when(conditions).and_then([change]);
        let done = self.call_once(known, |mut client| async move { client.txn(txn.clone()).await }).await?;
        let at = header(done.header()).map_err(|error| store_error(&error, &self.prefix))?.revision;
        Ok(done.succeeded().then(|| Version::numbered(at)))
    }

    async fn check_one_store(&self, known: &Endpoints) -> Result<(), StoreError> {
        let found = foreign_endpoint(&known.0, &self.prefix).await;
        let Some(foreign) = self.check_result(known, found).await? else { return Ok(()) };
        Err(StoreError::Refused(format!(
            "--etcd-endpoints names more than one etcd cluster: {} and {} do not share their keys, so the job would \
             run once in each; name the members of one cluster, on every machine",
            known.0[0].url(),
            foreign.url()
        )))
    }

    /// Returns the condition that the name's record in the other layout is unchanged.
    async fn check_layout(
        &self,
        known: &Endpoints,
        name: &JobName,
        last: Option<Revision>,
    ) -> Result<Option<Compare>, StoreError> {
        match self.check_result(known, Box::pin(check_layout(&known.0[0], &self.lock, name, last)).await).await? {
            LayoutCheck::Passed(unchanged) => Ok(unchanged),
            LayoutCheck::Failed(why) => Err(StoreError::OtherLock(why)),
        }
    }

    fn key(&self, name: &JobName) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Makes a call that changes nothing, to one endpoint after another until one answers.
    async fn call<T, Answer>(&self, call: impl Fn(Client) -> Answer) -> Result<T, StoreError>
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
        Err(last.expect("there was an attempt"))
    }

    /// Makes a call to the endpoint that answered last. If it fails, the next call goes to the next endpoint.
    async fn call_once<T, Answer>(&self, known: &Endpoints, call: impl Fn(Client) -> Answer) -> Result<T, StoreError>
    where
        Answer: Future<Output = Result<T, etcd_client::Error>>,
    {
        self.check_result(known, call_at(&known.0[0], call).await).await
    }

    async fn check_result<T>(&self, known: &Endpoints, result: Result<T, CallError>) -> Result<T, StoreError> {
        if let Err(error) = &result {
            self.handle_failure(known, error).await;
        }
        result.map_err(|error| store_error(&error, &self.prefix))
    }

    async fn endpoints(&self) -> Result<Endpoints, StoreError> {
        let mut endpoints = self.endpoints.lock().await;
        Ok(match &*endpoints {
            Some(known) => known.clone(),
            None => endpoints.insert(Endpoints(self.connect().await?)).clone(),
        })
    }

    /// Reads the files on another thread, because reading a file can hang.
    async fn connect(&self) -> Result<Vec<Arc<Endpoint>>, StoreError> {
        let config = self.config.clone();
        let made = tokio::task::spawn_blocking(move || {
            Endpoint::all(&config, &Credentials::read(&config)?, CONNECT_TIMEOUT_MAX, None)
        });
        let made = made.await.map_err(|error| StoreError::Bug(error.to_string()))??;
        if made.is_empty() {
            return Err(store_error(&call_error(CallErrorKind::Other, "there is no endpoint"), &self.prefix));
        }
        Ok(made)
    }

    /// Moves the endpoint that failed to the end of the list. If outdated files may be the cause, the next call creates
    /// all endpoints again from the current files.
    async fn handle_failure(&self, failed: &Endpoints, error: &CallError) {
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
                if let Some(Endpoints(all)) = &mut *endpoints {
                    all.rotate_left(1);
                }
            }
        }
    }
}

pub(super) async fn list(mut client: Client, prefix: &str) -> Result<Vec<NamedRecord>, etcd_client::Error> {
    let options = GetOptions::new().with_prefix().with_limit(i64::try_from(RECORDS_LISTED_MAX).unwrap_or(i64::MAX));
    let named = |kv: &KeyValue| Some((JobName::parse(kv.key_str().ok()?.strip_prefix(prefix)?).ok()?, stored(kv)));
    Ok(client.get(prefix, Some(options)).await?.kvs().iter().filter_map(named).collect())
}

fn stored(kv: &KeyValue) -> Stored<Vec<u8>> {
    Stored { version: Version::numbered(Revision(kv.mod_revision())), content: kv.value().to_vec() }
}

/// The error of a call about the keys that begin with `prefix`.
pub(super) fn store_error(CallError { kind, message }: &CallError, prefix: &str) -> StoreError {
    if *kind == CallErrorKind::PermissionDenied {
        return StoreError::Refused(format!(
            "etcd refuses: {message}; the user of --etcd-user needs to read and write keys that begin with {prefix}"
        ));
    }
    StoreError::Unavailable(format!("etcd: {message}"))
}

/// The condition that the record still has this version, or still does not exist: then its revision is 0.
fn if_unchanged(key: &str, last: Option<Revision>) -> Vec<Compare> {
    if Protection::NoRunCompare.is_off() {
        return Vec::new();
    }
    vec![Compare::mod_revision(key, CompareOp::Equal, last.map_or(0, |last| last.0))]
}
