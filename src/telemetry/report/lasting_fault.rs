//! Faults that last until a person acts.

use std::time::Duration;

use bellwether_election::etcd::{Alarms, WatchTarget};
use bellwether_process::input::{printable, shell_word};
use bellwether_store::lock_key::LockKeyName;
use bellwether_store_etcd::advice;
use bellwether_types::ids::{ClusterId, EndpointId, Epoch, Identity, LeaseId, Revision};
use bellwether_types::time::Instant;
use tracing::{error, info, warn};

use super::{FAULT_LOG_INTERVAL, Reporter};

/// Faults that last until a person acts, and that happen again at every retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum LastingFault {
    IdentityTaken,
    PredecessorLeft,
    LockWithoutLease,
    OtherLayout,
    ResetMark,
    NoSpace(EndpointId),
    Corrupt(EndpointId),
    EndpointRefused(EndpointId),
    SeveralClusters(EndpointId),
}

impl Reporter {
    /// The process before this one could not revoke its lease, for example after a crash.
    pub(super) fn predecessor_left(&mut self, lasts: Duration, now: Instant) {
        if self.should_log_fault(LastingFault::PredecessorLeft, now) {
            warn!(
                identity = %self.identity,
                "this identity is still registered, most likely by an earlier process of this sidecar; waiting until its lease \
                 expires, usually within {lasts:?}"
            );
        }
    }

    pub(super) fn identity_taken(&mut self, lease: Option<LeaseId>, now: Instant) {
        if self.should_log_fault(LastingFault::IdentityTaken, now) {
            error!(
                identity = %self.identity,
                key = self.lock_key.as_ref().map(LockKeyName::as_str),
                lease = lease.map(|lease| format!("{:x}", lease.0)),
                "another live candidate has this identity; this sidecar stays out of the election and keeps trying. Give \
                 each replica its own --identity. Only if two clusters or installations share this etcd, and each is \
                 to have its own leader: stop all replicas of one, then give them their own --namespace \
                 (election.namespace in the charts), or their own --lock-key if that is set"
            );
        }
    }

    pub(super) fn other_layout(&mut self, now: Instant) {
        if self.should_log_fault(LastingFault::OtherLayout, now) {
            error!(key = self.lock_key.as_ref().map(LockKeyName::as_str), "{}", advice::OTHER_LAYOUT);
        }
    }

    pub(super) fn reset_mark_found(&mut self, marked: Epoch, now: Instant) {
        if self.should_log_fault(LastingFault::ResetMark, now) {
            error!(
                key = self.lock_key.as_ref().map(LockKeyName::reset_mark),
                epoch = self.epoch,
                "{}",
                advice::reset_mark(marked)
            );
        }
    }

    pub(super) fn store_reset(&self, seen: Revision, now: Revision) {
        error!(
            %seen, %now, epoch = self.epoch,
            "the store was wiped or restored: its version went back from {seen} to {now}. New terms would be lower \
             than old ones, so this sidecar no longer leads: stop all sidecars of the election, then start them \
             with --epoch {}", self.epoch.saturating_add(1),
        );
    }

    pub(super) fn term_repeated(&self, term: Revision) {
        error!(
            epoch = self.epoch,
            "the store was wiped or restored: it has given out term {term} a second time, so this sidecar no longer \
             leads: stop all sidecars of the election, then start them with --epoch {}",
            self.epoch.saturating_add(1)
        );
    }

    pub(super) fn lock_without_lease(&mut self, key: &WatchTarget, holder: &Identity, now: Instant) {
        let key = self.lock_key.as_ref().map_or_default(|lock| lock.of(key));
        if !self.should_log_fault(LastingFault::LockWithoutLease, now) {
            return;
        }
        if let Some(why) = self.lock_key.as_ref().and_then(|lock| lock.job_in_queue(&key)) {
            error!("{}", printable(&why));
        } else {
            error!(
                key,
                value = printable(holder.as_str()),
                "the lock key has no lease, so it never expires and no candidate can lead; if no other program uses \
                 the key, delete it: etcdctl del {}",
                shell_word(&key)
            );
        }
    }

    pub(super) fn alarmed(&mut self, endpoint: EndpointId, alarms: Alarms, now: Instant) {
        if alarms == Alarms::default() {
            info!(endpoint = self.url(endpoint), "etcd's alarms are disarmed");
        }
        if alarms.corrupt && self.should_log_fault(LastingFault::Corrupt(endpoint), now) {
            error!(endpoint = self.url(endpoint), "{}", advice::CORRUPT);
        }
        if alarms.no_space && self.should_log_fault(LastingFault::NoSpace(endpoint), now) {
            error!(endpoint = self.url(endpoint), "{}", advice::NO_SPACE);
        }
    }

    pub(super) fn endpoint_refused(&mut self, endpoint: EndpointId, pinned: ClusterId, found: ClusterId, now: Instant) {
        if self.should_log_fault(LastingFault::EndpointRefused(endpoint), now) {
            error!(
                endpoint = self.url(endpoint),
                pinned = hex(pinned),
                found = hex(found),
                "this endpoint leads to another etcd than the others{} and is not used; correct --etcd-endpoints",
                same_id(pinned, found)
            );
        }
    }

    pub(super) fn several_clusters(&mut self, endpoint: EndpointId, pinned: ClusterId, found: ClusterId, now: Instant) {
        if self.should_log_fault(LastingFault::SeveralClusters(endpoint), now) {
            error!(
                endpoint = self.url(endpoint),
                others = hex(pinned),
                found = hex(found),
                "--etcd-endpoints names more than one etcd cluster{}; each would have its own leader, so this sidecar \
                 leads only if more than half of the list agree; name the members of one cluster",
                same_id(pinned, found)
            );
        }
    }

    /// Whether to log this fault now: the first time, and then once per `FAULT_LOG_INTERVAL`.
    fn should_log_fault(&mut self, fault: LastingFault, now: Instant) -> bool {
        let due = self.logged_at.get(&fault).is_none_or(|last| now.since(*last) >= FAULT_LOG_INTERVAL);
        if due {
            self.logged_at.insert(fault, now);
        }
        due
    }
}

/// Explains equal ids, which would look like a mistake of this program.
fn same_id(pinned: ClusterId, found: ClusterId) -> &'static str {
    if pinned == found {
        " (they have the same id, like all clusters that were started with default flags)"
    } else {
        ""
    }
}

fn hex(cluster: ClusterId) -> String {
    format!("{:x}", cluster.0)
}
