//! `/leader`: answers at once, or waits until the answer changes.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header};

use crate::api::cached_answer::CachedAnswer;
use crate::api::connection::{AnswerExtension, AnswerInProgress, record_promise};
use crate::api::detached::{Detached, ResumedPoll, WaitingPoll};
use crate::api::owner_request::OwnerRequest;
use crate::api::query::{bad_request, query_pairs, truncated};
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

pub(super) async fn leader(
    State(shared): State<Arc<Shared>>,
    Extension(answer): AnswerExtension,
    asked: AskedValidity,
    request: Request<Body>,
) -> Result<Response<Body>, Refusal> {
    let answer_to = |poll: &ResumedPoll| match &poll.of_owner {
        Some(of_owner) => of_owner.answer(&shared, &answer, poll.is_addressed, poll.asked),
        None => current_answer(&shared, &answer, poll.is_addressed, poll.asked),
    };
    if let Some(waited) = request.extensions().get::<ResumedPoll>() {
        return Ok(answer_to(waited));
    }
    let query = LeaderQuery::read(request.uri(), shared.info.identity.as_str())?;
    let poll =
        ResumedPoll { is_addressed: query.is_addressed, asked, of_owner: OwnerRequest::read(&shared, &request)? };
    let owner = poll.of_owner.as_ref().map(|request| &request.owner);
    // A client that has not seen the current version gets it at once.
    let waits_with = query.seen.filter(|_| !query.wait.is_zero());
    let seen = waits_with.and_then(|seen| Some(shared.version_for(owner).0).filter(|present| present.matches(&seen)));
    let Some(seen) = seen else {
        return Ok(answer_to(&poll));
    };
    refuse_other_sites(request.headers())?;
    let Some(slot) = shared.push_slots.take(PushKind::Polls) else {
        // The current answer, at once: a refusal would tell a leader that it does not lead.
        let mut response = answer_to(&poll);
        response.headers_mut().insert(header::RETRY_AFTER, RETRY_AFTER);
        return Ok(response);
    };
    let wait = WaitingPoll::new(&shared, &request, poll, seen, query.wait);
    match answer.detach(Detached::WaitingPoll(wait, slot)).await {}
}

/// `Some` if a request is `GET /leader` with no parameter but `valid_for`, as applications send it all the time. It is
/// answered without the router, which would cost as much as the answer.
pub(in crate::api) fn plain_poll<B>(request: &Request<B>) -> Option<AskedValidity> {
    let uri = request.uri();
    if request.method() != Method::GET || uri.path() != "/leader" {
        return None;
    }
    uri.query().map_or(Some(AskedValidity::UNLIMITED), AskedValidity::of_whole_query)
}

/// The current answer.
pub(in crate::api) fn current_answer(
    shared: &Shared,
    answer: &AnswerInProgress,
    is_addressed: bool,
    asked: AskedValidity,
) -> Response<Body> {
    let view = shared.view();
    let snapshot = shared.snapshot(&view).limited_to(asked);
    let leading = snapshot.leading().filter(|_| is_addressed);
    record_promise(answer, leading);
    let cached = if is_addressed {
        shared.cached_answer(&view, &snapshot)
    } else {
        Arc::new(CachedAnswer::render(&view, &snapshot, is_addressed))
    };
    let mut response = Response::new(cached.body(leading.map_or(Duration::ZERO, |leading| leading.valid_for)));
    *response.status_mut() = if leading.is_some() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    response.headers_mut().clone_from(&cached.headers);
    response
}

impl LeaderQuery {
    fn read(uri: &Uri, identity: &str) -> Result<Self, Refusal> {
        let mut query = Self { is_addressed: true, wait: Duration::ZERO, seen: None };
        for (name, value) in query_pairs(uri) {
            match name.as_str() {
                "identity" => query.is_addressed &= value == identity,
                "wait" => query.wait = read_wait(&value)?,
                "seen" => query.seen = Some(value),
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
