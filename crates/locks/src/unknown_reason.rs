//! Why a request about a named lock or about shards has no definite result.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::Identity;

/// The reason while the calls to the store are still open, and none has failed. Each release words it so.
pub(super) const STORE_IS_SLOW: &str = "the store has not answered in time";

/// Why it is not known whether an owner can have a lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum UnknownReason {
    /// The store has not answered in time. This is its last failure.
    #[error("{0}")]
    Store(Arc<str>),
    /// The session was not renewed in time, but may still exist.
    #[error("the store has not renewed the session of Bellwether in time; check the store")]
    Jeopardy,
    /// The holder may have died. That is known after this time.
    #[error("its holder {0} may have died; that is known within {secs}s", secs = .1.as_secs() + 1)]
    SilentHolder(Identity, Duration),
    /// Those in line have not taken a free slot. They lose their places within this time.
    #[error("a waiter before this one may have died; that is known within {}s", .0.as_secs())]
    SilentWaiter(Duration),
    /// Claims are possible again after this time.
    #[error("PostgreSQL has restarted or failed over; locks can be taken again within {}s", .0.as_secs() + 1)]
    NewServer(Duration),
    /// Claims are possible again after this time.
    #[error("records of locks were deleted in the store, and their holders may still act; locks can be taken again within {}s", .0.as_secs() + 1)]
    Deletion(Duration),
    /// The process is ending.
    #[error("this sidecar is stopping")]
    Stopping,
}

impl UnknownReason {
    /// The time after which the result is known without anybody's help.
    pub const fn ends_in(&self) -> Option<Duration> {
        match self {
            Self::SilentHolder(_, time) | Self::SilentWaiter(time) | Self::NewServer(time) | Self::Deletion(time) => {
                Some(*time)
            }
            Self::Store(_) | Self::Jeopardy | Self::Stopping => None,
        }
    }
}
