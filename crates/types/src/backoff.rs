//! How long to wait before trying again.

use std::time::Duration;

use crate::random::Random;

/// The waits of one kind of attempt. Each is twice as long as the one before, up to a maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    /// After a failed request to the store of the lock. The first wait is short, because most failures are a single
    /// broken connection. The longest is short, too: a leader that has lost its connection must reach the store again
    /// long before its lease expires.
    pub const STORE: Self = Self::new(Duration::from_millis(50), Duration::from_millis(500));

    /// Waits from `first` up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, next: first }
    }

    /// The wait before the next attempt.
    pub fn next_wait(&mut self) -> Duration {
        let wait = self.next;
        self.next = wait.saturating_mul(2).min(self.max);
        wait
    }

    /// A random time between half of the next wait and all of it, so that processes that failed together do not try
    /// again together.
    pub fn next_random(&mut self, random: &mut Random) -> Duration {
        let wait = self.next_wait();
        random.between(wait / 2, wait)
    }

    /// Begins with the first wait again, after a success.
    pub const fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_maximum_and_start_again_after_a_reset() {
        let mut backoff = Backoff::STORE;
        let mut waits: Vec<u128> = (0..6).map(|_| backoff.next_wait().as_millis()).collect();
        backoff.reset();
        waits.push(backoff.next_wait().as_millis());
        assert_eq!(waits, [50, 100, 200, 400, 500, 500, 50]);
    }

    #[test]
    fn random_waits_are_at_least_half_as_long() {
        let (mut backoff, mut random) = (Backoff::STORE, Random::from_seed(1));
        for wait in [50, 100, 200, 400, 500, 500].map(Duration::from_millis) {
            let random = backoff.next_random(&mut random);
            assert!((wait / 2..=wait).contains(&random), "{random:?} for {wait:?}");
        }
    }
}
