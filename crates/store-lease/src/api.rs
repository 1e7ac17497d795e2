//! All requests for Leases. No read but one names a version, so they are not older than the last write.

use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bellwether_kubernetes_client::{
    ApiCode, ApiFault, AttemptTimeout, ClientCache, Clients, OwnObject, ServerClock, unless_missing,
};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;
use futures_util::stream::BoxStream;
use futures_util::{AsyncBufReadExt as _, StreamExt as _};
use kube::api::{
    DeleteParams, DynamicObject, ListParams, ObjectList, PostParams, Preconditions, WatchEvent, WatchParams,
};
use kube::{Api, Client, ResourceExt as _};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::error::{LeaseError, LeaseUser};
use super::items::Items;
use super::{LeaseConfig, OPERATION, lease_resource};

/// After how many seconds the API server ends a watch. The library allows less than five minutes.
pub(super) const WATCH_SECONDS: u32 = 290;
/// The longest `Retry-After` that is obeyed. Releases wait too, and others wait for those locks.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);
/// An API server that starts answers 403 for a moment, until it has read the roles.
const START_MAX: Duration = Duration::from_secs(5);
/// On a slow machine, or with many roles, that takes far longer. A missing right is then likelier, but nobody gives up yet.
const SLOW_START_MAX: Duration = Duration::from_secs(120);

/// One user's access to the Leases of the election's namespace. It has connections of its own, and makes none before the
/// first request. Requests run inside of [`call`](Self::call) or [`within`](Self::within).
#[derive(Clone)]
pub(super) struct Leases {
    pub(super) config: LeaseConfig,
    user: LeaseUser,
    spans_namespaces: bool,
    is_dry_run: bool,
    clients: Arc<Mutex<ClientCache>>,
    attempt_timeout: AttemptTimeout,
    server: Arc<ServerState>,
}

/// What earlier failures have shown about the API server. The instants are in nanoseconds.
#[derive(Default)]
struct ServerState {
    /// It wants no request before this instant.
    throttled_until: AtomicU64,
    /// Before this instant a 403 is no missing right. An outage makes it infinite, and the next 403 sets it.
    starting_until: AtomicU64,
    /// Before this instant a 403 is not final. It is set in the same way.
    final_from: AtomicU64,
}

impl ServerState {
    /// Learns from a failure, and says what it means.
    fn judge(&self, now: Instant, fault: ApiFault, user: LeaseUser, namespace: &str) -> LeaseError {
        let is_within = |until: &AtomicU64, time| {
            if fault.code.is_ambiguous() {
                until.store(u64::MAX, Ordering::Relaxed);
            } else if matches!(fault.code, ApiCode::Forbidden | ApiCode::NotFound) {
                until.fetch_min(now.after(time).nanos(), Ordering::Relaxed);
            }
            now.nanos() < until.load(Ordering::Relaxed)
        };
        let may_be_starting = is_within(&self.starting_until, START_MAX);
        let may_pass = is_within(&self.final_from, SLOW_START_MAX) && fault.code == ApiCode::Forbidden;
        let error = LeaseError::new(fault, user, namespace, may_be_starting);
        if may_pass { error.not_final() } else { error }
    }
}

/// What a deletion has done.
pub(super) enum Deletion {
    Done,
    /// The object stays until these finalizers are removed.
    Waits(Vec<String>),
    /// There is no object that meets the preconditions.
    Conflict,
}

/// What a watch reports.
pub(super) enum Change {
    Added(DynamicObject),
    Modified(DynamicObject),
    Deleted(DynamicObject),
}

impl fmt::Debug for Leases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leases").field("config", &self.config).field("user", &self.user).finish_non_exhaustive()
    }
}

impl Leases {
    pub(super) fn new(config: &LeaseConfig, user: LeaseUser) -> Self {
        let own = OwnObject::Lease { namespace: config.election.namespace.clone(), name: config.name.clone() };
        let clients = ClientCache::new(config.api_server.clone(), own);
        Self {
            config: config.clone(),
            user,
            spans_namespaces: false,
            is_dry_run: false,
            attempt_timeout: clients.attempt_timeout(),
            clients: Arc::new(Mutex::new(clients)),
            server: Arc::default(),
        }
    }

    /// Other connections for the same user. Both learn from each other's failures.
    pub(super) fn with_other_connections(&self) -> Self {
        Self { server: Arc::clone(&self.server), ..Self::new(&self.config, self.user) }
    }

    /// The same connections, for requests that need the rights of another user.
    pub(super) fn for_user(&self, user: LeaseUser) -> Self {
        Self { user, ..self.clone() }
    }

    /// The same connections, for lists of all namespaces.
    pub(super) fn of_all_namespaces(&self) -> Self {
        Self { spans_namespaces: true, ..self.clone() }
    }

    /// The same connections. The API server checks each creation and replacement, but stores none.
    pub(super) fn for_dry_runs(&self) -> Self {
        Self { is_dry_run: true, ..self.clone() }
    }

    /// Runs requests that the caller repeats after a failure. Each is given up when a second try overtakes it.
    pub(super) fn call<T, E: From<LeaseError>>(
        &self,
        attempt_timeout: Duration,
        requests: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        self.attempt_timeout.set(attempt_timeout);
        self.limit(response_limit(attempt_timeout), requests)
    }

    /// Runs requests that nobody repeats, so only the user's `limit` gives them up.
    pub(super) fn within<T, E: From<LeaseError>>(
        &self,
        limit: Duration,
        requests: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        self.attempt_timeout.set(limit);
        self.limit(limit, requests)
    }

    async fn limit<T, E: From<LeaseError>>(
        &self,
        limit: Duration,
        requests: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let ended = timeout(limit, requests).await;
        ended.unwrap_or_else(|_elapsed| {
            let is_resolving = self.clients.try_lock().is_ok_and(|clients| clients.is_resolving());
            let from = if is_resolving { " from the name server" } else { "" };
            let why = format!("no answer{from} within {}", HumanDuration(limit));
            Err(self.fail(ApiFault::new(OPERATION, ApiCode::Timeout, why)).into())
        })
    }

    /// Waits as long as the API server has asked, or fails after half of `limit`.
    /// Whatever keeps a right alive does not call this. The election has its own limit in the core.
    pub(super) async fn obey_retry_after(&self, limit: Duration) -> Result<(), LeaseError> {
        let pause = Instant::from_nanos(self.server.throttled_until.load(Ordering::Relaxed)).since(clock::now().boot);
        if pause > limit / 2 {
            sleep(limit / 2).await;
            return Err(self.fail(ApiFault::new(OPERATION, ApiCode::Throttled, "too many requests")));
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(())
    }

    pub(super) async fn get(&self, name: &str) -> Result<Option<DynamicObject>, LeaseError> {
        let read = self.api().await?.get(name).await.map_err(|error| ApiFault::of(OPERATION, &error));
        self.about(name, unless_missing(read).map_err(|fault| self.fail(fault))?)
    }

    pub(super) async fn list(&self, params: &ListParams) -> Result<ObjectList<DynamicObject>, LeaseError> {
        self.api().await?.list(params).await.map_err(|error| self.fail_with(&error))
    }

    /// Whether any object has these labels. The API server answers from its cache, so the last moment may be missing.
    pub(super) async fn has_any(&self, labels: &str) -> Result<bool, LeaseError> {
        let mut has_any = false;
        let mut visit = |_: &DynamicObject| {
            has_any = true;
            ControlFlow::Continue(())
        };
        self.for_each(&ListParams::default().labels(labels).match_any(), &mut visit).await?;
        Ok(has_any)
    }

    pub(super) async fn server_clock(&self) -> Result<ServerClock, LeaseError> {
        Ok(self.clients().await?.clock)
    }

    /// Lists only the Lease that is the lock. The answer has the store's version even if the object does not exist.
    pub(super) async fn list_lock(&self) -> Result<ObjectList<DynamicObject>, LeaseError> {
        self.list(&ListParams::default().fields(&self.config.selector())).await
    }

    /// Lists the metadata of objects with one request, and has only one of them in memory at a time.
    pub(super) async fn for_each(
        &self,
        params: &ListParams,
        visit: &mut (dyn FnMut(&DynamicObject) -> ControlFlow<()> + Send),
    ) -> Result<(), LeaseError> {
        let (client, fail) = (self.clients().await?.calls, |error| self.fail_with(&error));
        let request = kube::core::Request::new(self.api_of(client.clone()).resource_url()).list_metadata(params);
        let request = request.map_err(kube::Error::BuildRequest).map_err(fail)?;
        let mut body = Box::pin(client.request_stream(request).await.map_err(fail)?);
        let mut items = Items::default();
        loop {
            let bytes = body.fill_buf().await.map_err(kube::Error::ReadEvents).map_err(fail)?;
            let length = bytes.len();
            if length == 0 {
                let cut = || {
                    self.fail(ApiFault::new(OPERATION, ApiCode::Other, "the response is no complete list of Leases"))
                };
                return items.is_complete().then_some(()).ok_or_else(cut);
            }
            for item in bytes.iter().filter_map(|byte| items.push(*byte)) {
                let object = serde_json::from_str(&String::from_utf8_lossy(&item)).map_err(kube::Error::SerdeError);
                if visit(&object.map_err(fail)?).is_break() {
                    return Ok(());
                }
            }
            body.consume_unpin(length);
        }
    }

    /// `None`: the name is taken.
    pub(super) async fn create(&self, object: &DynamicObject) -> Result<Option<DynamicObject>, LeaseError> {
        match self.api().await?.create(&self.post_params(), object).await {
            // A ResourceQuota that many requests change at once also causes a 409, with another reason.
            Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => Ok(None),
            created => self.about(&object.name_any(), Some(created.map_err(|error| self.fail_with(&error))?)),
        }
    }

    /// `None`: the object has changed or gone.
    pub(super) async fn replace(&self, object: &DynamicObject) -> Result<Option<DynamicObject>, LeaseError> {
        self.replace_as(None, object).await
    }

    /// The same, under the name of another field manager than this program's default.
    pub(super) async fn replace_as(
        &self,
        manager: Option<&str>,
        object: &DynamicObject,
    ) -> Result<Option<DynamicObject>, LeaseError> {
        let params = PostParams { field_manager: manager.map(str::to_owned), ..self.post_params() };
        let name = object.name_any();
        self.about(&name, self.unless_changed(self.api().await?.replace(&name, &params, object).await)?)
    }

    pub(super) async fn delete(
        &self,
        name: &str,
        uid: &str,
        resource_version: Option<String>,
    ) -> Result<Deletion, LeaseError> {
        let preconditions = Some(Preconditions { uid: Some(uid.to_owned()), resource_version });
        let answer = self.api().await?.delete(name, &DeleteParams { preconditions, ..DeleteParams::default() }).await;
        let Some(answer) = self.unless_changed(answer)? else { return Ok(Deletion::Conflict) };
        let finalizers = self.about(name, answer.left())?.and_then(|object| object.metadata.finalizers);
        Ok(finalizers.filter(|all| !all.is_empty()).map_or(Deletion::Done, Deletion::Waits))
    }

    /// The changes after the version `from`, for [`WATCH_SECONDS`]. The caller ends the watch at the first error.
    pub(super) async fn watch(
        &self,
        params: WatchParams,
        from: &str,
    ) -> Result<BoxStream<'_, Result<Change, LeaseError>>, LeaseError> {
        let api = self.api_of(self.clients().await?.watches);
        let events = api.watch(&params.timeout(WATCH_SECONDS), from).await.map_err(|error| self.fail_with(&error))?;
        let change = move |event| match event {
            Ok(WatchEvent::Added(object)) => Some(Ok(Change::Added(object))),
            Ok(WatchEvent::Modified(object)) => Some(Ok(Change::Modified(object))),
            Ok(WatchEvent::Deleted(object)) => Some(Ok(Change::Deleted(object))),
            Ok(WatchEvent::Bookmark(_)) => None,
            // Usually the version is too old: the API server does not have the changes since then any more.
            Ok(WatchEvent::Error(status)) => {
                Some(Err(self.fail(ApiFault::new(OPERATION, ApiCode::Other, status.message))))
            }
            Err(error) => Some(Err(self.fail_with(&error))),
        };
        Ok(events.filter_map(move |event| std::future::ready(change(event))).boxed())
    }

    /// Learns from a failure, and says what it means.
    pub(super) fn fail(&self, fault: ApiFault) -> LeaseError {
        let (ServerState { throttled_until, .. }, now) = (&*self.server, clock::now().boot);
        if let Some(pause) = fault.retry_after.filter(|_| fault.code == ApiCode::Throttled) {
            throttled_until.fetch_max(now.after(pause.min(RETRY_AFTER_MAX)).nanos(), Ordering::Relaxed);
        }
        // The request's time may be over, so it does not wait. One that holds the lock is reading the clients' files.
        if let Ok(mut clients) = self.clients.try_lock() {
            clients.drop_failed_clients(&fault);
        }
        self.server.judge(now, fault, self.user, &self.config.election.namespace)
    }

    pub(super) fn fail_with(&self, error: &kube::Error) -> LeaseError {
        self.fail(ApiFault::of(OPERATION, error))
    }

    /// Only these two answers prove that a write has changed nothing, and never will.
    fn unless_changed<T>(&self, result: kube::Result<T>) -> Result<Option<T>, LeaseError> {
        match result.map_err(|error| ApiFault::of(OPERATION, &error)) {
            Err(fault) if fault.code == ApiCode::Conflict || fault.is_missing() => Ok(None),
            Err(ApiFault { code: ApiCode::NotFound, .. }) => Err(self.fail_with_foreign_response()),
            result => result.map(Some).map_err(|fault| self.fail(fault)),
        }
    }

    /// Any JSON object reads as an empty Lease, so only its name shows that the API server has sent it.
    fn about(&self, name: &str, object: Option<DynamicObject>) -> Result<Option<DynamicObject>, LeaseError> {
        match object {
            Some(object) if object.metadata.name.as_deref() != Some(name) => Err(self.fail_with_foreign_response()),
            object => Ok(object),
        }
    }

    fn fail_with_foreign_response(&self) -> LeaseError {
        let message =
            "the response does not name the requested Lease; check the API server's address, and any proxy before it";
        self.fail(ApiFault::new(OPERATION, ApiCode::Unavailable, message))
    }

    fn post_params(&self) -> PostParams {
        PostParams { dry_run: self.is_dry_run, ..PostParams::default() }
    }

    pub(super) async fn clients(&self) -> Result<Clients, LeaseError> {
        let clients = self.clients.lock().await.clients(OPERATION).await;
        clients.map_err(|fault| self.fail(fault))
    }

    async fn api(&self) -> Result<Api<DynamicObject>, LeaseError> {
        Ok(self.api_of(self.clients().await?.calls))
    }

    fn api_of(&self, client: Client) -> Api<DynamicObject> {
        if self.spans_namespaces {
            Api::all_with(client, &lease_resource())
        } else {
            Api::namespaced_with(client, &self.config.election.namespace, &lease_resource())
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_store::StoreError;

    use super::*;

    #[test]
    fn a_403_after_an_outage_is_not_final_while_a_slow_server_may_read_its_roles() {
        let (server, start) = (ServerState::default(), Instant::from_nanos(0));
        let fail = |seconds, code| {
            let (now, fault) = (start.after(Duration::from_secs(seconds)), ApiFault::new(OPERATION, code, "no"));
            StoreError::from(server.judge(now, fault, LeaseUser::Locks, "shop"))
        };
        assert!(matches!(fail(0, ApiCode::Forbidden), StoreError::Refused(_)));
        assert!(matches!(fail(1, ApiCode::Unavailable), StoreError::Unavailable(_)));
        for (seconds, words) in [(20, "may be starting"), (50, "rbac.locks")] {
            let error = fail(seconds, ApiCode::Forbidden);
            assert!(matches!(&error, StoreError::Unavailable(why) if why.contains(words)), "{error:?}");
        }
        assert!(matches!(fail(140, ApiCode::Forbidden), StoreError::Refused(_)));
    }
}
