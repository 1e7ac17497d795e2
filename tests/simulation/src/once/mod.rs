//! The simulation of one scheduled job on several machines, with the shipped rules and runner of `bellwether once`. The
//! store, the networks, the clocks and the machines fail.
//!
//! [`play`] plays a plan. `plan` draws what the seed decides, `world` plays the events, and `judge` checks the
//! invariants.

mod judge;
mod plan;
mod world;

pub use judge::{JobTally, JobViolation};
pub use plan::JobPlan;
pub use world::play;

use bellwether_core::protections::Protection;

/// The rules that can be removed, and the number of seeds within which the simulation must detect this.
pub const ONCE_TRIALS: [(Protection, u64); 4] = [
    (Protection::NoRunCompare, 400),
    (Protection::NoRunWait, 400),
    (Protection::NoRunReport, 400),
    (Protection::NoSchedule, 400),
];
