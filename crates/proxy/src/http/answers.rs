//! What the port answers itself, and what it logs and counts then.

use bellwether_proxy_framing::headers::{
    ANSWER_HEAD_BYTES_MAX, ANSWER_HEADERS_MAX, HEAD_BYTES_MAX, HEADERS_MAX, HTTP_2_HEADERS_MAX, Step,
};
use bellwether_proxy_framing::own::{Flaw, Own};
use hyper::StatusCode;

use crate::metrics::RequestResult;
use crate::route::{Obstacle, Peer, Route};
use crate::router::Router;

/// Why a request that was passed on has got no answer, or only a part of one.
pub(super) enum Loss {
    Cut,
    Unreadable(String),
    WrongChunk,
    Flood(String),
    Ended(String),
}

pub(super) fn refused(router: &Router, flaw: Flaw) -> Own {
    let (status, what, fix) = match flaw {
        Flaw::Malformed => (
            StatusCode::BAD_REQUEST,
            "has refused a request that is not valid HTTP",
            "TLS or another protocol needs --forward-protocol tcp".into(),
        ),
        Flaw::LargeHead => (
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            "has refused a request with a large head or large trailers",
            format!(
                "it may have {HEAD_BYTES_MAX} bytes and {HEADERS_MAX} headers, or {HTTP_2_HEADERS_MAX} with HTTP/2"
            ),
        ),
        Flaw::SlowHead => {
            (StatusCode::REQUEST_TIMEOUT, "has refused a request", "its head has taken too long to arrive".into())
        }
        Flaw::BrokenBody => {
            (StatusCode::BAD_REQUEST, "has got an incomplete body", "its client has gone, or sent a wrong chunk".into())
        }
        Flaw::Connect => (StatusCode::NOT_IMPLEMENTED, "has refused CONNECT", "it is no forward proxy".into()),
    };
    router.metrics.count_request(RequestResult::Refused);
    router.warn(what, &fix);
    Own::Refused(status)
}

pub(super) fn report_flood(router: &Router, client: &str, error: &h2::Error) {
    router.metrics.count_request(RequestResult::Refused);
    router.warn("has disconnected a client that floods it", &format_args!("{client}: {error}"));
}

pub(super) fn unavailable(router: &Router, obstacle: &Obstacle) -> Own {
    router.metrics.count_request(RequestResult::Unavailable);
    router.warn_of(obstacle);
    Own::Unavailable
}

pub(super) fn unanswered(router: &Router, route: &Route, loss: &Loss) -> Own {
    router.metrics.count_request(RequestResult::Unanswered);
    warn_of(router, route, loss);
    Own::Unanswered
}

pub(super) fn warn_of(router: &Router, route: &Route, loss: &Loss) {
    let (what, why) = match (loss, route) {
        (Loss::Cut, _) if router.has_ended() => ("has cut a request", Obstacle::Stopped.to_string()),
        (Loss::Cut, Route::Application(_)) => {
            ("has cut a request", "the term has ended; for long requests, raise --answer-validity".into())
        }
        (Loss::Cut, Route::Leader(_) | Route::Wait(_)) => (
            "has cut a silent request",
            "its leader is frozen or lost, or this sidecar cannot reach the store; see bellwether status".into(),
        ),
        (Loss::Unreadable(error), _) => (
            "has got an answer that it cannot read",
            format!(
                "{error}; a head may have {ANSWER_HEAD_BYTES_MAX} bytes and {ANSWER_HEADERS_MAX} headers, or \
                 {HTTP_2_HEADERS_MAX} with HTTP/2"
            ),
        ),
        (Loss::WrongChunk, _) => ("has got an answer that it cannot read", "a chunk or a trailer is not valid".into()),
        (Loss::Flood(error), _) => ("has disconnected a server that floods it", error.clone()),
        (Loss::Ended(error), Route::Application(_)) => (
            "got no answer from the application",
            format!(
                "{error}; it has closed the connection, or does not speak the client's version of HTTP without TLS"
            ),
        ),
        (Loss::Ended(_), Route::Leader(_) | Route::Wait(_)) => (
            "got no answer from the leader",
            "the leader's sidecar has died, or it or a proxy before it has cut the request; see their logs".into(),
        ),
    };
    router.warn(what, &why);
}

/// Why the sidecar of the leader has not taken a request. Without a step, another server has answered.
pub(super) fn refusal(peer: &Peer, step: Option<Step>) -> Obstacle {
    let why = match step {
        Some(Step::Handover) => return Obstacle::Handover,
        None => "another server answers there; its --advertise must lead to its --leader-port",
        Some(Step::OtherElection) => {
            "a sidecar of another election answers there; the leader has died, or check its --advertise"
        }
        Some(Step::NoApplication | Step::Again | Step::StreamRefused) => {
            "its application takes no connection or refuses streams; check its --forward"
        }
        Some(Step::Full) => "it has reached its limit of connections",
        Some(Step::NotLeading | Step::Ask | Step::Accept | Step::Accepted) => {
            "it does not lead; bellwether status says why"
        }
    };
    Obstacle::Refused(peer.clone(), why)
}
