//! A change of `--lease-ttl` in a store that can lose writes.
//!
//! After a change of server, candidates wait for the lease that the old record names. If the first write of a longer
//! lease was lost, that is too short. So a holder leads only for the shortest lease that the record has named lately.
//!
//! For an hour after a change from 15 s to 60 s, or back, a leader survives only the outages that 15 s allow, but a
//! restart of PostgreSQL can leave the election without a leader for 60 s.

use std::time::Duration;

use bellwether_types::time::ClockReading;
use bellwether_types::timings::Timings;

use super::RecordLock;
use super::parts::WriteKind;
use crate::notice::Notice;
use crate::record::{LeaseChange, RecordKind, SharedRecord, is_of_a_sidecar};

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

    /// Until the change is forgotten, a slow restart of the server stops the leader, and then costs the longest lease.
    pub(super) fn report_lease_change(&mut self, write_kind: WriteKind, timings: Timings, record: &SharedRecord) {
        let is_new = write_kind != WriteKind::Renew || timings != self.hold.timings();
        if is_new
            && timings != self.settings.timings
            && self.settings.peer().is_some()
            && self.settings.timings.asks_for_deputy()
        {
            let remaining = record.note.lease_change.map_or(REMEMBERED_FOR, |change| change.remaining);
            self.out.report(Notice::LeaseNotRaisedYet { lease: timings.lease_ttl(), remaining });
        }
        let lowered = record.note.lease_change.filter(|change| change.longest > self.lease_ttl());
        if let Some(LeaseChange { longest, remaining, .. }) = lowered.filter(|_| is_new) {
            self.out.report(Notice::LeaseNotLoweredYet { lease: longest, remaining });
        }
    }
}
