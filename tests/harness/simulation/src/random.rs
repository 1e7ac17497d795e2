//! Random numbers from a seed: the same seed gives the same run.

use std::time::Duration;

use bellwether_types::random::Random;
use bellwether_types::timings::Timings;

use crate::clock::nanos;

/// Each purpose has a generator of its own, so that its numbers do not depend on how many another purpose draws.
#[derive(Clone, Debug)]
pub(crate) struct SeededRandom(pub(crate) Random);

impl SeededRandom {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Random::from_seed(seed))
    }

    pub(crate) fn of(seed: u64, purpose: &str) -> Self {
        // FNV-1a gives similar purposes very different start values.
        let mixed = purpose.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        Self::new(mixed ^ seed.wrapping_mul(0x2545_f491_4f6c_dd1d))
    }

    pub(crate) fn next_u64(&mut self) -> u64 {
        self.0.number()
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next_u64() % bound as u64).expect("the remainder is less than a usize")
    }

    /// True once in `of` times.
    pub(crate) fn once_in(&mut self, of: u64) -> bool {
        self.next_u64().is_multiple_of(of)
    }

    pub(crate) fn coin(&mut self) -> bool {
        self.once_in(2)
    }

    /// True in `percent` of a hundred times.
    pub(crate) fn chance(&mut self, percent: u64) -> bool {
        self.next_u64() % 100 < percent
    }

    pub(crate) fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    /// One of these numbers of milliseconds.
    pub(crate) fn millis(&mut self, all: &[u64]) -> Duration {
        Duration::from_millis(self.pick(all))
    }

    pub(crate) fn up_to(&mut self, most: Duration) -> Duration {
        self.between(Duration::ZERO, most)
    }

    /// A number from `low` to `high` − 1.
    pub(crate) fn number(&mut self, low: u64, high: u64) -> u64 {
        assert!(low < high, "the range is empty");
        low + self.next_u64() % (high - low)
    }

    pub(crate) fn between(&mut self, least: Duration, most: Duration) -> Duration {
        Duration::from_nanos(self.nanos(least, most))
    }

    pub(crate) fn nanos(&mut self, least: Duration, most: Duration) -> u64 {
        let (least, most) = (nanos(least), nanos(most));
        least + self.next_u64() % (most.saturating_sub(least) + 1)
    }
}

/// By how many parts in a million a boot clock runs fast: up to a third of what the margin allows for. Two clocks then
/// use up to two thirds of the margin, and an unnoticed stop of a guest uses a quarter.
pub(crate) fn draw_drift(timings: Timings, random: &mut SeededRandom) -> i64 {
    let allowed = timings.safety_margin().as_nanos() * 1_000_000 / timings.lease_ttl().as_nanos() / 3;
    let allowed = i64::try_from(allowed).expect("the value is less than a million");
    [-allowed, -allowed / 3, 0, allowed / 2, allowed][random.below(5)]
}
