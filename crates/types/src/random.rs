//! Pseudo-random numbers from a given seed, because the core has no randomness of its own.

use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

use crate::ids::LeaseId;

/// Chooses delays and lease ids. Nothing secret depends on it.
#[derive(Clone, Debug)]
pub struct Random(SplitMix64);

impl Random {
    /// The same seed gives the same numbers.
    pub fn from_seed(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// Any number.
    pub fn number(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number from 0 to `bound` − 1.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.number() % bound.max(1)
    }

    /// A duration from `least` to `most`, in steps of 1 µs.
    pub fn between(&mut self, least: Duration, most: Duration) -> Duration {
        let span = u64::try_from(most.saturating_sub(least).as_micros()).unwrap_or(u64::MAX - 1);
        least + Duration::from_micros(self.below(span + 1))
    }

    /// A positive lease id. 0 would tell etcd to choose one.
    pub fn lease_id(&mut self) -> LeaseId {
        let id = (self.number() >> 1).cast_signed();
        LeaseId(if id == 0 { 1 } else { id })
    }
}
