//! The responses to requests that match no route.

use axum::http::{Method, StatusCode, Uri};

use crate::api::refusal::Refusal;

pub(super) async fn unknown_path(uri: Uri) -> Refusal {
    let path: String = uri.path().chars().take(100).collect();
    let remedy = match path.as_str() {
        "/metrics" | "/livez" | "/readyz" => "; metrics and probes are on port 4041 (--telemetry)",
        "/leader" | "/events" | "/check" | "/status" | "/resign" | "/once" | "/locks" | "/shards" => {
            "; the local API is on port 4040 (--http)"
        }
        _ => "",
    };
    Refusal::new(StatusCode::NOT_FOUND, format!("there is nothing at {path}{remedy}"))
}

pub(super) async fn wrong_method(method: Method, uri: Uri) -> Refusal {
    let method: String = method.as_str().chars().take(20).collect();
    Refusal::new(
        StatusCode::METHOD_NOT_ALLOWED,
        format!("{} does not support the method {method}; the header Allow lists the supported ones", uri.path()),
    )
}
