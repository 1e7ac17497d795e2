//! The applications that use named locks and shards during a run.

/// What applications use all the time, next to the election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    NamedLocks,
    /// Their owners have faults of their own.
    Shards,
    /// A little of both, so that several elections can run in parallel.
    LocksAndShards,
}

/// How much a load has of each.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Amounts {
    pub names: usize,
    pub clients_per_sidecar: usize,
    pub shards: usize,
    pub owners_per_sidecar: usize,
}

impl Load {
    pub(super) fn amounts(self) -> Amounts {
        match self {
            // With three sidecars, about a third of the names is held at any time. So many takes meet a holder.
            Self::NamedLocks => Amounts { names: 50, clients_per_sidecar: 8, ..Amounts::default() },
            // With three sidecars and with five, a new member takes shards from every other. They also move within a sidecar.
            Self::Shards => Amounts { shards: 120, owners_per_sidecar: 2, ..Amounts::default() },
            Self::LocksAndShards => Amounts { names: 4, clients_per_sidecar: 2, shards: 12, owners_per_sidecar: 1 },
        }
    }
}
