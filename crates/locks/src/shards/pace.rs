//! Limits the reads that changes cause. Each member that comes or goes makes all others read, so at a cold start the reads
//! would grow with the square of the members.

use std::time::Duration;

use bellwether_types::time::Instant;

/// A process lets this long pass between two such reads for each member. So a whole group sends a hundred a second at most.
const GAP_PER_MEMBER: Duration = Duration::from_millis(10);
/// So many reads need no gap. One step of a rollout causes no more.
const READS_AT_ONCE: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Pace {
    gap: Duration,
    /// Each read moves this on by one gap, but never so far that the next one waits for more than a gap.
    gaps_end: Instant,
}

impl Pace {
    pub(super) const NEW: Self = Self { gap: Duration::ZERO, gaps_end: Instant::from_nanos(0) };

    pub(super) const fn gap(self) -> Duration {
        self.gap
    }

    /// The gap is never longer than the `interval` of the regular reads.
    pub(super) fn on_members(&mut self, members: usize, interval: Duration) {
        self.gap = GAP_PER_MEMBER.saturating_mul(members.try_into().unwrap_or(u32::MAX)).min(interval);
    }

    pub(super) fn on_read(&mut self, now: Instant) {
        self.gaps_end = self.gaps_end.max(now).after(self.gap).min(now.after(self.gap * READS_AT_ONCE));
    }

    /// When a read can be sent that is due at this instant.
    pub(super) fn allows(self, due: Instant) -> Instant {
        due.after(self.gaps_end.since(due).saturating_sub(self.gap * (READS_AT_ONCE - 1)))
    }
}
