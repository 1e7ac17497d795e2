//! The events and answers of etcd.

use std::time::Duration;

use super::errors::CallError;
use super::keys::{Blockers, CandidateKey, LockKey};
use crate::ids::{ClusterId, EndpointId, Identity, MemberId, OpId, RaftTerm, Revision, StreamId, WatchId};

/// One event between this process and etcd.
#[derive(Clone, Debug, PartialEq)]
pub enum EtcdEvent {
    /// A request ended. Every request ends exactly once.
    Responded {
        /// The id that the request had.
        id: OpId,
        /// The answer, or the error.
        result: Result<Response, CallError>,
    },
    /// A keep-alive was answered. Answers have no request id, so the core matches them by their stream.
    KeepAliveResponded {
        /// The stream it came on.
        stream: StreamId,
        /// The header. etcd fills it before it renews the lease, so its raft term is the one before the renewal.
        header: Header,
        /// The TTL in the answer, in seconds. 0 or less means that the lease does not exist.
        ttl_seconds: i64,
    },
    /// A keep-alive stream ended, or could not be opened.
    StreamEnded {
        /// The id that its keep-alives had.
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
    /// The watched key changed. One event per change, in order of revision.
    WatchChanged {
        /// The id from `EtcdEffect::Watch`.
        watch: WatchId,
        /// The header of the response that carried it.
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
    /// The certificates or the password have changed: replace the streams and watches.
    CredentialsRenewed,
    /// A connection to this endpoint was made. Reported before any event that arrives over it.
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
    /// Which cluster answered.
    pub cluster: ClusterId,
    /// Which member answered.
    pub member: MemberId,
    /// The store's revision when it answered.
    pub revision: Revision,
    /// The raft term of the last entry the member had applied.
    pub raft_term: RaftTerm,
}

/// A response of etcd.
#[derive(Clone, Debug, PartialEq)]
pub struct Response {
    /// Who answered, and at which revision.
    pub header: Header,
    /// Its content, with one variant per [`Call`](super::Call).
    pub body: Body,
}

/// etcd's alarms, raised until an operator disarms them.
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
    /// To `Probe`.
    Probed {
        /// The server's version in its own format, such as `3.5.32`. `None` if the server does not report it to this
        /// user.
        version: Option<String>,
        /// The raised alarms, as far as the server reports them.
        alarms: Alarms,
    },
    /// To `Grant`: the TTL that etcd granted, also if an earlier attempt granted the lease.
    Granted {
        /// Whole seconds.
        ttl: Duration,
    },
    /// To `Observe`.
    Observed {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// The oldest candidates, at most `CANDIDATES_LISTED_MAX`, oldest first.
        candidates: Vec<CandidateKey>,
        /// How many candidates there are in all.
        candidates_total: u64,
        /// The candidates that `Observe` asked for with `place`: those that registered directly before that
        /// place, newest first, then the newest of all, if it was requested.
        around: Vec<CandidateKey>,
        /// What forbids leading.
        blockers: Blockers,
    },
    /// To `Observe`, if the keys of [`Place::unless`](super::Place::unless) exist.
    PlaceKept {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// What forbids leading.
        blockers: Blockers,
    },
    /// To `Register`: my candidate key as it is now. It may have the lease of another process.
    Registered(CandidateKey),
    /// To `Amend` and `Invite`: the candidate key as it is now, if it exists.
    Amended(Option<CandidateKey>),
    /// To `Claim`: the lock key as it is now, of any holder. `won` is false if the transaction took its ELSE branch,
    /// also if the key has my own lease. Without the lock key and `held`, the reason is my candidate key.
    Claimed {
        /// Whether this transaction created the key.
        won: bool,
        /// The lock key after the transaction.
        lock: Option<LockKey>,
        /// What forbids leading.
        blockers: Blockers,
    },
    /// To `Move`: the keys as they are now. Their leases show whether they were moved.
    Moved {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// My candidate key, if it exists.
        candidate: Option<CandidateKey>,
    },
    /// To `Appoint`: the keys as they are now.
    Appointed {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// My candidate key, if it exists.
        candidate: Option<CandidateKey>,
    },
    /// To `Hold`.
    Holding {
        /// Whether etcd lets this user write the key `held`.
        is_permitted: bool,
    },
    /// To `Resume`.
    Resumed {
        /// My candidate key, if the transaction wrote it; `None` if a condition did not hold.
        candidate: Option<CandidateKey>,
        /// The lock key as it is now.
        lock: Option<LockKey>,
    },
    /// To `Announce` and `NameSuccessor`.
    Announced,
    /// To `ReadSuccessor`: the successor that the announcement names for that term.
    Successor(Option<Identity>),
    /// To `Find` and `ReadLeader`: the keys, oldest first.
    Found(Vec<CandidateKey>),
    /// To `MarkReset`.
    Marked,
    /// To `Confirm`.
    Confirmed {
        /// The lock key, if it exists.
        lock: Option<LockKey>,
        /// My candidate key, if it exists.
        candidate: Option<CandidateKey>,
        /// What forbids leading.
        blockers: Blockers,
    },
    /// To `DeleteLock`, `DeleteHeld`, `Unregister` and `Revoke`: the key or the lease does not exist any more. To
    /// `ReleaseFor`: the term or that version of its leader's key does not.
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
    /// The revision of the change.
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
