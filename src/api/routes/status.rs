//! `/` names the leader, and `/status` describes the whole election.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};

use crate::api::answer::{NameBody, StatusBody};
use crate::api::connection::{AnswerExtension, record_promise};
use crate::api::refusal::json;
use crate::api::shared::Shared;
use crate::api::term_headers::with_term_headers;
use crate::api::validity::AskedValidity;

pub(super) async fn name(
    State(shared): State<Arc<Shared>>,
    Extension(answer): AnswerExtension,
    asked: AskedValidity,
) -> Response<Body> {
    let view = shared.view();
    let snapshot = shared.snapshot(&view).limited_to(asked);
    record_promise(&answer, snapshot.leading_by_name());
    with_term_headers(json(StatusCode::OK, &NameBody::of(&snapshot)), &snapshot)
}

pub(super) async fn status(
    State(shared): State<Arc<Shared>>,
    Extension(answer): AnswerExtension,
    asked: AskedValidity,
) -> Response<Body> {
    let view = shared.view();
    let snapshot = shared.snapshot(&view).limited_to(asked);
    record_promise(&answer, snapshot.leading());
    with_term_headers(json(StatusCode::OK, &StatusBody::of(&snapshot, shared.locks.counts().is_some())), &snapshot)
}
