//! A change of `--lease-ttl` in a store that can lose writes.
//!
//! After a change of server, candidates wait for the lease that the old record names. If the first write of a longer
//! lease was lost, that is too short. So a holder leads only for the shortest lease that the record has named lately.

use std::time::Duration;

use super::RecordLock;
use super::parts::WriteKind;
use crate::election::notice::Notice;
use crate::election::record::{LeaseChange, RecordKind, SharedRecord};
use crate::protections::Protection;
use crate::time::ClockReading;
use crate::timings::{LEASE_TTL_MIN, Timings};

/// How long a change is remembered. A replica server that is further behind must not be promoted.
const REMEMBERED_FOR: Duration = Duration::from_hours(1);

impl RecordLock {
    /// What to note in a write that replaces `record`, and names the lease `duration`.
    pub(super) fn lease_change(
        &self,
        now: ClockReading,
        record: &SharedRecord,
        duration: Duration,
    ) -> Option<LeaseChange> {
        // The write that noted `remaining` came before this process saw it, so no clocks need to agree.
        let passed = now.boot.since(self.observed.since());
        let earlier = record.note.lease_change.filter(|change| change.remaining > passed);
        let before = record.duration().filter(is_of_a_sidecar);
        let before = before.filter(|before| *before != duration && self.kind == RecordKind::Replicated);
        let Some(before) = before else {
            return earlier.map(|change| LeaseChange { remaining: change.remaining.saturating_sub(passed), ..change });
        };
        let (shortest, longest) = earlier.map_or((before, before), |change| (change.shortest, change.longest));
        Some(LeaseChange {
            shortest: shortest.min(duration),
            longest: longest.max(duration),
            remaining: REMEMBERED_FOR,
        })
    }

    /// The timings with which the holder of this record leads.
    ///
    /// # Errors
    /// The shortest lease, if the work could not be stopped within it.
    pub(super) fn timings_for(&self, record: &SharedRecord) -> Result<Timings, Duration> {
        let own = self.settings.timings;
        let named = record.duration().into_iter().chain(record.note.lease_change.map(|change| change.shortest));
        let applies = self.kind == RecordKind::Replicated && !Protection::NoShortestLease.is_off();
        match named.filter(is_of_a_sidecar).min().filter(|shortest| applies && *shortest < own.lease_ttl()) {
            Some(shortest) => own.shortened_to(shortest).ok_or(shortest),
            None => Ok(own),
        }
    }

    /// Until the change is forgotten, a slow restart of the server stops the leader, and then costs the longest lease.
    pub(super) fn report_lease_change(&mut self, write_kind: WriteKind, timings: Timings, record: &SharedRecord) {
        let is_new = write_kind != WriteKind::Renew || timings != self.hold.timings();
        if is_new && timings != self.settings.timings && self.settings.peer().is_some() {
            let remaining = record.note.lease_change.map_or(REMEMBERED_FOR, |change| change.remaining);
            self.out.report(Notice::LeaseNotRaisedYet { lease: timings.lease_ttl(), remaining });
        }
        let lowered = record.note.lease_change.filter(|change| change.longest > self.lease_ttl());
        if let Some(LeaseChange { longest, remaining, .. }) = lowered.filter(|_| is_new) {
            self.out.report(Notice::LeaseNotLoweredYet { lease: longest, remaining });
        }
    }

    /// The lease for which this candidate would have to lead, if that is too short for it.
    pub(super) fn too_short_lease(&self) -> Option<Duration> {
        self.timings_for(self.observed.record()?).err()
    }
}

/// No candidate could lead for a shorter lease, so an edit to one would stop the election.
fn is_of_a_sidecar(lease: &Duration) -> bool {
    *lease >= LEASE_TTL_MIN
}
