//! Bellwether: a leader-election sidecar. See ARCHITECTURE.md.

// Lints for the product, not for its tests. The reasons are in Cargo.toml.
#![cfg_attr(
    not(test),
    warn(
        clippy::disallowed_methods,
        clippy::print_stderr,
        clippy::print_stdout,
        clippy::unchecked_time_subtraction,
        clippy::wildcard_enum_match_arm
    )
)]

pub use bellwether_base::{clock, files, flags, http_client, input, timestamps};
pub use bellwether_core::{
    backoff, election, ids, named, once, owners, protections, random, records, time, timings, workers,
};
pub use bellwether_stores as stores;

pub mod api;
pub mod cli;
pub mod driver;
pub mod health;
pub mod heartbeat;
pub mod jobs;
pub mod leader_port;
pub mod locks;
pub mod pod;
pub mod settings;
pub mod sidecar;
pub mod signals;
pub mod survey;
pub mod telemetry;
pub mod work;
