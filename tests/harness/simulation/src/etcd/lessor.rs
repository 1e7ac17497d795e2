//! Lifetimes of leases. Only the leader keeps them; they are not in the log.

use std::collections::BTreeMap;

use bellwether_types::ids::LeaseId;

/// When leases expire, as one server sees it.
#[derive(Clone, Debug, Default)]
pub(super) struct Lessor {
    /// Only a leader's lessor knows times.
    pub(super) primary: bool,
    pub(super) expiry: BTreeMap<LeaseId, u64>,
    /// Leases whose revoke has been proposed, and when it would be proposed again.
    pub(super) proposed: BTreeMap<LeaseId, u64>,
}

impl Lessor {
    pub(super) fn set(&mut self, lease: LeaseId, expires: u64) {
        self.expiry.insert(lease, expires);
        self.proposed.remove(&lease);
    }

    pub(super) fn remove(&mut self, lease: LeaseId) {
        self.expiry.remove(&lease);
        self.proposed.remove(&lease);
    }

    pub(super) fn expiry_of(&self, lease: LeaseId) -> Option<u64> {
        self.expiry.get(&lease).copied()
    }

    pub(super) fn expired(&self, now: u64) -> Vec<LeaseId> {
        let due = |lease: &LeaseId| self.proposed.get(lease).is_none_or(|again| *again <= now);
        self.expiry.iter().filter(|(lease, at)| **at <= now && due(lease)).map(|(lease, _)| *lease).collect()
    }
}
