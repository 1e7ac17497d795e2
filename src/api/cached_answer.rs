//! The answer of `/leader`, written once for each view and version.
//!
//! Applications send thousands of requests for an answer that changes every few seconds. Each request decides only
//! whether this candidate leads, and how long the answer is valid. The rest is written once.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Response, header};
use serde::Serialize;

use super::answer::{LeaderBody, ViewSnapshot};
use super::refusal::{JSON, json_line};
use super::term_headers::with_term_headers;
use super::version::AnswerVersion;
use crate::election::View;
use crate::locks::Owner;
use crate::timestamps::millis;

/// The text before the value of `valid_for_ms`, the only value that is different in each answer. No name in the body
/// can contain this text, because JSON escapes quotes.
const BEFORE_VALIDITY: &[u8] = b"\"valid_for_ms\":";
/// The end of each body. The fields of an owner come before it.
const END: &[u8] = b"}\n";
/// Room for the validity, and for the fields of an owner with a UUID. For a longer id the buffer grows.
const ADDED_BYTES: usize = 96;

/// What only the answer to an owner has.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnerFields<'a> {
    pub(super) owner: &'a Owner,
    pub(super) waited: Duration,
    pub(super) stopping_for: Option<Duration>,
}

/// An answer without its status and its `valid_for_ms`.
#[derive(Debug)]
pub(super) struct CachedAnswer {
    /// Held, so that no later view can have the same address in memory.
    view: Arc<View>,
    /// It includes whether `until` has passed.
    version: AnswerVersion,
    pub(super) headers: HeaderMap,
    /// The text before and after the value of `valid_for_ms`, without the [`END`].
    body: (Box<[u8]>, Box<[u8]>),
}

impl CachedAnswer {
    /// Whether this is the right answer for this view at this moment.
    pub(super) fn matches(&self, view: &Arc<View>, snapshot: &ViewSnapshot<'_>) -> bool {
        Arc::ptr_eq(&self.view, view) && self.version == snapshot.version()
    }

    /// Writes the answer for this view and moment. Unless the client `may_act`, it says that this sidecar does not lead.
    pub(super) fn render(view: &Arc<View>, snapshot: &ViewSnapshot<'_>, may_act: bool) -> Self {
        let words = json_line(&LeaderBody::of(snapshot, may_act));
        let name = words.windows(BEFORE_VALIDITY.len()).position(|it| it == BEFORE_VALIDITY);
        let number = name.expect("every body says how long it holds") + BEFORE_VALIDITY.len();
        let digits = words[number..].iter().take_while(|it| it.is_ascii_digit()).count();
        let (head, _no_body) = with_term_headers(Response::new(Body::empty()), snapshot).into_parts();
        let mut headers = head.headers;
        headers.insert(header::CONTENT_TYPE, JSON);
        headers.insert(header::ETAG, snapshot.version().entity_tag());
        Self {
            view: Arc::clone(view),
            version: snapshot.version(),
            headers,
            body: (words[..number].into(), words[number + digits..words.len() - END.len()].into()),
        }
    }

    /// The body of an answer that is valid for this long.
    pub(super) fn body(&self, valid_for: Duration, owner: Option<OwnerFields<'_>>) -> Body {
        let (before, after) = &self.body;
        let mut body = Vec::with_capacity(before.len() + after.len() + ADDED_BYTES);
        append(&mut body, before, millis(valid_for));
        body.extend_from_slice(after);
        if let Some(OwnerFields { owner, waited, stopping_for }) = owner {
            // A sidecar that ignores the parameter does not repeat it.
            append(&mut body, b",\"owner\":", owner.as_str());
            append(&mut body, b",\"waited_ms\":", millis(waited));
            if let Some(time) = stopping_for {
                append(&mut body, b",\"stopping_for_ms\":", millis(time));
            }
        }
        body.extend_from_slice(END);
        Body::from(body)
    }
}

fn append(body: &mut Vec<u8>, text: &[u8], value: impl Serialize) {
    body.extend_from_slice(text);
    serde_json::to_writer(body, &value).expect("a Vec takes every write");
}
