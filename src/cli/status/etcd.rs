//! The status of an election, from its keys in etcd.

use super::report::{ReportSource, ReportedLeader, StatusReport, stored_deputy};
use super::roles::{ListState, RegisteredCandidate, with_roles};
use crate::election::etcd::{CandidateKey, LockKey};
use crate::input::shell_word;
use crate::stores::contract::{ElectionName, ElectionSnapshot};
use crate::timestamps::seconds;

pub fn report(election: &ElectionName, key: &str, snapshot: ElectionSnapshot) -> StatusReport {
    let ElectionSnapshot {
        lock_key, lock, candidates, candidates_total, revision, lock_lease_remaining, warnings, ..
    } = snapshot;
    let holder = lock.as_ref().and_then(|lock| registered(lock, &candidates));
    let record = holder.and_then(|holder| holder.record.as_ref());
    let complete = u64::try_from(candidates.len()).is_ok_and(|listed| listed >= candidates_total);
    let notes = lock.as_ref().map(|lock| notes(&lock_key, lock, holder.is_none() && complete)).unwrap_or_default();
    let leader = lock.as_ref().map(|lock| ReportedLeader {
        identity: lock.holder.as_str().to_owned(),
        epoch: record.map(|record| record.epoch.0),
        term: lock.create_revision.0,
        lease_remaining_s: lock_lease_remaining.map(|left| left.as_secs()),
    });
    let since = record.and_then(|record| record.leading_since).map(seconds);
    let queue = candidates.iter().map(|candidate| RegisteredCandidate {
        identity: candidate.identity.as_str().to_owned(),
        at: candidate.record.as_ref().map(|record| seconds(record.registered_at)),
        pod_revision: candidate.pod_revision().map(|revision| revision.as_str().to_owned()),
        priority: candidate.priority().0,
        readiness: candidate.readiness(),
        worker: candidate.has_worker(),
    });
    let queue: Vec<_> = queue.collect();
    StatusReport {
        since,
        deputy: record.and_then(|record| stored_deputy(record.peer.as_ref(), record.deputy.as_ref())),
        candidates: with_roles(&queue, leader.as_ref().map(|leader| leader.identity.as_str()), ListState::Current),
        candidates_total: Some(candidates_total),
        leader,
        notes: [notes, warnings].concat(),
        ..StatusReport::empty(
            election.to_string(),
            ReportSource::Etcd { lock_key: key.to_owned(), revision: revision.0 },
        )
    }
}

/// The registered candidate that holds the lock. The lease must match as well, because another program may use the same
/// name.
fn registered<'a>(lock: &LockKey, candidates: &'a [CandidateKey]) -> Option<&'a CandidateKey> {
    candidates.iter().find(|candidate| candidate.identity == lock.holder && candidate.lease == lock.lease)
}

fn notes(key: &str, lock: &LockKey, holder_unknown: bool) -> Vec<String> {
    let mut notes = Vec::new();
    if lock.lease.is_none() {
        notes.push(format!(
            "the lock key has no lease, so it never expires and blocks every candidate; if its holder has ended, \
             delete it: etcdctl del {}",
            shell_word(key)
        ));
    }
    if holder_unknown {
        notes.push(
            "the holder of the lock is not a registered candidate: it is another program, or has just left".into(),
        );
    }
    notes
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::cli::status::report::CandidateRole;
    use crate::election::etcd::CandidateRecord;
    use crate::ids::{Epoch, Identity, LeaseId, Revision};
    use crate::time::WallTime;

    const KEY: &str = "/bellwether/default/web";

    fn election() -> ElectionName {
        ElectionName { name: "web".into(), namespace: "default".into() }
    }

    fn candidate(name: &str, lease: i64) -> CandidateKey {
        let record = CandidateRecord {
            leading_since: Some(WallTime::from_unix_nanos(61_000_000_000)),
            ..CandidateRecord::new(Epoch(2), WallTime::from_unix_nanos(0))
        };
        CandidateKey {
            identity: Identity::new(name),
            name: None,
            lease: Some(LeaseId(lease)),
            create_revision: Revision(lease),
            mod_revision: Revision(lease),
            record: Some(record),
        }
    }

    fn snapshot(lease: Option<i64>) -> ElectionSnapshot {
        let lock = LockKey {
            holder: Identity::new("web-1"),
            lease: lease.map(LeaseId),
            create_revision: Revision(7),
            mod_revision: Revision(7),
        };
        ElectionSnapshot {
            lock_key: KEY.into(),
            lock: Some(lock),
            candidates: vec![candidate("web-0", 10), candidate("web-1", 11), candidate("web-2", 12)],
            candidates_total: 3,
            revision: Revision(20),
            lock_lease_remaining: Some(Duration::from_secs(9)),
            lock_lease: Some(Duration::from_secs(15)),
            warnings: Vec::new(),
        }
    }

    #[test]
    fn the_holder_of_the_lock_is_the_leader_and_the_oldest_other_the_heir() {
        let report = report(&election(), KEY, snapshot(Some(11)));
        let leader = ReportedLeader { identity: "web-1".into(), epoch: Some(2), term: 7, lease_remaining_s: Some(9) };
        assert_eq!(report.leader, Some(leader));
        assert_eq!(report.since.as_deref(), Some("1970-01-01T00:01:01Z"));
        let roles: Vec<CandidateRole> = report.candidates.iter().map(|candidate| candidate.role).collect();
        assert_eq!(roles, [CandidateRole::Heir, CandidateRole::Leader, CandidateRole::Standby]);
        assert!(report.notes.is_empty(), "{:?}", report.notes);
    }

    #[test]
    fn a_lock_without_a_lease_is_pointed_out_with_the_command_that_clears_it() {
        let report = report(&election(), KEY, snapshot(None));
        assert!(report.notes[0].ends_with("etcdctl del /bellwether/default/web"), "{:?}", report.notes);
        assert_eq!(
            report.leader.and_then(|leader| leader.epoch),
            None,
            "the epoch that another candidate registered is not the leader's"
        );
    }

    #[test]
    fn a_foreign_holder_is_pointed_out_unless_the_list_is_cut() {
        assert_eq!(report(&election(), KEY, snapshot(Some(99))).notes.len(), 1);
        let cut = ElectionSnapshot { candidates_total: 50, ..snapshot(Some(99)) };
        assert!(report(&election(), KEY, cut).notes.is_empty());
    }
}
