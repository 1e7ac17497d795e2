//! The accept loop. It is our own, because a ready-made one does not have our [`Limits`].

use std::convert::Infallible;
use std::future::{Future, Pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::http::{HeaderValue, Method, Request, Response, header};
use axum::response::IntoResponse as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::task::{AbortHandle, JoinSet};
use tower::Service;

use super::change_notifier::notify_of_changes;
use super::connection::{Connection, OrdinaryConnections, PendingResponse};
use super::detached::{Detached, Resumed, keeps_alive};
use super::error::HttpError;
use super::limits::{LIST_TIME_MAX, Limits, REQUEST_HEAD_BYTES_MAX};
use super::listener::Listener;
use super::refusal::Refusal;
use super::routes::leader::{self, Polled};
use super::sender::refuse_other_sites;
use super::shared::Shared;
use super::socket::Stream;
use super::watched::{CountedBody, WatchedStream};
use crate::telemetry::metrics::RequestPath;
use crate::time::Instant;

/// The maximum number of headers in a request. Browsers and proxies send about twenty.
const HEADERS_MAX: usize = 64;
/// How long to wait when the process has no file descriptor left for a new connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The shortest time between two warnings about that, per listener. A warning at each pause would be twenty lines a
/// second.
const ACCEPT_WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Listeners that are bound but not served yet. Clients can connect, and wait.
#[derive(Debug)]
pub struct BoundServer {
    pub(super) listeners: Vec<Listener>,
    pub(super) routes: fn(Arc<Shared>) -> Router,
    /// Whether its answers may say that this candidate leads. If not, a release of the lock does not wait for them.
    pub(super) is_local_api: bool,
    pub(super) limits: Limits,
}

impl BoundServer {
    /// The TCP addresses. If a port was given as 0, this has the port that the kernel chose.
    #[must_use]
    pub fn local_addrs(&self) -> Vec<SocketAddr> {
        self.listeners.iter().filter_map(Listener::local_addr).collect()
    }

    /// Every address, as the user writes it.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        self.listeners.iter().map(ToString::to_string).collect()
    }

    /// Replaces the default limits.
    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Lets the listeners use this many more open files for connections, in equal parts.
    #[must_use]
    pub fn with_more_files(mut self, files: u64) -> Self {
        self.limits.connections += usize::try_from(files).unwrap_or(0) / self.listeners.len();
        self
    }

    /// Serves until the future is dropped, which closes every connection. Completes only when one of its tasks has
    /// ended, which is a bug.
    pub fn serve(self, shared: Arc<Shared>) -> impl Future<Output = HttpError> + Send + 'static {
        let Self { listeners, routes, is_local_api, limits } = self;
        async move {
            let mut tasks = JoinSet::new();
            let mut names = Vec::with_capacity(listeners.len() + 1);
            if is_local_api {
                let notifier = tasks.spawn(notify_of_changes(Arc::clone(&shared)));
                names.push((notifier.id(), "the task that watches for changes".to_owned()));
            }
            for listener in listeners {
                let name = format!("the listener on {listener}");
                let router = routes(Arc::clone(&shared));
                let server = Server { router, shared: Arc::clone(&shared), is_local_api, limits };
                let task = tasks.spawn(server.accept_all(listener));
                names.push((task.id(), name));
            }
            let (id, reason) = match tasks.join_next_with_id().await {
                Some(Ok((_, never))) => match never {},
                Some(Err(error)) => (Some(error.id()), error.to_string()),
                None => (None, "there was nothing to listen on".to_owned()),
            };
            let ended = names.into_iter().find(|(task, _)| Some(*task) == id);
            HttpError::Ended { what: ended.map_or_else(|| "a server".to_owned(), |(_, name)| name), reason }
        }
    }
}

/// One listener's server.
#[derive(Clone)]
struct Server {
    router: Router,
    shared: Arc<Shared>,
    is_local_api: bool,
    limits: Limits,
}

/// A connection and its task, for the choice which connection to close.
struct ServedConnection {
    connection: Arc<Connection>,
    task: AbortHandle,
}

impl Server {
    async fn accept_all(self, listener: Listener) -> Infallible {
        let mut tasks = JoinSet::new();
        let mut connections: Vec<ServedConnection> = Vec::new();
        let ordinary_connections = OrdinaryConnections::default();
        let mut warned_at: Option<Instant> = None;
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((stream, peer)) => {
                        close_least_recently_used(&mut connections, self.limits.connections);
                        let shared = Arc::clone(&self.shared);
                        let connection = Connection::new(peer, shared, self.limits, ordinary_connections.take());
                        let handler = RequestHandler {
                            server: self.clone(),
                            connection: Arc::clone(&connection),
                            ordinary_connections: ordinary_connections.clone(),
                        };
                        let served = serve_connection(stream, Arc::new(handler));
                        connections.push(ServedConnection { connection, task: tasks.spawn(served) });
                        // Every connection that has a request answers it before the next connection is accepted. So a
                        // flood of new connections does not close connections whose request has already arrived.
                        tokio::task::yield_now().await;
                    }
                    Err(error) if is_aborted_connection(&error) => {}
                    Err(error) => {
                        let now = self.shared.now().boot;
                        if warned_at.is_none_or(|at| now.since(at) >= ACCEPT_WARNING_INTERVAL) {
                            warned_at = Some(now);
                            tracing::warn!(
                                %listener,
                                %error,
                                "cannot accept a connection; closing the connection that has been idle longest"
                            );
                        }
                        close_least_recently_used(&mut connections, 0);
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(_) = tasks.join_next() => connections.retain(|served| !served.task.is_finished()),
            }
        }
    }
}

/// Serves a connection until it ends: with HTTP, as a waiting request, or as an event stream.
async fn serve_connection(stream: Stream, handler: Arc<RequestHandler>) {
    let connection = Arc::clone(&handler.connection);
    let mut io = WatchedStream::new(stream, Arc::clone(&connection));
    let mut is_idle = handler.is_crowded();
    loop {
        if is_idle && !next_request_begins(&mut io, &connection).await {
            return;
        }
        // Boxed, so that a connection that is idle or waits does not hold the memory that HTTP needs.
        let Some(left) = Box::pin(serve_http(io, Arc::clone(&handler))).await else { return };
        io = left.io;
        is_idle = matches!(left.detached, Detached::Idle);
        let finished = match left.detached {
            Detached::Idle => {
                io.read_first(left.read);
                continue;
            }
            Detached::Events(events, slot) => {
                connection.on_detach(slot);
                let end = events.run(io).await;
                tracing::debug!(peer = %connection.peer(), %end, "an event stream ended");
                return;
            }
            Detached::WaitingPoll(wait, slot) => {
                connection.on_detach(slot);
                wait.run(&mut io, left.read).await
            }
            Detached::WaitingTake(wait, slot) => {
                connection.on_detach(slot);
                wait.run(&mut io, left.read).await
            }
            Detached::WaitingForStore(wait) => {
                connection.on_wait_for_store();
                wait.run_briefly(&mut io, left.read).await
            }
        };
        let Some(finished) = finished else { return };
        finished.resume(&mut io, &handler.ordinary_connections);
    }
}

/// Waits without a buffer. False if the client has gone, or has been silent for too long.
async fn next_request_begins(io: &mut WatchedStream, connection: &Connection) -> bool {
    tokio::select! {
        biased;
        has_bytes = poll_fn(|cx| io.poll_has_bytes(cx)) => has_bytes,
        () = connection.overdue() => false,
    }
}

/// A connection that is detached from HTTP.
struct DetachedConnection {
    detached: Detached,
    io: WatchedStream,
    /// Bytes that were read after the request. They are a copy, because even an empty part keeps HTTP's whole buffer.
    read: Vec<u8>,
}

/// Serves HTTP on a connection until the connection ends or is detached.
async fn serve_http(io: WatchedStream, handler: Arc<RequestHandler>) -> Option<DetachedConnection> {
    let connection = Arc::clone(&handler.connection);
    let mut http = http1::Builder::new()
        .max_buf_size(REQUEST_HEAD_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        // Answers are short: to copy them costs less than a second buffer.
        .writev(false)
        // hyper counts the idle time between requests as reading. `Connection::overdue` has a separate limit for it.
        .header_read_timeout(None)
        .serve_connection(TokioIo::new(io), service_fn(move |request| handler.respond(request)));
    let served = poll_fn(|cx| match Pin::new(&mut http).poll(cx) {
        Poll::Ready(ended) => Poll::Ready(Err(ended)),
        Poll::Pending => connection.take_detached().map_or(Poll::Pending, |detached| Poll::Ready(Ok(detached))),
    });
    tokio::select! {
        served = served => match served {
            Ok(detached) => {
                let parts = http.into_parts();
                Some(DetachedConnection { detached, io: parts.io.into_inner(), read: parts.read_buf.to_vec() })
            }
            Err(Ok(())) => None,
            Err(Err(error)) => {
                tracing::debug!(peer = %connection.peer(), %error, "a connection failed");
                None
            }
        },
        () = connection.overdue() => {
            tracing::debug!(peer = %connection.peer(), "a connection took too long and was closed");
            None
        }
    }
}

/// Closes the ordinary connections that have been idle longest until fewer than `limit` are left. If `limit` is 0, it
/// closes one connection.
fn close_least_recently_used(connections: &mut Vec<ServedConnection>, limit: usize) {
    loop {
        let silent =
            |(index, served): (usize, &ServedConnection)| served.connection.closing_order().map(|at| (at, index));
        let mut ordinary: usize = 0;
        let longest = connections.iter().enumerate().filter_map(silent).inspect(|_| ordinary += 1).min();
        let Some((_, index)) = longest.filter(|_| ordinary >= limit) else { return };
        connections.swap_remove(index).task.abort();
        if limit == 0 {
            return;
        }
    }
}

/// Whether the error concerns only the connection that was to be accepted, not the listener.
fn is_aborted_connection(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionRefused
    )
}

/// Handles every request of a connection, before the routes do.
struct RequestHandler {
    server: Server,
    connection: Arc<Connection>,
    ordinary_connections: OrdinaryConnections,
}

impl RequestHandler {
    fn is_crowded(&self) -> bool {
        self.ordinary_connections.are_crowded()
    }

    fn respond(
        &self,
        mut request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<CountedBody>, Infallible>> + use<> {
        let Server { router, shared, is_local_api, .. } = &self.server;
        // `begin` takes the guard of the answer. It must run before any code reads the view.
        let path = RequestPath::of(request.uri().path());
        // A request about a job or a lock waits for the store, and its answer does not say who leads. So no release
        // waits for it.
        let responses = (*is_local_api && !path.waits_for_the_store()).then(|| shared.valid_responses());
        let pending = Arc::new(self.connection.begin(responses));
        let taken = match self.connection.take_resumed() {
            Some(Resumed::Take(response)) => Some(response),
            Some(Resumed::Poll(waited)) => {
                request.extensions_mut().insert(waited);
                None
            }
            None => None,
        };
        // Only hyper knows how to end a connection, and where a body ends.
        let (goes_on, is_crowded) = (keeps_alive(&request) && request.body().is_end_stream(), self.is_crowded());
        let is_list = matches!(*request.method(), Method::GET | Method::HEAD)
            && path.waits_for_the_store()
            && path != RequestPath::StoredStatus;
        let answered = if let Some(response) = taken {
            Answered::Now(*response)
        } else if !request.body().is_end_stream() {
            Answered::Now(Refusal::body_not_wanted())
        } else if path.waits_for_the_store()
            && let Err(refusal) = refuse_other_sites(request.headers())
        {
            Answered::Now(refusal.into_response())
        } else if *is_local_api && request.method() == Method::GET && request.uri().path() == "/leader" {
            match leader::poll(shared, &pending, &request) {
                Ok(Polled::Now(response)) => Answered::Now(response),
                Ok(Polled::Waits(detached)) => Answered::AfterWait(detached),
                Err(refusal) => Answered::Now(refusal.into_response()),
            }
        } else {
            request.extensions_mut().insert(Arc::clone(&pending));
            request.extensions_mut().insert(self.connection.peer());
            Answered::ByRoute(router.clone().call(request))
        };
        let shared = Arc::clone(shared);
        async move {
            pending.wait_for_room().await;
            let response = match answered {
                Answered::Now(response) => response,
                Answered::AfterWait(detached) => match detached.await {},
                Answered::ByRoute(routed) if is_list => {
                    let list = async {
                        let permit = Arc::clone(&shared.lists).acquire_owned().await.expect("it is never closed");
                        let Ok(response) = routed.await;
                        pending.hold_until_sent(permit);
                        response
                    };
                    tokio::time::timeout(LIST_TIME_MAX, list).await.unwrap_or_else(|_elapsed| {
                        Refusal::unavailable("other lists are still waiting for the store; try again".into())
                            .into_response()
                    })
                }
                Answered::ByRoute(routed) => routed.await.unwrap_or_else(|never| match never {}),
            };
            // A large response makes the buffer grow, and it never shrinks.
            let is_large = response.body().size_hint().lower() > REQUEST_HEAD_BYTES_MAX as u64;
            if goes_on && (is_crowded || is_large) {
                pending.detach_afterwards();
            }
            Ok(finish(response, path, &shared, pending))
        }
    }
}

/// How a request is answered: at once, after a wait outside of HTTP, or by its route.
enum Answered<Routed> {
    Now(Response<Body>),
    AfterWait(Pending<Infallible>),
    ByRoute(Routed),
}

fn finish(
    mut response: Response<Body>,
    path: RequestPath,
    shared: &Shared,
    pending: Arc<PendingResponse>,
) -> Response<CountedBody> {
    shared.metrics.count_request(path, response.status());
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response.map(|body| CountedBody::new(body, pending))
}
