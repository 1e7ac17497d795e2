//! The query of requests.

use axum::http::{StatusCode, Uri};

use super::refusal::Refusal;

/// Whether every `identity` in the query names this sidecar. True if there is none.
pub(super) fn is_addressed_to(uri: &Uri, identity: &str) -> bool {
    query_pairs(uri).filter(|(name, _)| name == "identity").all(|(_, value)| value == identity)
}

/// Every name and value, in order. Every query can be read: bytes that are not UTF-8 are replaced.
pub(super) fn query_pairs(uri: &Uri) -> impl Iterator<Item = (String, String)> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()).into_owned()
}

/// A 400 with one sentence.
pub(super) fn bad_request(error: String) -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, error)
}

/// Text from a client, cut to 40 characters for an error message.
pub(super) fn truncated(text: &str) -> String {
    text.chars().take(40).collect()
}
