//! `/leader?owner=`: one process of the leading replica gets 200, and it can give its answers back.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode, Uri, header};
use serde::Serialize;

use crate::api::answer::LeaderBody;
use crate::api::connection::AnswerInProgress;
use crate::api::owner_request::OwnerRequest;
use crate::api::query::{Parameters, read_owner};
use crate::api::refusal::{Refusal, json};
use crate::api::sender::Allowed;
use crate::api::shared::Shared;
use crate::api::term_headers::with_term_headers;
use crate::api::validity::AskedValidity;
use crate::timestamps::millis;
use crate::workers::{WorkerLoss, Workers};

#[derive(Serialize)]
struct OwnerBody<'a> {
    #[serde(flatten)]
    leader: LeaderBody<'a>,
    /// A sidecar that ignores the parameter does not repeat it.
    owner: &'a str,
    waited_ms: u64,
}

impl OwnerRequest {
    /// The current answer.
    pub(super) fn answer(
        &self,
        shared: &Shared,
        answer: &AnswerInProgress,
        is_addressed: bool,
        asked: AskedValidity,
    ) -> Response<Body> {
        let view = shared.view();
        let snapshot = shared.snapshot(&view).limited_to(asked);
        let now = snapshot.boot();
        let leading = snapshot.leading().filter(|_| is_addressed);
        let granted = leading.filter(|leading| shared.promises().promise_to(&self.owner, now, leading.promised));
        if let Some(leading) = granted {
            // The promise is recorded for the owner alone, because it can end early.
            answer.record_leading_answer(now, leading.term);
            if leading.promised > now {
                shared.workers().update(|workers, now| workers.on_answer(&self.owner, now, leading.promised));
            }
        }
        let snapshot = snapshot.for_owner(shared.promises().refuses(&self.owner, now).is_some());
        let body = OwnerBody {
            leader: LeaderBody::of(&snapshot, granted.is_some()),
            owner: self.owner.as_str(),
            waited_ms: millis(now.since(self.arrived)),
        };
        let status = if granted.is_some() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        let mut response = with_term_headers(json(status, &body), &snapshot);
        response.headers_mut().insert(header::ETAG, snapshot.version().entity_tag());
        response
    }
}

/// `DELETE /leader`
pub(super) async fn give_back(
    State(shared): State<Arc<Shared>>,
    _allowed: Allowed,
    uri: Uri,
) -> Result<StatusCode, Refusal> {
    let query = Parameters::of(&uri, &["owner", "outcome"], "?owner=<the id that got the answers>")?.each_once()?;
    let (owner, loss) = (read_owner(&query)?, query.read("outcome", read_outcome)?.flatten());
    if shared.promises().give_back(&owner) {
        shared.workers().update(|workers, now| workers.on_give_back(&owner, loss, now));
        if loss == Some(WorkerLoss::Failed) {
            shared.metrics.count_worker_failure();
        }
    } else {
        shared.workers().update(Workers::on_waiter_left);
    }
    Ok(StatusCode::NO_CONTENT)
}

/// `None`: the work has returned.
fn read_outcome(text: &str) -> Result<Option<WorkerLoss>, &'static str> {
    match text {
        "returned" => Ok(None),
        "failed" => Ok(Some(WorkerLoss::Failed)),
        "cancelled" => Ok(Some(WorkerLoss::Cancelled)),
        _other => Err("is not known; write returned, failed or cancelled"),
    }
}
