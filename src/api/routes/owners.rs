//! `/leader?owner=`: one process of the leading replica gets 200, and it can give its answers back.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use bellwether_election::workers::{WorkerLoss, Workers};
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;

use crate::api::connection::PendingResponse;
use crate::api::query::{Parameters, read_owner};
use crate::api::refusal::Refusal;
use crate::api::sender::Allowed;
use crate::api::shared::Shared;
use crate::api::snapshot::Leading;

/// Records the promise of an answer to this owner, unless another one acts. Returns whether the owner may act.
pub(super) fn grant(shared: &Shared, pending: &PendingResponse, owner: &Owner, now: Instant, leading: Leading) -> bool {
    if !shared.valid_responses().grant_to(owner, now, leading.expiry) {
        return false;
    }
    // The promise is recorded for the owner alone, because it can end early.
    pending.record_leading(now, leading.term);
    if leading.expiry > now {
        shared.workers().update(|workers, now| workers.on_answer(owner, now, leading.expiry));
    }
    true
}

/// Makes a step-down wait for this owner until `end`, if it still acts. Returns whether it does.
pub(super) fn prolong(shared: &Shared, owner: &Owner, now: Instant, end: Instant) -> bool {
    let still_acts = shared.valid_responses().prolong(owner, now, end);
    if still_acts {
        shared.workers().update(|workers, now| workers.on_answer(owner, now, end));
    }
    still_acts
}

/// `DELETE /leader`
pub(super) async fn give_back(
    State(shared): State<Arc<Shared>>,
    _allowed: Allowed,
    uri: Uri,
) -> Result<StatusCode, Refusal> {
    let query =
        Parameters::of(&uri, &["owner", "outcome", "exited"], "?owner=<the id that got the answers>")?.each_once()?;
    let (owner, loss) = (read_owner(&query)?, query.read("outcome", read_outcome)?.flatten());
    let has_exited = query.read("exited", read_exited)?.is_some();
    if shared.valid_responses().forget_owner(&owner) {
        shared.workers().update(|workers, now| workers.on_give_back(&owner, loss, now));
        if loss == Some(WorkerLoss::Failed) {
            shared.metrics.count_worker_failure();
        }
    } else if !has_exited {
        shared.workers().update(Workers::on_waiter_left);
    }
    if has_exited {
        shared.workers().update(|workers, now| workers.on_exit(&owner, now));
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

fn read_exited(text: &str) -> Result<(), &'static str> {
    if text == "true" { Ok(()) } else { Err("is not known; write true, or leave it out") }
}
