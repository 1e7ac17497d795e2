//! Named locks and shards: connects the core's [`Locks`] with a store and the clock. The sidecar's `/locks` and `/shards`
//! use this, and so does `bellwether lock` without a sidecar.
//!
//! A [`LockClient`] hands its request to the core itself, so no queue can grow, and a reply that needs no store wakes no
//! other task. The [`LockDriver`] does all that takes time: the calls, the watch and the timer.

mod client;
mod driver;
mod epochs;
mod holders;
mod json;
mod shards_json;
mod state;

use std::sync::Arc;
use std::time::Duration;

use bellwether_locks::LockSettings;
use bellwether_process::input::HumanDuration;
use bellwether_store::Claims;

pub use self::client::LockClient;
pub use self::driver::LockDriver;
pub use self::epochs::{EpochGuard, IfBehind};
pub use self::holders::{list_groups, list_holders, why_limited};
pub use self::json::{GrantJson, HeldJson, HolderJson, HoldersJson, UnknownJson};
pub use self::shards_json::{GroupJson, GroupsJson, MemberJson, ShardJson, ShardListJson, StoppingJson};
use self::state::SharedLocks;

/// The locks of one process. They send nothing and set no timer before the first request.
pub fn start(claims: Arc<dyn Claims>, settings: LockSettings) -> (LockClient, LockDriver) {
    let shared = Arc::new(SharedLocks::new(claims, settings));
    (LockClient(Arc::clone(&shared)), LockDriver(shared))
}

/// Tells a person of [`LockNotice::Deletion`].
#[must_use]
pub fn why_deleted(wait: Duration) -> String {
    format!(
        "somebody has deleted, or the store has lost, the session for named locks, and perhaps all their records; their \
         holders may still act, so no lock can be taken here for {}",
        HumanDuration(wait)
    )
}
