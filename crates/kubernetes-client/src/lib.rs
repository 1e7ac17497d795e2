//! Clients of the Kubernetes API server. The store of Leases uses them, and so does the program for its own pod.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod access;
mod client;
mod connector;
mod fault;
mod kubeconfig;
mod plugin;
mod proxy;
mod server_clock;
mod times;
mod token;
mod transport;

pub use self::access::{ClientCache, with_timeout};
pub use self::client::{ApiServerAccess, Clients, OwnObject};
pub use self::fault::{ApiCode, ApiFault, ApiOperation, unless_missing};
pub use self::kubeconfig::KubeconfigFile;
pub use self::times::{micro_time, wall_time_of};
pub use self::transport::{ATTEMPT_TIMEOUT, AttemptTimeout};
pub use server_clock::ServerClock;
