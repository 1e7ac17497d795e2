//! Sends each request to the API server once, and waits for its response with [`AdaptiveTimeout`].
//!
//! The second try is a read or a dry run on a new connection. If it wins, all old connections are left, because they
//! probably lead to the same frozen server. They are also left when requests keep failing.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bellwether_net::adaptive_timeout::{AdaptiveTimeout, NoResponse};
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_process::timestamps::millis;
use bellwether_types::failing_connection::ConnectionFailures;
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;
use http_body_util::BodyExt as _;
use hyper::body::{Bytes, Incoming};
use hyper::header::{ACCEPT, CONTENT_TYPE};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::client::legacy;
use kube::client::Body;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tower::BoxError;

/// The attempt timeout of callers that have none of their own. A request normally takes milliseconds, and the pod's
/// label must be right within 5 s after the API server is back.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends a request on one of its idle connections, or on a new one.
pub(super) type Pool = Arc<dyn Fn(Request<Body>) -> legacy::ResponseFuture + Send + Sync>;

/// The attempt timeout of the next requests. The library has no way to pass it along with a request.
#[derive(Clone, Debug)]
pub struct AttemptTimeout(Arc<AtomicU64>);

impl AttemptTimeout {
    pub(super) fn new() -> Self {
        Self(Arc::new(AtomicU64::new(millis(ATTEMPT_TIMEOUT))))
    }

    /// Changes the timeout for the requests that follow.
    pub fn set(&self, timeout: Duration) {
        self.0.store(millis(timeout), Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}

/// The request was given up.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct GivenUp(NoResponse);

/// What second tries read.
pub(super) struct Probes {
    pub(super) get: Uri,
    /// For a list, because a GET would overtake each list that waits for a lagging watch cache.
    pub(super) list: Uri,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ProbeKind {
    Get,
    List,
    DryRun,
}

pub(super) struct Transport {
    new_pool: Box<dyn Fn() -> Pool + Send + Sync>,
    probes: Probes,
    attempt_timeout: AttemptTimeout,
    gets: AdaptiveTimeout,
    /// Only lists wait for the watch cache, and only writes wait for webhooks.
    lists: AdaptiveTimeout,
    writes: AdaptiveTimeout,
    state: Mutex<State>,
}

struct State {
    pool: Pool,
    failures: ConnectionFailures,
    /// How many responses have arrived.
    responses: u64,
    /// A second try has failed since the last response.
    is_unreachable: bool,
    /// A few begin in each attempt timeout, and each lasts for at most eight.
    second_tries: JoinSet<()>,
    /// The newest with each kind of probe: when it began and, once it has ended, whether it has had a response.
    newest: [Option<(Instant, watch::Sender<Option<bool>>)>; 3],
}

impl State {
    const fn note_response(&mut self) {
        self.responses += 1;
        self.is_unreachable = false;
    }
}

impl Transport {
    pub(super) fn new(
        new_pool: impl Fn() -> Pool + Send + Sync + 'static,
        probes: Probes,
        attempt_timeout: AttemptTimeout,
    ) -> Arc<Self> {
        let state = State {
            pool: new_pool(),
            failures: ConnectionFailures::default(),
            responses: 0,
            is_unreachable: false,
            second_tries: JoinSet::new(),
            newest: [None, None, None],
        };
        let (gets, lists, writes) = Default::default();
        let (new_pool, state) = (Box::new(new_pool), Mutex::new(state));
        Arc::new(Self { new_pool, probes, attempt_timeout, gets, lists, writes, state })
    }

    /// Whether new connections fail too.
    pub(super) fn is_unreachable(&self) -> bool {
        self.state.lock().is_unreachable
    }

    pub(super) async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<Incoming>, BoxError> {
        // A list that names a version takes what the cache has.
        let is_list =
            request.uri().query().is_some_and(|it| it.contains("Selector=") && !it.contains("resourceVersion="));
        let of_reads = if is_list { &self.lists } else { &self.gets };
        let timeout = if request.method() == Method::GET { of_reads } else { &self.writes };
        let (head, body) = request.into_parts();
        let (body, pool) = (body.collect_bytes().await?, Arc::clone(&self.state.lock().pool));
        let request = Request::from_parts(head.clone(), Body::from(body.clone()));
        let response = timeout.wait(self.attempt_timeout.get(), pool(request), || {
            let mut result = self.begin_second_try(self.probe(&head, &body, is_list));
            async move { result.wait_for(Option::is_some).await.is_ok_and(|result| *result == Some(true)) }
        });
        let response = response.await.map_err(GivenUp)??;
        let (mut state, now) = (self.state.lock(), clock::now().boot);
        state.note_response();
        if is_result(&response) {
            state.failures.on_success(now);
        } else if Arc::ptr_eq(&pool, &state.pool) && state.failures.on_failure(now) {
            state.pool = (self.new_pool)();
        }
        Ok(response)
    }

    /// A harmless request that waits for the same things as the overdue one. A dry run passes
    /// the admission webhooks, so it does not overtake a write that waits for them.
    fn probe(&self, overdue: &Parts, body: &Bytes, is_list: bool) -> (ProbeKind, Request<Body>) {
        let mut head = overdue.clone();
        let separator = if head.uri.query().is_some() { '&' } else { '?' };
        if matches!(head.method, Method::PUT | Method::POST)
            && let Ok(uri) = format!("{}{separator}dryRun=All", head.uri).parse()
        {
            head.uri = uri;
            return (ProbeKind::DryRun, Request::from_parts(head, Body::from(body.clone())));
        }
        (head.method, head.uri) = (Method::GET, if is_list { &self.probes.list } else { &self.probes.get }.clone());
        head.headers.remove(ACCEPT);
        head.headers.remove(CONTENT_TYPE);
        (if is_list { ProbeKind::List } else { ProbeKind::Get }, Request::from_parts(head, Body::empty()))
    }

    /// Joins a second try of the same kind that has just begun, if there is one.
    fn begin_second_try(
        self: &Arc<Self>,
        (kind, request): (ProbeKind, Request<Body>),
    ) -> watch::Receiver<Option<bool>> {
        let (mut state, now, attempt_timeout) = (self.state.lock(), clock::now().boot, self.attempt_timeout.get());
        // No renewal waits for a list, so a silent server gets few connections for lists.
        let shared_for = if kind == ProbeKind::List { response_limit(attempt_timeout) } else { attempt_timeout / 2 };
        if let Some((began, result)) = &state.newest[kind as usize]
            && now.since(*began) < shared_for
            && result.borrow().is_none()
        {
            return result.subscribe();
        }
        while let Some(ended) = state.second_tries.try_join_next() {
            ended.expect("a second try neither panics nor is aborted");
        }
        let (result, receiver) = watch::channel(None);
        state.newest[kind as usize] = Some((now, result.clone()));
        let (transport, responses_before) = (Arc::downgrade(self), state.responses);
        let second_try = SecondTry { transport, pool: (self.new_pool)(), responses_before, result };
        state.second_tries.spawn(second_try.run(request, response_limit(attempt_timeout).saturating_mul(2)));
        receiver
    }
}

/// A missing object and a conflict are results too. A proxy without a route also sends 404, but without an audit id.
fn is_result(response: &Response<Incoming>) -> bool {
    let is_from_api_server = response.headers().contains_key("audit-id");
    response.status().is_success()
        || is_from_api_server && matches!(response.status(), StatusCode::NOT_FOUND | StatusCode::CONFLICT)
}

/// It outlives its request. So a later request finds a connection even if connecting takes longer than a request may.
struct SecondTry {
    transport: Weak<Transport>,
    pool: Pool,
    responses_before: u64,
    result: watch::Sender<Option<bool>>,
}

impl SecondTry {
    async fn run(self, request: Request<Body>, limit: Duration) {
        // A refusal also shows that the connection works. The pool keeps the connection only if the body is read.
        let read = async {
            let mut body = (self.pool)(request).await?.into_body();
            while body.frame().await.transpose()?.is_some() {}
            Ok::<(), BoxError>(())
        };
        let has_response = matches!(timeout(limit, read).await, Ok(Ok(())));
        let Some(transport) = self.transport.upgrade() else { return };
        let mut state = transport.state.lock();
        let is_first = state.responses == self.responses_before;
        if !has_response {
            state.is_unreachable |= is_first;
        } else if is_first || self.result.receiver_count() > 0 {
            state.pool = self.pool;
            state.failures.on_new_connection();
            state.note_response();
        }
        self.result.send_replace(Some(has_response));
    }
}
