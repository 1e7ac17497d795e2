//! How the leader port reads and writes HTTP: where a message ends, and what the next hop gets of it.
//!
//! This code parses bytes from the network. It opens no socket, reads no clock and needs none of Bellwether's other
//! crates, so a fuzzer can build it quickly and run it in memory.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

pub mod headers;
pub mod http_1;
pub mod http_2;
pub mod own;
pub mod queue;
