//! Chooses what to watch. A candidate watches the lock key or the announcement, and as a standby the candidate directly
//! ahead of it.

use crate::etcd::{CandidateKey, WatchTarget, WatchedChange};
use crate::etcd_lock::facts::{Ahead, Facts};
use crate::readiness::Readiness;

/// The key whose watch tells this candidate who leads. Only a standby that knows that it is at the back of the line
/// uses the announcement, and not even that standby if it is the heir or the named successor.
pub fn for_lock(facts: &Facts, is_successor: bool) -> WatchTarget {
    let is_next = facts.line.is_heir() || is_successor;
    let is_at_back = facts.place().is_some() && !facts.is_at_front();
    if facts.layout().is_queue() {
        // The key in front, or the whole queue while it is empty.
        facts.line.oldest_key().map_or(WatchTarget::Line, WatchTarget::Candidate)
    } else if facts.link.is_follower() && !is_next && is_at_back {
        WatchTarget::Announcement
    } else {
        WatchTarget::Lock
    }
}

/// What to watch to notice a change of the candidate ahead. The heir watches all candidate keys, because a pod of a
/// newer revision, a higher priority or a ready pod can overtake it.
pub fn for_candidate_ahead(facts: &Facts) -> Option<WatchTarget> {
    match facts.line.ahead() {
        Ahead::Unknown => None,
        Ahead::Nobody => {
            let says_readiness = facts.layout().has_ranks() && facts.link.desired.readiness != Readiness::Unknown;
            let can_be_passed = facts.pod_revision().is_some() || has_room_at_front(facts) || says_readiness;
            can_be_passed.then_some(WatchTarget::Line)
        }
        Ahead::Candidate { identity, .. } => Some(WatchTarget::Candidate(identity.clone())),
    }
}

/// Whether another candidate may be ahead after this change: the one ahead was deleted or has registered again, a key
/// has a new value, or a new candidate may overtake the heir.
pub fn may_change_candidate_ahead(facts: &Facts, change: &WatchedChange) -> bool {
    let WatchedChange::CandidatePut(key) = change else { return true };
    key.is_amended()
        || match facts.line.ahead() {
            Ahead::Unknown => true,
            Ahead::Nobody => may_overtake_heir(facts, key),
            Ahead::Candidate { create_revision, .. } => key.create_revision != *create_revision,
        }
}

fn may_overtake_heir(facts: &Facts, key: &CandidateKey) -> bool {
    let is_later = facts.place().is_none_or(|place| key.create_revision > place);
    let is_other_revision = key.pod_revision().zip(facts.pod_revision()).is_some_and(|(new, own)| new != own);
    let may_be_higher = key.priority() > facts.own_key.priority() && has_room_at_front(facts);
    let is_readier = key.readiness().turn() < facts.link.desired.readiness.turn();
    let has_only_worker = key.has_worker() && !facts.link.desired.has_worker;
    is_later && (is_other_revision || may_be_higher || is_readier || has_only_worker)
}

/// Whether the priority of the next candidate to register may count.
const fn has_room_at_front(facts: &Facts) -> bool {
    facts.layout().has_ranks() && !facts.line.is_longer_than(facts.etcd.front)
}
