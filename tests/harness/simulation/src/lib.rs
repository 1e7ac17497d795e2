//! The simulation runs the shipped state machines, unchanged, with modelled stores, networks, clocks and operators.
//!
//! One seed decides the whole run. [`run`] plays a [`Scenario`]. If an invariant does not hold, the outcome has a
//! [`Violation`] and the trace of the run. [`runner`] plays many, and shrinks one that fails.
//!
//! There are three worlds, each with its faults and invariants. They share `agenda`, `clock`, `random`, `digest`,
//! `excuses` and `trace`, and [`etcd`], the modelled cluster.
//!
//! * The election: `world` has the machines and the judge, which are the same for every lock. `etcd_lock`, [`lease`] and
//!   `row` each add a store, with its network, its faults and its invariants. `record` has what the last two share.
//! * [`once`]: scheduled jobs.
//! * [`locks`]: named locks, and shards.
#![expect(clippy::unchecked_time_subtraction, reason = "a world that subtracts too much should panic")]

mod agenda;
mod checks;
mod clock;
mod digest;
pub mod etcd;
mod etcd_lock;
mod excuses;
pub mod lease;
pub mod locks;
pub mod once;
mod panics;
mod play;
mod random;
mod record;
mod row;
pub mod runner;
mod scenario;
mod trace;
mod world;

pub use checks::Check;
pub use clock::{MachineClock, nanos};
pub use digest::Digest;
pub use excuses::Excuse;
pub use play::{run, turn_off};
pub use scenario::{Control, FaultProfile, Lock, RunOutcome, RunTally, Scenario, Simulated, Violation};
