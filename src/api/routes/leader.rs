//! `GET /leader`: responds with 200 if this sidecar leads and with 503 if not, at once or as a long poll that waits for
//! a change. Start with [`LeaderRequest::respond`], and with `current_response`, which decides the status.
//!
//! Every request reads the clock and compares it with the leadership deadline in the published view. So a stuck
//! election loop cannot keep the status at 200: the deadline passes unless the loop extends it. Because the deadline
//! can also pass after the status was decided, `WatchedStream::check_before_write` in `api/watched.rs` checks it again
//! before each write to the socket.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use bellwether_types::owner::Owner;

use super::owners::{grant, prolong};
use crate::api::cached_response::OwnerFields;
use crate::api::connection::{PendingExtension, PendingResponse, record_validity};
use crate::api::listener::Peer;
use crate::api::owner_request::OwnerRequest;
use crate::api::query::{Pair, bad_request, query_pairs, read_duration_up_to, truncated};
use crate::api::refusal::Refusal;
use crate::api::sender::refuse_other_sites;
use crate::api::shared::Shared;
use crate::api::validity::AskedValidity;
use crate::api::version::ResponseVersion;
use crate::telemetry::metrics::PushKind;

/// The limit for `?wait=`. A client that wants to wait longer sends a new request, and so learns whether the sidecar is
/// still alive. Proxies rarely keep a silent connection open for longer.
const WAIT_MAX: Duration = Duration::from_mins(5);
/// The seconds after which a client may poll again, if it got its response at once because too many long polls wait.
const RETRY_AFTER: HeaderValue = HeaderValue::from_static("1");

#[derive(Debug)]
struct LeaderQuery {
    /// Whether every `identity` parameter names this sidecar, or there is none. If not, the status is 503.
    is_addressed: bool,
    wait: Duration,
    /// The version of the last response that the client has seen. A long poll waits while this version is current.
    seen: Option<String>,
}

/// A request for `/leader` that has been parsed and checked.
#[derive(Debug)]
pub(in crate::api) struct LeaderRequest {
    is_addressed: bool,
    /// The request's `valid_for`.
    asked: AskedValidity,
    of_owner: Option<OwnerRequest>,
    long_poll: Option<LongPoll>,
}

/// The wait of a client that has seen the current version.
#[derive(Clone, Copy, Debug)]
struct LongPoll {
    seen: ResponseVersion,
    wait: Duration,
}

/// Handles `HEAD /leader`. For `GET`, the dispatcher uses [`LeaderRequest`] directly.
pub(super) async fn leader(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    http: Request<Body>,
) -> Result<Response<Body>, Refusal> {
    let request = LeaderRequest::read(&shared, pending.peer(), &http)?;
    // The headers would keep one of hyper's read buffers alive during a wait.
    drop(http);
    Ok(request.respond(&shared, &pending).await)
}

impl LeaderRequest {
    pub(in crate::api) fn read<B>(shared: &Shared, peer: Peer, request: &Request<B>) -> Result<Self, Refusal> {
        let pairs: Vec<_> = query_pairs(request.uri()).collect();
        let (asked, query) = (AskedValidity::read(&pairs)?, LeaderQuery::read(&pairs, shared.info.identity.as_str())?);
        let of_owner = OwnerRequest::read(shared, peer, request, pairs)?;
        // A client that has not seen the current version gets its response without waiting.
        let long_poll = query.seen.filter(|_| !query.wait.is_zero()).and_then(|seen| {
            let (current, _) = shared.version_for(of_owner.as_ref().map(|request| &request.owner));
            current.matches(&seen).then_some(LongPoll { seen: current, wait: query.wait })
        });
        if long_poll.is_some() {
            refuse_other_sites(request.headers())?;
        }
        Ok(Self { is_addressed: query.is_addressed, asked, of_owner, long_poll })
    }

    pub(in crate::api) async fn respond(&self, shared: &Shared, pending: &PendingResponse) -> Response<Body> {
        let Some(long_poll) = self.long_poll else { return current_response(shared, pending, self) };
        let Some(slot) = shared.push_slots.take(PushKind::Polls) else {
            // Too many long polls wait. Respond at once, because an error status would tell a leader that it does not lead.
            let mut response = current_response(shared, pending, self);
            response.headers_mut().insert(header::RETRY_AFTER, RETRY_AFTER);
            return response;
        };
        let owner = self.of_owner.as_ref().map(|request| &request.owner);
        // Without the box, the future of every request would have room for the timers of a wait.
        pending.wait(slot, Box::pin(long_poll.until_change(shared, pending, owner))).await;
        current_response(shared, pending, self)
    }
}

impl LongPoll {
    /// Waits until the version changes or the time is over.
    async fn until_change(self, shared: &Shared, pending: &PendingResponse, owner: Option<&Owner>) {
        let (mut changes, mut owner_changes) = (shared.changes(), shared.valid_responses().owner_changes());
        let _open = owner.map(|owner| shared.workers().open_poll(owner));
        let (mut over, mut interrupted) = (pin!(tokio::time::sleep(self.wait)), pin!(pending.interrupted()));
        // The version is compared only after the subscriptions above, because an earlier change sends no notification.
        while let (version, refused_for) = shared.version_for(owner)
            && version == self.seen
        {
            tokio::select! {
                _ = changes.changed() => {}
                _ = owner_changes.changed(), if owner.is_some() => {}
                () = tokio::time::sleep(refused_for.unwrap_or_default()), if refused_for.is_some() => {}
                () = &mut over => break,
                () = &mut interrupted => break,
            }
        }
    }
}

fn current_response(shared: &Shared, pending: &PendingResponse, request: &LeaderRequest) -> Response<Body> {
    let view = shared.view();
    let mut snapshot = shared.snapshot(&view).limited_to(request.asked);
    let (now, mut leading) = (snapshot.boot(), snapshot.leading().filter(|_| request.is_addressed));
    let mut owner_fields = None;
    if let Some(OwnerRequest { owner, arrived, stop_within }) = &request.of_owner {
        let stopping_for = snapshot.stopping_for(*stop_within, request.asked).filter(|_| request.is_addressed);
        let stopping_for = stopping_for.filter(|time| prolong(shared, owner, now, now.after(*time)));
        owner_fields = Some(OwnerFields { owner, waited: now.since(*arrived), stopping_for });
        leading = leading.filter(|leading| grant(shared, pending, owner, now, *leading));
        snapshot = snapshot.for_owner(shared.valid_responses().refuses(owner, now).is_some());
    } else {
        record_validity(pending, leading);
    }
    let cached = shared.cached_response(&view, &snapshot, leading.is_some());
    let mut response =
        Response::new(cached.body(leading.map_or(Duration::ZERO, |leading| leading.valid_for), owner_fields));
    *response.status_mut() = if leading.is_some() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    response.headers_mut().clone_from(&cached.headers);
    response
}

impl LeaderQuery {
    fn read(pairs: &[Pair<'_>], identity: &str) -> Result<Self, Refusal> {
        let mut query = Self { is_addressed: true, wait: Duration::ZERO, seen: None };
        for (name, value) in pairs {
            match name.as_ref() {
                "identity" => query.is_addressed &= value == identity,
                "wait" => query.wait = read_wait(value)?,
                "seen" => query.seen = Some(value.to_string()),
                _other => {}
            }
        }
        Ok(query)
    }
}

fn read_wait(text: &str) -> Result<Duration, Refusal> {
    read_duration_up_to(text, WAIT_MAX).map_err(|fault| {
        bad_request(format!("wait: {:?} {fault}; write it like ?wait=30s&seen=<version>", truncated(text)))
    })
}
