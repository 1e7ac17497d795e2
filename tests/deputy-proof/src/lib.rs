//! A search of all states of a leader, its deputy and one lock, within bounds. It runs the shipped
//! [`Candidate`](bellwether_core::election::Candidate) against the core's models of the stores.

mod bounds;
mod checker;
mod hashed;
mod process;
mod search;
mod state;
mod step;
mod store;

use std::fmt;

pub use self::bounds::{Bound, LARGE, MEDIUM, SMALL};
pub use self::checker::Findings;

/// What no state may show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Violation {
    /// A replica leads after another candidate has claimed.
    Right,
    /// One of its answers is still valid then.
    Answer,
    /// Its command may still run then.
    Work,
    /// A leader has dismissed its deputy, although the only fault is that the leader receives nothing.
    NeedlessDismissal,
    /// The core has panicked.
    Panic,
    /// A candidate is due again at once after its turn, or repeats its calls without a pause.
    HotLoop,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Right => "a replica leads after the claim of its successor",
            Self::Answer => "an answer is valid after the claim of a successor",
            Self::Work => "a command runs after the claim of a successor",
            Self::NeedlessDismissal => "a leader that receives nothing dismisses its deputy",
            Self::Panic => "a panic",
            Self::HotLoop => "a candidate never sleeps",
        })
    }
}
