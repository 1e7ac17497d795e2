//! The etcd adapter of the leader lock. It turns the core's effects into calls, keep-alive streams and watches, and
//! their results into events. It decides nothing, and runs each effect once, on the endpoint that the effect names.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use bellwether_election::etcd::{
    CallError, CallErrorKind, EtcdEffect, EtcdEvent, Finding, Request, TermEndQuery, WatchTarget,
};
use bellwether_election::{Effect, Event, PublicState, View};
use bellwether_store::lock_key::LockKeyName;
use bellwether_store::{LockAdapter, LockReport, StoreCall, StoreError};
use bellwether_types::ids::{EndpointId, Identity, LeaseId, Revision, StreamId, WatchId};
use bellwether_types::timings::Timings;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::task::{AbortHandle, JoinError, JoinSet};

use super::cluster::Cluster;
use super::credentials::{Credentials, FILES_CHECK_INTERVAL};
use super::endpoint::Endpoint;
use super::error::{EtcdError, call_error};
use super::keep_alive::KeepAliveRequest;
use super::keys::ElectionKeys;
use super::task_report::{TaskReport, report};
use super::{EtcdConfig, calls, credentials, keep_alive, term_end_query, watch};

/// The limit for concurrent requests, and separately for streams and for watches. The core has a handful of each, plus
/// up to eight overdue ones for each of those. More would be a bug, which must not cause an outage of etcd.
const CONCURRENT_MAX: usize = 256;

/// How many reports may wait for the driver before the reporting tasks block. The driver is faster than etcd can send.
const REPORTS_MAX: usize = 256;

/// How often the permission that a deputy needs is checked, in keep-alives (a few minutes with the default timings).
/// The etcd user's role can change at any time, and a standby writes nothing that would reveal the change.
const KEEP_ALIVES_PER_PERMISSION_CHECK: u32 = 30;

/// The adapter that executes one candidate's effects on etcd and reports the results as events.
pub struct Etcd {
    cluster: Cluster,
    keys: Arc<ElectionKeys>,
    timings: Timings,
    credentials: Credentials,
    endpoints: Vec<Arc<Endpoint>>,
    /// The tasks of this adapter, so that a panic is noticed and no task outlives the adapter.
    tasks: JoinSet<()>,
    /// The reads that find out why a term ended. The core starts one for the current lease and one per recent term.
    term_end_queries: JoinSet<Finding>,
    requests_in_flight: usize,
    streams: HashMap<StreamId, StreamHandle>,
    watches: HashMap<WatchId, AbortHandle>,
    reports: mpsc::Sender<TaskReport>,
    inbox: mpsc::Receiver<TaskReport>,
    /// Events that did not come from a task, such as an exceeded limit. They are returned before the tasks' reports.
    ready: VecDeque<EtcdEvent>,
    /// The number of keep-alives until the next check of the deputy's permission. `None` if no further check is needed.
    permission_check_in: Option<u32>,
}

struct StreamHandle {
    sends: mpsc::Sender<KeepAliveRequest>,
    task: AbortHandle,
}

impl Etcd {
    /// Reads the certificates and the password, but does not connect yet. Needs a Tokio runtime.
    ///
    /// # Errors
    /// If a file cannot be read or has the wrong content, or if an endpoint is not a URL.
    pub fn new(
        config: &EtcdConfig,
        lock_key: &LockKeyName,
        identity: &Identity,
        timings: &Timings,
    ) -> Result<Self, EtcdError> {
        Self::in_cluster(Cluster::new(config.clone()), lock_key, identity, timings)
    }

    pub(super) fn in_cluster(
        cluster: Cluster,
        lock_key: &LockKeyName,
        identity: &Identity,
        timings: &Timings,
    ) -> Result<Self, EtcdError> {
        let config = &cluster.config;
        let credentials = Credentials::read(config)?;
        let (reports, inbox) = mpsc::channel(REPORTS_MAX);
        let endpoints = cluster.endpoints_for_election(&credentials, timings.lease_ttl(), &reports)?;
        let mut tasks = JoinSet::new();
        if credentials::uses_files(config) {
            tasks.spawn(watch_files(config.clone(), credentials.clone(), reports.clone()));
        }
        Ok(Self {
            cluster,
            keys: Arc::new(ElectionKeys::new(lock_key, identity)),
            timings: *timings,
            credentials,
            endpoints,
            tasks,
            term_end_queries: JoinSet::new(),
            requests_in_flight: 0,
            streams: HashMap::new(),
            watches: HashMap::new(),
            reports,
            inbox,
            ready: VecDeque::new(),
            permission_check_in: timings.asks_for_deputy().then_some(0),
        })
    }

    /// Carries out an effect of the core.
    pub fn execute(&mut self, effect: EtcdEffect) {
        match effect {
            EtcdEffect::Request(request) => self.request(request),
            EtcdEffect::KeepAlive { stream, endpoint, lease } => self.keep_alive(stream, endpoint, lease),
            EtcdEffect::CloseStream(stream) => self.close_stream(stream),
            EtcdEffect::Redial(endpoint) => self.endpoint(endpoint).drop_connection(),
            EtcdEffect::Watch { watch, endpoint, target, from } => self.watch(watch, endpoint, target, from),
            EtcdEffect::Unwatch(watch) => self.unwatch(watch),
        }
    }

    /// Makes the call in a task of its own, which reports one `EtcdEvent::Responded`.
    pub fn request(&mut self, request: Request) {
        if self.requests_in_flight >= CONCURRENT_MAX {
            self.ready.push_back(EtcdEvent::Responded { id: request.id, result: Err(limit_error("requests")) });
            return;
        }
        self.requests_in_flight += 1;
        let (endpoint, keys, reports) = (self.endpoint(request.endpoint), self.keys.clone(), self.reports.clone());
        self.tasks.spawn(async move {
            let result = calls::execute(&endpoint, &keys, &request).await;
            report(&reports, EtcdEvent::Responded { id: request.id, result }).await;
        });
    }

    /// Sends one keep-alive for `lease`, opening the stream first if it is not open.
    pub fn keep_alive(&mut self, stream: StreamId, endpoint: EndpointId, lease: LeaseId) {
        if !self.streams.contains_key(&stream) && !self.open_stream(stream, endpoint) {
            return;
        }
        self.check_permission_if_due(endpoint);
        let Some(open) = self.streams.get(&stream) else { return };
        match open.sends.try_send(KeepAliveRequest::of(lease)) {
            // If the stream has ended, its task reports the end.
            Ok(()) | Err(TrySendError::Closed(_)) => {}
            Err(TrySendError::Full(_)) => {
                self.close_stream(stream);
                self.ready.push_back(EtcdEvent::StreamEnded { stream, error: limit_error("keep-alives") });
            }
        }
    }

    /// Checks whether this process, as a deputy, could release a silent leader's lock. Every process checks once,
    /// because a proxy may log in for it. Only a process with a password or a client certificate repeats the check.
    fn check_permission_if_due(&mut self, endpoint: EndpointId) {
        let Some(left) = self.permission_check_in else { return };
        self.permission_check_in = left.checked_sub(1);
        if left == 0 {
            let EtcdConfig { auth, tls, .. } = &self.cluster.config;
            let has_login = auth.is_some() || tls.as_ref().is_some_and(|tls| tls.client.is_some());
            self.permission_check_in = has_login.then_some(KEEP_ALIVES_PER_PERMISSION_CHECK);
            let (endpoint, keys) = (self.endpoint(endpoint), self.keys.clone());
            self.tasks.spawn(async move { calls::check_release_permission(&endpoint, &keys).await });
        }
    }

    fn open_stream(&mut self, stream: StreamId, endpoint: EndpointId) -> bool {
        if self.streams.len() >= CONCURRENT_MAX {
            self.ready.push_back(EtcdEvent::StreamEnded { stream, error: limit_error("keep-alive streams") });
            return false;
        }
        let (sends, to_send) = mpsc::channel(keep_alive::QUEUED_MAX);
        let (endpoint, attempt_timeout) = (self.endpoint(endpoint), self.timings.attempt_timeout());
        let channels = keep_alive::StreamChannels { sends: to_send, reports: self.reports.clone() };
        let task = self.tasks.spawn(async move { keep_alive::run(&endpoint, attempt_timeout, stream, channels).await });
        self.streams.insert(stream, StreamHandle { sends, task });
        true
    }

    /// Closes a keep-alive stream. No further event is reported for the stream.
    pub fn close_stream(&mut self, stream: StreamId) {
        if let Some(open) = self.streams.remove(&stream) {
            open.task.abort();
        }
    }

    /// Watches one key, or all candidate keys, and reports the changes until the watch ends.
    pub fn watch(&mut self, watch: WatchId, endpoint: EndpointId, target: WatchTarget, from: Revision) {
        if self.watches.len() >= CONCURRENT_MAX {
            self.ready.push_back(EtcdEvent::WatchEnded { watch, error: limit_error("watches") });
            return;
        }
        let (endpoint, keys) = (self.endpoint(endpoint), self.keys.clone());
        let it = watch::WatchTask { id: watch, target, from, reports: self.reports.clone() };
        let attempt_timeout = self.timings.attempt_timeout();
        let task = self.tasks.spawn(async move { watch::run(&endpoint, attempt_timeout, &keys, it).await });
        self.watches.insert(watch, task);
    }

    /// Cancels a watch. No further event is reported for the watch.
    pub fn unwatch(&mut self, watch: WatchId) {
        if let Some(task) = self.watches.remove(&watch) {
            task.abort();
        }
    }

    /// Waits for the next event, and discards the results of queries about the end of a term. Cancel-safe.
    ///
    /// # Errors
    /// If one of the adapter's tasks has panicked. This is a bug that must end the process.
    pub async fn next_event(&mut self) -> Result<EtcdEvent, EtcdError> {
        loop {
            if let Event::Etcd(event) = self.next_event_or_finding().await? {
                return Ok(event);
            }
        }
    }

    async fn next_event_or_finding(&mut self) -> Result<Event, EtcdError> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Ok(Event::Etcd(event));
            }
            tokio::select! {
                Some(ended) = self.tasks.join_next() => task_ended(ended)?,
                Some(found) = self.term_end_queries.join_next() => return found.map(Event::Finding).map_err(EtcdError::TaskDied),
                Some(report) = self.inbox.recv() => {
                    if let Some(event) = self.event_of(report) {
                        return Ok(Event::Etcd(event));
                    }
                }
            }
        }
    }

    /// Turns a task's report into an event. `None` if its stream or watch was closed, or no credentials were replaced.
    fn event_of(&mut self, report: TaskReport) -> Option<EtcdEvent> {
        let event = match report {
            TaskReport::Event(event) => event,
            TaskReport::FilesRead(read) => return self.on_files_read(read),
        };
        let wanted = match &event {
            EtcdEvent::Responded { .. } => {
                self.requests_in_flight = self.requests_in_flight.saturating_sub(1);
                true
            }
            EtcdEvent::KeepAliveResponded { stream, .. } => self.streams.contains_key(stream),
            EtcdEvent::StreamEnded { stream, .. } => self.streams.remove(stream).is_some(),
            EtcdEvent::WatchCreated { watch, .. } | EtcdEvent::WatchChanged { watch, .. } => {
                self.watches.contains_key(watch)
            }
            EtcdEvent::WatchEnded { watch, .. } => self.watches.remove(watch).is_some(),
            EtcdEvent::CredentialsRenewed | EtcdEvent::Connected(_) => true,
        };
        wanted.then_some(event)
    }

    fn on_files_read(&mut self, read: Result<Credentials, EtcdError>) -> Option<EtcdEvent> {
        if read.as_ref().is_ok_and(|read| *read == self.credentials) {
            return None;
        }
        match read.and_then(|credentials| self.use_credentials(credentials)) {
            Ok(()) => Some(EtcdEvent::CredentialsRenewed),
            Err(error) => {
                tracing::warn!("the changed etcd credentials cannot be used; the old ones stay in use: {error}");
                None
            }
        }
    }

    fn use_credentials(&mut self, credentials: Credentials) -> Result<(), EtcdError> {
        self.endpoints = self.cluster.endpoints_for_election(&credentials, self.timings.lease_ttl(), &self.reports)?;
        if let Some(login) = &self.cluster.login {
            login.forget();
        }
        self.credentials = credentials;
        Ok(())
    }

    fn endpoint(&self, id: EndpointId) -> Arc<Endpoint> {
        self.endpoints.get(id.0).expect("the core counts the endpoints of this very configuration").clone()
    }
}

impl LockAdapter for Etcd {
    fn carry_out(&mut self, effect: Effect) -> Option<Effect> {
        let Effect::Etcd(effect) = effect else { return Some(effect) };
        self.execute(effect);
        None
    }

    fn on_view(&mut self, view: &View) {
        if let Some(login) = &self.cluster.login {
            login.set_standby(view.state == PublicState::Standby && view.leader.is_some());
        }
    }

    fn query_term_end(&mut self, TermEndQuery { endpoint, subject }: TermEndQuery) {
        let (endpoint, keys) = (self.endpoint(endpoint), self.keys.clone());
        self.term_end_queries.spawn(async move { term_end_query::run(&endpoint, &keys, subject).await });
    }

    fn next_report(&mut self) -> StoreCall<'_, LockReport> {
        Box::pin(async { Ok(LockReport::Event(self.next_event_or_finding().await?)) })
    }

    /// Open streams and watches continue until the core replaces them in response to `EtcdEvent::CredentialsRenewed`.
    fn reload(&mut self) -> Result<(), StoreError> {
        self.use_credentials(Credentials::read(&self.cluster.config)?)?;
        self.ready.push_back(EtcdEvent::CredentialsRenewed);
        Ok(())
    }
}

fn task_ended(ended: Result<(), JoinError>) -> Result<(), EtcdError> {
    match ended {
        Ok(()) => Ok(()),
        Err(error) if error.is_cancelled() => Ok(()),
        Err(error) => Err(EtcdError::TaskDied(error)),
    }
}

fn limit_error(what: &str) -> CallError {
    call_error(CallErrorKind::Other, format!("more than {CONCURRENT_MAX} {what} at once"))
}

/// Polls the credential files, and reports each change and each new read error once. The contents are compared, because
/// Kubernetes replaces a Secret by moving a symbolic link.
async fn watch_files(config: EtcdConfig, mut known: Credentials, reports: mpsc::Sender<TaskReport>) {
    let mut known_error = None;
    loop {
        tokio::time::sleep(FILES_CHECK_INTERVAL).await;
        let config = config.clone();
        let Ok(read) = tokio::task::spawn_blocking(move || Credentials::read(&config)).await else {
            return; // The runtime is shutting down.
        };
        let is_new = match &read {
            Ok(credentials) => {
                known_error = None;
                let changed = *credentials != known;
                known.clone_from(credentials);
                changed
            }
            Err(error) => known_error.replace(error.to_string()) != Some(error.to_string()),
        };
        if is_new && reports.send(TaskReport::FilesRead(read)).await.is_err() {
            return;
        }
    }
}
