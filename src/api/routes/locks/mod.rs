//! `/locks`: named locks. The responses do not say who leads, so no release of the election's lock waits for them.
//!
//! A 200 counts from when the client sent its request. So it does no harm if it is written late.

mod parameters;
pub(super) mod shards;

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::{FromRequestParts, OptionalFromRequestParts, Path, State};
use axum::http::request::Parts;
use axum::http::{Response, StatusCode, Uri, header};
use axum::response::IntoResponse as _;
use bellwether_election::NotLeading;
use bellwether_locks::{Failure, LockName, Reply, Request, RequestKind, UnknownReason};

use self::parameters::{read_nothing, read_release, read_request};
use crate::api::connection::PendingExtension;
use crate::api::query::{bad_request, truncated};
use crate::api::refusal::{RETRY_AFTER, Refusal, json, whole_seconds};
use crate::api::sender::Allowed;
use crate::api::shared::Shared;
use crate::api::term_headers::with_term;
use crate::locks::{GrantJson, HeldJson, UnknownJson};
use crate::telemetry::metrics::PushKind;

const NO_PLACE: &str = "the lock is held, and this sidecar has no place for another request that waits; let fewer \
                        clients wait, or ask without wait";

/// The lock in the path of a request.
pub(super) struct Name(LockName);

impl<S: Send + Sync> FromRequestParts<S> for Name {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let name = name_in_path(parts, state, "lock").await?;
        LockName::parse(&name).map(Self).map_err(|why| bad_request(format!("{:?} {why}", truncated(&name))))
    }
}

async fn name_in_path<S: Send + Sync>(parts: &mut Parts, state: &S, what: &str) -> Result<String, Refusal> {
    let path = <Path<String> as OptionalFromRequestParts<S>>::from_request_parts(parts, state).await;
    let path = path.map_err(|_why| bad_request(format!("the {what}'s name is not UTF-8; percent-encode its UTF-8")))?;
    Ok(path.map_or_default(|Path(name)| name))
}

pub(super) async fn take_or_keep(
    State(shared): State<Arc<Shared>>,
    _allowed: Allowed,
    Name(name): Name,
    Extension(pending): PendingExtension,
    uri: Uri,
) -> Result<Response<Body>, Refusal> {
    let (owner, kind, process) = read_request(&uri)?;
    let request = Request { name: name.clone(), owner, kind, process };
    let RequestKind::Take { of, wait, valid_for } = kind else {
        return Ok(respond(&shared, &name, shared.locks.ask(request).await));
    };
    let reply = if wait.is_zero() {
        take(&shared, request).await
    } else if let Some(slot) = shared.push_slots.take(PushKind::Locks) {
        pending.wait(slot, take(&shared, request)).await
    } else {
        // A free lock needs no place to wait.
        let kind = RequestKind::Take { of, wait: Duration::ZERO, valid_for };
        let reply = take(&shared, Request { kind, ..request }).await;
        if matches!(reply, Reply::Held(_)) { Reply::Refused(NO_PLACE.into()) } else { reply }
    };
    Ok(respond(&shared, &name, reply))
}

pub(super) async fn release(
    State(shared): State<Arc<Shared>>,
    _allowed: Allowed,
    Name(name): Name,
    uri: Uri,
) -> Result<Response<Body>, Refusal> {
    let request = Request { name: name.clone(), owner: read_release(&uri)?, kind: RequestKind::Release, process: None };
    Ok(respond(&shared, &name, shared.locks.ask(request).await))
}

pub(super) async fn list(State(shared): State<Arc<Shared>>, uri: Uri) -> Result<Response<Body>, Refusal> {
    holders(&shared, None, &uri).await
}

pub(super) async fn show(
    State(shared): State<Arc<Shared>>,
    Name(name): Name,
    uri: Uri,
) -> Result<Response<Body>, Refusal> {
    holders(&shared, Some(&name), &uri).await
}

async fn holders(shared: &Shared, name: Option<&LockName>, uri: &Uri) -> Result<Response<Body>, Refusal> {
    read_nothing(uri, "GET only shows who holds a lock, and has no parameters; to take or keep a lock, use POST")?;
    let holders = shared.locks.holders(name).await.map_err(|failure| unreadable("locks", &failure))?;
    Ok(json(StatusCode::OK, &holders))
}

fn unreadable(what: &str, failure: &Failure) -> Refusal {
    let why = match failure {
        Failure::OtherServer => "PostgreSQL has just restarted or failed over",
        Failure::Unavailable(why) | Failure::Refused(why) => why,
    };
    Refusal::unavailable(format!("the {what} cannot be read: {why}"))
}

/// The obstacle is checked again after the reply, because it may have appeared while the request waited. Such a lock
/// then ends like that of a silent owner: to release it could end a response that the owner already has.
async fn take(shared: &Shared, request: Request) -> Reply {
    if let Some(reason) = obstacle(shared) {
        return Reply::Unknown(reason);
    }
    let reply = shared.locks.ask(request).await;
    obstacle(shared).map_or(reply, Reply::Unknown)
}

/// Nothing is taken while this sidecar may be using another store or lock than the other replicas. The state of the
/// application is no obstacle: a migration runs before it starts, and it may need a lock while it ends.
fn obstacle(shared: &Shared) -> Option<UnknownReason> {
    if shared.info.is_copy {
        let why = "this pod lacks the election's label, as a copy by kubectl debug does, so it takes no locks and no \
                   shards; to let it work, create it with that label";
        return Some(UnknownReason::Store(why.into()));
    }
    let why = shared.obstacle(|why| {
        why.forbids_jobs()
            && !matches!(why, NotLeading::StandingDown | NotLeading::AppStarting(_) | NotLeading::AppUnhealthy(_))
    })?;
    let why = format!("this sidecar takes no locks now: {why}");
    Some(UnknownReason::Store(why.into()))
}

fn respond(shared: &Shared, name: &LockName, reply: Reply) -> Response<Body> {
    shared.metrics.count_lock_reply(&reply);
    match reply {
        Reply::Granted(grant) => with_term(json(StatusCode::OK, &GrantJson::of(name, &grant)), grant.term),
        Reply::Held(holder) => json(StatusCode::CONFLICT, &HeldJson::of(name, &holder)),
        Reply::Over => {
            let why = "this owner has released or lost the lock; stop the work, and take the lock again without term";
            Refusal::new(StatusCode::PRECONDITION_FAILED, why).into_response()
        }
        Reply::Released => StatusCode::NO_CONTENT.into_response(),
        Reply::Unknown(reason) => unknown(&reason),
        Reply::Refused(why) => Refusal::new(StatusCode::FORBIDDEN, &*why).into_response(),
    }
}

fn unknown(reason: &UnknownReason) -> Response<Body> {
    let mut response = json(StatusCode::SERVICE_UNAVAILABLE, &UnknownJson::of(reason));
    response.headers_mut().insert(header::RETRY_AFTER, whole_seconds(RETRY_AFTER));
    response
}
