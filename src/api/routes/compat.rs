//! `--compat`: the answers that clients of other sidecars expect. Like our own answers, each is built from one view and
//! one reading of the clock, and its promise is recorded. So no answer says that this candidate leads unless it does.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Extension, Router};

use super::events::stream;
use super::fallback::wrong_method;
use super::status::name;
use crate::api::config::Compat;
use crate::api::connection::{PendingExtension, record_validity};
use crate::api::event_source::EventContent;
use crate::api::shared::Shared;
use crate::api::snapshot::{LeaderNameBody, ViewSnapshot};
use crate::api::term_headers::with_term_headers;
use crate::api::validity::AskedValidity;
use crate::telemetry::metrics::RequestPath;

/// It has no empty line after it. Nais' elector sends no comments, so its clients may not know them. They would take
/// the empty line for the end of an event without data.
const BARE_HEARTBEAT: &[u8] = b":\n";

/// Adds the routes of the other sidecar. Our own routes keep their meaning.
pub(super) fn add_routes(ours: Router<Arc<Shared>>, compat: Compat) -> Router<Arc<Shared>> {
    let all = match compat {
        Compat::LeaderElector => ours,
        Compat::Instana => ours.route("/health", get(health).fallback(wrong_method)),
        Compat::Nais => ours.route("/sse", get(sse).fallback(wrong_method)),
    };
    // The other sidecars give the same answer on every path that they do not know.
    all.fallback(get(name).fallback(wrong_method))
}

/// `/health` of instana's sidecar: whether a leader is known, this candidate or another.
async fn health(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    asked: AskedValidity,
) -> Response<Body> {
    let view = shared.view();
    let snapshot = shared.snapshot(&view).limited_to(asked);
    record_validity(&pending, snapshot.leading_by_name());
    let (status, text) = match snapshot.leader() {
        Some(leader) => (StatusCode::OK, format!("Valid leader set: &{{{}}}", leader.identity)),
        None => (StatusCode::INTERNAL_SERVER_ERROR, "Invalid leader".to_owned()),
    };
    let content_type = HeaderValue::from_static("text/plain; charset=utf-8");
    with_term_headers((status, [(header::CONTENT_TYPE, content_type)], text).into_response(), &snapshot)
}

/// `/sse` of nais' elector: the body of `/` as an event without a type, at first and after each change.
async fn sse(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    asked: AskedValidity,
    request: Request<Body>,
) -> Response<Body> {
    let (request, _no_body) = request.into_parts();
    let write_event = |snapshot: &ViewSnapshot<'_>| {
        EventContent::json(None, &LeaderNameBody::of(snapshot), snapshot.leading_by_name())
    };
    stream(&shared, &pending, &request, RequestPath::Other, BARE_HEARTBEAT, asked, Box::new(write_event)).await
}
