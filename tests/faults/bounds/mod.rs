//! The time without a leader after each fault, compared with its bound. Most tests have five sidecars and three etcd
//! members.
//!
//! All times come from the polled answers, so the tests measure only what the sidecars answer. `make soak ONLY=bounds::`
//! runs them; `make test-slow` runs only the controls, which compare no times.

mod figures;
pub mod scene;

mod connections;
mod etcd_leader;
mod soak {
    mod handover;
    mod partition;
    mod quorum;
    mod released;
    mod resignation;
}

/// The number of trials for each fault in one round of `make soak`.
const SOAK_TRIALS: usize = 20;
