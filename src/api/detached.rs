//! Connections that are detached from HTTP: waiting polls and takes of a lock, which return to HTTP, and event
//! streams, which do not.
//!
//! They have their own limit, apart from the ordinary connections. So a thousand of them never close the connection of
//! an ordinary poll. While HTTP does not serve it, a connection has no buffers of hyper and no time limit for its
//! request. It also holds no [`ResponseGuard`](super::ResponseGuard), so that no release waits for a connection that may
//! wait for minutes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Method, Request, Response, Version as Http, header};
use futures_util::future::BoxFuture;

use super::event_source::Events;
use super::owner_request::OwnerRequest;
use super::push_slots::PushSlot;
use super::shared::Shared;
use super::validity::AskedValidity;
use super::version::ResponseVersion;

/// What takes a connection over from HTTP.
#[derive(Debug)]
pub(super) enum Detached {
    /// Nothing does until its next request. It stays an ordinary connection.
    Idle,
    /// A request waits for the store, for a few seconds at most. It stays an ordinary connection too.
    WaitingForStore(WaitingTake),
    WaitingPoll(WaitingPoll, PushSlot),
    WaitingTake(WaitingTake, PushSlot),
    Events(Box<Events>, PushSlot),
}

/// What HTTP does with the request that it reads after a wait.
#[derive(Debug)]
pub(super) enum Resumed {
    Poll(ResumedPoll),
    /// It sends this answer.
    Take(Box<Response<Body>>),
}

/// What a request for `/leader` asks. It is kept while the request waits.
#[derive(Clone, Debug)]
pub(super) struct ResumedPoll {
    /// Whether the request meant this sidecar.
    pub(super) is_addressed: bool,
    /// The request's `valid_for`.
    pub(super) asked: AskedValidity,
    pub(super) of_owner: Option<OwnerRequest>,
}

/// A poll that waits until the version changes.
#[derive(Debug)]
pub(super) struct WaitingPoll {
    pub(super) shared: Arc<Shared>,
    pub(super) seen: ResponseVersion,
    pub(super) max_wait: Duration,
    pub(super) method: Method,
    pub(super) keeps_alive: bool,
    pub(super) waited: ResumedPoll,
}

/// A request that waits for a named lock, for a change of its shards, for the store, or for the check of a successor.
pub(super) struct WaitingTake {
    /// The metrics count it under this path.
    pub(super) path: &'static str,
    pub(super) response: BoxFuture<'static, Response<Body>>,
    pub(super) keeps_alive: bool,
}

impl WaitingPoll {
    /// Prepares the wait of `request`, which is a request for `/leader`.
    pub(super) fn new<B>(
        shared: &Arc<Shared>,
        request: &Request<B>,
        waited: ResumedPoll,
        seen: ResponseVersion,
        max_wait: Duration,
    ) -> Self {
        let keeps_alive = keeps_alive(request);
        Self { shared: Arc::clone(shared), seen, max_wait, method: request.method().clone(), keeps_alive, waited }
    }
}

impl WaitingTake {
    /// `response` waits for the lock. It is dropped when the client has gone.
    pub(super) fn new(
        request: &Request<Body>,
        path: &'static str,
        response: impl Future<Output = Response<Body>> + Send + 'static,
    ) -> Self {
        Self { path, response: Box::pin(response), keeps_alive: keeps_alive(request) }
    }
}

impl fmt::Debug for WaitingTake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WaitingTake").finish_non_exhaustive()
    }
}

/// Whether the client may send another request on this connection.
pub(super) fn keeps_alive<B>(request: &Request<B>) -> bool {
    request.version() == Http::HTTP_11 && !says_close(request.headers())
}

fn says_close(headers: &HeaderMap) -> bool {
    headers.get_all(header::CONNECTION).iter().any(|value| {
        value.to_str().is_ok_and(|value| value.split(',').any(|word| word.trim().eq_ignore_ascii_case("close")))
    })
}
