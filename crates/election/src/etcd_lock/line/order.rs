//! The order in which candidates claim the lock: ready pods first, then pods of the workload's newest revision, then
//! those with a worker, then the higher priority, then the earlier registration.
//!
//! A rolling update replaces pods one after another. If only the registration counted, the next leader would always be
//! the pod that is replaced next, and the lock would change hands with every pod. A pod of the newest revision stays.
//!
//! Each candidate computes its own place from what it has read. If two candidates have read different data, both may
//! consider themselves first, or neither may. In the first case etcd lets only one claim win. In the second case all
//! claim after their delay.

use std::cmp::Reverse;

use bellwether_types::ids::{PodRevision, Priority, Revision};
use bellwether_types::protections::Sabotage;

use crate::etcd::{CandidateKey, LockKey};
use crate::etcd_lock::facts::Ahead;
use crate::readiness::Readiness;

/// What decides the turn of a candidate, besides its registration.
#[derive(Clone, Debug)]
pub struct Rank<'a, R: ?Sized> {
    /// The readiness that the candidate reports for its pod.
    pub readiness: Readiness,
    /// The revision of the workload to which the candidate's pod belongs.
    pub revision: Option<&'a R>,
    /// Whether the candidate reports a worker, an application process that is ready to do the leader's work.
    pub has_worker: bool,
    /// The priority that counts for this candidate, which can be lower than its `--priority`.
    pub priority: Priority,
}

/// Returns the places of a line in the order in which they claim. `line` contains the waiting candidates, in the
/// order of registration.
///
/// The newest revision is that of the last candidate to register. Only the pods that registered after the last pod of
/// another revision count as new. After a rollback, there are also old pods of the same revision, and they are no newer
/// than the rest.
///
/// A candidate that has registered again shows no revision. It is not known to be old, so its priority counts among the
/// new pods.
pub fn order_of_claims<R: PartialEq + ?Sized>(line: &[Rank<'_, R>]) -> Vec<usize> {
    let newest = line.iter().rev().find_map(|rank| rank.revision);
    let newest = newest.filter(|_| !Sabotage::NoRevisionOrder.is_on());
    let last_other = line.iter().rposition(|rank| rank.revision.is_some() && rank.revision != newest);
    let since = last_other.map_or(0, |place| place + 1);
    let mut order: Vec<usize> = (0..line.len()).collect();
    // The sort is stable, so the registration decides among equals.
    order.sort_by_key(|place| {
        let Rank { readiness, revision, has_worker, priority } = line[*place];
        let is_new = *place >= since && revision.is_some() && revision == newest;
        let may_be_new = is_new || (revision.is_none() && priority > Priority(0));
        (readiness.turn(), !may_be_new, !has_worker, Reverse(priority), !is_new)
    });
    order
}

/// Finds the candidate directly ahead of the one whose place is `me`, among the keys in `known` and without the leader.
/// `unlisted` is the rank of `me` in case `known` lacks its key. Priorities count only in the first `front` places,
/// because the candidates behind them learn late of a free lock.
pub fn candidate_ahead<'a>(
    me: Revision,
    unlisted: Rank<'a, PodRevision>,
    known: &'a [CandidateKey],
    lock: Option<&LockKey>,
    front: usize,
) -> Ahead {
    let mut line: Vec<&CandidateKey> = known.iter().collect();
    line.sort_by_key(|key| key.create_revision);
    line.dedup_by_key(|key| key.create_revision);
    let behind_front = line.get(front).map(|key| key.create_revision);
    let rank = |key: &'a CandidateKey| {
        let is_in_front = behind_front.is_none_or(|behind| key.create_revision < behind);
        let priority = if is_in_front { key.priority() } else { Priority(0) };
        Rank { readiness: key.readiness(), revision: key.pod_revision(), has_worker: key.has_worker(), priority }
    };
    let registered = known.iter().find(|key| key.create_revision == me);
    line.retain(|key| key.create_revision != me && !lock.is_some_and(|lock| key.is_of_holder(lock)));
    let my_place = line.partition_point(|key| key.create_revision < me);
    let mut ranks: Vec<_> = line.iter().copied().map(rank).collect();
    ranks.insert(my_place, registered.map_or(unlisted, rank));
    let order = order_of_claims(&ranks);
    let before_me = order.iter().take_while(|place| **place != my_place).last();
    before_me.map_or(Ahead::Nobody, |place| {
        let key = line[if *place < my_place { *place } else { *place - 1 }];
        Ahead::Candidate { identity: key.identity.clone(), create_revision: key.create_revision }
    })
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::{Epoch, Identity, LeaseId};
    use bellwether_types::time::WallTime;

    use super::*;
    use crate::etcd::CandidateRecord;

    /// A candidate key. `a7` registered at revision 7 of the store, with the pod revision `a`. `-7` has no pod
    /// revision. Each `!` at the end raises the priority by one. A `?` at the end: the pod is not ready. A `+`: it has a worker.
    fn key(name: &str) -> CandidateKey {
        let (revision, at) = name.split_at(1);
        let at = at.trim_end_matches(['!', '?', '+']).parse().expect("a number");
        let record = CandidateRecord {
            pod_revision: (revision != "-").then(|| PodRevision::new(revision)),
            priority: Priority(name.matches('!').count().try_into().expect("a small number")),
            readiness: if name.ends_with('?') { Readiness::NotReady } else { Readiness::Unknown },
            has_worker: name.contains('+'),
            ..CandidateRecord::new(Epoch(0), WallTime::from_unix_nanos(0))
        };
        CandidateKey {
            identity: Identity::new(name),
            name: None,
            lease: Some(LeaseId(at)),
            create_revision: Revision(at),
            mod_revision: Revision(at),
            record: Some(record),
        }
    }

    fn rank(key: &CandidateKey) -> Rank<'_, PodRevision> {
        Rank {
            readiness: key.readiness(),
            revision: key.pod_revision(),
            has_worker: key.has_worker(),
            priority: Priority(0),
        }
    }

    /// The order in which the candidates of `line` claim while `leader` leads.
    fn order(line: &[&str], leader: &str) -> Vec<String> {
        let known: Vec<CandidateKey> = line.iter().map(|name| key(name)).collect();
        let lock = known.iter().find(|key| key.identity.as_str() == leader).map(|key| LockKey {
            holder: key.identity.clone(),
            lease: key.lease,
            create_revision: Revision(99),
            mod_revision: Revision(99),
        });
        let before = |me: &CandidateKey| match candidate_ahead(me.create_revision, rank(me), &known, lock.as_ref(), 5) {
            Ahead::Candidate { identity, .. } => identity.as_str().to_owned(),
            Ahead::Nobody => String::new(),
            Ahead::Unknown => unreachable!("the order is known"),
        };
        let mut order = vec![String::new()];
        while let Some(next) = known.iter().find(|key| {
            key.identity.as_str() != leader && before(key) == order[order.len() - 1] && order.len() <= known.len()
        }) {
            order.push(next.identity.as_str().to_owned());
        }
        order.split_off(1)
    }

    #[test]
    fn without_different_revisions_candidates_claim_in_order_of_registration() {
        assert_eq!(order(&["-1", "-2", "-3"], "-1"), ["-2", "-3"]);
        assert_eq!(order(&["a3", "a1", "a2"], "a2"), ["a1", "a3"]);
    }

    #[test]
    fn pods_of_the_newest_revision_claim_before_all_others() {
        assert_eq!(order(&["a1", "a2", "b3", "b4"], "a1"), ["b3", "b4", "a2"]);
        assert_eq!(order(&["a1", "b2", "a3", "c4"], ""), ["c4", "a1", "b2", "a3"]);
        assert_eq!(order(&["a1", "a2", "b3"], "b3"), ["a1", "a2"], "the only candidate of the new revision leads");
    }

    #[test]
    fn after_a_rollback_the_new_pods_of_an_old_revision_claim_first() {
        assert_eq!(order(&["a1", "b2", "b3", "a4", "a5"], "b2"), ["a4", "a5", "a1", "b3"]);
    }

    #[test]
    fn a_candidate_without_a_revision_does_not_count_as_new() {
        assert_eq!(order(&["-1", "b2", "-3"], ""), ["b2", "-1", "-3"]);
        assert_eq!(order(&["a1", "-2", "b3", "-4", "b5"], ""), ["b3", "b5", "a1", "-2", "-4"]);
    }

    #[test]
    fn priorities_count_after_the_revision_and_only_in_the_front() {
        assert_eq!(order(&["-1", "-2!", "-3!!", "-4!"], ""), ["-3!!", "-2!", "-4!", "-1"]);
        assert_eq!(order(&["a1", "a2!!", "b3", "b4!"], ""), ["b4!", "b3", "a2!!", "a1"]);
        assert_eq!(order(&["a1", "a2!", "-3!!", "-4!"], ""), ["-3!!", "a2!", "-4!", "a1"], "two have registered again");
        assert_eq!(order(&["-1", "-2", "-3", "-4", "-5!", "-6!!"], "-1"), ["-5!", "-2", "-3", "-4", "-6!!"]);
    }

    #[test]
    fn pods_that_are_not_ready_claim_last_and_keep_their_order() {
        assert_eq!(order(&["a1", "a2", "a3!", "b4!!?"], "a1"), ["a3!", "a2", "b4!!?"]);
        assert_eq!(order(&["a1?", "a2?", "b3?", "b4!?"], ""), ["b4!?", "b3?", "a1?", "a2?"]);
    }

    #[test]
    fn a_worker_counts_after_readiness_and_revision_and_before_the_priority() {
        assert_eq!(order(&["a1+", "b2!", "b3+", "b4+?"], ""), ["b3+", "b2!", "a1+", "b4+?"]);
    }

    /// What each candidate reads of a line that is too long to be read completely.
    #[test]
    fn the_neighbours_are_enough_for_the_first_new_one_and_for_the_first_old_one() {
        let oldest: Vec<CandidateKey> = ["a1", "a2"].map(key).into();
        let of = |me: &str, around: &[&str]| {
            let known: Vec<CandidateKey> = oldest.iter().cloned().chain(around.iter().map(|name| key(name))).collect();
            candidate_ahead(key(me).create_revision, rank(&key(me)), &known, None, 5)
        };
        assert_eq!(of("b50", &["a49", "a48", "b90"]), Ahead::Nobody);
        let ahead =
            |name| Ahead::Candidate { identity: key(name).identity, create_revision: key(name).create_revision };
        assert_eq!(of("b51", &["b50", "a49", "b90"]), ahead("b50"));
        assert_eq!(of("a1", &["b90"]), ahead("b90"));
        assert_eq!(of("a40", &["a39", "a38"]), ahead("a39"));
    }
}
