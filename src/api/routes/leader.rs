//! `GET /leader`: responds with 200 if this sidecar leads and with 503 if not, at once or as a long poll that waits for
//! a change. Start with [`poll`], which parses the request, and `current_response`, which decides the status.
//!
//! Every request reads the clock and compares it with the leadership deadline in the published view. So a stuck
//! election loop cannot keep the status at 200: the deadline passes unless the loop extends it. Because the deadline
//! can also pass after the status was decided, `WatchedStream::check_before_write` in `api/watched.rs` checks it again
//! before each write to the socket.

use std::convert::Infallible;
use std::future::Pending;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};

use super::owners::{grant, prolong};
use crate::api::cached_response::OwnerFields;
use crate::api::connection::{PendingExtension, PendingResponse, record_validity};
use crate::api::detached::{Detached, ResumedPoll, WaitingPoll};
use crate::api::owner_request::OwnerRequest;
use crate::api::query::{Pair, bad_request, query_pairs, truncated};
use crate::api::refusal::Refusal;
use crate::api::sender::refuse_other_sites;
use crate::api::shared::Shared;
use crate::api::validity::AskedValidity;
use crate::input::{HumanDuration, parse_duration};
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

/// The result of [`poll`]. `Waits` never completes, because a long poll's connection is taken away from hyper.
pub(in crate::api) enum Polled {
    Now(Response<Body>),
    Waits(Pending<Infallible>),
}

/// Handles `HEAD /leader`. For `GET`, the server calls [`poll`] directly, because routing costs as much as responding.
pub(super) async fn leader(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    request: Request<Body>,
) -> Result<Response<Body>, Refusal> {
    let polled = poll(&shared, &pending, &request)?;
    match polled {
        Polled::Now(response) => Ok(response),
        Polled::Waits(detached) => match detached.await {},
    }
}

pub(in crate::api) fn poll<B>(
    shared: &Arc<Shared>,
    pending: &PendingResponse,
    request: &Request<B>,
) -> Result<Polled, Refusal> {
    if let Some(resumed) = request.extensions().get::<ResumedPoll>() {
        return Ok(Polled::Now(current_response(shared, pending, resumed)));
    }
    let pairs: Vec<_> = query_pairs(request.uri()).collect();
    let (asked, query) = (AskedValidity::read(&pairs)?, LeaderQuery::read(&pairs, shared.info.identity.as_str())?);
    let of_owner = OwnerRequest::read(shared, pending.peer(), request, pairs)?;
    let poll = ResumedPoll { is_addressed: query.is_addressed, asked, of_owner };
    let owner = poll.of_owner.as_ref().map(|request| &request.owner);
    // A client that has not seen the current version gets its response without waiting.
    let waits_with = query.seen.filter(|_| !query.wait.is_zero());
    let seen = waits_with.and_then(|seen| Some(shared.version_for(owner).0).filter(|current| current.matches(&seen)));
    let Some(seen) = seen else {
        return Ok(Polled::Now(current_response(shared, pending, &poll)));
    };
    refuse_other_sites(request.headers())?;
    let Some(slot) = shared.push_slots.take(PushKind::Polls) else {
        // Too many long polls wait. Respond at once, because an error status would tell a leader that it does not lead.
        let mut response = current_response(shared, pending, &poll);
        response.headers_mut().insert(header::RETRY_AFTER, RETRY_AFTER);
        return Ok(Polled::Now(response));
    };
    let wait = WaitingPoll::new(shared, request, poll, seen, query.wait);
    Ok(Polled::Waits(pending.detach(Detached::WaitingPoll(wait, slot))))
}

fn current_response(shared: &Shared, pending: &PendingResponse, poll: &ResumedPoll) -> Response<Body> {
    let view = shared.view();
    let mut snapshot = shared.snapshot(&view).limited_to(poll.asked);
    let (now, mut leading) = (snapshot.boot(), snapshot.leading().filter(|_| poll.is_addressed));
    let mut owner_fields = None;
    if let Some(OwnerRequest { owner, arrived, stop_within }) = &poll.of_owner {
        let stopping_for = snapshot.stopping_for(*stop_within, poll.asked).filter(|_| poll.is_addressed);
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
    let wait = parse_duration(text).and_then(|wait| {
        if wait > WAIT_MAX { Err(format!("is longer than {}", HumanDuration(WAIT_MAX)).into()) } else { Ok(wait) }
    });
    wait.map_err(|fault| {
        bad_request(format!("wait: {:?} {fault}; write it like ?wait=30s&seen=<version>", truncated(text)))
    })
}
