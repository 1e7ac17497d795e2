//! Bellwether: a leader-election sidecar for Kubernetes. See ARCHITECTURE.md.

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

pub use bellwether_core::{election, once, protections};

pub mod app_health;
pub mod cli;
pub mod clock;
pub mod config;
pub mod driver;
pub mod etcd;
pub mod file_store;
pub mod files;
pub mod http;
mod http_client;
pub mod jobs;
pub mod kubernetes;
pub mod leader_port;
pub mod logs;
pub mod metrics;
mod pem;
pub mod postgres;
pub mod record_store;
pub mod report;
pub mod schedule;
pub mod signals;
pub mod state_dir;
pub mod store;
mod timestamps;
pub mod work;
