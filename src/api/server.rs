//! Accepts connections and lets hyper serve them. A ready-made accept loop would not have our [`Limits`].

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use bellwether_types::time::Instant;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::task::{AbortHandle, JoinSet};

use super::change_notifier::notify_of_changes;
use super::connection::Connection;
use super::dispatch::Dispatcher;
use super::error::HttpError;
use super::limits::{Limits, REQUEST_HEAD_BYTES_MAX};
use super::listener::Listener;
use super::ordinary_connections::OrdinaryConnections;
use super::shared::Shared;
use super::socket::Stream;
use super::watched::WatchedStream;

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
    /// See [`Dispatcher::is_local_api`].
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
                let dispatcher = Dispatcher { router, shared: Arc::clone(&shared), is_local_api };
                let task = tasks.spawn(accept_all(listener, dispatcher, limits));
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

/// A connection and its task, for the choice which connection to close.
struct ServedConnection {
    connection: Arc<Connection>,
    task: AbortHandle,
}

async fn accept_all(listener: Listener, dispatcher: Dispatcher, limits: Limits) -> Infallible {
    let mut tasks = JoinSet::new();
    let mut connections: Vec<ServedConnection> = Vec::new();
    let ordinary_connections = OrdinaryConnections::default();
    let mut warned_at: Option<Instant> = None;
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    close_least_recently_used(&mut connections, limits.connections);
                    let shared = Arc::clone(&dispatcher.shared);
                    let connection = Connection::new(peer, shared, limits, ordinary_connections.clone());
                    let task = tasks.spawn(serve_connection(stream, Arc::clone(&connection), dispatcher.clone()));
                    connections.push(ServedConnection { connection, task });
                    // Every connection that has a request responds before the next connection is accepted. So a flood
                    // of new connections does not close connections whose request has already arrived.
                    tokio::task::yield_now().await;
                }
                Err(error) if is_aborted_connection(&error) => {}
                Err(error) => {
                    let now = dispatcher.shared.now().boot;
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

/// Serves a connection until it ends. An event stream takes the socket over for good, because it must compose each
/// event at the moment when the socket has room, and hyper would buffer it.
async fn serve_connection(stream: Stream, connection: Arc<Connection>, dispatcher: Dispatcher) {
    let io = TokioIo::new(WatchedStream::new(stream, Arc::clone(&connection)));
    let mut http = http1::Builder::new()
        .max_buf_size(REQUEST_HEAD_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        // Responses are short, so copying them costs less than a second buffer.
        .writev(false)
        // hyper counts the idle time between requests as reading. `Connection::overdue` has a separate limit for it.
        .header_read_timeout(None)
        .serve_connection(io, service_fn(|request| dispatcher.respond(&connection, request)));
    // Handlers run only while hyper is polled, so an event stream cannot appear at any other time.
    let served = poll_fn(|cx| match Pin::new(&mut http).poll(cx) {
        Poll::Ready(ended) => Poll::Ready(ended.map(|()| None)),
        Poll::Pending => connection.take_event_stream().map_or(Poll::Pending, |events| Poll::Ready(Ok(Some(events)))),
    });
    let peer = connection.peer();
    let served = tokio::select! {
        served = served => served,
        () = connection.overdue() => return tracing::debug!(%peer, "a connection took too long and was closed"),
    };
    match served {
        Ok(None) => {}
        Ok(Some(events)) => {
            let io = http.into_parts().io.into_inner();
            let end = events.run(io).await;
            tracing::debug!(%peer, %end, "an event stream ended");
        }
        Err(error) => tracing::debug!(%peer, %error, "a connection failed"),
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
