//! Bellwether: a leader-election sidecar. See ARCHITECTURE.md.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

pub mod api;
pub mod cli;
pub mod driver;
pub mod health;
pub mod heartbeat;
pub mod jobs;
pub mod locks;
pub mod settings;
pub mod sidecar;
pub mod stores;
pub mod survey;
pub mod telemetry;
