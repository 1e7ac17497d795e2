//! One number for all effects of many runs. A change of the core that must not change its behaviour must not change
//! this number.

use std::fmt::{self, Write as _};
use std::hash::{Hash, Hasher};

use bellwether_core::election::Effect;

/// A digest of effects. The order of the effects in a run counts. The order of the runs does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EffectsDigest {
    sum: u64,
    /// Log lines of the current turn. Their order does not count, neither among themselves nor relative to requests:
    /// the driver writes them after it has sent all requests of the turn.
    log_lines: u64,
}

impl EffectsDigest {
    pub(crate) fn note(&mut self, effect: &Effect) {
        if let Effect::Tell(_) = effect {
            self.log_lines = self.log_lines.wrapping_add(Fnv::of(0, effect));
        } else {
            self.note_in_order(effect);
        }
    }

    /// Notes an effect of any of the state machines.
    pub(crate) fn note_in_order(&mut self, effect: &impl fmt::Debug) {
        self.sum = Fnv::of(self.sum, effect);
    }

    /// The same for an effect that can be hashed, which is much faster than to print it.
    pub(crate) fn note_hashed(&mut self, effect: &impl Hash) {
        let mut hash = Fnv(Fnv::BASIS ^ self.sum);
        effect.hash(&mut hash);
        self.sum = hash.finish();
    }

    pub(crate) fn end_turn(&mut self) {
        self.sum = self.sum.rotate_left(7) ^ std::mem::take(&mut self.log_lines);
    }

    /// Adds the digest of another run.
    pub(crate) const fn add(&mut self, other: Self) {
        self.sum = self.sum.wrapping_add(other.sum).wrapping_add(other.log_lines);
    }
}

impl fmt::Display for EffectsDigest {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{:016x}", self.sum)
    }
}

/// FNV-1a, because std's hashers may give other numbers with the next compiler.
struct Fnv(u64);

impl Fnv {
    const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;

    fn of(before: u64, effect: &impl fmt::Debug) -> u64 {
        let mut hash = Self(Self::BASIS ^ before);
        write!(hash, "{effect:?}").expect("writing to the hash cannot fail");
        hash.0
    }
}

impl Hasher for Fnv {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(Self::PRIME);
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

impl fmt::Write for Fnv {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.write(text.as_bytes());
        Ok(())
    }
}
