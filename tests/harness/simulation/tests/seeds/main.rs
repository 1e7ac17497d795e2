//! Tests of the simulation: many seeds, the controls, and the runner.

mod command;
#[cfg(feature = "sabotage")]
mod controls;
#[cfg(feature = "sabotage")]
mod kept;
mod profiles;
mod runner;
mod trials;
