//! Knows whether every member of the cluster has a version whose linearizable reads are never stale.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_types::ids::MemberId;
use bellwether_types::time::Instant;

use super::connection::Connection;
use super::version::has_fresh_reads;

/// How long the result of a probe counts. The election probes each endpoint every 30 s, and a response may take 10 s.
const REPORT_VALIDITY: Duration = Duration::from_secs(45);

/// What a member has said of itself and of its cluster.
pub(super) struct MemberReport {
    pub(super) id: MemberId,
    pub(super) version: String,
    pub(super) members: Vec<MemberId>,
}

/// The last report on each open connection.
#[derive(Default)]
pub(super) struct MemberReports(Mutex<Vec<ReceivedReport>>);

struct ReceivedReport {
    report: MemberReport,
    /// A member gets another version only in a restart, which closes the connection.
    connection: Weak<Connection>,
    at: Instant,
}

impl ReceivedReport {
    fn is_current(&self, now: Instant) -> bool {
        now.since(self.at) < REPORT_VALIDITY && self.connection.upgrade().is_some_and(|it| !it.is_closed())
    }
}

impl MemberReports {
    pub(super) fn note(&self, connection: &Arc<Connection>, report: MemberReport) {
        let (connection, now) = (Arc::downgrade(connection), clock::now().boot);
        let mut received = self.0.lock();
        received.retain(|it| it.is_current(now) && !it.connection.ptr_eq(&connection));
        received.push(ReceivedReport { report, connection, at: now });
    }

    pub(super) fn all_have_fresh_reads(&self) -> bool {
        let (received, now) = (self.0.lock(), clock::now().boot);
        let current: Vec<_> = received.iter().filter(|it| it.is_current(now)).map(|it| &it.report).collect();
        show_fresh_reads(&current)
    }
}

/// Whether every member that a report lists has reported a version with the fix itself.
fn show_fresh_reads(reports: &[&MemberReport]) -> bool {
    let has_reported = |id: &MemberId| reports.iter().any(|report| report.id == *id);
    !reports.is_empty() && reports.iter().all(|it| has_fresh_reads(&it.version) && it.members.iter().all(has_reported))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXED: &str = "3.5.32";

    fn is_shown(reports: &[(u64, &str, &[u64])]) -> bool {
        let report = |(id, version, members): &(u64, &str, &[u64])| MemberReport {
            id: MemberId(*id),
            version: (*version).to_owned(),
            members: members.iter().copied().map(MemberId).collect(),
        };
        let reports: Vec<_> = reports.iter().map(report).collect();
        show_fresh_reads(&reports.iter().collect::<Vec<_>>())
    }

    #[test]
    fn reads_count_only_if_every_member_has_reported_a_version_with_the_fix() {
        assert!(is_shown(&[(1, FIXED, &[1])]));
        assert!(is_shown(&[(1, FIXED, &[1, 2]), (2, "3.6.12", &[1, 2])]));
        assert!(!is_shown(&[]));
        assert!(!is_shown(&[(1, "unknown", &[1])]));
        assert!(!is_shown(&[(1, FIXED, &[1, 2]), (2, "3.5.27", &[1, 2])]));
        // Two endpoints reach the same member, as behind a load balancer.
        assert!(!is_shown(&[(1, FIXED, &[1, 2]), (1, FIXED, &[1, 2])]));
        // Only one member knows of a new one so far.
        assert!(!is_shown(&[(1, FIXED, &[1, 2]), (2, FIXED, &[1, 2, 3])]));
    }
}
