//! What Bellwether gets from its process: flags and variables, the clock, files, signals and random numbers.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

pub mod clock;
pub mod files;
pub mod input;
pub mod mutex;
pub mod random;
pub mod signals;
pub mod timestamps;
