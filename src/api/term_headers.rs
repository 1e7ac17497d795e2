//! The response headers that carry a term.

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Response};
use bellwether_types::ids::Term;

use super::snapshot::ViewSnapshot;

/// The term of the known leader, or of a named lock, as in the body. Absent when no leader is known.
const TERM: HeaderName = HeaderName::from_static("bellwether-term");

/// The epoch of that term.
const EPOCH: HeaderName = HeaderName::from_static("bellwether-epoch");

pub(super) fn with_term_headers(response: Response<Body>, snapshot: &ViewSnapshot<'_>) -> Response<Body> {
    match snapshot.leader() {
        Some(leader) => with_term(response, leader.term),
        None => response,
    }
}

pub(super) fn with_term(mut response: Response<Body>, term: Term) -> Response<Body> {
    let headers = response.headers_mut();
    headers.insert(TERM, HeaderValue::from(term.token.0));
    headers.insert(EPOCH, HeaderValue::from(term.epoch.0));
    response
}
