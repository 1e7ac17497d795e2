//! What the stores and the program both need from their process: flags and variables, the clock, files, and one HTTP
//! request.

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

use bellwether_core::time;

pub mod clock;
pub mod files;
pub mod http_client;
pub mod input;
pub mod timestamps;
