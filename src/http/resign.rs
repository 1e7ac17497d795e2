//! `POST /resign`.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode, Uri, header};
use serde::Serialize;
use tokio::sync::mpsc::error::TrySendError;

use super::Shared;
use super::connection::Peer;
use super::query::{bad_request, query_pairs, truncated};
use super::refusal::{Refusal, json};
use super::sender::check_sender;
use crate::config::{COOLDOWN_DEFAULT, HumanDuration, parse_cooldown};
use crate::election::{Event, NotLeading};
use crate::timestamps::millis;

#[derive(Serialize)]
struct ResigningBody<'a> {
    resigning: bool,
    identity: &'a str,
    term: i64,
    cooldown_ms: u64,
}

pub(super) async fn resign(
    State(shared): State<Arc<Shared>>,
    Extension(peer): Extension<Peer>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response<Body>, Refusal> {
    check_sender(peer, &uri, &headers, shared.info.allow_remote_resign)?;
    let cooldown = cooldown(&uri)?;
    let view = shared.view();
    let info = &shared.info;
    let snapshot = shared.snapshot(&view);
    let Some(leading) = snapshot.leading() else {
        let why = snapshot.not_leading().map(NotLeading::sentence).unwrap_or_default();
        return Err(Refusal::new(StatusCode::CONFLICT, format!("{} does not lead: {why}", info.identity)));
    };
    let busy = |error: &str| {
        Refusal::new(StatusCode::SERVICE_UNAVAILABLE, error)
            .with_header(header::RETRY_AFTER, HeaderValue::from_static("1"))
    };
    match shared.commands.try_send(Event::Resign { cooldown }) {
        Ok(()) => {
            tracing::info!(%peer, cooldown = %HumanDuration(cooldown), "asked to resign");
            let body = ResigningBody {
                resigning: true,
                identity: info.identity.as_str(),
                term: leading.term.token.0,
                cooldown_ms: millis(cooldown),
            };
            Ok(json(StatusCode::ACCEPTED, &body))
        }
        Err(TrySendError::Full(_)) => Err(busy("earlier requests are still pending; try again in a second")),
        Err(TrySendError::Closed(_)) => Err(busy("this sidecar is stopping")),
    }
}

fn cooldown(uri: &Uri) -> Result<Duration, Refusal> {
    let mut cooldown = COOLDOWN_DEFAULT;
    for (name, value) in query_pairs(uri) {
        if name != "cooldown" {
            let name = truncated(&name);
            return Err(bad_request(format!(
                "{name:?} is not a parameter of this call; the only parameter is cooldown, e.g. ?cooldown=30s"
            )));
        }
        cooldown = parse_cooldown(&value).map_err(|fault| {
            bad_request(format!(
                "cooldown: {:?} {fault}; the default is {}",
                truncated(&value),
                HumanDuration(COOLDOWN_DEFAULT)
            ))
        })?;
    }
    Ok(cooldown)
}
