//! Plays many runs on all cores, adds up their figures, and reduces a failing run to few faults.
//!
//! [`Batch`] plays many runs and returns a [`Summary`]. [`Coverage`] says which edges of the state machine the runs
//! have taken. [`shrink`] leaves faults out of a failing run as long as it fails in the same way. [`TRIALS`] are the
//! controls. [`command`] is `make simulate`.

mod batch;
mod command;
mod controls;
mod coverage;
mod edges;
mod numbers;
mod report;
mod shrink;
mod summary;

pub use batch::Batch;
pub use command::command;
pub use controls::{ControlTrial, TRIALS};
pub use edges::{EDGES, Edge, EdgeKey, SEEDS_FOR_ALL};
pub use numbers::parse_left_out;
pub use shrink::{Shrunk, shrink};
pub use summary::{FailedRun, Summary};

use crate::{RunOutcome, Scenario};
pub use coverage::Coverage;

/// Plays one scenario: [`crate::run`], or a test's own function. The same scenario must give the same outcome.
pub type Play<'a> = &'a (dyn Fn(&Scenario) -> RunOutcome + Sync);
