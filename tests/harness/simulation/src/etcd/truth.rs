//! The true state of the cluster, which no client sees. The judge needs it.

use std::time::Duration;

use bellwether_election::etcd::{Blockers, CandidateKey, LockKey};
use bellwether_types::ids::{Identity, LeaseId, RaftTerm, Revision};
use models::ClaimStore;

use super::members::ProcessState;
use super::{ClaimsWrite, LockChange, ModelledCluster, Snapshot, StaleRevoke};

impl Snapshot {
    /// The lock key in it.
    #[must_use]
    pub fn lock(&self) -> Option<&LockKey> {
        self.0.lock.as_ref()
    }
}

impl ModelledCluster {
    /// The lock key as the majority has it.
    #[must_use]
    pub fn lock(&self) -> Option<&LockKey> {
        self.truth.lock.as_ref()
    }

    /// The next change of that key. Several entries can be committed at once, so the key alone does not show them all.
    pub fn poll_lock_change(&mut self) -> Option<LockChange> {
        self.lock_changes.pop_front()
    }

    /// The keys of named locks as the majority has them.
    #[must_use]
    pub const fn claims(&self) -> &ClaimStore {
        &self.truth.claims
    }

    /// The next committed transaction on those keys.
    pub fn poll_claims_write(&mut self) -> Option<ClaimsWrite> {
        self.claims_writes.pop_front()
    }

    /// The raft term of the leader elected last.
    #[must_use]
    pub const fn raft_term(&self) -> RaftTerm {
        RaftTerm(self.term)
    }

    /// The vetoes as the majority has them.
    #[must_use]
    pub fn blockers(&self) -> Blockers {
        self.truth.blockers
    }

    /// A candidate key as the majority has it.
    #[must_use]
    pub fn candidate(&self, identity: &Identity) -> Option<&CandidateKey> {
        self.truth.candidates.get(identity)
    }

    /// Whether the majority knows this lease.
    #[must_use]
    pub fn has_lease(&self, lease: LeaseId) -> bool {
        self.truth.leases.contains_key(&lease)
    }

    /// The remaining TTL of a lease as etcd's leader reports it, in whole seconds.
    #[must_use]
    pub fn remaining_ttl(&self, now: u64, lease: LeaseId) -> Option<Duration> {
        let expires = self.members[self.leader()?].lessor.expiry_of(lease)?;
        Some(Duration::from_secs(Duration::from_nanos(expires.saturating_sub(now)).as_secs()))
    }

    /// The store's revision as the majority has it.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.truth.revision
    }

    /// Whether the NOSPACE alarm is raised.
    #[must_use]
    pub const fn has_space_alarm(&self) -> bool {
        self.truth.alarms.no_space
    }

    /// How many members there are, removed ones included.
    #[must_use]
    pub fn members(&self) -> usize {
        self.members.len()
    }

    /// The member that leads and hears from a majority.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        (0..self.members.len()).find(|member| self.leads_a_majority(*member))
    }

    /// Whether the member's process exists, stopped or not. If it does not exist, its kernel refuses connections.
    #[must_use]
    pub fn is_running(&self, member: usize) -> bool {
        self.members[member].is_running()
    }

    /// Whether the member's process is stopped. Its kernel then accepts connections, but no answers come.
    #[must_use]
    pub fn is_stopped(&self, member: usize) -> bool {
        self.members[member].process == ProcessState::Stopped
    }

    /// How often a leader has been elected since the start.
    #[must_use]
    pub fn elections(&self) -> u64 {
        self.elections
    }

    /// The leases that old servers have revoked on their own.
    #[must_use]
    pub fn stale_revokes(&self) -> &[StaleRevoke] {
        &self.stale_revokes
    }
}
