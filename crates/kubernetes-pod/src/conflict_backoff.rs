//! Slows repairs down when another writer undoes them again and again.

use std::time::Duration;

use bellwether_process::clock;
use bellwether_types::backoff::Backoff;
use bellwether_types::time::Instant;

/// The pause after the first repair.
const PAUSE_FIRST: Duration = Duration::from_millis(500);
/// The longest pause. A label that was changed by hand must be right again within 5 s.
const PAUSE_MAX: Duration = Duration::from_secs(4);
/// After this time without a repair, the count starts again.
const RESET_AFTER: Duration = Duration::from_mins(1);
/// From this number of repairs on, another writer seems to undo them on purpose.
const CONTENTION_REPAIRS: u32 = 5;

/// Counts repairs and chooses the pauses between them. Without pauses, two writers would undo each other's changes as
/// fast as they can.
#[derive(Debug)]
pub(super) struct ConflictBackoff {
    backoff: Backoff,
    repairs: u32,
    last: Option<Instant>,
}

impl ConflictBackoff {
    pub(super) const fn new() -> Self {
        Self { backoff: Backoff::new(PAUSE_FIRST, PAUSE_MAX), repairs: 0, last: None }
    }

    /// Counts a repair. Returns how long to wait before the next one.
    pub(super) fn next_pause(&mut self) -> Duration {
        let now = clock::now().boot;
        if self.last.is_none_or(|last| now.since(last) > RESET_AFTER) {
            self.repairs = 0;
            self.backoff.reset();
        }
        self.last = Some(now);
        self.repairs = self.repairs.saturating_add(1);
        self.backoff.next_wait()
    }

    /// Whether repairs are still logged.
    pub(super) const fn must_log_repair(&self) -> bool {
        self.repairs < CONTENTION_REPAIRS
    }

    /// Whether to report now that another writer keeps changing the label. True only once.
    pub(super) const fn must_report_contention(&self) -> bool {
        self.repairs == CONTENTION_REPAIRS
    }
}
