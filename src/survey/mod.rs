//! Explains to people why a lock is not free although nobody seems to lead. `bellwether status` and a standby's log both
//! use this. The election never acts on it.

mod reader;
mod suspicion;
mod wait;
mod warning;

pub use self::reader::{StoreReader, StoreReading};
pub use self::suspicion::Suspicion;
pub use self::wait::{LockWait, Silence, WaitReason};
pub use self::warning::warn_of_long_waits;
