//! `POST /resign`.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Response, StatusCode, Uri, header};
use bellwether_election::{Event, HandoverRefusal, NotLeading, SUCCESSOR_CHECK_TIMEOUT_MAX, View};
use bellwether_process::input::{FaultPhrase, HumanDuration, check_identity};
use bellwether_process::timestamps::millis;
use bellwether_types::ids::{Identity, Term};
use serde::Serialize;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::timeout;

use crate::api::connection::PendingExtension;
use crate::api::listener::Peer;
use crate::api::query::{bad_request, query_pairs, read_duration_up_to, truncated};
use crate::api::refusal::{Refusal, json};
use crate::api::sender::Allowed;
use crate::api::shared::Shared;
use crate::telemetry::metrics::PushKind;

/// JSON logs show this name and users filter by it, so it does not follow the path of the module.
const LOG_TARGET: &str = "bellwether::api::resign";
/// How long a candidate that resigned does not claim the lock, by default. This is long enough for another candidate to
/// take over and settle, or for a rolling update to reach the next replica. It is short enough that the operator still
/// remembers it.
pub const COOLDOWN_DEFAULT: Duration = Duration::from_secs(30);

/// To keep a candidate out for longer, stop it.
const COOLDOWN_MAX: Duration = Duration::from_hours(1);

/// Parses how long a candidate that resigns does not claim the lock.
///
/// # Errors
/// When the text is not a duration, or the duration is longer than an hour.
pub fn parse_cooldown(text: &str) -> Result<Duration, FaultPhrase> {
    read_duration_up_to(text, COOLDOWN_MAX)
}

/// The candidate answers within its own limit. The rest is for a driver that is busy or has stopped.
const ANSWER_TIMEOUT: Duration = SUCCESSOR_CHECK_TIMEOUT_MAX.saturating_add(Duration::from_secs(1));

#[derive(Serialize)]
struct ResigningBody<'a> {
    resigning: bool,
    identity: &'a str,
    term: i64,
    cooldown_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<&'a str>,
}

struct Parameters {
    cooldown: Duration,
    to: Option<Identity>,
}

pub(super) async fn resign(
    State(shared): State<Arc<Shared>>,
    _allowed: Allowed,
    Extension(peer): Extension<Peer>,
    Extension(pending): PendingExtension,
    uri: Uri,
) -> Result<Response<Body>, Refusal> {
    let parameters = parameters(&uri)?;
    // With a slow store, the check of a successor takes longer than an ordinary request may.
    let slot = parameters.to.as_ref().and_then(|_| shared.push_slots.take(PushKind::Locks));
    let response = step_down(&shared, peer, parameters);
    let Some(slot) = slot else { return response.await };
    pending.wait(slot, response).await
}

async fn step_down(
    shared: &Shared,
    peer: Peer,
    Parameters { cooldown, to }: Parameters,
) -> Result<Response<Body>, Refusal> {
    let mut term = leading_term(shared)?;
    match &to {
        Some(to) => term = hand_over(shared, to, cooldown).await?,
        None => send(shared, Event::Resign { cooldown })?,
    }
    let to = to.as_ref().map(Identity::as_str);
    tracing::info!(target: LOG_TARGET, %peer, cooldown = %HumanDuration(cooldown), to, "asked to resign");
    let (identity, cooldown_ms) = (shared.info.identity.as_str(), millis(cooldown));
    Ok(json(StatusCode::ACCEPTED, &ResigningBody { resigning: true, identity, term: term.token.0, cooldown_ms, to }))
}

fn leading_term(shared: &Shared) -> Result<Term, Refusal> {
    let view = shared.view();
    let snapshot = shared.snapshot(&view);
    snapshot.leading().map(|leading| leading.term).ok_or_else(|| {
        let why = snapshot.not_leading().map_or_default(NotLeading::sentence);
        Refusal::new(StatusCode::CONFLICT, format!("{} does not lead: {why}", shared.info.identity))
    })
}

/// Waits until the candidate has found out whether `to` can lead. Returns the term that it gives up.
async fn hand_over(shared: &Shared, to: &Identity, cooldown: Duration) -> Result<Term, Refusal> {
    let mut last = shared.last_handover.try_lock().map_err(|_| busy("another handover is being checked; try again"))?;
    *last += 1;
    let request = *last;
    let mut views = shared.views();
    send(shared, Event::HandOver { request, to: to.clone(), cooldown })?;
    let is_answered = |view: &Arc<View>| view.handover.as_ref().is_some_and(|answer| answer.request == request);
    let view = timeout(ANSWER_TIMEOUT, views.wait_for(is_answered)).await.ok().and_then(Result::ok);
    let answer = view.and_then(|view| view.handover.clone());
    let answer =
        answer.ok_or_else(|| busy("this sidecar is stopping or stuck; `bellwether status` shows who leads"))?;
    answer.result.map_err(|refusal| match refusal {
        HandoverRefusal::NotLeading => Refusal::new(StatusCode::CONFLICT, refusal.sentence(to)),
        HandoverRefusal::NoAnswer => busy(&refusal.sentence(to)),
        HandoverRefusal::IsLeader
        | HandoverRefusal::NotInLine
        | HandoverRefusal::NotNext(_)
        | HandoverRefusal::NotAccepted => Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, refusal.sentence(to)),
    })
}

fn send(shared: &Shared, command: Event) -> Result<(), Refusal> {
    shared.commands.try_send(command).map_err(|error| match error {
        TrySendError::Full(_) => busy("earlier requests are still pending; try again in a second"),
        TrySendError::Closed(_) => busy("this sidecar is stopping"),
    })
}

fn busy(error: &str) -> Refusal {
    Refusal::new(StatusCode::SERVICE_UNAVAILABLE, error).with_header(header::RETRY_AFTER, HeaderValue::from_static("1"))
}

fn parameters(uri: &Uri) -> Result<Parameters, Refusal> {
    let mut parameters = Parameters { cooldown: COOLDOWN_DEFAULT, to: None };
    for (name, value) in query_pairs(uri) {
        let bad = |why: String| bad_request(format!("{name}: {:?} {why}", truncated(&value)));
        match name.as_ref() {
            "cooldown" => {
                parameters.cooldown = parse_cooldown(&value)
                    .map_err(|fault| bad(format!("{fault}; the default is {}", HumanDuration(COOLDOWN_DEFAULT))))?;
            }
            "to" => {
                check_identity(&value).map_err(|fault| bad(fault.into_owned()))?;
                parameters.to = Some(Identity::new(&value));
            }
            _ => {
                return Err(bad_request(format!(
                    "{:?} is not a parameter of this call; the parameters are cooldown and to, e.g. ?cooldown=30s&to=web-2",
                    truncated(&name)
                )));
            }
        }
    }
    Ok(parameters)
}
