//! The Lease object that is the lock: the calls and the watch that the core requests.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use kube::api::{DynamicObject, ListParams, PostParams, WatchEvent, WatchParams};
use kube::{Api, Client, ResourceExt};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::{LeaseConfig, OPERATION, WATCH_SECONDS, object};
use crate::contract::LockReport;
use crate::election::{RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, Revision, Server, WatchId};
use crate::input::HumanDuration;
use crate::kubernetes::{ApiCode, ApiFault, ApiOperation, ClientCache, Clients};
use crate::record_lock::{RecordAccess, Reports};

/// Access to the Lease object.
pub(super) struct LeaseApi {
    config: LeaseConfig,
    client_cache: Mutex<ClientCache>,
    /// The object as the API server last sent it. A write replaces the whole object, and must keep the fields that this
    /// program does not know.
    last: std::sync::Mutex<Option<DynamicObject>>,
}

impl RecordAccess for LeaseApi {
    fn call<'a>(
        &'a self,
        call: RecordCall,
        most: Duration,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<RecordAnswer, RecordError>> {
        Box::pin(async move {
            let late =
                || ApiFault::new(OPERATION, ApiCode::Timeout, format!("no answer within {}", HumanDuration(most)));
            let result = timeout(most, self.send(call)).await.unwrap_or_else(|_| Err(late()));
            self.report(OPERATION, reports, result).await
        })
    }

    fn watch<'a>(
        &'a self,
        watch: WatchId,
        from: Revision,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<(), RecordError>> {
        Box::pin(async move {
            self.report(ApiOperation::LeaseWatch, reports, self.follow(watch, from, reports).await).await
        })
    }
}

impl LeaseApi {
    /// Connects to nothing before the first request.
    pub(super) fn new(config: &LeaseConfig) -> Self {
        let client_cache = Mutex::new(ClientCache::new(config.api_server.clone()));
        Self { config: config.clone(), client_cache, last: std::sync::Mutex::new(None) }
    }

    async fn send(&self, call: RecordCall) -> Result<RecordAnswer, ApiFault> {
        let api = self.api(|clients| clients.calls).await?;
        let of_api = |error: kube::Error| ApiFault::of(OPERATION, &error);
        let params = PostParams::default();
        match call {
            RecordCall::Read => {
                let kept = self.last().as_ref().map(ResourceExt::resource_version);
                // A list without a version is never older than the last write. It has the store's version even when the
                // object does not exist.
                let listed = api.list(&ListParams::default().fields(&self.config.selector())).await.map_err(of_api)?;
                let at = object::version(listed.metadata.resource_version.as_deref())?;
                // The list is newer than what was known before it, also if a restore has lowered the object's version.
                self.last().take_if(|last| Some(last.resource_version()) == kept);
                let record = listed.items.into_iter().next().map(|object| self.keep_newest(object)).transpose()?;
                Ok(RecordAnswer::Read { record, at, server: Server::ONLY })
            }
            RecordCall::Create(_) => {
                let created = api.create(&params, &object::blank(&self.config.name)).await.map_err(of_api);
                let created = created.map_err(|mut fault| {
                    // This call creates the object, so a 404 means that the namespace does not exist.
                    if fault.code == ApiCode::NotFound {
                        fault.code = ApiCode::Rejected;
                    }
                    fault
                })?;
                self.keep_newest(created).map(RecordAnswer::Written)
            }
            RecordCall::Write(write) => {
                let last = self.last().clone();
                let Some(object) = last.and_then(|last| object::with(last, &write)) else {
                    return Err(ApiFault::new(
                        OPERATION,
                        ApiCode::Conflict,
                        "the object has changed since it was read",
                    ));
                };
                let written = api.replace(&self.config.name, &params, &object).await.map_err(of_api)?;
                self.keep_newest(written).map(RecordAnswer::Written)
            }
        }
    }

    /// Reports every change until the API server ends the watch.
    async fn follow(&self, watch: WatchId, from: Revision, reports: &Reports) -> Result<(), ApiFault> {
        let api = self.api(|clients| clients.watches).await?;
        let params = WatchParams::default().fields(&self.config.selector()).timeout(WATCH_SECONDS);
        let of_api = |error: kube::Error| ApiFault::of(OPERATION, &error);
        let mut changes = Box::pin(api.watch(&params, &from.0.to_string()).await.map_err(of_api)?);
        while let Some(change) = changes.next().await {
            let event = match change.map_err(of_api)? {
                WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                    RecordEvent::Changed { watch, record: self.keep_newest(object)? }
                }
                WatchEvent::Deleted(object) => {
                    RecordEvent::Deleted { watch, at: object::version(object.metadata.resource_version.as_deref())? }
                }
                WatchEvent::Bookmark(_) => continue,
                // Usually the version is too old: the API server does not have the changes since then any more.
                WatchEvent::Error(status) => {
                    return Err(ApiFault::new(OPERATION, ApiCode::Other, status.message));
                }
            };
            reports.tell(event).await;
        }
        Ok(())
    }

    /// Keeps the object for the next write, if it is the newest.
    fn keep_newest(&self, object: DynamicObject) -> Result<crate::election::SharedRecord, ApiFault> {
        let read = object::read(&object)?;
        let mut last = self.last();
        let known = last.as_ref().and_then(|last| object::version(last.metadata.resource_version.as_deref()).ok());
        if known.is_none_or(|known| read.version >= known) {
            *last = Some(object);
        }
        Ok(read)
    }

    fn last(&self) -> std::sync::MutexGuard<'_, Option<DynamicObject>> {
        self.last.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    async fn api(&self, which: fn(Clients) -> Client) -> Result<Api<DynamicObject>, ApiFault> {
        let client = which(self.client_cache.lock().await.clients(OPERATION).await?);
        Ok(self.config.leases(client))
    }

    /// Reports the result for the log and the metrics. Translates a failure for the core.
    async fn report<T>(
        &self,
        operation: ApiOperation,
        reports: &Reports,
        result: Result<T, ApiFault>,
    ) -> Result<T, RecordError> {
        let mut fault = match result {
            Ok(answer) => {
                reports.send(LockReport::ApiServer(Ok(operation))).await;
                return Ok(answer);
            }
            Err(fault) => fault,
        };
        fault.operation = operation;
        self.client_cache.lock().await.drop_failed_clients(&fault);
        let kind = match fault.code {
            ApiCode::Conflict => RecordErrorKind::Conflict,
            ApiCode::NotFound => RecordErrorKind::NotFound,
            ApiCode::Throttled => RecordErrorKind::Throttled,
            ApiCode::Unauthorized | ApiCode::Forbidden | ApiCode::Rejected | ApiCode::Unusable => {
                RecordErrorKind::Refused
            }
            ApiCode::Timeout | ApiCode::Unavailable | ApiCode::Other => RecordErrorKind::Unknown,
        };
        let error = RecordError { kind, message: fault.message.as_str().into(), retry_after: fault.retry_after };
        if !matches!(kind, RecordErrorKind::Conflict | RecordErrorKind::NotFound) {
            reports.send(LockReport::ApiServer(Err(fault))).await;
        }
        Err(error)
    }
}
