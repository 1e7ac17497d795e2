//! What the port answers itself, and what it logs and counts then.

use hyper::header::{self, HeaderValue};
use hyper::{Response, StatusCode};

use super::body::PassedBody;
use super::headers::{HEAD_BYTES_MAX, HEADERS_MAX, Step};
use super::upstream::{ANSWER_HEAD_BYTES_MAX, Upstream};
use crate::leader_port::route::{Obstacle, Peer, Route};
use crate::leader_port::router::Router;
use crate::telemetry::metrics::RequestResult;

pub(super) type Answer = Response<PassedBody>;

/// What is wrong with a client's request.
#[derive(Clone, Copy)]
pub(super) enum Flaw {
    Malformed,
    LargeHead,
    SlowHead,
    BrokenBody,
    Connect,
}

/// Logs and counts the flaw. If hyper has found it, hyper has answered already.
pub(super) fn refused(router: &Router, flaw: Flaw) -> Answer {
    let (status, what, fix) = match flaw {
        Flaw::Malformed => (
            StatusCode::BAD_REQUEST,
            "has refused a request that is not valid HTTP",
            "a URL must have \", < and > percent-encoded, and TLS or another protocol needs --forward-protocol tcp"
                .into(),
        ),
        Flaw::LargeHead => (
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            "has refused a request with a large head",
            format!("it may have {HEAD_BYTES_MAX} bytes and {HEADERS_MAX} headers"),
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
    own_answer(status, "The leader port does not take this request.\n")
}

/// The texts go to any client, so only the log names the cause.
pub(super) fn unavailable(router: &Router, obstacle: &Obstacle) -> Answer {
    router.metrics.count_request(RequestResult::Unavailable);
    router.warn_of(obstacle);
    let text = "The request was not passed on to the leader. It can be sent again.\n";
    let mut answer = own_answer(StatusCode::SERVICE_UNAVAILABLE, text);
    answer.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    answer
}

pub(super) fn unanswered() -> Answer {
    let text = "The request was passed on to the leader, but got no answer. It may have had an effect.\n";
    own_answer(StatusCode::BAD_GATEWAY, text)
}

pub(super) fn report_unanswered(router: &Router, upstream: &Upstream, error: hyper::Error) {
    let (what, why) = match &upstream.route {
        Route::Application(_) if upstream.is_cut() => {
            ("has cut a request", "the term has ended; for long requests, raise --answer-validity".into())
        }
        _ if error.is_parse() => (
            "has got an answer that it cannot read",
            format!("{error}; its head may have {ANSWER_HEAD_BYTES_MAX} bytes and {HEADERS_MAX} headers"),
        ),
        Route::Application(_) => (
            "got no answer from the application",
            format!(
                "{:#}; it has closed the connection, or does not speak the client's version of HTTP without TLS",
                anyhow::Error::from(error)
            ),
        ),
        Route::Leader(_) | Route::Wait(_) => (
            "got no answer from the leader",
            "the leader's sidecar has died, is frozen, or has cut the connection; see its log".into(),
        ),
    };
    router.metrics.count_request(RequestResult::Unanswered);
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
        Some(Step::NoApplication) => "its application takes no connection or refuses streams; check its --forward",
        Some(Step::Full) => "it has reached its limit of connections",
        Some(Step::NotLeading | Step::Ask | Step::Accept | Step::Accepted) => {
            "it does not lead; bellwether status says why"
        }
    };
    Obstacle::Refused(peer.clone(), why)
}

fn own_answer(status: StatusCode, text: &'static str) -> Answer {
    let mut answer = Response::new(PassedBody::text(text));
    *answer.status_mut() = status;
    answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    answer
}

/// A refusal is no 503, which the proxy of a service mesh would send again by itself.
pub(super) fn step_answer(step: Step) -> Answer {
    let status = if step == Step::Accept { StatusCode::NO_CONTENT } else { StatusCode::MISDIRECTED_REQUEST };
    let mut answer = own_answer(status, "");
    step.add_to(answer.headers_mut());
    answer
}
