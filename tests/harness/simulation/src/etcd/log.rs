//! The log that the members agree on.
//!
//! One log stands for the logs of all members: that of the leader elected last. For each member the model only keeps a
//! number: up to where the member has this log on its disk. A new leader cuts off the entries that it does not have
//! itself. What a replaced leader writes before it learns that it was replaced is lost, and is not in this log.

use std::collections::VecDeque;

use bellwether_election::etcd::Body;
use bellwether_locks::Operation;
use bellwether_types::ids::LeaseId;
use models::{CandidateCall, EtcdStore, OperatorAction, StoreRefusal};

use super::Ticket;

/// More entries than a lagging member is behind in any run. A member that is further behind gets the leader's store
/// instead.
const ENTRIES_KEPT: usize = 2000;

/// The command of a log entry.
#[derive(Clone, Debug)]
pub(super) enum LogCommand {
    /// The first entry of a new etcd leader.
    Noop,
    Call(CandidateCall),
    /// A transaction of named locks, with the ticket of its request.
    Claims(Ticket, bellwether_locks::Call),
    /// An operator deletes all keys of named locks.
    DeleteClaims,
    Operator(OperatorAction),
    /// The revoke of a client or of the server. `stale`: queued by a server that did not lead any more when it sent it.
    Revoke {
        lease: LeaseId,
        stale: bool,
    },
    /// The space alarm, raised or lowered.
    Alarm {
        raised: bool,
    },
}

/// The result of a command or of a read.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "each value is passed on at once, and none is kept")]
pub(super) enum Applied {
    Election(Body),
    Claims(bellwether_locks::Answer),
}

impl LogCommand {
    pub(super) const fn revoked_lease(&self) -> Option<LeaseId> {
        match self {
            Self::Revoke { lease, .. } | Self::Operator(OperatorAction::Revoke(lease)) => Some(*lease),
            Self::Claims(_, bellwether_locks::Call { operation: Operation::EndSession(id, _), .. }) => {
                Some(LeaseId(id.0))
            }
            Self::Noop
            | Self::Call(_)
            | Self::Claims(..)
            | Self::DeleteClaims
            | Self::Operator(_)
            | Self::Alarm { .. } => None,
        }
    }

    pub(super) fn apply(&self, store: &mut EtcdStore) -> Result<Applied, StoreRefusal> {
        match self {
            Self::Noop => {}
            Self::Call(call) => return store.call(call).map(Applied::Election),
            Self::Claims(_, call) => return store.call_for_locks(call).map(Applied::Claims),
            Self::DeleteClaims => store.claims.wipe(),
            Self::Operator(action) => store.operate(action)?,
            Self::Revoke { lease, .. } => store.operate(&OperatorAction::Revoke(*lease))?,
            Self::Alarm { raised } => store.alarms.no_space = *raised,
        }
        Ok(Applied::Election(Body::Gone))
    }
}

/// The member that waits for the result of an entry, and the number that it has given to the proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) member: usize,
    pub(super) id: u64,
}

/// A command that is to become a log entry.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) command: LogCommand,
    pub(super) origin: Option<Origin>,
    /// Accepted before the server noticed that it is full. The client gets a refusal, even if the command is applied.
    pub(super) over_quota: bool,
}

#[derive(Clone, Debug)]
pub(super) struct LogEntry {
    pub(super) term: u64,
    pub(super) proposal: Proposal,
}

/// Indices count from 1.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    /// Entries up to this index are not kept any more.
    forgotten: u64,
    entries: VecDeque<LogEntry>,
    pub(super) commit: u64,
}

impl Log {
    pub(super) fn end(&self) -> u64 {
        self.forgotten + u64::try_from(self.entries.len()).expect("entries fit in memory")
    }

    pub(super) fn append(&mut self, entry: LogEntry) -> u64 {
        self.entries.push_back(entry);
        self.end()
    }

    /// `None` if the entry is not kept any more, or does not exist yet.
    pub(super) fn get(&self, index: u64) -> Option<&LogEntry> {
        let place = index.checked_sub(self.forgotten + 1)?;
        self.entries.get(usize::try_from(place).ok()?)
    }

    /// Removes the entries after `end`.
    pub(super) fn truncate(&mut self, end: u64) {
        assert!(self.commit <= end, "the leader's log lacks a committed entry: it has {} of {}", end, self.commit);
        let keep = end.saturating_sub(self.forgotten);
        self.entries.truncate(usize::try_from(keep).expect("entries fit in memory"));
    }

    /// Drops the entries that all members have applied, and old ones.
    pub(super) fn forget(&mut self, applied_by_all: u64) {
        while self.forgotten < self.commit
            && (self.forgotten < applied_by_all || self.entries.len() > ENTRIES_KEPT)
            && self.entries.pop_front().is_some()
        {
            self.forgotten += 1;
        }
    }
}
