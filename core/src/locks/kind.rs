//! How the stores of locks by name differ.

use std::time::Duration;

use super::ids::{SHARDS_MAX, SLOTS_MAX};

/// A new store chooses one of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StoreKind {
    /// The store ends a session that is not renewed, and deletes its claims.
    Etcd,
    /// Records that lose no writes, on a server that has other work to do.
    Lease,
    /// Records that lose no writes.
    File,
    /// Records whose last writes a change of server can lose.
    Postgres,
}

impl StoreKind {
    /// How many calls about names run at a time. Calls about the own session do not count, so they never wait.
    pub const fn calls_max(self) -> usize {
        match self {
            // etcd writes calls that arrive together with one wait for its disk.
            Self::Etcd => 64,
            Self::Lease => 8,
            // Each needs a thread or a connection.
            Self::File | Self::Postgres => 4,
        }
    }

    /// How many claims or releases of shards count as one call, because the store sends them in one request.
    pub const fn shards_per_write(self) -> usize {
        match self {
            // Each transaction that claims waits for the commit of the one before it.
            Self::Postgres => 32,
            Self::Etcd | Self::Lease | Self::File => 1,
        }
    }

    /// How many locks one process may hold or wait for. One call lists them all.
    pub const fn held_max(self) -> usize {
        match self {
            Self::Lease => 2_000,
            Self::Etcd | Self::File | Self::Postgres => 10_000,
        }
    }

    /// How many shards the groups of one process may have together. It may get them all, and one call lists them all.
    pub const fn shards_max(self) -> u16 {
        match self {
            Self::Lease => 2_048,
            Self::Etcd | Self::File | Self::Postgres => SHARDS_MAX,
        }
    }

    /// How many shards one call reads. It must end in time on a busy machine.
    pub const fn shards_per_read(self) -> u16 {
        match self {
            // Each is a folder that must be opened and listed.
            Self::File => 128,
            Self::Etcd | Self::Lease | Self::Postgres => SLOTS_MAX,
        }
    }

    /// How long a waiter lets each process before it in line try first. A claim takes less.
    pub(super) const fn turn(self) -> Duration {
        match self {
            Self::Lease => Duration::from_millis(50),
            Self::Etcd | Self::File | Self::Postgres => Duration::from_millis(10),
        }
    }

    /// How often a waiter reads while it has no watch.
    pub(super) const fn poll_interval(self) -> Duration {
        match self {
            Self::Lease => Duration::from_secs(1),
            Self::Etcd | Self::File | Self::Postgres => Duration::from_millis(250),
        }
    }

    pub(super) const fn ends_sessions(self) -> bool {
        matches!(self, Self::Etcd)
    }

    pub(super) const fn loses_writes(self) -> bool {
        matches!(self, Self::Postgres)
    }
}
