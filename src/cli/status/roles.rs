//! Who of the candidates leads, and who is next.

use bellwether_election::etcd::FRONT_SIZE;
use bellwether_election::{Rank, order_of_claims};
use bellwether_types::ids::Priority;

use super::report::{CandidateRole, ListedCandidate};
use crate::api::CandidateBody;

/// Whether the list of candidates is current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListState<'a> {
    /// It is, as far as the source knows.
    Current,
    /// It is, but this candidate is no longer in line.
    Without(&'a str),
    /// It was current at the last contact with etcd.
    Past,
}

/// Gives each candidate its role. `queue` begins with the oldest. If several have the leader's name, the oldest of them
/// is the leader.
pub fn with_roles<'a>(queue: &'a [CandidateBody], leader: Option<&str>, line: ListState<'_>) -> Vec<ListedCandidate> {
    let lead = queue.iter().position(|one| leader == Some(&one.identity));
    let waits =
        |(place, one): &(usize, &CandidateBody)| lead != Some(*place) && line != ListState::Without(&one.identity);
    let rank = |(place, one): (usize, &'a CandidateBody)| {
        // A record has no times of registration. It lists its standbys in the order of their claims.
        let counts = place < FRONT_SIZE && one.registered_at.is_some();
        let priority = Priority(one.priority.filter(|_| counts).unwrap_or(0));
        let (readiness, has_worker) = (one.readiness(), one.worker && one.registered_at.is_some());
        (place, Rank { readiness, revision: one.pod_revision.as_deref(), has_worker, priority })
    };
    let (waiting, ranks): (Vec<usize>, Vec<_>) = queue.iter().enumerate().filter(waits).map(rank).unzip();
    let heir = order_of_claims(&ranks).first().map(|first| waiting[*first]);
    let role = |place: usize, identity: &str| {
        if lead == Some(place) {
            CandidateRole::Leader
        } else if line == ListState::Past {
            CandidateRole::Unknown
        } else if line == ListState::Without(identity) {
            CandidateRole::Left
        } else if heir == Some(place) {
            CandidateRole::Heir
        } else {
            CandidateRole::Standby
        }
    };
    let listed = |(place, one): (usize, &CandidateBody)| ListedCandidate {
        identity: one.identity.clone(),
        role: role(place, &one.identity),
        registered_at: one.registered_at.clone(),
        priority: one.priority.filter(|priority| *priority > 0),
        ready: one.readiness().field(),
        job: one.readiness().is_of_job(),
        worker: one.worker,
    };
    queue.iter().enumerate().map(listed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heir_is_the_first_in_a_current_line_among_the_newest_pods() {
        use CandidateRole::{Heir, Leader, Left, Standby, Unknown};
        let (same, replaced) = ([None; 4], ["old", "old", "new", "new"].map(Some));
        for (revisions, leader, line, roles) in [
            (same, None, ListState::Current, [Heir, Standby, Standby, Standby]),
            (same, None, ListState::Without("0"), [Left, Heir, Standby, Standby]),
            (same, None, ListState::Past, [Unknown; 4]),
            (same, Some("0"), ListState::Past, [Leader, Unknown, Unknown, Unknown]),
            (replaced, Some("0"), ListState::Current, [Leader, Standby, Heir, Standby]),
            (replaced, Some("2"), ListState::Current, [Standby, Standby, Leader, Heir]),
        ] {
            let queue = [0, 1, 2, 3].map(|place: usize| CandidateBody {
                identity: place.to_string(),
                pod_revision: revisions[place].map(Into::into),
                ..CandidateBody::default()
            });
            let given: Vec<_> = with_roles(&queue, leader, line).iter().map(|candidate| candidate.role).collect();
            assert_eq!(given, roles, "{leader:?} {line:?}");
        }
    }
}
