//! The answers to refused requests: always JSON, with one sentence in `error`.

use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Response, StatusCode, header};
use axum::response::IntoResponse;
use serde::Serialize;

/// When a client should try again after a failure of the store.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The answer to a refused request.
#[derive(Debug)]
pub(super) struct Refusal {
    status: StatusCode,
    error: String,
    header: Option<(HeaderName, HeaderValue)>,
}

#[derive(Serialize)]
struct RefusalBody<'a> {
    error: &'a str,
}

impl Refusal {
    pub(super) fn new(status: StatusCode, error: impl Into<String>) -> Self {
        Self { status, error: error.into(), header: None }
    }

    /// A 503 after a failure of the store.
    pub(super) fn unavailable(error: String) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, error).with_header(header::RETRY_AFTER, whole_seconds(RETRY_AFTER))
    }

    pub(super) fn with_header(self, name: HeaderName, value: HeaderValue) -> Self {
        Self { header: Some((name, value)), ..self }
    }

    /// No path reads a body, so the body is not even received.
    pub(super) fn body_not_wanted() -> Response<Body> {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "requests must not have a body; use the path and the query")
            .with_header(header::CONNECTION, HeaderValue::from_static("close"))
            .into_response()
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response<Body> {
        let mut response = json(self.status, &RefusalBody { error: &self.error });
        if let Some((name, value)) = self.header {
            response.headers_mut().insert(name, value);
        }
        response
    }
}

/// The value of `Retry-After`.
pub(super) fn whole_seconds(after: Duration) -> HeaderValue {
    HeaderValue::from(after.as_millis().div_ceil(1000).try_into().unwrap_or(u64::MAX))
}

/// The content type of all JSON answers.
pub(super) const JSON: HeaderValue = HeaderValue::from_static("application/json");

pub(super) fn json<T: Serialize>(status: StatusCode, body: &T) -> Response<Body> {
    let mut response = Response::new(Body::from(json_line(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, JSON);
    response
}

/// `body` as JSON. It ends with a newline, so that a terminal shows its prompt on a new line.
pub(super) fn json_line<T: Serialize>(body: &T) -> Vec<u8> {
    // Most bodies fit into this. For a longer one the buffer grows.
    let mut bytes = Vec::with_capacity(512);
    serde_json::to_writer(&mut bytes, body).expect("our bodies have string keys, and a Vec takes every write");
    bytes.push(b'\n');
    bytes
}
