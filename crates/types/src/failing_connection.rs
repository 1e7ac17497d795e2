//! When a connection on which requests keep failing is replaced. The adapters of etcd and of the API server use
//! this rule. That of PostgreSQL leaves a connection at its first error.
//!
//! A proxy, or one member of a store, can keep a connection open that will never work again. Its errors look like those
//! of a store that is down for everybody, so the rule does not ask what an error says.

use std::time::Duration;

use crate::backoff::Backoff;
use crate::protections::Sabotage;
use crate::time::Instant;

/// A single failure costs no connection, and a leader gets several new ones before it must step down.
const FIRST_WAIT: Duration = Duration::from_millis(500);
/// A store that refuses everything gets one handshake in this time. It is half of the default lease TTL, so a leader
/// finds an etcd that has returned before its lease expires there.
const WAIT_MAX: Duration = Duration::from_secs(7);

/// The failures on the connection that is in use, and on those that it has replaced.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionFailures {
    waits: Backoff,
    last: Option<Instant>,
    /// `None`: nothing has failed on this connection.
    replace_from: Option<Instant>,
}

impl Default for ConnectionFailures {
    fn default() -> Self {
        Self { waits: Backoff::new(FIRST_WAIT, WAIT_MAX), last: None, replace_from: None }
    }
}

impl ConnectionFailures {
    /// Returns whether the next request must use a new connection.
    #[must_use]
    pub fn on_failure(&mut self, now: Instant) -> bool {
        self.last = Some(now);
        self.replace_from.get_or_insert_with(|| now.after(self.waits.next_wait()));
        self.replace_from.take_if(|from| now >= *from && !Sabotage::NoNewConnection.is_on()).is_some()
    }

    /// A success between failures changes nothing, because a server may refuse only one kind of request.
    pub fn on_success(&mut self, now: Instant) {
        if self.last.is_some_and(|last| now.since(last) >= WAIT_MAX) {
            *self = Self::default();
        }
    }

    /// A connection that was opened for another reason gets its full time too.
    pub const fn on_new_connection(&mut self) {
        self.replace_from = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_nanos(millis * 1_000_000)
    }

    #[test]
    fn connections_are_replaced_ever_more_seldom_although_other_requests_succeed() {
        let mut failures = ConnectionFailures::default();
        let replaced = (0..250).map(|step| step * 100).filter(|millis| {
            failures.on_success(at(*millis));
            failures.on_failure(at(*millis))
        });
        assert_eq!(replaced.collect::<Vec<_>>(), [500, 1600, 3700, 7800, 14_900, 22_000]);
    }

    #[test]
    fn only_a_later_success_ends_the_failures() {
        let mut failures = ConnectionFailures::default();
        assert!(!failures.on_failure(at(0)));
        failures.on_success(at(10_000));
        assert!(!failures.on_failure(at(20_000)));
        assert!(failures.on_failure(at(3_600_000)), "a connection that is seldom used is replaced too");
    }
}
