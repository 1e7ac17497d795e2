//! The keys of an election, as etcd shows them.

use std::time::Duration;

use bellwether_types::ids::{Address, Epoch, Identity, LeaseId, Nonce, PodRevision, Priority, Revision};
use bellwether_types::time::WallTime;

use crate::heartbeat::{NamedDeputy, Peer};
use crate::readiness::Readiness;

/// The lock key as etcd shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockKey {
    /// The key's value, which is the identity of the holder and nothing else.
    pub holder: Identity,
    /// The lease to which the key is attached. `None` if the key never expires.
    pub lease: Option<LeaseId>,
    /// The revision that created the key, which is the fencing token of the term.
    pub create_revision: Revision,
    /// Equal to `create_revision`, unless the key was written again.
    pub mod_revision: Revision,
}

/// The key `<lock key>/held` as etcd shows it. It keeps other candidates out when somebody deletes the lock key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct HeldKey {
    /// The lease to which the key is attached.
    pub lease: Option<LeaseId>,
    /// The fencing token of the term, or a later revision if the leader had to create the key again.
    pub create_revision: Revision,
    /// The key's value: for how long after a renewal the leader that wrote the key may act.
    pub ttl: Duration,
}

/// A candidate key as etcd shows it. This key registers a candidate, and gives it a place in the line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CandidateKey {
    /// The last part of the key's name: the candidate's identity, or its lease id in the queue layout.
    pub identity: Identity,
    /// In the queue layout, where keys are named after leases: the candidate's identity, from the key's value.
    pub name: Option<Identity>,
    /// The lease to which the key is attached.
    pub lease: Option<LeaseId>,
    /// The place in the line. The candidate with the lowest revision claims first, unless a `record` changes the order.
    pub create_revision: Revision,
    /// Equal to `create_revision`, unless the key was written again.
    pub mod_revision: Revision,
    /// The key's value. `None` if it cannot be parsed, for example because another version wrote it.
    pub record: Option<CandidateRecord>,
}

impl CandidateKey {
    /// The candidate that owns the key.
    #[must_use]
    pub fn owner(&self) -> &Identity {
        self.name.as_ref().unwrap_or(&self.identity)
    }

    /// Whether this is the key of the lock's holder. The lease must match as well as the name, because another program
    /// may use the same name. In the queue layout, the lock key and the holder's candidate key are one key.
    #[must_use]
    pub fn is_of_holder(&self, lock: &LockKey) -> bool {
        lock.create_revision == self.create_revision || lock.holder == self.identity && lock.lease == self.lease
    }

    /// The process that wrote the key last, if the value contains it.
    #[must_use]
    pub fn writer(&self) -> Option<Nonce> {
        self.record.as_ref().and_then(|record| record.nonce)
    }

    /// The workload revision of the candidate's pod, if the value contains it.
    #[must_use]
    pub fn pod_revision(&self) -> Option<&PodRevision> {
        self.record.as_ref().and_then(|record| record.pod_revision.as_ref())
    }

    /// The candidate's priority; 0 if the value contains none.
    #[must_use]
    pub fn priority(&self) -> Priority {
        self.record.as_ref().map_or(Priority(0), |record| record.priority)
    }

    /// What the candidate says about its pod.
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        self.record.as_ref().map_or(Readiness::Unknown, |record| record.readiness)
    }

    /// Whether the candidate says that it has a worker.
    #[must_use]
    pub fn has_worker(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.has_worker)
    }

    /// Whether the key names a heartbeat port.
    #[must_use]
    pub fn has_heartbeat(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.peer.is_some())
    }

    /// The deputy that the key names.
    #[must_use]
    pub fn deputy(&self) -> Option<&NamedDeputy> {
        self.record.as_ref()?.deputy.as_ref()
    }

    /// Whether a leader waits for the candidate to accept the lock.
    pub(crate) fn is_invited(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.invited == Some(true))
    }

    /// Whether the key of a standby was written again: its readiness or its worker has changed, or it was invited.
    pub(crate) fn is_amended(&self) -> bool {
        let is_of_standby = self.record.as_ref().is_some_and(|record| record.leading_since.is_none());
        is_of_standby && self.mod_revision != self.create_revision
    }
}

/// What a candidate key holds, as JSON with `"version": 1`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CandidateRecord {
    /// The candidate's `--epoch`.
    pub epoch: Epoch,
    /// When the candidate registered.
    pub registered_at: WallTime,
    /// When the candidate acquired the lock or resumed an earlier process's term. `None` for a standby.
    pub leading_since: Option<WallTime>,
    /// The process that wrote the record. Older versions of Bellwether write none.
    pub nonce: Option<Nonce>,
    /// The candidate's `--pod-revision`, if it is known.
    pub pod_revision: Option<PodRevision>,
    /// The candidate's `--priority`. It is 0 during a cool-down, and for a while after the candidate's command failed.
    pub priority: Priority,
    /// What the candidate says about its pod.
    pub readiness: Readiness,
    /// Whether the candidate is a standby that has a worker, and so can take over from a leader that has none.
    pub has_worker: bool,
    /// The candidate's `--keepalive-interval`, if that is longer than the default. The election does not read it.
    pub keepalive_interval: Option<Duration>,
    /// The address of the candidate's leader port.
    pub address: Option<Address>,
    /// The candidate's heartbeat port, if the candidate holds the lock and wants a deputy.
    pub peer: Option<Peer>,
    /// The standby that may release the lock, as long as this candidate key is not written again.
    pub deputy: Option<NamedDeputy>,
    /// Whether a leader waits for the candidate to accept the lock. Only that leader sets this, and only the candidate
    /// clears it. `None` if the key lacks this field, so that its owner cannot accept.
    pub invited: Option<bool>,
}

impl CandidateRecord {
    /// A record with only the fields that every version writes.
    #[must_use]
    pub const fn new(epoch: Epoch, registered_at: WallTime) -> Self {
        Self {
            epoch,
            registered_at,
            leading_since: None,
            nonce: None,
            pod_revision: None,
            priority: Priority(0),
            readiness: Readiness::Unknown,
            has_worker: false,
            keepalive_interval: None,
            address: None,
            peer: None,
            deputy: None,
            invited: None,
        }
    }
}

/// The keys that can forbid a candidate to lead, besides the lock key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Blockers {
    /// Whether the lock key also has candidates of the other [`Layout`](super::Layout), which elect their own leader.
    pub other_layout: bool,
    /// The epoch in the reset mark: a candidate of this epoch has found that the store was wiped or restored.
    pub reset_in: Option<Epoch>,
    /// The `held` key, which forbids a claim while it exists.
    pub held: Option<HeldKey>,
}
