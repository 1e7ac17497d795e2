//! Caches the headers and the JSON body of `/leader` for each view and version.
//!
//! Applications send thousands of requests for a response that changes every few seconds. Each request computes only
//! whether this candidate leads and how long the response is valid. The rest is serialized once.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Response, header};
use bellwether_election::View;
use bellwether_process::timestamps::millis;
use bellwether_types::owner::Owner;
use serde::Serialize;

use super::refusal::{JSON, json_line};
use super::snapshot::{LeaderBody, ViewSnapshot};
use super::term_headers::with_term_headers;
use super::version::ResponseVersion;

/// The text before the value of `valid_for_ms`, which is filled in for each request. No name in the body can contain
/// this text, because JSON escapes quotes.
const VALID_FOR_FIELD: &[u8] = b"\"valid_for_ms\":";
/// The end of each body. The [`OwnerFields`] are inserted before this text.
const BODY_END: &[u8] = b"}\n";
/// Room for the value of `valid_for_ms` and for the [`OwnerFields`] with a UUID. For a longer id the buffer grows.
const VARIABLE_BYTES: usize = 96;

/// The JSON fields that are added only if the request names an owner (`?owner=ID`).
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnerFields<'a> {
    pub(super) owner: &'a Owner,
    pub(super) waited: Duration,
    pub(super) stopping_for: Option<Duration>,
}

/// A response of `/leader` without its status and its `valid_for_ms`.
#[derive(Debug)]
pub(super) struct CachedResponse {
    /// Views are compared by address. Holding this `Arc` ensures that no later view gets the same address.
    view: Arc<View>,
    /// The version also changes when the leadership deadline passes, even if the view stays the same.
    version: ResponseVersion,
    pub(super) headers: HeaderMap,
    /// The text before and after the value of `valid_for_ms`, without the [`BODY_END`].
    body: (Box<[u8]>, Box<[u8]>),
}

impl CachedResponse {
    /// Whether the cached response is still correct for `view` at the time of `snapshot`.
    pub(super) fn matches(&self, view: &Arc<View>, snapshot: &ViewSnapshot<'_>) -> bool {
        Arc::ptr_eq(&self.view, view) && self.version == snapshot.version()
    }

    /// Serializes the response for `snapshot`. If `may_act` is false, the body says that this sidecar does not lead.
    pub(super) fn render(view: &Arc<View>, snapshot: &ViewSnapshot<'_>, may_act: bool) -> Self {
        let json = json_line(&LeaderBody::of(snapshot, may_act));
        let name = json.windows(VALID_FOR_FIELD.len()).position(|it| it == VALID_FOR_FIELD);
        let number = name.expect("every body says how long it holds") + VALID_FOR_FIELD.len();
        let digits = json[number..].iter().take_while(|it| it.is_ascii_digit()).count();
        let (head, _no_body) = with_term_headers(Response::new(Body::empty()), snapshot).into_parts();
        let mut headers = head.headers;
        headers.insert(header::CONTENT_TYPE, JSON);
        headers.insert(header::ETAG, snapshot.version().entity_tag());
        Self {
            view: Arc::clone(view),
            version: snapshot.version(),
            headers,
            body: (json[..number].into(), json[number + digits..json.len() - BODY_END.len()].into()),
        }
    }

    /// Completes the cached body with the values that differ for each request.
    pub(super) fn body(&self, valid_for: Duration, owner: Option<OwnerFields<'_>>) -> Body {
        let (before, after) = &self.body;
        let mut body = Vec::with_capacity(before.len() + after.len() + VARIABLE_BYTES);
        append(&mut body, before, millis(valid_for));
        body.extend_from_slice(after);
        if let Some(OwnerFields { owner, waited, stopping_for }) = owner {
            // The echoed id shows the client that this sidecar has not ignored the parameter `owner`.
            append(&mut body, b",\"owner\":", owner.as_str());
            append(&mut body, b",\"waited_ms\":", millis(waited));
            if let Some(time) = stopping_for {
                append(&mut body, b",\"stopping_for_ms\":", millis(time));
            }
        }
        body.extend_from_slice(BODY_END);
        Body::from(body)
    }
}

fn append(body: &mut Vec<u8>, text: &[u8], value: impl Serialize) {
    body.extend_from_slice(text);
    serde_json::to_writer(body, &value).expect("a Vec takes every write");
}
