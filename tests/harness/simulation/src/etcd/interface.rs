//! The options of a modelled cluster, its requests and its outputs.

use std::time::Duration;

use bellwether_election::etcd::{Call, CallError, Header, Layout, Response, WatchedChange};
use bellwether_locks::WatchReport;
use bellwether_types::ids::{Identity, LeaseId};
use models::Behaviour;

/// Identifies a request. The caller chooses the number, and the outputs for the request carry it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The options of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// One, three or five.
    pub members: usize,
    /// How the version of the servers behaves.
    pub behaviour: Behaviour,
    /// What a new etcd leader does to leases.
    pub extension: LeaseExtension,
    /// After one to two of these without a leader the members elect one.
    pub election_timeout: Duration,
    /// The seed of the cluster's random numbers.
    pub seed: u64,
    /// Which keys the election uses.
    pub layout: Layout,
}

/// What a new etcd leader does to leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseExtension {
    /// All leases start again with their whole TTL plus one election timeout: etcd's default.
    Full,
    /// Leases continue from their last renewal, which is stricter than real lease checkpoints. Only the lease of a claim
    /// or a confirm that the new leader commits for its predecessor starts again.
    Checkpointed,
}

/// A client's request to a member.
#[derive(Clone, Debug, PartialEq)]
pub enum ClientRequest {
    /// One unary call, by this candidate.
    Call {
        /// The candidate whose key the call is about.
        identity: Identity,
        /// In a queue: the lease that the key is named after.
        queued: Option<LeaseId>,
        /// What the member is asked to do.
        call: Call,
    },
    /// One keep-alive on a stream.
    KeepAlive {
        /// The lease to renew.
        lease: LeaseId,
    },
    /// One read or transaction of named locks.
    Claims(bellwether_locks::Call),
    /// The linearizable read that precedes the grant of a session's lease.
    ReadClaims(bellwether_locks::Call),
    /// A watch of the claims, from now on. It is created and ended like any other.
    WatchClaims,
}

/// An output of a member, at the moment when it leaves.
#[derive(Clone, Debug, PartialEq)]
pub enum ClusterOutput {
    /// The answer to [`ClientRequest::Call`]. A call that does not reach a majority gets no answer, or an error after the
    /// server's own timeout.
    Answered {
        /// The ticket of the call.
        ticket: Ticket,
        /// The answer or the error.
        result: Result<Response, CallError>,
    },
    /// The answer to [`ClientRequest::Claims`]. An error comes as [`Self::Answered`].
    ClaimsAnswered {
        /// The ticket of the call.
        ticket: Ticket,
        /// The header of the answer.
        header: Header,
        /// What the keys have given.
        answer: bellwether_locks::Answer,
    },
    /// A change of the claims, as this member has applied it.
    ClaimsChanged {
        /// The ticket of the watch.
        ticket: Ticket,
        /// What has changed.
        report: WatchReport,
    },
    /// The answer to [`ClientRequest::KeepAlive`].
    KeptAlive {
        /// The ticket of the keep-alive.
        ticket: Ticket,
        /// Filled in before the renewal.
        header: Header,
        /// 0 if the lease does not exist.
        ttl_seconds: i64,
    },
    /// Instead of an answer to [`ClientRequest::KeepAlive`]: the stream ends with an error (no leader).
    StreamEnded {
        /// The ticket of the keep-alive.
        ticket: Ticket,
        /// What ended the stream.
        error: CallError,
    },
    /// The answer to [`ModelledCluster::watch`].
    WatchCreated {
        /// The ticket of the watch.
        ticket: Ticket,
        /// The header of the answer.
        header: Header,
    },
    /// A change of the watched key, as this member has applied it.
    WatchChanged {
        /// The ticket of the watch.
        ticket: Ticket,
        /// The header of the response.
        header: Header,
        /// What was put or deleted, and at which revision.
        change: WatchedChange,
    },
    /// The watch is over: compacted, or the member has no leader.
    WatchEnded {
        /// The ticket of the watch.
        ticket: Ticket,
        /// What ended the watch.
        error: CallError,
    },
}

impl ClusterOutput {
    /// The ticket of the request that the output belongs to.
    #[must_use]
    pub const fn ticket(&self) -> Ticket {
        match self {
            Self::Answered { ticket, .. }
            | Self::ClaimsAnswered { ticket, .. }
            | Self::ClaimsChanged { ticket, .. }
            | Self::KeptAlive { ticket, .. }
            | Self::StreamEnded { ticket, .. }
            | Self::WatchCreated { ticket, .. }
            | Self::WatchChanged { ticket, .. }
            | Self::WatchEnded { ticket, .. } => *ticket,
        }
    }
}

impl ClusterOptions {
    /// The shortest TTL that etcd grants: one and a half election timeouts, rounded up to whole seconds.
    #[must_use]
    pub fn lease_ttl_min(&self) -> Duration {
        let timeouts = self.election_timeout * 3 / 2;
        Duration::from_secs(timeouts.as_secs() + u64::from(timeouts.subsec_nanos() > 0))
    }
}
