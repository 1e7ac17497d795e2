//! `/` names the leader, `/status` describes the whole election, and `/status/store` adds what only the store knows.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};

use crate::api::connection::{PendingExtension, record_validity};
use crate::api::refusal::{Refusal, json};
use crate::api::shared::Shared;
use crate::api::snapshot::LeaderNameBody;
use crate::api::status::{StatusBody, StoredStatusBody};
use crate::api::term_headers::with_term_headers;
use crate::api::validity::AskedValidity;

pub(super) async fn name(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    asked: AskedValidity,
) -> Response<Body> {
    let view = shared.view();
    let snapshot = shared.snapshot(&view).limited_to(asked);
    record_validity(&pending, snapshot.leading_by_name());
    with_term_headers(json(StatusCode::OK, &LeaderNameBody::of(&snapshot)), &snapshot)
}

pub(super) async fn status(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    asked: AskedValidity,
) -> Response<Body> {
    let view = shared.view();
    let snapshot = shared.snapshot(&view).limited_to(asked);
    record_validity(&pending, snapshot.leading());
    with_term_headers(json(StatusCode::OK, &StatusBody::of(&snapshot, shared.locks.counts().is_some())), &snapshot)
}

pub(super) async fn stored_status(State(shared): State<Arc<Shared>>) -> Result<Response<Body>, Refusal> {
    let reading = shared.reader.read().await;
    let reading = reading.map_err(|error| Refusal::unavailable(format!("the lock cannot be read: {error}")))?;
    Ok(json(StatusCode::OK, &StoredStatusBody::of(&reading, &shared.reader.lock_flags)))
}
