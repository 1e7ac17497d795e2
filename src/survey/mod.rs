//! Explains to people why nobody seems to lead. `status`, `check`, a standby's log and the pod's Warning events use
//! this. The election never acts on it.

mod missing_holder;
mod obstacles;
mod reader;
mod stored;
mod suspicion;
mod wait;
mod warning;

pub use self::missing_holder::warn_of_missing_holder;
pub use self::obstacles::{Obstacles, TrialEtcd};
pub use self::reader::{StoreReader, StoreReading};
pub use self::stored::{StoredLeader, blockage};
pub use self::suspicion::Suspicion;
pub use self::wait::{LockWait, Silence, WaitReason};
pub use self::warning::warn_of_long_waits;
