//! `/events`: checks a request for an event stream, and hands its connection over to the stream.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use axum::response::IntoResponse;

use crate::api::connection::{PendingExtension, PendingResponse};
use crate::api::event_source::{EventContent, EventWriter, Events};
use crate::api::owner_request::refuse_owner;
use crate::api::query::is_addressed_to;
use crate::api::refusal::Refusal;
use crate::api::sender::refuse_other_sites;
use crate::api::shared::Shared;
use crate::api::snapshot::{LeaderBody, ViewSnapshot};
use crate::api::validity::AskedValidity;
use crate::telemetry::metrics::{PushKind, RequestPath};

/// A line that clients ignore. It shows the client that the sidecar is alive, and the sidecar whether the client is.
const HEARTBEAT: &[u8] = b":\n\n";

/// When a refused client may try again, in seconds. Streams end only when their clients close them, so an immediate
/// retry would rarely help.
const RETRY_AFTER: HeaderValue = HeaderValue::from_static("5");

const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("text/event-stream");

/// `/events`
pub(super) async fn events(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    asked: AskedValidity,
    request: Request<Body>,
) -> Result<Response<Body>, Refusal> {
    let (request, _no_body) = request.into_parts();
    refuse_owner(&request.uri)?;
    let is_addressed = is_addressed_to(&request.uri, shared.info.identity.as_str());
    let write_event = move |snapshot: &ViewSnapshot<'_>| {
        let leading = snapshot.leading().filter(|_| is_addressed);
        EventContent::json(Some("leader"), &LeaderBody::of(snapshot, is_addressed).into_event_body(), leading)
    };
    Ok(stream(&shared, &pending, &request, RequestPath::Events, HEARTBEAT, asked, Box::new(write_event)).await)
}

/// Responds with an event stream. `write_event` writes an event from the newest view, at first and after each change
/// of the version. Returns only for HEAD requests and refusals. Otherwise the stream takes the connection over.
pub(super) async fn stream(
    shared: &Arc<Shared>,
    pending: &Arc<PendingResponse>,
    request: &Parts,
    path: RequestPath,
    heartbeat: &'static [u8],
    asked: AskedValidity,
    write_event: EventWriter,
) -> Response<Body> {
    if request.method == Method::HEAD {
        return ([(header::CONTENT_TYPE, MEDIA_TYPE)], Body::empty()).into_response();
    }
    if let Err(refusal) = refuse_other_sites(&request.headers) {
        return refusal.into_response();
    }
    let Some(slot) = shared.push_slots.take(PushKind::Events) else {
        let refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "too many event streams are open; try again later");
        return refusal.with_header(header::RETRY_AFTER, RETRY_AFTER).into_response();
    };
    let present = shared.version();
    let seen = request.headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let sent_version = seen.filter(|seen| present.matches(seen)).map(|_| present);
    shared.metrics.count_request(path, StatusCode::OK);
    let events = Events {
        shared: Arc::clone(shared),
        write_event,
        asked,
        sent_version,
        heartbeat,
        heartbeat_due: true,
        head_sent: false,
        outgoing: None,
    };
    match pending.stream_events(slot, Box::new(events)).await {}
}
