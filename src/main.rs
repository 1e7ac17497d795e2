//! The program: everything else is in the library.

// Lints for the product, not for its tests. The reasons are in Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

use std::process::ExitCode;

fn main() -> ExitCode {
    bellwether_net::crypto::provider().install_default().expect("nothing has installed another before main");
    bellwether::cli::main(std::env::args_os()).into()
}
