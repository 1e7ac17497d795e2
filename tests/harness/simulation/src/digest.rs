//! One number for everything that the state machines have done: the time and the machine of each turn, each published
//! view, and each effect. A refactoring must not change this number.
//!
//! The digest hashes values and not their names, so a renamed type, field or variant keeps it.

use std::fmt;
use std::hash::{Hash, Hasher};

use bellwether_election::Effect;

/// The digest of one run or of many. The order within a run counts. The order of the runs does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    sum: u64,
    /// Log lines of the current turn. Their order does not count, neither among themselves nor relative to requests:
    /// the driver writes them after it has sent all requests of the turn.
    log_lines: u64,
}

impl Digest {
    pub(crate) fn note(&mut self, value: &impl Hash) {
        self.sum = StableHasher::of(self.sum, value);
    }

    pub(crate) fn note_effect(&mut self, effect: &Effect) {
        if let Effect::Tell(_) = effect {
            self.log_lines = self.log_lines.wrapping_add(StableHasher::of(0, effect));
        } else {
            self.note(effect);
        }
    }

    pub(crate) fn end_turn(&mut self, now: u64, node: usize) {
        let log_lines = std::mem::take(&mut self.log_lines);
        self.note(&(now, node, log_lines));
    }

    /// Adds the digest of another run.
    pub(crate) const fn add(&mut self, other: Self) {
        self.sum = self.sum.wrapping_add(other.value());
    }

    const fn value(self) -> u64 {
        self.sum.wrapping_add(self.log_lines)
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{:016x}", self.value())
    }
}

/// The hashers of std may give other numbers with the next compiler.
struct StableHasher(u64);

impl StableHasher {
    /// It is odd, so a multiplication loses nothing, and its bits are evenly spread: 2⁶⁴ divided by the golden ratio.
    const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

    fn of(before: u64, value: &impl Hash) -> u64 {
        let mut hasher = Self(before ^ Self::FACTOR);
        value.hash(&mut hasher);
        hasher.0
    }
}

impl Hasher for StableHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, word: u64) {
        let product = (self.0 ^ word).wrapping_mul(Self::FACTOR);
        self.0 = product ^ (product >> 32);
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
