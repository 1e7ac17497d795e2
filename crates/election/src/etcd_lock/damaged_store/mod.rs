//! Keeps a second leader out when the store is not what the election relies on: it was wiped or restored (`reset.rs`),
//! the endpoints lead to several stores (`several_stores.rs`), somebody has deleted keys (`deleted_lock/`), or it has
//! keys that forbid leading (`blockers.rs`).

mod blockers;
mod deleted_lock;
pub mod reset;
mod several_stores;

pub use blockers::{Blocker, KnownBlocker};
pub use deleted_lock::DeletedLock;
pub use several_stores::{Recheck, StoreComparison, can_compare_stores, has_rival, is_own_key};
