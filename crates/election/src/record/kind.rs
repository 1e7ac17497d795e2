//! How the stores of a record differ.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::WallTime;
use bellwether_types::timings::{LEASE_TTL_MIN, Timings};

use super::shared::{RecordSpec, SharedRecord};

/// What a store does beyond reading, creating and replacing a record. A new store chooses one of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// A Lease object of Kubernetes. Other programs share it, so the habits of client-go apply. Its watch reports each
    /// version. Its versions come from one counter of the store, and go back only in a restore.
    Lease,
    /// Only Bellwether writes the record, and no write is lost while its writer runs. The watch reports only that
    /// something has changed. Versions follow a clock, so terms also grow after a restore.
    Plain,
    /// Like `Plain`, but a change of server can lose the last writes.
    Replicated,
}

impl RecordKind {
    pub(crate) const fn is_lease(self) -> bool {
        matches!(self, Self::Lease)
    }

    /// Whether the store may report that the holder's process has exited, which frees the lock before its lease ends.
    pub(crate) const fn may_report_exit(self) -> bool {
        matches!(self, Self::Plain)
    }

    /// The timings with which a holder of this record leads, if it is configured with `own`. In a store that can lose
    /// writes, that is for the shortest lease that the record has named lately (`record_lock/lease_change.rs`).
    ///
    /// # Errors
    /// That lease, if the work could not be stopped within it.
    pub fn timings_in_force(self, record: &SharedRecord, own: Timings) -> Result<Timings, Duration> {
        let named = record.duration().into_iter().chain(record.note.lease_change.map(|change| change.shortest));
        let applies = self == Self::Replicated && !Sabotage::NoShortestLease.is_on();
        match named.filter(is_of_a_sidecar).min().filter(|shortest| applies && *shortest < own.lease_ttl()) {
            Some(shortest) => own.shortened_to(shortest).ok_or(shortest),
            None => Ok(own),
        }
    }

    /// The smallest difference between the times of two writes. client-go compares the times of renewals in whole
    /// seconds, and does not notice a renewal with the same time as the one before.
    pub(crate) const fn timestamp_step(self) -> Duration {
        if self.is_lease() { Duration::from_secs(1) } else { Duration::from_micros(1) }
    }

    /// The spec that a release writes. client-go writes a duration of one second. Elsewhere the holder's duration stays,
    /// because candidates wait for it after a change of server.
    pub(crate) fn released(self, record: &SharedRecord, at: WallTime) -> RecordSpec {
        let duration = if self.is_lease() { Some(Duration::from_secs(1)) } else { record.duration() };
        RecordSpec { holder: None, duration, acquired: Some(at), renewed: Some(at), ..record.spec.clone() }
    }

    /// If no standby is listed, each candidate waits for a random time between these two before it claims, so that not
    /// all write at once. A Lease may have a thousand candidates, and its API server has other work to do.
    pub(crate) const fn claim_delays(self) -> (Duration, Duration) {
        if self.is_lease() {
            (Duration::from_millis(150), Duration::from_millis(300))
        } else {
            (Duration::from_millis(1), Duration::from_millis(10))
        }
    }

    /// The same delay while other standbys are listed. It ends after their turns. With a Lease it is more than a
    /// second: in that time even a slow API server can accept a claim and notify a thousand others.
    pub(crate) fn delay_behind_list(self, claim_delay: Duration) -> Duration {
        if self.is_lease() { claim_delay * 8 } else { claim_delay + Duration::from_millis(300) }
    }

    /// If the lock has been free for this long, no other candidate wants it, so a cool-down ends. Watches of a file or a
    /// row may fail for good, and for some candidates only. Those see a release a second later.
    pub(crate) const fn unclaimed_timeout(self) -> Duration {
        Duration::from_secs(if self.is_lease() { 1 } else { 2 })
    }
}

/// No candidate could lead for a shorter lease, so an edit to one would stop the election.
pub fn is_of_a_sidecar(lease: &Duration) -> bool {
    *lease >= LEASE_TTL_MIN
}
