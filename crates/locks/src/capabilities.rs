//! What a store of named locks says about itself. The core knows nothing else about it.

use std::time::Duration;

use super::ids::{SHARDS_MAX, SLOTS_MAX};

/// What a store can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Capabilities {
    /// It decides which rules apply, and which operations the store gets.
    pub sessions: Sessions,
    /// How much the store can take.
    pub limits: Limits,
}

/// Who ends a session that is not renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Sessions {
    /// The store does, and deletes its claims. It loses no writes. It gets each [`ExpiryOperation`](super::ExpiryOperation).
    EndedByStore,
    /// Another process does. The store gets each [`PeerOperation`](super::PeerOperation).
    EndedByPeers {
        /// A change of server can lose the last writes. The store also gets each [`FailoverOperation`](super::FailoverOperation).
        loses_writes: bool,
    },
}

impl Capabilities {
    /// See [`Sessions::EndedByStore`].
    pub const fn ends_sessions(self) -> bool {
        matches!(self.sessions, Sessions::EndedByStore)
    }

    /// See [`Sessions::EndedByPeers`].
    pub const fn loses_writes(self) -> bool {
        matches!(self.sessions, Sessions::EndedByPeers { loses_writes: true })
    }
}

/// How much one process asks of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Limits {
    /// How many calls about names run at a time. Calls about the own session do not count, so they never wait.
    pub calls_max: usize,
    /// How many claims or releases of shards count as one call, because the store sends them in one request.
    pub shards_per_write: usize,
    /// How many locks one process may hold or wait for. One call lists them all.
    pub held_max: usize,
    /// How many shards the groups of one process may have together. It may get them all, and one call lists them all.
    pub shards_max: u16,
    /// How many shards one call reads. It must end in time on a busy machine.
    pub shards_per_read: u16,
    /// How long a waiter lets each process before it in line try first. A claim takes less.
    pub turn: Duration,
    /// How often a waiter reads while it has no watch.
    pub poll_interval: Duration,
}

impl Limits {
    /// For a store that answers within milliseconds, and needs a thread or a connection for each call.
    pub const USUAL: Self = Self {
        calls_max: 4,
        shards_per_write: 1,
        held_max: 10_000,
        shards_max: SHARDS_MAX,
        shards_per_read: SLOTS_MAX,
        turn: Duration::from_millis(10),
        poll_interval: Duration::from_millis(250),
    };
}
