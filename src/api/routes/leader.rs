//! `/leader`: answers at once, or waits until the answer changes.

use std::convert::Infallible;
use std::future::Pending;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};

use super::owners::{grant, prolong};
use crate::api::cached_answer::OwnerFields;
use crate::api::connection::{AnswerExtension, AnswerInProgress, record_promise};
use crate::api::detached::{Detached, ResumedPoll, WaitingPoll};
use crate::api::owner_request::OwnerRequest;
use crate::api::query::{Pair, bad_request, query_pairs, truncated};
use crate::api::refusal::Refusal;
use crate::api::sender::refuse_other_sites;
use crate::api::shared::Shared;
use crate::api::validity::AskedValidity;
use crate::input::{HumanDuration, parse_duration};
use crate::telemetry::metrics::PushKind;

/// The longest wait. A client that wants to wait longer sends a new request, and so learns whether the sidecar is still
/// alive. Proxies rarely keep a silent connection open for longer.
const WAIT_MAX: Duration = Duration::from_mins(5);
/// When too many polls wait, a further one is answered at once. It may come back after a second, like the polls of a
/// client that cannot wait.
const RETRY_AFTER: HeaderValue = HeaderValue::from_static("1");

/// The parameters of the query.
#[derive(Debug)]
struct LeaderQuery {
    /// Whether every `identity` in the query names this sidecar. True if there is none.
    is_addressed: bool,
    wait: Duration,
    /// The version that the client has seen.
    seen: Option<String>,
}

/// The response to a poll, unless the poll waits outside of HTTP.
pub(in crate::api) enum Polled {
    Now(Response<Body>),
    Waits(Pending<Infallible>),
}

/// Only `HEAD` comes this way. For `GET` the server calls [`poll`] itself, because the router costs as much as the answer.
pub(super) async fn leader(
    State(shared): State<Arc<Shared>>,
    Extension(answer): AnswerExtension,
    request: Request<Body>,
) -> Result<Response<Body>, Refusal> {
    let polled = poll(&shared, &answer, &request)?;
    match polled {
        Polled::Now(response) => Ok(response),
        Polled::Waits(detached) => match detached.await {},
    }
}

pub(in crate::api) fn poll<B>(
    shared: &Arc<Shared>,
    answer: &AnswerInProgress,
    request: &Request<B>,
) -> Result<Polled, Refusal> {
    if let Some(waited) = request.extensions().get::<ResumedPoll>() {
        return Ok(Polled::Now(current_answer(shared, answer, waited)));
    }
    let pairs: Vec<_> = query_pairs(request.uri()).collect();
    let (asked, query) = (AskedValidity::read(&pairs)?, LeaderQuery::read(&pairs, shared.info.identity.as_str())?);
    let of_owner = OwnerRequest::read(shared, answer.peer(), request, pairs)?;
    let poll = ResumedPoll { is_addressed: query.is_addressed, asked, of_owner };
    let owner = poll.of_owner.as_ref().map(|request| &request.owner);
    // A client that has not seen the current version gets it at once.
    let waits_with = query.seen.filter(|_| !query.wait.is_zero());
    let seen = waits_with.and_then(|seen| Some(shared.version_for(owner).0).filter(|present| present.matches(&seen)));
    let Some(seen) = seen else {
        return Ok(Polled::Now(current_answer(shared, answer, &poll)));
    };
    refuse_other_sites(request.headers())?;
    let Some(slot) = shared.push_slots.take(PushKind::Polls) else {
        // The current answer, at once: a refusal would tell a leader that it does not lead.
        let mut response = current_answer(shared, answer, &poll);
        response.headers_mut().insert(header::RETRY_AFTER, RETRY_AFTER);
        return Ok(Polled::Now(response));
    };
    let wait = WaitingPoll::new(shared, request, poll, seen, query.wait);
    Ok(Polled::Waits(answer.detach(Detached::WaitingPoll(wait, slot))))
}

fn current_answer(shared: &Shared, answer: &AnswerInProgress, poll: &ResumedPoll) -> Response<Body> {
    let view = shared.view();
    let mut snapshot = shared.snapshot(&view).limited_to(poll.asked);
    let (now, mut leading) = (snapshot.boot(), snapshot.leading().filter(|_| poll.is_addressed));
    let mut of_owner = None;
    if let Some(OwnerRequest { owner, arrived, stop_within }) = &poll.of_owner {
        let stopping_for = snapshot.stopping_for(*stop_within, poll.asked).filter(|_| poll.is_addressed);
        let stopping_for = stopping_for.filter(|time| prolong(shared, owner, now, now.after(*time)));
        of_owner = Some(OwnerFields { owner, waited: now.since(*arrived), stopping_for });
        leading = leading.filter(|leading| grant(shared, answer, owner, now, *leading));
        snapshot = snapshot.for_owner(shared.promises().refuses(owner, now).is_some());
    } else {
        record_promise(answer, leading);
    }
    let cached = shared.cached_answer(&view, &snapshot, leading.is_some());
    let mut response =
        Response::new(cached.body(leading.map_or(Duration::ZERO, |leading| leading.valid_for), of_owner));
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
