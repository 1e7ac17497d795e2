//! The parameter `owner` of `/leader`, with which a request names one process of the replica.

use std::time::Duration;

use axum::http::{Request, StatusCode, Uri};

use super::listener::Peer;
use super::query::{Pair, Parameters, bad_request, query_pairs, read_owner};
use super::refusal::Refusal;
use super::sender::check_sender;
use super::shared::Shared;
use crate::input::HumanDuration;
use crate::locks::Owner;
use crate::time::Instant;

/// An owner keeps its right by asking again before its answer has expired. With shorter answers, any pause of the
/// process would end its work.
const ANSWER_VALIDITY_MIN: Duration = Duration::from_millis(100);

const NAMES: [&str; 5] = ["owner", "identity", "valid_for", "wait", "seen"];

const EXAMPLE: &str = "?owner=$(uuidgen)";

/// The request of an owner.
#[derive(Clone, Debug)]
pub(super) struct OwnerRequest {
    pub(super) owner: Owner,
    pub(super) arrived: Instant,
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
            return Ok(None);
        }
        // An owner keeps the other ones from working.
        check_sender(peer, request.uri(), request.headers(), shared.info.allow_remote_resign)?;
        let owner = read_owner(&Parameters::of_pairs(query, &NAMES, EXAMPLE)?.each_once()?)?;
        let validity = shared.info.timings.answer_validity();
        if validity < ANSWER_VALIDITY_MIN {
            let (validity, min) = (HumanDuration(validity), HumanDuration(ANSWER_VALIDITY_MIN));
            let error = format!(
                "the sidecar's --answer-validity is {validity}, too short for an owner to keep its right; raise it to \
                 {min} or more"
            );
            return Err(Refusal::new(StatusCode::FORBIDDEN, error));
        }
        Ok(Some(Self { owner, arrived: shared.now().boot }))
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
