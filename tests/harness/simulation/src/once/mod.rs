//! The simulation of one scheduled job on several machines, with the shipped rules and runner of `bellwether once`. The
//! store, the networks, the clocks and the machines fail.
//!
//! `plan` draws what the seed decides, `world` plays the events, and `judge` checks the invariants. `lost_writes` has
//! those of failovers.

mod judge;
mod plan;
mod timetable;
mod world;

pub use timetable::Timetable;

use crate::{FaultProfile, RunOutcome, Scenario};
use plan::JobPlan;

pub(crate) fn play(scenario: &Scenario) -> RunOutcome {
    let plan = match scenario.profile {
        FaultProfile::Failovers => JobPlan::failovers(scenario.seed),
        FaultProfile::Year => JobPlan::year(scenario.seed, Timetable::rare(scenario.seed)),
        _ => JobPlan::short(scenario.seed),
    };
    world::play(plan, &scenario.left_out)
}

/// Plays the profile `year` with these scheduled times.
pub fn play_year(seed: u64, timetable: Timetable) -> RunOutcome {
    world::play(JobPlan::year(seed, timetable), &[])
}
