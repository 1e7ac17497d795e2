//! When to read the lock and the line again.

use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::random::Random;
use bellwether_types::time::Instant;

/// After a watch has failed, the next read waits for a backoff, and no watch starts before that read. Otherwise both
/// would repeat as fast as etcd responds.
#[derive(Clone, Copy, Debug)]
pub struct ReadSchedule {
    due_at: Instant,
    is_backing_off: bool,
    backoff: Backoff,
    keepalive_interval: Duration,
}

impl ReadSchedule {
    pub const fn new(now: Instant, keepalive_interval: Duration) -> Self {
        Self { due_at: now, is_backing_off: false, backoff: Backoff::STORE, keepalive_interval }
    }

    /// With `is_needed`, the lock or the candidate ahead is unknown, so only a backoff delays the read.
    pub fn is_due(&self, now: Instant, is_needed: bool) -> bool {
        now >= self.due_at || (is_needed && !self.is_backing_off)
    }

    pub const fn due_at(&self) -> Instant {
        self.due_at
    }

    pub const fn is_backing_off(&self) -> bool {
        self.is_backing_off
    }

    /// The next read is at this instant.
    pub const fn read_at(&mut self, at: Instant) {
        self.due_at = at;
    }

    /// The next read is at this instant at the latest.
    pub fn read_by(&mut self, at: Instant) {
        self.due_at = self.due_at.min(at);
    }

    /// The next read is within one keep-alive interval.
    pub fn read_soon(&mut self, now: Instant) {
        self.read_by(now.after(self.keepalive_interval));
    }

    /// Notes a successful read. The backoff is reset if the read agrees with a watch that has not failed meanwhile.
    pub const fn on_read(&mut self, agrees_with_watch: bool, next: Instant) {
        if agrees_with_watch && !self.is_backing_off {
            self.backoff.reset();
        }
        self.is_backing_off = false;
        self.due_at = next;
    }

    pub fn back_off(&mut self, now: Instant, random: &mut Random) {
        if !self.is_backing_off {
            self.is_backing_off = true;
            self.due_at = now.after(self.backoff.next_random(random));
        }
    }
}
