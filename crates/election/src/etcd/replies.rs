//! The responses and other events that the adapter for etcd reports to a candidate.

use std::time::Duration;

use bellwether_types::ids::{ClusterId, EndpointId, Identity, MemberId, OpId, RaftTerm, Revision, StreamId, WatchId};

use super::errors::CallError;
use super::keys::{Blockers, CandidateKey, LockKey};

/// One event between this process and etcd.
#[derive(Clone, Debug, PartialEq)]
pub enum EtcdEvent {
    /// A request ended. Every request ends exactly once.
    Responded {
        /// The id that the request had.
        id: OpId,
        /// The response, or the error.
        result: CallResult,
    },
    /// etcd has responded to a keep-alive. Such responses have no request id, so the core matches them by their stream.
    KeepAliveResponded {
        /// The stream on which the response arrived.
        stream: StreamId,
        /// The header. etcd fills it before it renews the lease, so it has the raft term from before the renewal.
        header: Header,
        /// The TTL in the response, in seconds. 0 or less means that the lease does not exist.
        ttl_seconds: i64,
    },
    /// A keep-alive stream ended, or could not be opened.
    StreamEnded {
        /// The id from `EtcdEffect::KeepAlive`.
        stream: StreamId,
        /// What ended the stream.
        error: CallError,
    },
    /// etcd has acknowledged a watch.
    WatchCreated {
        /// The id from `EtcdEffect::Watch`.
        watch: WatchId,
        /// The header of the acknowledgement.
        header: Header,
    },
    /// A watched key has changed. There is one event per change, in the order of the revisions.
    WatchChanged {
        /// The id from `EtcdEffect::Watch`.
        watch: WatchId,
        /// The header of the watch response that reported the change.
        header: Header,
        /// What was put or deleted, and at which revision.
        change: WatchedChange,
    },
    /// A watch ended: it was cancelled, its revision was compacted, or the connection was lost.
    WatchEnded {
        /// The id from `EtcdEffect::Watch`.
        watch: WatchId,
        /// What ended the watch.
        error: CallError,
    },
    /// The certificates or the password have changed, so the candidate must replace its streams and watches.
    CredentialsRenewed,
    /// A connection to this endpoint was made. This is reported before any event that arrives over the connection.
    Connected(EndpointId),
}

impl EtcdEvent {
    /// The header of the response, if the event contains one.
    #[must_use]
    pub const fn header(&self) -> Option<Header> {
        match self {
            Self::Responded { result: Ok(Response { header, .. }), .. }
            | Self::KeepAliveResponded { header, .. }
            | Self::WatchCreated { header, .. }
            | Self::WatchChanged { header, .. } => Some(*header),
            Self::Responded { result: Err(_), .. }
            | Self::StreamEnded { .. }
            | Self::WatchEnded { .. }
            | Self::CredentialsRenewed
            | Self::Connected(_) => None,
        }
    }
}

/// The header of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The cluster that responded.
    pub cluster: ClusterId,
    /// The member that responded.
    pub member: MemberId,
    /// The store's revision at the time of the response.
    pub revision: Revision,
    /// The raft term of the last entry the member had applied.
    pub raft_term: RaftTerm,
}

/// A response of etcd.
#[derive(Clone, Debug, PartialEq)]
pub struct Response {
    /// Which member responded, and at which revision.
    pub header: Header,
    /// The part of the response that depends on the [`Call`](super::Call).
    pub body: Body,
}

/// etcd's alarms, which stay raised until an operator disarms them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Alarms {
    /// NOSPACE: the quota is used up. Leases live on, but nothing can be written.
    pub no_space: bool,
    /// CORRUPT: the members' data differ. Nothing can be written or revoked, not even a lease that has expired.
    pub corrupt: bool,
}

/// The part of a response that depends on the call.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// The response to `Probe`.
    Probed {
        /// The server's version in its own format, such as `3.5.32`. `None` if the server does not report it to this
        /// user.
        version: Option<String>,
        /// The raised alarms, as far as the server reports them.
        alarms: Alarms,
    },
    /// The response to `Grant`, even if an earlier attempt granted the lease.
    Granted {
        /// The TTL that etcd granted, in whole seconds.
        ttl: Duration,
    },
    /// The response to `Observe`.
    Observed {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// The oldest candidates, at most `CANDIDATES_LISTED_MAX`, oldest first.
        candidates: Vec<CandidateKey>,
        /// How many candidates there are in all.
        candidates_total: u64,
        /// The candidate keys that `Observe` asked for with `place`: those that registered directly before that place,
        /// newest first, and then the newest of all, if it was requested.
        around: Vec<CandidateKey>,
        /// The other keys that can forbid this candidate to lead.
        blockers: Blockers,
    },
    /// The response to `Observe` if all keys of [`Place::unless`](super::Place::unless) still exist.
    PlaceKept {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// The other keys that can forbid this candidate to lead.
        blockers: Blockers,
    },
    /// The response to `Register`: this candidate's candidate key as it is now. It may have another process's lease.
    Registered(CandidateKey),
    /// The response to `Amend` and `Invite`: the candidate key as it is now, if it exists.
    Amended(Option<CandidateKey>),
    /// The response to `Claim`. If the claim failed although neither the lock key nor the `held` key exists, then this
    /// candidate's candidate key did not match the claim's guard.
    Claimed {
        /// Whether this transaction created the lock key. False if an earlier claim did, even with the same lease.
        won: bool,
        /// The lock key after the transaction, whoever holds it.
        lock: Option<LockKey>,
        /// The other keys that can forbid this candidate to lead.
        blockers: Blockers,
    },
    /// The response to `Move`: the keys as they are now. Their leases show whether they were moved.
    Moved {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// This candidate's candidate key, if it exists.
        candidate: Option<CandidateKey>,
    },
    /// The response to `Appoint`: the keys as they are now.
    Appointed {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// This candidate's candidate key, if it exists.
        candidate: Option<CandidateKey>,
    },
    /// The response to `Hold`.
    Holding {
        /// Whether etcd lets this user write the `held` key.
        is_permitted: bool,
    },
    /// The response to `Resume`.
    Resumed {
        /// This candidate's candidate key, if the transaction wrote it. `None` if a condition did not hold.
        candidate: Option<CandidateKey>,
        /// The lock key as it is now.
        lock: Option<LockKey>,
    },
    /// The response to `Announce` and `NameSuccessor`.
    Announced,
    /// The response to `ReadSuccessor`: the successor that the announcement names for the requested term.
    Successor(Option<Identity>),
    /// The response to `Find` and `ReadLeader`: the candidate keys, oldest first.
    Found(Vec<CandidateKey>),
    /// The response to `MarkReset`.
    Marked,
    /// The response to `Confirm` and to `ReadOwnKeys`.
    Confirmed {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// This candidate's candidate key, if it exists.
        candidate: Option<CandidateKey>,
        /// The other keys that can forbid this candidate to lead.
        blockers: Blockers,
    },
    /// The response to `DeleteLock`, `DeleteHeld`, `Unregister` and `Revoke`: the key or the lease no longer exists. As
    /// the response to `ReleaseFor`, it means that the term has ended or the leader's candidate key has changed.
    Gone,
}

/// A change of a watched key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchedChange {
    /// The lock key was put.
    LockPut(LockKey),
    /// An announcement was written at this revision. It describes this lock key, and may name a successor.
    Announced(Revision, LockKey, Option<Identity>),
    /// A candidate key was put.
    CandidatePut(CandidateKey),
    /// The watched key was deleted, or expired, at this revision.
    Deleted(Revision),
}

impl WatchedChange {
    /// The revision of the change. For a candidate key, this is its `create_revision`, even if it was written again.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        match self {
            Self::LockPut(lock) => lock.mod_revision,
            Self::Announced(revision, ..) => *revision,
            Self::CandidatePut(candidate) => candidate.create_revision,
            Self::Deleted(revision) => *revision,
        }
    }
}

/// The result of one request.
pub type CallResult = Result<Response, CallError>;
