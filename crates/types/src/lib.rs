//! What the state machines of the election, of jobs and of named locks share: time, ids, timings and test controls.
//!
//! These four crates are the *core*. They do no IO, read no clock, start no thread and have no randomness of their own.
//! `clippy.toml` forbids all of that. So the same input always gives the same output, and the tests run the code that is
//! shipped.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

pub mod backoff;
pub mod command;
pub mod failing_connection;
pub mod ids;
pub mod named;
pub mod owner;
pub mod protections;
pub mod random;
pub mod records;
pub mod response_time;
pub mod table_choice;
pub mod time;
pub mod timings;
