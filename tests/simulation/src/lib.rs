//! The simulation runs the shipped candidate code, unchanged, with modelled stores, networks, clocks and operators.
//!
//! One seed decides the whole run. [`run`] plays a [`Scenario`]. If an invariant does not hold, the outcome has a
//! [`Violation`] and the trace of the run. [`runner`] plays many.
//!
//! `world` has the machines and the judge, which are the same for every lock. `etcd_lock`, [`lease`] and `row` each add
//! a store, with its network, its faults and its invariants. `record` has what the last two share. [`etcd`] is the
//! cluster of `etcd_lock`. [`once`] simulates scheduled jobs.
#![expect(clippy::unchecked_time_subtraction, reason = "a world that subtracts too much should panic")]

mod agenda;
mod clock;
mod digest;
pub mod etcd;
mod etcd_lock;
pub mod lease;
pub mod once;
mod panics;
mod play;
mod random;
mod record;
mod row;
pub mod runner;
mod scenario;
mod world;

pub use digest::EffectsDigest;
pub use play::{run, turn_off};
pub use scenario::{Control, FaultProfile, Lock, RunOutcome, RunTally, Scenario, Violation};
