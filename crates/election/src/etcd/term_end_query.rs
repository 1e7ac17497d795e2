//! Reads that only explain how a term ended. They bypass the election's requests, so that neither their failures nor their
//! responses can change a decision.

use std::time::Duration;

use bellwether_types::ids::{EndpointId, LeaseId, Revision};

use super::keys::CandidateKey;

/// A question for one endpoint. Each gets exactly one [`Finding`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermEndQuery {
    /// The endpoint that the election uses.
    pub endpoint: EndpointId,
    /// What to find out.
    pub subject: Subject,
}

/// What an inquiry is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The remaining time of the leader's lease.
    Lease(LeaseId),
    /// The revision that deleted a lock key.
    Deletion {
        /// The `create_revision` of the key.
        token: Revision,
        /// A revision at which the key still existed.
        after: Revision,
    },
}

/// The result of an inquiry. It contains `None` if etcd did not show what was asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The time of this lease.
    Lease(LeaseId, Option<LeaseTime>),
    /// The deletion of the lock key with this `create_revision`.
    Deletion(Revision, Option<Deletion>),
}

/// The times of a lease that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTime {
    /// The TTL that each renewal gives.
    pub granted: Duration,
    /// etcd rounds this down to whole seconds.
    pub remaining: Duration,
}

/// What the deletion of a lock key left behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// The key `held` stayed, so no sidecar has deleted the lock key.
    KeptHeldKey,
    /// The leader's candidate key stayed.
    KeptCandidateKey,
    /// No key of the leader stayed.
    KeptNoKey {
        /// The leader's candidate key before the deletion. `None` in a queue, or if the leader was another program.
        candidate: Option<Box<CandidateKey>>,
        /// The lease of the lock key.
        lease: LeaseId,
        /// The time of that lease just after the deletion, if it still existed.
        time: Option<LeaseTime>,
        /// The lease ended within [`REVOKE_WAIT`]. That is only checked if the leader had a heartbeat port.
        has_ended_since: bool,
    },
}

/// A leader with a deputy's long lease revokes it after its own release, a second later at most. The rest is for a slow etcd.
pub const REVOKE_WAIT: Duration = Duration::from_secs(3);
