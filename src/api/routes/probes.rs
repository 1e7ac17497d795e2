//! The routes of the telemetry listener.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Response, StatusCode, Uri, header};
use axum::response::IntoResponse;
use axum::routing::get;
use serde::Serialize;

use super::fallback::{unknown_path, wrong_method};
use crate::api::config::Compat;
use crate::api::query::{bad_request, query_pairs, truncated};
use crate::api::refusal::{Refusal, json};
use crate::api::shared::Shared;

#[derive(Serialize)]
struct ProbeBody {
    status: &'static str,
}

pub(in crate::api) fn routes(shared: Arc<Shared>) -> Router {
    let ours = Router::new().route("/livez", get(livez)).route("/readyz", get(readyz)).route("/metrics", get(metrics));
    let all = match shared.info.compat {
        // The startup probe of nais' elector requests this path.
        Some(Compat::Nais) => ours.route("/healthz", get(livez)),
        Some(Compat::LeaderElector | Compat::Instana) | None => ours,
    };
    all.fallback(unknown_path).method_not_allowed_fallback(wrong_method).with_state(shared)
}

/// 503 only if the driver is stuck: that is the only problem that a restart solves.
async fn livez(State(shared): State<Arc<Shared>>) -> Result<Response<Body>, Refusal> {
    match shared.driver_stuck_for() {
        None => Ok(json(StatusCode::OK, &ProbeBody { status: "alive" })),
        Some(silent) => Err(Refusal::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("the main loop has been stuck for {} s", silent.as_secs()),
        )),
    }
}

/// This must not depend on leading, or rollouts would deadlock. Without the gate it does not depend on the store either,
/// because the application waits for it to start.
async fn readyz(State(shared): State<Arc<Shared>>, uri: Uri) -> Result<Response<Body>, Refusal> {
    let unready = |why| Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, why));
    let gate = query_pairs(&uri).find_map(|(name, value)| (name == "gate").then_some(value));
    if let Some(unknown) = gate.as_deref().filter(|gate| *gate != "rollout") {
        return Err(bad_request(format!("gate: {:?} is not known; write ?gate=rollout", truncated(unknown))));
    }
    if !shared.is_ready() {
        return unready("the sidecar is still starting");
    }
    if gate.is_some() && !shared.rollout_probe().passes().await {
        return unready("the sidecar cannot use its store yet; its log and the pod's events give the cause");
    }
    Ok(json(StatusCode::OK, &ProbeBody { status: "ready" }))
}

async fn metrics(State(shared): State<Arc<Shared>>) -> Response<Body> {
    if let Some(counts) = shared.locks.counts() {
        shared.metrics.set_lock_counts(counts);
        shared.metrics.set_group_counts(&shared.locks.group_counts());
    }
    let view = shared.view();
    match shared.metrics.render(&view, shared.now()) {
        Ok(text) => {
            let content_type = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
            ([(header::CONTENT_TYPE, content_type)], text).into_response()
        }
        Err(error) => Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
