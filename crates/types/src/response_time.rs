//! How long a process waits for a store. The rule is the same for all stores and commands.
//!
//! A slow store and a dead connection look the same at first. So a request that has had no response within the attempt
//! timeout is only *overdue*: a second try begins, and the first response still counts. The request is given up when
//! the second try gets through before it, or at the [`response_limit`].

use std::time::Duration;

use crate::protections::Sabotage;
use crate::time::Instant;
use crate::timings::Timings;

/// Ends the message about a request that a second try has overtaken. The store works, so the request is worth repeating.
pub const OVERTAKEN: &str = ", but a second try got through";

/// When a request is given up although nothing has overtaken it. With the default timings this is 10 s, and a renewal
/// that takes longer than 7 s comes too late anyway.
pub fn response_limit(attempt_timeout: Duration) -> Duration {
    if Sabotage::NoLateResponses.is_on() { attempt_timeout } else { attempt_timeout.saturating_mul(4) }
}

/// How long the last request had to wait. A store that stays slow thus gets no second tries, which would add to its load.
#[derive(Clone, Copy, Debug, Default)]
pub struct ResponseTime(Duration);

impl ResponseTime {
    /// One fast response brings the configured timeouts back.
    pub const fn note(&mut self, waited: Duration) {
        self.0 = waited;
    }

    /// How long the next response may take without being unusual.
    pub fn expected_max(self) -> Duration {
        self.0.saturating_add(self.0 / 2)
    }

    /// When the next request is overdue. One attempt timeout always remains for the second try.
    pub fn overdue_after(self, attempt_timeout: Duration) -> Duration {
        let latest = response_limit(attempt_timeout).saturating_sub(attempt_timeout);
        self.expected_max().min(latest).max(attempt_timeout)
    }

    /// How long a keep-alive and its confirm may take, or a write that must wait for the one before it.
    pub fn of_two_round_trips(self) -> Duration {
        self.expected_max().saturating_mul(2)
    }

    /// How long a leader's write may take. One that meets a conflict, or that waits for a read and another write, takes
    /// up to four round trips.
    pub const fn of_leaders_write(self) -> Duration {
        self.0.saturating_mul(4)
    }

    /// A leader renews early if the renewal might otherwise end after its right, but at most twice as often as usual.
    pub fn renewal_interval(self, timings: &Timings) -> Duration {
        let usual = timings.keepalive_interval();
        timings.right().saturating_sub(self.of_leaders_write()).clamp(usual / 2, usual)
    }

    /// Whether this many round trips are expected to fit into this time.
    pub fn fits(self, round_trips: u32, into: Duration) -> bool {
        self.0.saturating_mul(round_trips) <= into
    }

    /// How long a process that ends tries to release its lock.
    pub fn last_release_time(self, timings: &Timings) -> Duration {
        timings.last_release_time().max(self.of_two_round_trips().min(response_limit(timings.attempt_timeout())))
    }
}

/// When a request is overdue, and when its response no longer counts.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// How long after it was sent a request is overdue.
    pub overdue_after: Duration,
    limit: Duration,
}

impl Timeouts {
    /// The timeouts for a store whose last response took this long.
    pub fn new(attempt_timeout: Duration, response_time: ResponseTime) -> Self {
        Self { overdue_after: response_time.overdue_after(attempt_timeout), limit: response_limit(attempt_timeout) }
    }

    /// When a request that was sent at `sent` counts as failed.
    pub fn overdue_at(self, sent: Instant) -> Instant {
        sent.after(self.overdue_after)
    }

    /// When its response no longer counts.
    pub fn given_up_at(self, sent: Instant) -> Instant {
        sent.after(self.limit)
    }
}
