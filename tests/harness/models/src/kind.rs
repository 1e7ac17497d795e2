//! The real stores of named locks, as far as the models tell them apart.

use std::time::Duration;

use bellwether_locks::{Capabilities, Limits, Sessions};

/// Which store a model stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StoreKind {
    /// `--lock etcd` and `--lock queue`
    Etcd,
    /// `--lock lease`
    Lease,
    /// `--lock file`
    File,
    /// `--lock postgres`
    Postgres,
}

impl StoreKind {
    /// Each of them.
    pub const ALL: [Self; 4] = [Self::Etcd, Self::Lease, Self::File, Self::Postgres];

    /// What the real store says about itself. `tests/stores` fails if the two differ.
    pub const fn capabilities(self) -> Capabilities {
        let sessions = match self {
            Self::Etcd => Sessions::EndedByStore,
            Self::Lease | Self::File => Sessions::EndedByPeers { loses_writes: false },
            Self::Postgres => Sessions::EndedByPeers { loses_writes: true },
        };
        let limits = match self {
            Self::Etcd => Limits { calls_max: 64, ..Limits::USUAL },
            Self::Lease => Limits {
                calls_max: 8,
                held_max: 2_000,
                shards_max: 2_048,
                turn: Duration::from_millis(50),
                poll_interval: Duration::from_secs(1),
                ..Limits::USUAL
            },
            Self::File => Limits { shards_per_read: 128, ..Limits::USUAL },
            Self::Postgres => Limits { shards_per_write: 32, ..Limits::USUAL },
        };
        Capabilities { sessions, limits }
    }
}
