//! `?valid_for=`: a client asks for a shorter promise than `--answer-validity`, so that a release waits less for it.

use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use bellwether_process::input::parse_duration;

use super::query::{Pair, bad_request, query_pairs, truncated};
use super::refusal::Refusal;

/// The longest promise that a client wants. It can only shorten the promise.
#[derive(Clone, Copy, Debug)]
pub(super) struct AskedValidity(pub(super) Duration);

impl AskedValidity {
    /// For a request without the parameter.
    pub(super) const UNLIMITED: Self = Self(Duration::MAX);

    /// If the query has the parameter several times, the shortest counts.
    pub(super) fn read(query: &[Pair<'_>]) -> Result<Self, Refusal> {
        query.iter().filter(|(name, _)| name == "valid_for").try_fold(Self::UNLIMITED, |shortest, (_, text)| {
            let asked = parse_duration(text)
                .map_err(|fault| bad_request(format!("valid_for: {:?} {fault}", truncated(text))))?;
            Ok(Self(shortest.0.min(asked)))
        })
    }
}

impl<S: Sync> FromRequestParts<S> for AskedValidity {
    type Rejection = Refusal;

    fn from_request_parts(parts: &mut Parts, _state: &S) -> impl Future<Output = Result<Self, Refusal>> {
        std::future::ready(Self::read(&query_pairs(&parts.uri).collect::<Vec<_>>()))
    }
}
