//! The parameter `owner` of `/leader`, with which a request names one process of the replica.

use std::time::Duration;

use axum::http::{Request, StatusCode, Uri};
use bellwether_locks::VALID_FOR_MAX;
use bellwether_process::input::HumanDuration;
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;

use super::listener::Peer;
use super::query::{Pair, Parameters, bad_request, query_pairs, read_duration, read_owner, read_switch};
use super::refusal::Refusal;
use super::sender::check_sender;
use super::shared::Shared;

/// An owner keeps its right by asking again before its answer has expired. With shorter answers, any pause of the
/// process would end its work.
const ANSWER_VALIDITY_MIN: Duration = Duration::from_millis(100);

const NAMES: [&str; 7] = ["owner", "identity", "valid_for", "wait", "seen", "stop_within", "failing"];

const EXAMPLE: &str = "?owner=$(uuidgen)";

/// The request of an owner.
#[derive(Clone, Debug)]
pub(super) struct OwnerRequest {
    pub(super) owner: Owner,
    pub(super) arrived: Instant,
    /// How long its work may go on in a planned stop, or after a failed health check.
    pub(super) stop_within: Duration,
}

impl OwnerRequest {
    /// `None` if the request names no owner.
    pub(super) fn read<B>(
        shared: &Shared,
        peer: Peer,
        request: &Request<B>,
        query: Vec<Pair<'_>>,
    ) -> Result<Option<Self>, Refusal> {
        if !query.iter().any(is_owner) {
            if let Some((name, _)) = query.iter().find(|(name, _)| name == "stop_within" || name == "failing") {
                return Err(bad_request(format!("{name}: has no effect without an owner; add one, as in {EXAMPLE}")));
            }
            return Ok(None);
        }
        // An owner keeps the other ones from working.
        check_sender(peer, request.uri(), request.headers(), shared.info.allow_remote_resign)?;
        let query = Parameters::of_pairs(query, &NAMES, EXAMPLE)?.each_once()?;
        let owner = read_owner(&query)?;
        let stop_within = query.read("stop_within", |text| read_duration(text, Duration::ZERO..=VALID_FOR_MAX))?;
        let is_failing = query.read("failing", read_switch)? == Some(true);
        let validity = shared.info.timings.answer_validity();
        if validity < ANSWER_VALIDITY_MIN {
            let (validity, min) = (HumanDuration(validity), HumanDuration(ANSWER_VALIDITY_MIN));
            let error = format!(
                "the sidecar's --answer-validity is {validity}, too short for an owner to keep its right; raise it to \
                 {min} or more"
            );
            return Err(Refusal::new(StatusCode::FORBIDDEN, error));
        }
        shared.report_first_owner();
        // No switchover follows, because it would interrupt the other work of this owner.
        if is_failing {
            shared.metrics.count_worker_failure();
        }
        Ok(Some(Self { owner, arrived: shared.now().boot, stop_within: stop_within.unwrap_or_default() }))
    }
}

/// For the routes that would tell all processes of the replica that they lead.
pub(super) fn refuse_owner(uri: &Uri) -> Result<(), Refusal> {
    if query_pairs(uri).any(|pair| is_owner(&pair)) {
        return Err(bad_request("owner: only /leader tells the processes of a replica apart; ask that".into()));
    }
    Ok(())
}

fn is_owner((name, _): &Pair<'_>) -> bool {
    name == "owner"
}
