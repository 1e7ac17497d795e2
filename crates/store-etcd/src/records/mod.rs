//! Records by name: one key for each, named after the lock key, without a lease.

mod layouts;

use bellwether_election::etcd::CallError;
use bellwether_jobs::JobName;
use bellwether_store::lock_key::LockKeyName;
use bellwether_store::{
    ConditionalWrite, NAMES_LISTED_MAX, NamedRecord, RECORDS_LISTED_MAX, Records, StoreCall, StoreError, WritePurpose,
};
use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Stored, Version};
use bellwether_types::response_time::response_limit;
use etcd_client::{Compare, CompareOp, GetOptions, KeyValue, Txn, TxnOp};

use self::layouts::{LayoutCheck, check_layout};
use super::cluster::Cluster;
use super::confirm::{ReadPath, confirm};
use super::error::{Failures, from_client_error, store_error};
use super::keys::header;
use super::one_store::{foreign_endpoint, grant_lease, two_stores};
use super::pool::{ATTEMPT_TIMEOUT, Endpoints, Pool, ReadPolicy, call_at};
use super::probe::check_version;
use super::session::Session;

pub(super) struct RecordKeys {
    /// `<lock key>/once/`, in a queue `<lock key>:once/`.
    prefix: String,
    lock: LockKeyName,
    pool: Pool,
}

impl std::fmt::Debug for RecordKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordKeys").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

impl Records for RecordKeys {
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>> {
        Box::pin(async move {
            // A stale record would hide a run from the process that has to renew or end it.
            let read = |session: Session| async move {
                let client = session.client().await?;
                let get = |path: ReadPath| {
                    let mut client = client.clone();
                    async move { path.get(&mut client, self.key(name).into_bytes(), GetOptions::new()).await }
                };
                confirm(&session, get).await
            };
            let (_, found) = self.call(read).await?;
            Ok(Lookup::on_only_server(found.kvs().first().map(stored)))
        })
    }

    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>> {
        Box::pin(self.call(move |session| list(session, &self.prefix)))
    }

    fn names(&self) -> StoreCall<'_, Vec<JobName>> {
        Box::pin(self.call(move |session| async move {
            let options = first_keys(NAMES_LISTED_MAX).with_keys_only();
            let found = session.client().await?.get(self.prefix.as_str(), Some(options)).await;
            let found = found.map_err(from_client_error)?;
            Ok(found.kvs().iter().filter_map(|kv| name_in(kv, &self.prefix)).collect())
        }))
    }

    fn replace<'a>(&'a self, name: &'a JobName, write: &'a ConditionalWrite) -> StoreCall<'a, Option<Version>> {
        Box::pin(async move {
            // A claim is written at the endpoint that was checked, even if another request changes the order meanwhile.
            let known = self.pool.endpoints().await?;
            let (key, last) = (self.key(name), write.unchanged.version.as_ref().map(|version| version.number));
            let mut conditions = if_unchanged(&key, last);
            if write.purpose == WritePurpose::ClaimOutsideElection {
                // The first claims of a name find no record in either layout, and only one of them may write one.
                conditions.extend(self.check_layout(&known, name, last).await?.filter(|_| last.is_none()));
            }
            if write.purpose != WritePurpose::Update && !Sabotage::NoStoreCheck.is_on() {
                self.check_one_store(&known).await?;
            }
            let written = self.change(&known, conditions, TxnOp::put(key, write.content.as_str(), None)).await?;
            // The check costs a request, and a start that is skipped relies on no read.
            if written.is_some() && write.purpose == WritePurpose::ClaimOutsideElection {
                Box::pin(check_version(known.in_use())).await;
            }
            Ok(written)
        })
    }

    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool> {
        Box::pin(async move {
            let (known, key) = (self.pool.endpoints().await?, self.key(name));
            let conditions = if_unchanged(&key, Some(version.number));
            Ok(self.change(&known, conditions, TxnOp::delete(key, None)).await?.is_some())
        })
    }
}

impl RecordKeys {
    /// Makes no connection before the first call.
    pub(super) fn new(lock: &LockKeyName, cluster: &Cluster) -> Self {
        Self { prefix: lock.jobs_prefix(), lock: lock.clone(), pool: Pool::new(cluster) }
    }

    /// It is sent only once: if the answer is lost, the caller must read the record to learn the result.
    async fn change(
        &self,
        known: &Endpoints,
        conditions: Vec<Compare>,
        change: TxnOp,
    ) -> Result<Option<Version>, StoreError> {
        let txn = &Txn::new().when(conditions).and_then([change]);
        let done = call_at(known.in_use(), |mut client| async move { client.txn(txn.clone()).await }).await;
        let done = self.check_result(known, done).await?;
        let at = header(done.header()).map_err(|error| store_error(&error, &self.prefix))?.revision;
        Ok(done.succeeded().then(|| Version::numbered(at)))
    }

    async fn check_one_store(&self, known: &Endpoints) -> Result<(), StoreError> {
        if known.all.len() == 1 {
            return Ok(());
        }
        known.prepare();
        let found = async { foreign_endpoint(known, grant_lease(known.in_use()).await?).await }.await;
        let Some(foreign) = self.check_result(known, found).await? else { return Ok(()) };
        Err(StoreError::Refused(two_stores(known, foreign, "the job would run once in each")))
    }

    /// Returns the condition that the name's record in the other layout is unchanged.
    async fn check_layout(
        &self,
        known: &Endpoints,
        name: &JobName,
        last: Option<Revision>,
    ) -> Result<Option<Compare>, StoreError> {
        match self.check_result(known, Box::pin(check_layout(known.in_use(), &self.lock, name, last)).await).await? {
            LayoutCheck::Passed(unchanged) => Ok(unchanged),
            LayoutCheck::Failed(why) => Err(StoreError::OtherLock(why)),
        }
    }

    fn key(&self, name: &JobName) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Makes a call that changes nothing.
    async fn call<T, Answer>(&self, call: impl Fn(Session) -> Answer) -> Result<T, StoreError>
    where
        Answer: Future<Output = Result<T, CallError>>,
    {
        // The first call of a process also connects and logs in.
        let policy = ReadPolicy::within(response_limit(ATTEMPT_TIMEOUT) * 2);
        let result = self.pool.read(&self.pool.endpoints().await?, policy, call).await;
        result.map_err(|failures| failures.about(&self.prefix))
    }

    /// After a failure, the next call goes to the next endpoint.
    async fn check_result<T>(&self, known: &Endpoints, result: Result<T, CallError>) -> Result<T, StoreError> {
        if let Err(error) = &result {
            self.pool.handle_failure(known, error).await;
        }
        result.map_err(|error| Failures::at(known.in_use().url(), error).about(&self.prefix))
    }
}

pub(super) async fn list(session: Session, prefix: &str) -> Result<Vec<NamedRecord>, CallError> {
    let mut client = session.client().await?;
    let found = client.get(prefix, Some(first_keys(RECORDS_LISTED_MAX))).await.map_err(from_client_error)?;
    Ok(found.kvs().iter().filter_map(|kv| Some((name_in(kv, prefix)?, stored(kv)))).collect())
}

fn first_keys(most: usize) -> GetOptions {
    GetOptions::new().with_prefix().with_limit(i64::try_from(most).unwrap_or(i64::MAX))
}

fn name_in(kv: &KeyValue, prefix: &str) -> Option<JobName> {
    JobName::parse(kv.key_str().ok()?.strip_prefix(prefix)?).ok()
}

fn stored(kv: &KeyValue) -> Stored<Vec<u8>> {
    Stored { version: Version::numbered(Revision(kv.mod_revision())), content: kv.value().to_vec() }
}

/// The condition that the record still has this version, or still does not exist: then its revision is 0.
fn if_unchanged(key: &str, last: Option<Revision>) -> Vec<Compare> {
    if Sabotage::NoRunCompare.is_on() {
        return Vec::new();
    }
    vec![Compare::mod_revision(key, CompareOp::Equal, last.map_or(0, |last| last.0))]
}
