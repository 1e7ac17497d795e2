//! The simulation of one scheduled job on several machines, with the shipped rules and runner of `bellwether once`. The
//! store, the networks, the clocks and the machines fail.
//!
//! [`play`] plays a plan. `plan` draws what the seed decides, `world` plays the events, and `judge` checks the
//! invariants. `lost_writes` has those of failovers.

mod judge;
mod lost_writes;
mod plan;
mod world;

pub use judge::{JobTally, JobViolation};
pub use plan::JobPlan;
pub use world::play;

use bellwether_core::protections::Protection;

/// Draws one kind of plan from a seed.
pub type DrawJobPlan = fn(u64) -> JobPlan;

/// The rules that can be removed, each with the plans and the number of seeds within which the simulation must detect
/// this. `make test` plays at least as many seeds with all rules.
pub const ONCE_TRIALS: [(Protection, DrawJobPlan, u64); 6] = [
    (Protection::NoRunCompare, JobPlan::short, 400),
    (Protection::NoRunWait, JobPlan::short, 400),
    (Protection::NoRunReport, JobPlan::short, 400),
    (Protection::NoSchedule, JobPlan::short, 400),
    (Protection::NoLostWrites, JobPlan::failovers, 200),
    (Protection::NoFailoverWait, JobPlan::failovers, 200),
];
