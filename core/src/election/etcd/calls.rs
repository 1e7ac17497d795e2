//! The requests of the lock to etcd.

use std::time::Duration;

use strum::{IntoStaticStr, VariantArray};

use super::keys::{CandidateRecord, HeldKey};
use crate::ids::{EndpointId, Epoch, Identity, LeaseId, OpId, Revision, StreamId, WatchId};

/// One thing that the adapter must do with etcd.
#[derive(Clone, Debug, PartialEq, Hash)]
#[expect(clippy::large_enum_variant, reason = "each value is carried out at once, and none is kept")]
pub enum EtcdEffect {
    /// Send one request to this endpoint, once. Report its result with `EtcdEvent::Responded`, also if it fails.
    Request(Request),
    /// Send one keep-alive on this stream. If the stream is not open yet, open it to `endpoint`. Report an answer with
    /// `EtcdEvent::KeepAliveResponded`. Report the end of the stream, or a failure to open it, with
    /// `EtcdEvent::StreamEnded`.
    KeepAlive {
        /// The stream to send on. A stream serves one lease and one endpoint.
        stream: StreamId,
        /// The endpoint of the stream.
        endpoint: EndpointId,
        /// The lease to keep alive.
        lease: LeaseId,
    },
    /// Close this stream and report nothing more about it.
    CloseStream(StreamId),
    /// Stop using this endpoint's connection, because it reaches another store. The next call opens a new connection,
    /// which may reach another server.
    Redial(EndpointId),
    /// Watch one key, or all candidate keys, from a revision on. Report with `EtcdEvent::Watch…`.
    Watch {
        /// The id for the reports.
        watch: WatchId,
        /// The endpoint to use.
        endpoint: EndpointId,
        /// What to watch.
        target: WatchTarget,
        /// The first revision to report.
        from: Revision,
    },
    /// Cancel this watch and report nothing more about it.
    Unwatch(WatchId),
}

/// One unary call to etcd.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Request {
    /// `EtcdEvent::Responded` contains this id.
    pub id: OpId,
    /// The only endpoint this request may go to.
    pub endpoint: EndpointId,
    /// The attempt timeout. The adapter waits for the response as [`crate::response_time`] says.
    pub timeout: Duration,
    /// In a queue: the lease after which my key is named. The key keeps its name in a move.
    pub queued: Option<LeaseId>,
    /// What etcd is asked to do.
    pub call: Call,
}

/// The calls. Every read is linearizable. "My candidate key" is `<lock key>/candidates/<identity>`, and the
/// announcement is `<lock key>/announced`. In a queue, my key is `<lock key>/<lease in hexadecimal>`, and "the lock
/// key" is the oldest of these keys. `Observe`, `Claim` and `Confirm` also read the [`Blockers`](super::Blockers), in the
/// same transaction.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum Call {
    /// Read the maintenance status: which server answers, its version and its alarms.
    Probe,
    /// Grant a lease with this id. "lease already exists" is success: an earlier attempt was applied.
    Grant {
        /// The chosen id.
        lease: LeaseId,
        /// Whole seconds.
        ttl: Duration,
    },
    /// Read in one transaction: the lock key, the `CANDIDATES_LISTED_MAX` oldest candidates, the number of all candidates,
    /// and the candidates that `place` selects.
    Observe {
        /// Set by a candidate in line, to find out which candidate is ahead of it.
        place: Option<Place>,
    },
    /// `TXN IF create_revision(my candidate key)==0 THEN put(it, record, lease) ELSE get(it)`.
    Register {
        /// The lease to attach the key to.
        lease: LeaseId,
        /// The candidate key's value.
        record: CandidateRecord,
    },
    /// `TXN IF mod_revision(my candidate key)==replaces AND lease(it)==lease THEN put(it, record, lease)`. Both branches
    /// return the key, if it exists. So a late call cannot undo a claim, or the nonce of a later process.
    Amend {
        /// The lease of the key.
        lease: LeaseId,
        /// The expected `mod_revision`.
        replaces: Revision,
        /// The new value.
        record: CandidateRecord,
    },
    /// The same for the key of the successor, so that it accepts the lock.
    Invite {
        /// The candidate whose key is written.
        to: Identity,
        /// The lease of its key.
        lease: LeaseId,
        /// The expected `mod_revision`.
        replaces: Revision,
        /// The new value.
        record: CandidateRecord,
    },
    /// Delete my candidate key if its `create_revision` is this one.
    Unregister {
        /// The expected `create_revision`.
        create_revision: Revision,
    },
    /// `TXN IF create_revision(lock)==0 THEN put(lock, identity, lease), put(my candidate key, record, lease) ELSE
    /// get(lock)`. The record contains the start of this term, for `bellwether status`.
    Claim {
        /// The lease to attach the keys to.
        lease: LeaseId,
        /// The candidate key's new value.
        record: CandidateRecord,
        /// More conditions, and the key `held`. `None` is the claim of Bellwether 0.3, for tests and controls.
        guard: Option<ClaimGuard>,
    },
    /// `TXN IF` each of these keys has that version and the lease `from`, `THEN` attach them to `to`, with their values.
    /// With the lock key goes the key `held`, if it has that lease. Both branches return the lock key and my
    /// candidate key.
    ///
    /// In a queue the transaction also creates a second key, named after `to`, and deletes that of an earlier move.
    /// Candidates of the other layout know a queue by such a key.
    Move {
        /// The lease that the keys have.
        from: LeaseId,
        /// The new lease.
        to: LeaseId,
        /// Its TTL, for the key `held`.
        ttl: Duration,
        /// The keys to move.
        keys: MovedKeys,
    },
    /// `TXN IF create_revision(lock)==token AND lease(lock)==lease AND create_revision(held)==0 THEN put(held, ttl,
    /// lease)`. If a condition does not hold, the call still succeeds.
    Hold {
        /// The lease of the lock key.
        lease: LeaseId,
        /// The token of the term.
        token: Revision,
        /// The TTL of the lease.
        ttl: Duration,
    },
    /// `TXN IF create_revision(lock)==token AND lease(lock)==lease AND lease(my candidate key)==lease THEN put(my
    /// candidate key, record, lease)`. Both branches return the current lock key. If another process still holds this
    /// lease, its next confirm shows that it was replaced.
    Resume {
        /// The lease that an earlier process left.
        lease: LeaseId,
        /// The token of that process's term.
        token: Revision,
        /// The candidate key's new value.
        record: CandidateRecord,
    },
    /// `TXN IF create_revision(lock)==token AND mod_revision(lock)==version AND lease(lock)==lease THEN
    /// put(announcement, identity and token, lease)`. If a condition does not hold, the call still succeeds: there is
    /// nothing to announce.
    Announce {
        /// The lease of the lock key.
        lease: LeaseId,
        /// The token of the term.
        token: Revision,
        /// The `mod_revision` of the lock key: the token, unless the key was moved.
        version: Revision,
    },
    /// The same condition, `THEN put(announcement, identity, token and successor, lease), put(lock, identity, lease)`.
    /// The second put changes only the revision of the lock key.
    NameSuccessor {
        /// The lease of the lock key.
        lease: LeaseId,
        /// The token of the term.
        token: Revision,
        /// The `mod_revision` of the lock key.
        version: Revision,
        /// The candidate that is to claim first.
        successor: Identity,
    },
    /// Read the announcement, to find out whether it names a successor.
    ReadSuccessor {
        /// The token of the term that is ending.
        token: Revision,
    },
    /// Read the key of one candidate, or the `CANDIDATES_FOUND_MAX` oldest.
    Find {
        /// The candidate whose key is read. `None`: the oldest ones.
        only: Option<Identity>,
    },
    /// `TXN IF create_revision(lock)==token AND lease(lock)==lease AND mod_revision(my candidate key)==replaces AND
    /// lease(it)==lease THEN put(it, record, lease)`. Both branches return the lock key and my candidate key.
    Appoint {
        /// The lease of both keys.
        lease: LeaseId,
        /// The token of the term.
        token: Revision,
        /// The expected `mod_revision`.
        replaces: Revision,
        /// The new value, which names a deputy or none.
        record: CandidateRecord,
    },
    /// Read the key of the leader, for its heartbeat port and its deputy.
    ReadLeader(Identity),
    /// `TXN IF create_revision(lock)==token AND lease(lock)==lease AND mod_revision(the leader's key)==version AND
    /// lease(it)==lease THEN delete(lock), delete(the leader's key)`. The key `held` goes with them if it has this lease.
    /// If a condition does not hold, the call still succeeds. A full etcd refuses it.
    ReleaseFor {
        /// The silent leader.
        leader: Identity,
        /// The lease of its keys.
        lease: LeaseId,
        /// The token of its term.
        token: Revision,
        /// The `mod_revision` of its key, which names this deputy.
        version: Revision,
    },
    /// Put the reset mark, without a lease.
    MarkReset {
        /// The epoch whose terms could repeat in this store.
        epoch: Epoch,
    },
    /// Read the lock key and my candidate key in one transaction: the second half of a confirmed renewal.
    Confirm,
    /// Delete the lock key if it has this `create_revision` and this lease. The revision alone is not enough: after a
    /// wipe, the store can give the same revision to the key of another candidate. The key `held` goes with it if it
    /// has this lease. Without the lock key, it must also have this `create_revision`. In a queue, the second key of a move is deleted with the first.
    DeleteLock {
        /// The expected `create_revision`.
        create_revision: Revision,
        /// The expected lease: my own.
        lease: LeaseId,
        /// My candidate key is deleted together with the lock key. Never in a queue.
        leaves_line: bool,
    },
    /// Delete the key `held` of another candidate, if it still has this `create_revision` and this lease.
    DeleteHeld(HeldKey),
    /// Revoke the lease, which deletes every key attached to it. This also succeeds if the lease does not exist.
    Revoke {
        /// A lease of this process, or of an earlier one of this candidate.
        lease: LeaseId,
    },
}

impl Call {
    /// The operation's name in logs and metrics. There is a fixed set of names.
    #[must_use]
    pub const fn operation(&self) -> Operation {
        match self {
            Self::Probe => Operation::Probe,
            Self::Grant { .. } => Operation::Grant,
            Self::Observe { .. } => Operation::Observe,
            Self::Register { .. } => Operation::Register,
            Self::Amend { .. } => Operation::Amend,
            Self::Invite { .. } => Operation::Invite,
            Self::Unregister { .. } => Operation::Unregister,
            Self::Claim { .. } => Operation::Claim,
            Self::Move { .. } => Operation::Move,
            Self::Hold { .. } => Operation::Hold,
            Self::Resume { .. } => Operation::Resume,
            Self::Announce { .. } => Operation::Announce,
            Self::NameSuccessor { .. } => Operation::NameSuccessor,
            Self::ReadSuccessor { .. } => Operation::ReadSuccessor,
            Self::Find { .. } => Operation::Find,
            Self::Appoint { .. } => Operation::Appoint,
            Self::ReadLeader(_) => Operation::ReadLeader,
            Self::ReleaseFor { .. } => Operation::ReleaseFor,
            Self::MarkReset { .. } => Operation::MarkReset,
            Self::Confirm => Operation::Confirm,
            Self::DeleteLock { .. } => Operation::DeleteLock,
            Self::DeleteHeld(_) => Operation::DeleteHeld,
            Self::Revoke { .. } => Operation::Revoke,
        }
    }

    /// The own lease, if this call attaches a key to it. For such a call, "lease not found" means that this lease
    /// no longer exists. For any other call, it is an ordinary failure.
    #[must_use]
    pub const fn attached_lease(&self) -> Option<LeaseId> {
        match self {
            Self::Register { lease, .. }
            | Self::Amend { lease, .. }
            | Self::Claim { lease, .. }
            | Self::Move { to: lease, .. }
            | Self::Hold { lease, .. }
            | Self::Resume { lease, .. }
            | Self::Announce { lease, .. }
            | Self::Appoint { lease, .. }
            | Self::NameSuccessor { lease, .. } => Some(*lease),
            Self::Probe
            | Self::Grant { .. }
            | Self::Observe { .. }
            | Self::Invite { .. }
            | Self::Unregister { .. }
            | Self::ReadSuccessor { .. }
            | Self::Find { .. }
            | Self::ReadLeader(_)
            | Self::ReleaseFor { .. }
            | Self::MarkReset { .. }
            | Self::Confirm
            | Self::DeleteLock { .. }
            | Self::DeleteHeld(_)
            | Self::Revoke { .. } => None,
        }
    }
}

/// Every kind of operation on etcd, for logs and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Operation {
    /// [`Call::Probe`]
    Probe,
    /// [`Call::Grant`]
    Grant,
    /// [`Call::Observe`]
    Observe,
    /// [`Call::Register`]
    Register,
    /// [`Call::Amend`]
    Amend,
    /// [`Call::Invite`]
    Invite,
    /// [`Call::Unregister`]
    Unregister,
    /// [`Call::Claim`]
    Claim,
    /// [`Call::Move`]
    Move,
    /// [`Call::Hold`]
    Hold,
    /// [`Call::Resume`]
    Resume,
    /// [`Call::Announce`]
    Announce,
    /// [`Call::NameSuccessor`]
    NameSuccessor,
    /// [`Call::ReadSuccessor`]
    ReadSuccessor,
    /// [`Call::Find`]
    Find,
    /// [`Call::Appoint`]
    Appoint,
    /// [`Call::ReadLeader`]
    ReadLeader,
    /// [`Call::ReleaseFor`]
    ReleaseFor,
    /// [`Call::MarkReset`]
    MarkReset,
    /// [`Call::Confirm`]
    Confirm,
    /// [`Call::DeleteLock`]
    DeleteLock,
    /// [`Call::DeleteHeld`]
    DeleteHeld,
    /// [`Call::Revoke`]
    Revoke,
    /// [`EtcdEffect::KeepAlive`]
    #[strum(serialize = "keepalive")]
    KeepAlive,
    /// [`EtcdEffect::Watch`]
    Watch,
}

/// What protects a leader whose lock key somebody deletes. The claim also requires that the key `held` is missing, and
/// that my candidate key exists with its lease. It creates `held` with that lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClaimGuard {
    /// The `create_revision` of my candidate key.
    pub place: Revision,
    /// The TTL of the lease, for the key `held`.
    pub ttl: Duration,
}

/// The keys that a move attaches to a new lease. There is at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MovedKeys {
    /// The `create_revision` and the `mod_revision` of the lock key. `None` for a standby, and in a queue.
    pub lock: Option<(Revision, Revision)>,
    /// The `mod_revision` of my candidate key.
    pub candidate: Option<Revision>,
}

/// A place in the line, and which other candidates to read to find out who claims directly before it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Place {
    /// The `create_revision` of my candidate key. The [`FRONT_SIZE`](super::FRONT_SIZE) candidates that registered
    /// directly before it are read (`max_create_revision = at − 1`, newest first).
    pub at: Revision,
    /// Whether to read the newest of all candidates too.
    pub last: bool,
    /// Candidate keys, each with a `create_revision`. If there are any, and all exist, no candidates are read.
    pub unless: Vec<(Identity, Revision)>,
}

/// How many candidates an observation lists: enough for a person to read, and an answer of constant size however many
/// candidates there are.
pub const CANDIDATES_LISTED_MAX: usize = 32;

/// Among how many candidates a leader looks for a successor. Their keys fit into gRPC's limit of 4 MiB for one answer.
pub const CANDIDATES_FOUND_MAX: usize = 4000;

/// What a watch is on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WatchTarget {
    /// The lock key.
    Lock,
    /// The key `held`. Only its deletion is reported.
    Held,
    /// The announcement. Only writes are reported. Its deletion shows nothing that the lock key does not show.
    Announcement,
    /// The key of the candidate with this identity.
    Candidate(Identity),
    /// All candidate keys. Only writes are reported, not deletions.
    Line,
}
