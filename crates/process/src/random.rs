//! Random numbers for names and pauses.

use std::hash::{BuildHasher as _, RandomState};

/// A number that no other process or call gets. The standard library seeds it from the system.
pub fn random() -> u64 {
    RandomState::new().hash_one(())
}
