//! What all network connections share: DNS, TLS, socket options, and how long to wait for a slow server.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

pub mod adaptive_timeout;
pub mod crypto;
pub mod http_client;
pub mod pem;
pub mod resolver;
pub mod rotation;
pub mod socket_options;
