//! Log lines about the store of a shared record. The adapter of a Lease reports its failures itself.

use std::time::Duration;

use bellwether_election::{RecordError, RecordErrorKind};
use bellwether_process::input::printable;
use bellwether_types::time::Instant;
use tracing::{debug, error, warn};

use super::{FAILURE_SERIES_TIMEOUT, FAULT_LOG_INTERVAL, OUTAGE_LOG_INTERVAL, Reporter, note_failure};

/// What failed. Each has its own series in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum RecordFailure {
    Refused,
    Unanswered,
    Watch,
}

impl Reporter {
    pub(super) fn record_failed(&mut self, error: &RecordError, now: Instant) {
        let (failure, what) = if error.kind == RecordErrorKind::Refused {
            (RecordFailure::Refused, "cannot be used; trying again")
        } else {
            (RecordFailure::Unanswered, "failed; trying again")
        };
        self.log_record_failure(failure, what, &error.message, now);
    }

    pub(super) fn watch_failed(&mut self, message: &str, now: Instant) {
        let what = "does not report changes; until it does, standbys read the lock every second";
        self.log_record_failure(RecordFailure::Watch, what, message, now);
    }

    pub(super) fn server_changed(&self) {
        warn!(
            "{} may have lost writes, by a restart, a failover or a restore; unless the leader writes its record again, the \
             lock stays held for one lease",
            self.store
        );
    }

    pub(super) fn server_behind(&self, seen: i64, now: i64) {
        error!(
            failovers_before = seen,
            failovers = now,
            "this {} server has had fewer failovers than the one before, so this sidecar does not lead with it. If it is \
             a former primary, stop it, and restart no sidecar before that. If it is a new cluster, or the row was \
             deleted, stop all sidecars of the election, then start them with --epoch {}",
            self.store,
            self.epoch.saturating_add(1)
        );
    }

    pub(super) fn renewals_too_late(&self) {
        warn!(
            "{} confirms renewals too late for this sidecar to lead, so it releases the lock; if all sidecars say this, \
             raise --lease-ttl and --attempt-timeout",
            self.store
        );
    }

    /// Logs the first failure of a series, and later ones at intervals.
    fn log_record_failure(&mut self, failure: RecordFailure, what: &str, message: &str, now: Instant) {
        // A watch is tried again so seldom that each failure would begin a series.
        let (over_after, say_again) = match failure {
            RecordFailure::Refused => (FAILURE_SERIES_TIMEOUT, FAULT_LOG_INTERVAL),
            RecordFailure::Unanswered => (FAILURE_SERIES_TIMEOUT, OUTAGE_LOG_INTERVAL),
            RecordFailure::Watch => (OUTAGE_LOG_INTERVAL, Duration::MAX),
        };
        if note_failure(&mut self.failing_record, failure, over_after, say_again, now) {
            warn!(error = %printable(message), "{} {what}", self.store);
        } else {
            debug!(error = %printable(message), "{} failed again", self.store);
        }
    }
}
