//! Records by name: what a store keeps besides the lock of an election. A write replaces exactly one version.

use crate::ids::{Revision, Server, Uid};

/// One state of a record. A name never has the same version twice, also not after its record was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Version {
    /// Tells it from all other records of this name that have had the same number. Empty if there are none.
    pub uid: Uid,
    /// It grows with each write in a store that can lose writes. In the others it has no order.
    pub number: Revision,
    /// The server that carried out the write.
    pub written_on: Server,
}

impl Version {
    /// A version in a store that loses no writes, and never uses a number twice for one name.
    #[must_use]
    pub fn numbered(number: Revision) -> Self {
        Self { uid: Uid("".into()), number, written_on: Server::ONLY }
    }
}

/// A record as it was read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Stored<T> {
    /// What a write must name to replace it.
    pub version: Version,
    /// Bytes in a store's adapter, and the parsed record above it.
    pub content: T,
}

/// The answer to a read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lookup<T> {
    /// The server that answered.
    pub server: Server,
    /// `None`: the name has no record.
    pub stored: Option<Stored<T>>,
}

impl<T> Lookup<T> {
    /// The answer of a store that loses no writes.
    #[must_use]
    pub const fn on_only_server(stored: Option<Stored<T>>) -> Self {
        Self { server: Server::ONLY, stored }
    }

    /// The condition of a write that replaces what this read has shown.
    #[must_use]
    pub fn unchanged(&self) -> Unchanged {
        Unchanged { server: self.server, version: self.stored.as_ref().map(|stored| stored.version.clone()) }
    }
}

/// The condition of a write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Unchanged {
    /// No other server may carry it out.
    pub server: Server,
    /// `None`: the name must have no record.
    pub version: Option<Version>,
}
