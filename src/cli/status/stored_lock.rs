//! The status of an election, from its lock in the store.

use bellwether_election::{LeaderEvidence, LockKind, WorkStatus};
use bellwether_process::timestamps::seconds;
use bellwether_store::{LockHolder, LockState, RenewalSign};
use bellwether_types::time::WallTime;
use bellwether_types::timings::{Timings, TimingsRequest};

use super::report::{ReportedLeader, StatusReport};
use super::roles::{ListState, with_roles};
use crate::api::{CandidateBody, DeputyBody};
use crate::survey::{StoredLeader, blockage};

const FOREIGN_KEY: &str =
    "the holder of the lock is not a registered candidate: it is another program, or has just left";
const AFTER_FAILOVER: &str = "PostgreSQL has failed over, and may have lost the lock; a sidecar of this election waits for one lease from its start";

/// Fills an empty report. `lock_flags` name the lock in advice.
pub fn report(
    mut report: StatusReport,
    lock: &LockState,
    kind: LockKind,
    lock_flags: &str,
    now: WallTime,
) -> StatusReport {
    let StoredLeader { holder, wait, evidence } = StoredLeader::of(lock, now);
    let leader = holder.as_ref().filter(|_| evidence != LeaderEvidence::Nobody || wait.is_some());
    report.work = WorkStatus::of(evidence);
    // The replicas' timings are not known here. These fit into every lease.
    let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    report.notes.extend(blockage(lock, kind, timings));
    let mut line = ListState::Current;
    match lock {
        LockState::Keys(keys) => {
            report.notes.extend((leader.is_some() && keys.holder_key.is_none()).then(|| FOREIGN_KEY.to_owned()));
            report.notes.extend(keys.warnings.iter().cloned());
            report.since = keys.holder_key.as_ref().and_then(|key| key.record.as_ref()?.leading_since).map(seconds);
            report.candidates_total = Some(keys.candidates_total);
        }
        LockState::Record { record, holder_has_gone, .. } => {
            report.notes.extend(holder.as_ref().and_then(note_on_record));
            report.since = record.spec.acquired.filter(|_| !holder_has_gone).map(seconds);
            // A standby that lives takes a free lock at once. So without a leader, the listed ones may be gone.
            if leader.is_none() {
                line = ListState::Past;
            }
        }
        LockState::MissingAfterFailover(_) => report.notes.push(AFTER_FAILOVER.to_owned()),
        LockState::Missing => {}
    }
    let queue: Vec<_> = lock.candidates().iter().map(CandidateBody::of).collect();
    report.candidates = with_roles(&queue, leader.map(|leader| leader.identity.as_str()), line);
    (report.leader, report.deputy) = (leader.map(reported), leader.and_then(DeputyBody::stored));
    report.notes.extend(report.work.reason().filter(|_| evidence == LeaderEvidence::Unchecked).map(str::to_owned));
    if let Some(wait) = wait {
        report.add_wait(wait, lock_flags);
    }
    report
}

fn reported(holder: &LockHolder) -> ReportedLeader {
    let remaining = match holder.renewal {
        Some(RenewalSign::RemainingTtl(ttl)) => Some(ttl),
        Some(RenewalSign::RenewedAt(_)) | None => {
            holder.lease.zip(holder.unrenewed_for).map(|(lease, passed)| lease.saturating_sub(passed))
        }
    };
    ReportedLeader {
        identity: holder.identity.to_string(),
        epoch: holder.epoch.map(|epoch| epoch.0),
        term: holder.term.map_or(0, |term| term.0),
        lease_remaining_s: remaining.map(|left| left.as_secs()),
    }
}

fn note_on_record(holder: &LockHolder) -> Option<String> {
    if holder.has_gone {
        return Some(format!("{} holds the lock, but its process has ended", holder.identity));
    }
    holder.term.is_none().then(|| "the holder of the lock is another program, and has no term".into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bellwether_election::etcd::{CandidateKey, CandidateRecord, LockKey};
    use bellwether_store::ElectionSnapshot;
    use bellwether_types::ids::{Epoch, Identity, LeaseId, Revision};

    use super::*;
    use crate::cli::status::report::{CandidateRole, ReportSource};

    const KEY: &str = "/bellwether/default/web";

    fn report(keys: ElectionSnapshot) -> StatusReport {
        let empty =
            StatusReport::empty("default/web".into(), ReportSource::Etcd { lock_key: KEY.into(), revision: 20 });
        super::report(empty, &LockState::Keys(keys), LockKind::etcd(1), "", WallTime::from_unix_nanos(100_000_000_000))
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
            holder_key: Some(candidate("web-1", 11)).filter(|key| key.is_of_holder(&lock)),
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
        let report = report(snapshot(Some(11)));
        let leader = ReportedLeader { identity: "web-1".into(), epoch: Some(2), term: 7, lease_remaining_s: Some(9) };
        assert_eq!(report.leader, Some(leader));
        assert_eq!(report.since.as_deref(), Some("1970-01-01T00:01:01Z"));
        let roles: Vec<CandidateRole> = report.candidates.iter().map(|candidate| candidate.role).collect();
        assert_eq!(roles, [CandidateRole::Heir, CandidateRole::Leader, CandidateRole::Standby]);
        assert!(report.notes.is_empty(), "{:?}", report.notes);
    }

    #[test]
    fn a_lock_without_a_lease_is_pointed_out_with_the_command_that_clears_it() {
        let report = report(snapshot(None));
        assert!(report.notes[0].ends_with("etcdctl del /bellwether/default/web"), "{:?}", report.notes);
        assert_eq!((report.leader, report.work), (None, WorkStatus::of(LeaderEvidence::Nobody)));
    }

    #[test]
    fn a_foreign_holder_is_pointed_out() {
        assert_eq!(report(snapshot(Some(99))).notes.len(), 1);
    }

    #[test]
    fn a_holder_is_silent_only_after_two_missed_renewals() {
        // A new etcd leader sets the remaining TTL above the granted one, and etcd rounds down.
        for (granted, remaining, is_silent) in [(15, 16, false), (15, 4, false), (15, 3, true), (2, 0, false)] {
            let [lock_lease, lock_lease_remaining] = [granted, remaining].map(|it| Some(Duration::from_secs(it)));
            let report = report(ElectionSnapshot { lock_lease, lock_lease_remaining, ..snapshot(Some(11)) });
            assert_eq!((report.wait.is_some(), report.leader.is_none()), (is_silent, is_silent), "{remaining}");
        }
    }
}
