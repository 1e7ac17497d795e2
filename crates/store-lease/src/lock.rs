//! The Lease object that is the lock: the calls and the watch that the core requests.

use std::future::pending;
use std::time::Duration;

use bellwether_election::{RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, SharedRecord};
use bellwether_kubernetes_client::ApiOperation;
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_store::LockReport;
use bellwether_store::record_lock::{RecordAccess, Reports};
use bellwether_types::ids::{Revision, Server, WatchId};
use bellwether_types::response_time::ResponseTime;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use kube::ResourceExt;
use kube::api::{DynamicObject, ObjectList, WatchParams};
use tokio::time::sleep;

use super::api::{Change, Leases};
use super::error::{LeaseError, LeaseUser};
use super::{LeaseConfig, OPERATION, object};

/// Access to the Lease object.
pub(super) struct ElectionLease {
    leases: Leases,
    /// The object as the API server last sent it. A write replaces the whole object, and must keep the fields that this
    /// program does not know.
    last: Mutex<Option<DynamicObject>>,
    /// How long the last read took to show the object. An API server that is slow for all requests gets no extra GETs.
    read_time: Mutex<ResponseTime>,
}

/// How long a LIST waits alone. A healthy watch cache catches up within 100 ms.
const FETCH_DELAY: Duration = Duration::from_millis(250);
/// The pause between two GETs beside one LIST, as between the reads of a standby without a watch.
const FETCH_INTERVAL: Duration = Duration::from_secs(1);

impl RecordAccess for ElectionLease {
    fn call<'a>(
        &'a self,
        call: RecordCall,
        attempt_timeout: Duration,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<RecordAnswer, RecordError>> {
        Box::pin(async move {
            let Some(result) = self.leases.call(attempt_timeout, self.send(call, reports)).await.transpose() else {
                return Err(RecordError::new(RecordErrorKind::Conflict, "the object has changed since it was read"));
            };
            report(OPERATION, reports, result).await
        })
    }

    fn watch<'a>(
        &'a self,
        watch: WatchId,
        from: Revision,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<(), RecordError>> {
        Box::pin(
            async move { report(ApiOperation::LeaseWatch, reports, self.follow(watch, from, reports).await).await },
        )
    }
}

impl ElectionLease {
    /// Connects to nothing before the first request.
    pub(super) fn new(config: &LeaseConfig) -> Self {
        Self { leases: Leases::new(config, LeaseUser::Election), last: Mutex::new(None), read_time: Mutex::default() }
    }

    /// `None`: the condition of a write did not hold.
    async fn send(&self, call: RecordCall, reports: &Reports) -> Result<Option<RecordAnswer>, LeaseError> {
        let written = match call {
            RecordCall::Read => return self.read(reports).await.map(Some),
            RecordCall::Create(_) => self.leases.create(&object::blank(&self.leases.config.name)).await?,
            RecordCall::Write(write) => {
                let last = self.last.lock().clone();
                let keeps_spec =
                    last.as_ref().is_some_and(|last| object::read(last).is_ok_and(|it| it.spec == write.spec));
                let Some(object) = last.and_then(|last| object::with(last, &write)) else { return Ok(None) };
                self.leases.replace_as(keeps_spec.then_some(object::STANDBY_MANAGER), &object).await?
            }
        };
        written.map(|object| self.keep_newest(object).map(RecordAnswer::Written)).transpose()
    }

    async fn read(&self, reports: &Reports) -> Result<RecordAnswer, LeaseError> {
        let kept = self.last.lock().as_ref().map(ResourceExt::resource_version);
        let listed = self.list_and_fetch(reports).await?;
        let at = self.version(listed.metadata.resource_version.as_deref())?;
        // The list is newer than what was known before it, also if a restore has lowered the object's version.
        self.last.lock().take_if(|last| Some(last.resource_version()) == kept);
        let record = listed.items.into_iter().next().map(|object| self.keep_newest(object)).transpose()?;
        Ok(RecordAnswer::Read { record, at, server: Server::ONLY })
    }

    /// A LIST waits 3 s for a watch cache that lags, and a GET does not. So GETs show the object meanwhile.
    async fn list_and_fetch(&self, reports: &Reports) -> Result<ObjectList<DynamicObject>, LeaseError> {
        let (began, mut fetch_time) = (clock::now().boot, None);
        let delay = self.read_time.lock().expected_max().max(FETCH_DELAY);
        let fetches = async {
            sleep(delay).await;
            loop {
                let sent = clock::now().boot;
                // The LIST reports failures, and only it can say at which version the object is missing.
                let Ok(found) = self.leases.get(&self.leases.config.name).await else { break };
                fetch_time = Some(clock::now().boot.since(sent));
                let Some(Ok(record)) = found.map(|object| self.keep_newest(object)) else { break };
                reports.tell_fetched(record).await;
                sleep(FETCH_INTERVAL).await;
            }
            pending().await
        };
        let listed = tokio::select! {
            biased;
            listed = self.leases.list_lock() => listed,
            never = fetches => never,
        };
        let list_time = listed.is_ok().then(|| clock::now().boot.since(began));
        self.read_time.lock().note(fetch_time.or(list_time).unwrap_or_default());
        listed
    }

    /// Reports every change until the API server ends the watch.
    async fn follow(&self, watch: WatchId, from: Revision, reports: &Reports) -> Result<(), LeaseError> {
        let params = WatchParams::default().fields(&self.leases.config.selector());
        let mut changes = self.leases.watch(params, &from.0.to_string()).await?;
        while let Some(change) = changes.next().await {
            let event = match change? {
                Change::Added(object) | Change::Modified(object) => {
                    RecordEvent::Changed { watch, record: self.keep_newest(object)? }
                }
                Change::Deleted(object) => {
                    RecordEvent::Deleted { watch, at: self.version(object.metadata.resource_version.as_deref())? }
                }
            };
            reports.tell(event).await;
        }
        Ok(())
    }

    /// Keeps the object for the next write, if it is the newest.
    fn keep_newest(&self, object: DynamicObject) -> Result<SharedRecord, LeaseError> {
        let read = object::read(&object).map_err(|fault| self.leases.fail(fault))?;
        let mut last = self.last.lock();
        let known = last.as_ref().and_then(|last| object::version(last.metadata.resource_version.as_deref()).ok());
        if known.is_none_or(|known| read.version >= known) {
            *last = Some(object);
        }
        Ok(read)
    }

    fn version(&self, text: Option<&str>) -> Result<Revision, LeaseError> {
        object::version(text).map_err(|fault| self.leases.fail(fault))
    }
}

/// Reports the result for the log and the metrics, and translates a failure for the core.
async fn report<T>(
    operation: ApiOperation,
    reports: &Reports,
    result: Result<T, LeaseError>,
) -> Result<T, RecordError> {
    let (reported, result) = match result {
        Ok(answer) => (Ok(operation), Ok(answer)),
        Err(mut error) => {
            error.fault.operation = operation;
            let for_core = RecordError::from(&error);
            (Err(error.fault), Err(for_core))
        }
    };
    reports.send(LockReport::ApiServer(reported)).await;
    result
}
