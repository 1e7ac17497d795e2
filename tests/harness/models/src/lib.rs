//! Models of the stores, for tests. The core's scenarios and the simulation both use them, and `tests/harness/conformance`
//! compares them with real servers.
//!
//! etcd's has keys with their revisions, leases, the history of changes, and alarms. It has no clock: its user decides
//! when a lease expires, and revokes it.

mod claims;
mod deletions;
mod kind;
mod lease;
mod locks_by_name;
mod moves;
mod queue;
mod row;
mod store;

use bellwether_election::etcd::Call;
use bellwether_types::ids::{Identity, LeaseId, Revision};

pub use claims::ClaimStore;
pub use kind::StoreKind;
pub use lease::{LeaseStore, StoredChange};
pub use row::{RowStore, VersionPart, next_row_version};
pub use store::EtcdStore;

/// How a version of etcd behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// Versions before 3.4.31 and 3.5.13: a leader that was replaced still renews and revokes leases, and delayed
    /// messages can make it serve reads.
    WithStaleLeases,
    /// Newer versions: a leader checks with the majority before it acknowledges a keep-alive or revokes a lease that
    /// has expired by its clock. After a pause it can skip that check.
    Current,
}

/// A call, and the candidate that makes it.
#[derive(Clone, Debug, PartialEq)]
pub struct CandidateCall {
    /// The candidate whose key the call is about.
    pub identity: Identity,
    /// In a queue: the lease that the key is named after.
    pub queued: Option<LeaseId>,
    /// What the store is asked to do.
    pub call: Call,
}

impl CandidateCall {
    /// Whether the server counts it against its quota: grants, and transactions with a put in any branch.
    pub const fn takes_space(&self) -> bool {
        match &self.call {
            Call::Appoint { record, .. } => record.deputy.is_some(),
            Call::Grant { .. }
            | Call::Register { .. }
            | Call::Amend { .. }
            | Call::Invite { .. }
            | Call::Claim { .. }
            | Call::Move { .. }
            | Call::Hold { .. }
            | Call::Resume { .. }
            | Call::Announce { .. }
            | Call::NameSuccessor { .. }
            | Call::ReleaseFor { .. }
            | Call::MarkReset { .. } => true,
            Call::Probe
            | Call::Observe { .. }
            | Call::ReadSuccessor { .. }
            | Call::Find { .. }
            | Call::ReadLeader(_)
            | Call::ReadOwnKeys
            | Call::Confirm
            | Call::Revoke { .. }
            | Call::Unregister { .. }
            | Call::DeleteHeld(_)
            | Call::DeleteLock { .. } => false,
        }
    }
}

/// What an operator does to the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorAction {
    /// Deletes the lock key.
    DeleteLock,
    /// Deletes the key `held`.
    DeleteHeld,
    /// Deletes the lock key and all keys below it.
    DeletePrefix,
    /// Puts the lock key. An existing key keeps its create revision, and is detached from its lease.
    PutLock {
        /// The candidate that the key names.
        holder: Identity,
        /// The lease to attach the key to.
        lease: Option<LeaseId>,
    },
    /// Deletes a candidate's key.
    DeleteCandidate(Identity),
    /// Revokes a lease.
    Revoke(LeaseId),
    /// Forgets the history before this revision.
    Compact(Revision),
    /// Writes a key that has nothing to do with the election.
    PutElsewhere,
    /// Starts or stops a candidate with the other layout on the same lock key. In a modelled queue its key has no place.
    OtherLayout {
        /// Whether its key exists from now on.
        is_there: bool,
    },
}

impl OperatorAction {
    const fn takes_space(&self) -> bool {
        matches!(self, Self::PutLock { .. } | Self::PutElsewhere | Self::OtherLayout { is_there: true })
    }
}

/// Why the store did not carry out a call or an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreRefusal {
    /// The lease does not exist.
    LeaseNotFound,
    /// A lease with this id was granted before.
    LeaseExists,
    /// The space alarm is raised.
    NoSpace,
    /// The revision has been compacted already, or does not exist yet.
    NotToCompact,
}
