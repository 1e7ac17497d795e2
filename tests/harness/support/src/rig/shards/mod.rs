//! Owners of shards that ask over HTTP, and write into one ledger.
//!
//! [`Owner`] and [`SharedLedger`] need no rig. With [`Load::Shards`](super::Load::Shards) the rig starts owners on each
//! sidecar, breaks them too, and waits for balance after each trial.

mod bad_days;
mod faults;
mod health;
mod members;
mod owner;
mod targets;
mod work;

pub use bad_days::BAD_DAYS;
pub(super) use faults::faults;
pub(super) use members::Members;
pub use owner::{Conduct, Group, Owner, counts_since};

pub use super::ledger::{Ledger, SharedLedger};
