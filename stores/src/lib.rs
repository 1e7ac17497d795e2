//! The stores of Bellwether. Each is one folder that implements [`contract`] and has its own flags, and one line in
//! [`settings`].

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

use bellwether_base::{clock, files, http_client, input, timestamps};
use bellwether_core::{election, ids, locks, named, once, protections, records, table_choice, time, timings};

pub mod contract;
pub mod settings;

pub mod etcd;
mod file;
pub mod lease;
mod postgres;

mod claim_access;
pub mod formats;
pub mod kubernetes;
pub mod lock_key;
mod record_lock;
mod store_settings;

pub mod crypto;
mod patience;
mod pem;
mod random;
mod resolver;
mod rotation;
mod strangers;

#[cfg(test)]
mod samples;
