//! When to read the lock and the line again.

use crate::backoff::Backoff;
use crate::random::Random;
use crate::time::Instant;

/// After a watch has failed, the next read waits for a backoff, and no watch starts before that read. Otherwise both
/// would repeat as fast as etcd answers.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadSchedule {
    due_at: Instant,
    is_backing_off: bool,
    backoff: Backoff,
}

impl ReadSchedule {
    pub(super) const fn new(now: Instant) -> Self {
        Self { due_at: now, is_backing_off: false, backoff: Backoff::STORE }
    }

    /// `is_needed`: something is unknown, so only a backoff delays the read.
    pub(super) fn is_due(&self, now: Instant, is_needed: bool) -> bool {
        now >= self.due_at || (is_needed && !self.is_backing_off)
    }

    pub(super) const fn due_at(&self) -> Instant {
        self.due_at
    }

    pub(super) const fn is_backing_off(&self) -> bool {
        self.is_backing_off
    }

    /// The next read is at this instant.
    pub(super) const fn read_at(&mut self, at: Instant) {
        self.due_at = at;
    }

    /// The next read is at this instant at the latest.
    pub(super) fn read_by(&mut self, at: Instant) {
        self.due_at = self.due_at.min(at);
    }

    /// A read was answered. If it agrees with the watch, and no watch has failed since the read before, watches work.
    pub(super) const fn on_read(&mut self, agrees_with_watch: bool, next: Instant) {
        if agrees_with_watch && !self.is_backing_off {
            self.backoff.reset();
        }
        self.is_backing_off = false;
        self.due_at = next;
    }

    pub(super) fn back_off(&mut self, now: Instant, random: &mut Random) {
        if !self.is_backing_off {
            self.is_backing_off = true;
            self.due_at = now.after(self.backoff.next_random(random));
        }
    }
}
