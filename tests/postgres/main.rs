//! Elections with `--lock postgres`, on real servers.

#![expect(
    clippy::panic_in_result_fn,
    reason = "a test asserts what it is about, and returns the failures of what it only needs"
)]

mod connecting;
pub mod harness;
mod neighbours;
mod passing_faults;
mod poolers;
mod schemas;
mod server_settings;
mod servers;
mod tables;

mod slow {
    mod delays;
    mod failovers;
    mod load;
}
