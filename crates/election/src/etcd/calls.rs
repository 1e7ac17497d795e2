//! The requests of the lock to etcd.

use std::time::Duration;

use bellwether_types::ids::{EndpointId, Epoch, Identity, LeaseId, OpId, Revision, StreamId, WatchId};
use strum::{IntoStaticStr, VariantArray};

use super::keys::{CandidateRecord, HeldKey};

/// One thing that the adapter must do with etcd.
#[derive(Clone, Debug, PartialEq, Hash)]
#[expect(clippy::large_enum_variant, reason = "each value is carried out at once, and none is kept")]
pub enum EtcdEffect {
    /// Send one request to this endpoint, once. Report its result with `EtcdEvent::Responded`, also if it fails.
    Request(Request),
    /// Send one keep-alive on this stream. If the stream is not open yet, open it to `endpoint`. Report a response with
    /// `EtcdEvent::KeepAliveResponded`, and the stream's end or a failure to open it with `EtcdEvent::StreamEnded`.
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
        /// The id that the events of this watch must repeat.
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
    /// The attempt timeout. The adapter waits for the response as [`bellwether_types::response_time`] says.
    pub timeout: Duration,
    /// In the queue layout: the lease after which this candidate's key is named, even after a move to a new lease.
    pub queued: Option<LeaseId>,
    /// What etcd is asked to do.
    pub call: Call,
}

/// The calls to etcd. Every read is linearizable. The "own key" is this candidate's candidate key, `<lock
/// key>/candidates/<identity>`, and the announcement is `<lock key>/announced`. In the queue layout, the own key is
/// `<lock key>/<lease in hexadecimal>`, and "the lock key" is the oldest such key. `Observe`, `Claim` and `Confirm`
/// also read the [`Blockers`](super::Blockers), in the same transaction.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum Call {
    /// Read the maintenance status: which server responds, its version and its alarms.
    Probe,
    /// Grant a lease with this id. "lease already exists" counts as success, because an earlier attempt was applied.
    Grant {
        /// The lease id, which the candidate has chosen.
        lease: LeaseId,
        /// The TTL to request, in whole seconds.
        ttl: Duration,
    },
    /// Read in one transaction: the lock key, the `CANDIDATES_LISTED_MAX` oldest candidate keys, the number of all
    /// candidates, and the candidate keys that `place` selects.
    Observe {
        /// This candidate's place in the line, if it wants to find out which candidate is ahead of it.
        place: Option<Place>,
    },
    /// Join the line: create this candidate's candidate key with `record` and `lease` unless it exists, and read it.
    Register {
        /// The lease to attach the key to.
        lease: LeaseId,
        /// The candidate key's value.
        record: CandidateRecord,
    },
    /// Write `record` to this candidate's candidate key, if that still has the `mod_revision` `replaces` and this
    /// lease. So a late call cannot undo a claim, or the nonce of a later process. The key is returned in both cases.
    Amend {
        /// The lease that the candidate key must have.
        lease: LeaseId,
        /// The `mod_revision` that the candidate key must have.
        replaces: Revision,
        /// The candidate key's new value.
        record: CandidateRecord,
    },
    /// Invite a successor to accept the lock: write `record` to its candidate key, if that key is unchanged.
    Invite {
        /// The candidate whose key is written.
        to: Identity,
        /// The lease that the successor's candidate key must have.
        lease: LeaseId,
        /// The `mod_revision` that the candidate key must have.
        replaces: Revision,
        /// The candidate key's new value.
        record: CandidateRecord,
    },
    /// Leave the line: delete this candidate's candidate key, if it has this `create_revision`.
    Unregister {
        /// The expected `create_revision`.
        create_revision: Revision,
    },
    /// Acquire the lock: `TXN IF create_revision(lock)==0 THEN put(lock, identity, lease), put(own key, record, lease)
    /// ELSE get(lock)`. The record contains the start of this term, for `bellwether status`.
    Claim {
        /// The lease to attach the keys to.
        lease: LeaseId,
        /// The candidate key's new value.
        record: CandidateRecord,
        /// Further conditions, and the `held` key to create. Only tests leave them out.
        guard: Option<ClaimGuard>,
    },
    /// Attach `keys` to the lease `to` without changing their values, if each still has its expected `mod_revision` and
    /// the lease `from`. The `held` key moves with the lock key if it has the lease `from`. The lock key and this
    /// candidate's candidate key are returned in both cases.
    ///
    /// In the queue layout, the transaction also creates a second key, named after `to`, and deletes the second key of
    /// an earlier move. Candidates of the other layout recognise a queue by such a key.
    Move {
        /// The lease that the keys have.
        from: LeaseId,
        /// The new lease.
        to: LeaseId,
        /// The TTL of the new lease, which is written into the `held` key.
        ttl: Duration,
        /// The keys to move.
        keys: MovedKeys,
    },
    /// Create a missing `held` key: `TXN IF create_revision(lock)==token AND lease(lock)==lease AND
    /// create_revision(held)==0 THEN put(held, ttl, lease)`. If a condition does not hold, the call still succeeds.
    Hold {
        /// The lease of the lock key.
        lease: LeaseId,
        /// The fencing token of the term, which is the `create_revision` of the lock key.
        token: Revision,
        /// The TTL of the lease, which is written into the `held` key.
        ttl: Duration,
    },
    /// Take over an earlier process's term: `TXN IF create_revision(lock)==token AND lease(lock)==lease AND lease(own
    /// key)==lease THEN put(own key, record, lease)`. Both branches return the current lock key. If another process
    /// still holds this lease, its next confirm shows that it was replaced.
    Resume {
        /// The lease that an earlier process left.
        lease: LeaseId,
        /// The fencing token of the earlier process's term.
        token: Revision,
        /// The candidate key's new value.
        record: CandidateRecord,
    },
    /// Announce the term to the candidates that do not watch the lock key: `TXN IF create_revision(lock)==token AND
    /// mod_revision(lock)==version AND lease(lock)==lease THEN put(announcement, identity and token, lease)`. If a
    /// condition does not hold, the call still succeeds, because there is nothing to announce.
    Announce {
        /// The lease of the lock key.
        lease: LeaseId,
        /// The fencing token of the term, which is the `create_revision` of the lock key.
        token: Revision,
        /// The `mod_revision` of the lock key. It equals the fencing token, unless the key was moved to a new lease.
        version: Revision,
    },
    /// Name a successor in the announcement, if the lock key still has this `token`, `version` and `lease`. The
    /// transaction also puts the lock key again with its old value, which changes only its `mod_revision`.
    NameSuccessor {
        /// The lease of the lock key.
        lease: LeaseId,
        /// The fencing token of the term, which is the `create_revision` of the lock key.
        token: Revision,
        /// The `mod_revision` of the lock key.
        version: Revision,
        /// The candidate that is to claim first.
        successor: Identity,
    },
    /// Read the announcement, to find out whether it names a successor.
    ReadSuccessor {
        /// The fencing token of the term that is ending.
        token: Revision,
    },
    /// Read one candidate key, or the `CANDIDATES_FOUND_MAX` oldest candidate keys.
    Find {
        /// The candidate whose key is read. With `None`, the oldest candidate keys are read.
        only: Option<Identity>,
    },
    /// Name or dismiss a deputy: `TXN IF create_revision(lock)==token AND lease(lock)==lease AND mod_revision(own
    /// key)==replaces AND lease(own key)==lease THEN put(own key, record, lease)`. Both branches return both keys.
    Appoint {
        /// The lease of the lock key and of the leader's candidate key.
        lease: LeaseId,
        /// The fencing token of the term, which is the `create_revision` of the lock key.
        token: Revision,
        /// The `mod_revision` that the candidate key must have.
        replaces: Revision,
        /// The candidate key's new value, which names a deputy or none.
        record: CandidateRecord,
    },
    /// Read the leader's candidate key, which names its heartbeat port and its deputy.
    ReadLeader(Identity),
    /// As the deputy, release a silent leader's lock: delete the lock key and the leader's candidate key, if both have
    /// `lease` and still match `token` and `version`. The `held` key is deleted with them if it has this lease. If a
    /// condition does not hold, the call still succeeds. An etcd that has run out of space refuses the call.
    ReleaseFor {
        /// The silent leader.
        leader: Identity,
        /// The lease of the leader's keys.
        lease: LeaseId,
        /// The fencing token of the leader's term.
        token: Revision,
        /// The `mod_revision` at which the leader's candidate key names this deputy.
        version: Revision,
    },
    /// Put the reset mark, a key without a lease that tells all candidates that the store was wiped or restored.
    MarkReset {
        /// The epoch whose terms could repeat in this store.
        epoch: Epoch,
    },
    /// Read the lock key, this candidate's key and the blockers in one transaction.
    ReadOwnKeys,
    /// Confirm a keep-alive: the same reads, but they must never be stale, as linearizable reads can be in some versions
    /// of etcd. The adapter sends the transaction through raft unless it knows that no member has such a version.
    Confirm,
    /// Release the lock: delete the lock key if it has this `create_revision` and this lease. The revision alone is not
    /// enough, because a wiped store can give the same revision to another candidate's key. The `held` key is deleted
    /// too if it has this lease, and, when the lock key does not match, also this `create_revision`. In the queue
    /// layout, the second key of a move is deleted with the first.
    DeleteLock {
        /// The expected `create_revision`.
        create_revision: Revision,
        /// The expected lease, which is this candidate's own.
        lease: LeaseId,
        /// Whether this candidate's candidate key is deleted with the lock key. Never set in the queue layout.
        leaves_line: bool,
    },
    /// Delete the `held` key of another candidate, if it still has this `create_revision` and this lease.
    DeleteHeld(HeldKey),
    /// Revoke the lease, which deletes every key attached to it. This also succeeds if the lease does not exist.
    Revoke {
        /// A lease of this process, or of an earlier process of this candidate.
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
            Self::ReadOwnKeys | Self::Confirm => Operation::Confirm,
            Self::DeleteLock { .. } => Operation::DeleteLock,
            Self::DeleteHeld(_) => Operation::DeleteHeld,
            Self::Revoke { .. } => Operation::Revoke,
        }
    }

    /// This candidate's lease, if the call attaches a key to it. For such a call, "lease not found" means that this
    /// lease no longer exists. For any other call, that error is an ordinary failure.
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
            | Self::ReadOwnKeys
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
    /// [`Call::Confirm`] and [`Call::ReadOwnKeys`]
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

/// The part of a claim that protects a leader whose lock key somebody has deleted. The claim then also requires that
/// the `held` key is missing and that the claimant's candidate key exists on its lease, and it creates the `held` key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClaimGuard {
    /// The `create_revision` that the claimant's candidate key must have.
    pub place: Revision,
    /// The TTL of the lease, which is written into the `held` key.
    pub ttl: Duration,
}

/// The keys that [`Call::Move`] attaches to a new lease. At least one of them is present.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MovedKeys {
    /// The `create_revision` and the `mod_revision` of the lock key. `None` for a standby, and in the queue layout.
    pub lock: Option<(Revision, Revision)>,
    /// The `mod_revision` of this candidate's candidate key.
    pub candidate: Option<Revision>,
}

/// A candidate's place in the line, and which other candidate keys to read to find out who claims directly before it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Place {
    /// The `create_revision` of this candidate's candidate key. The [`FRONT_SIZE`](super::FRONT_SIZE) candidates that
    /// registered directly before it are read (`max_create_revision = at − 1`, newest first).
    pub at: Revision,
    /// Whether the newest of all candidate keys is read as well.
    pub last: bool,
    /// Candidate keys with their `create_revision`. If the list is not empty and all still exist, no candidate is read.
    pub unless: Vec<(Identity, Revision)>,
}

/// How many candidates [`Call::Observe`] lists. That is enough for a person to read, and it limits the size of the
/// response however many candidates there are.
pub const CANDIDATES_LISTED_MAX: usize = 32;

/// Among how many candidates a leader looks for a successor. Their keys fit into gRPC's limit of 4 MiB per response.
pub const CANDIDATES_FOUND_MAX: usize = 4000;

/// The key or keys that a watch observes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WatchTarget {
    /// The lock key.
    Lock,
    /// The `held` key. Only its deletion is reported.
    Held,
    /// The announcement. Only writes are reported. Its deletion shows nothing that the lock key does not show.
    Announcement,
    /// The candidate key of the candidate with this identity.
    Candidate(Identity),
    /// All candidate keys. Only writes are reported, not deletions.
    Line,
}
