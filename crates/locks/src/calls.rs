//! The calls to a store, and their answers. `tests/stores` checks all that is promised here, against every store.
//!
//! Each call is atomic, and each read shows all writes that were answered before it was sent. A call that has failed
//! may still be carried out later, but only once.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{Epoch, Identity, RaftTerm, Revision, Server};
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Stored, Version};
use bellwether_types::time::WallTime;

use super::capabilities::Capabilities;
use super::ids::{GroupName, LockName, Process, SessionId, Slot, Space};
use super::member_records::{Mark, Note};

/// The longest answer to a list of claims or of sessions. It stays below a megabyte.
pub const LISTED_MAX: usize = 1000;

/// Who has claimed a slot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Claimant {
    /// The claim counts as long as this session exists.
    pub session: SessionId,
    /// `--identity`, for people.
    pub identity: Identity,
    /// `--epoch`
    pub epoch: Epoch,
    /// That of its session. Claims of older programs lack it.
    pub lease: Option<Duration>,
    /// When it first claimed, by its own clock. For people.
    pub since: WallTime,
    /// It fits the space of the slot's name.
    pub purpose: Purpose,
    /// The owner's process, if it has named one.
    pub process: Option<Process>,
    /// It has read the line for this lock, and it is its turn. The watch must report the release. Reads show `false`.
    pub from_line: bool,
}

impl Claimant {
    /// Whether the store must look for a line first.
    pub fn yields_to_line(&self) -> bool {
        self.purpose == Purpose::Lock && !self.from_line
    }
}

/// What a claim is for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// A named lock.
    Lock,
    /// A membership in a group.
    Member {
        /// How many shards the group has for this member.
        of: u16,
        /// Older programs write none.
        mark: Option<Mark>,
    },
    /// A note about a member.
    Note {
        /// As in a membership.
        of: u16,
        /// As in a membership.
        mark: Mark,
        /// What it says. It is in a box, because each shard has the room for a purpose.
        note: Box<Note>,
    },
    /// A shard.
    Shard {
        /// The slot of its owner's membership.
        member: u16,
    },
    /// A place in the line for a lock.
    Waiter {
        /// How many requests it is for. Those behind leave as many free slots to it.
        requests: u16,
    },
}

impl Purpose {
    /// Where such claims are.
    pub const fn space(&self) -> Space {
        match self {
            Self::Lock => Space::Locks,
            Self::Member { .. } | Self::Note { .. } => Space::Members,
            Self::Shard { .. } => Space::Shards,
            Self::Waiter { .. } => Space::Waiters,
        }
    }

    /// The `of` of a membership or a note.
    pub const fn of(&self) -> Option<u16> {
        if let Self::Member { of, .. } | Self::Note { of, .. } = self { Some(*of) } else { None }
    }

    /// The `mark` of a membership or a note.
    pub const fn mark(&self) -> Option<Mark> {
        match *self {
            Self::Member { mark, .. } => mark,
            Self::Note { mark, .. } => Some(mark),
            Self::Lock | Self::Shard { .. } | Self::Waiter { .. } => None,
        }
    }

    /// What a note says.
    pub fn note(&self) -> Option<Note> {
        if let Self::Note { note, .. } = self { Some(**note) } else { None }
    }

    /// The `requests` of a place in a line.
    pub const fn requests(&self) -> Option<u16> {
        if let Self::Waiter { requests } = self { Some(*requests) } else { None }
    }

    /// The `member` of a shard.
    pub const fn member(&self) -> Option<u16> {
        if let Self::Shard { member } = self { Some(*member) } else { None }
    }
}

/// The record of a slot. It exists from the claim to the release.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Claim {
    /// Who wrote it.
    pub by: Claimant,
    /// The token of its term.
    pub token: Revision,
}

impl Claim {
    /// Whether the process of this membership has claimed that shard. In etcd they name two sessions while they move.
    pub fn is_of_process_of(&self, shard: &Self, store: Capabilities) -> bool {
        let may_move = store.ends_sessions() && self.by.identity == shard.by.identity && self.token < shard.token;
        self.by.session == shard.by.session || may_move
    }

    /// The newest note about the membership in this slot. `records` has those of its group, oldest first.
    /// A note can come before its membership there, because a Lease gets a higher token when another tool labels it.
    pub fn note_in<'a>(&self, index: u16, records: impl DoubleEndedIterator<Item = &'a Self>) -> Option<Note> {
        let process = self.by.purpose.mark()?.process;
        let own = records.map(|it| &it.by.purpose).filter(|it| it.mark().is_some_and(|mark| mark.process == process));
        own.filter_map(Purpose::note).rfind(|note| note.member == Some(index))
    }
}

/// The record of a session. Only its process writes it. Others can only delete it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SessionRecord {
    /// `--identity`, for people.
    pub identity: Identity,
    /// Others may end the session when they have seen one version for this long.
    pub lease: Duration,
    /// By the clock of its process. It only tells others which sessions are worth watching.
    pub renewed: WallTime,
    /// How long ago it was written, if the store can tell that by its own clock. Writes ignore this.
    pub age: Option<Duration>,
    /// The store knows that the process and all that relied on the session have ended. Writes ignore this.
    pub has_gone: bool,
}

impl SessionRecord {
    /// Clocks differ, so this is only a reason to watch the session, or to tell people.
    /// A renewal in the far future shows a wrong clock, and so says as little as an old one.
    pub fn looks_old(&self, now: WallTime) -> bool {
        if Sabotage::NoStoreClock.is_on() {
            return self.has_gone || now.since(self.renewed) > self.lease;
        }
        self.has_gone || self.age.unwrap_or_else(|| now.distance(self.renewed)) > self.lease
    }
}

/// The one permanent record of an election's locks, in a store that can lose writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ServerRecord {
    /// On this server, all rights from earlier servers have ended.
    pub open_on: Server,
    /// No session has had a longer lease.
    pub longest_lease: Duration,
    /// It is there while a failover can lose the write of that lease.
    pub raise: Option<Raise>,
}

/// A recent raise of the longest lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Raise {
    /// After a failover that loses it, others wait at least this long.
    pub from: Duration,
    /// For how long it stays in the record. The store counts this down by its own clock, because no process may live so long.
    pub remaining: Duration,
}

/// What a call is about. There is at most one open call for each.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    /// The session of this process. No other call may delay these, so they have a connection of their own.
    Session,
    /// The lists that find deleted and forgotten records.
    Upkeep,
    /// The session of another process.
    Peer(SessionId),
    /// A lock, by its first slot. Or one membership, or one shard.
    Name(Slot),
    /// The lists that show the members and the shards of a group.
    Group(GroupName),
}

/// One call. An adapter gets it with only the operations that its store has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Call<O = Operation> {
    /// Comes back with the result.
    pub subject: Subject,
    /// Any other server answers [`Failure::OtherServer`], except to [`FailoverOperation::ReadServer`].
    pub server: Server,
    /// What to do.
    pub operation: O,
}

/// What a store can do. A write whose condition does not hold changes nothing, and gets [`Answer::Conflict`].
///
/// Its [`Sessions`](super::Sessions) say which of the last three groups a store gets. Its adapter has an empty type in
/// the place of the others.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Operation<Expiry = ExpiryOperation, Peer = PeerOperation, Failover = FailoverOperation> {
    /// Creates the record of a slot if there is none: [`Answer::Claimed`]. Its token is above those of all claims of the
    /// election that were answered before this one was sent, and above all earlier ones of this slot.
    ///
    /// Without the record of its session it changes nothing, and gets [`Answer::NoSession`]. Only Leases cannot check that.
    /// A store that ends sessions answers with a conflict instead, and attaches the claim to the session's lease.
    ///
    /// If the claimant [yields to the line](Claimant::yields_to_line), and the name has a record in [`Space::Waiters`], it gets
    /// [`Answer::OthersWait`]. That check need not be atomic, and may miss the last moment.
    Claim(Slot, Claimant),
    /// Deletes this version of a slot's record: [`Answer::Deleted`].
    Release(Slot, Version),
    /// Reads some slots of a name: [`Answer::Claims`].
    Read {
        /// The lock.
        name: LockName,
        /// 1 to [`SLOTS_MAX`](super::SLOTS_MAX) of them.
        slots: Range<u16>,
        /// The watch must report the release of these claims. It does so anyway for members and shards.
        waits: bool,
        /// This process holds a slot of the name, and gives it up if the read lacks its claim. So the read must be as
        /// fresh as a confirm, although some versions of etcd can serve stale reads.
        holds: bool,
    },
    /// Lists all slots whose records name this session: [`Answer::Slots`]. The list may be a moment old.
    ListOwn(SessionId),
    /// Lists up to [`LISTED_MAX`] claims of any other sessions than these: [`Answer::Claims`].
    ListClaims(Vec<SessionId>),
    /// Lists up to [`LISTED_MAX`] claims in one space, for people: [`Answer::Claims`].
    ListSpace(Space),
    /// Finds the highest of this epoch, the noted one and that of the election's sidecars, and notes it for good:
    /// [`Answer::Epoch`]. It writes nothing if that is the noted one, or 0. etcd notes it only if it is this one.
    RaiseEpoch(Epoch),
    /// Creates a session: [`Answer::Written`]. In a store that ends sessions, that is a lease with one record attached to
    /// it: [`Answer::Granted`].
    OpenSession(SessionId, SessionRecord),
    /// Deletes this version of a session: [`Answer::Deleted`]. A store that ends sessions revokes the lease, whatever the
    /// version is.
    EndSession(SessionId, Version),
    /// An [`ExpiryOperation`].
    Expiry(Expiry),
    /// A [`PeerOperation`].
    Peer(Peer),
    /// A [`FailoverOperation`].
    Failover(Failover),
}

impl Operation {
    /// The same operation as a store has it. `None`: the function for its group has refused it.
    pub fn narrow<E, P, F>(
        self,
        expiry: fn(ExpiryOperation) -> Option<E>,
        peer: fn(PeerOperation) -> Option<P>,
        failover: fn(FailoverOperation) -> Option<F>,
    ) -> Option<Operation<E, P, F>> {
        Some(match self {
            Self::Claim(slot, by) => Operation::Claim(slot, by),
            Self::Release(slot, version) => Operation::Release(slot, version),
            Self::Read { name, slots, waits, holds } => Operation::Read { name, slots, waits, holds },
            Self::ListOwn(id) => Operation::ListOwn(id),
            Self::ListClaims(except) => Operation::ListClaims(except),
            Self::ListSpace(space) => Operation::ListSpace(space),
            Self::RaiseEpoch(epoch) => Operation::RaiseEpoch(epoch),
            Self::OpenSession(id, record) => Operation::OpenSession(id, record),
            Self::EndSession(id, version) => Operation::EndSession(id, version),
            Self::Expiry(operation) => Operation::Expiry(expiry(operation)?),
            Self::Peer(operation) => Operation::Peer(peer(operation)?),
            Self::Failover(operation) => Operation::Failover(failover(operation)?),
        })
    }
}

/// For a store that ends sessions by itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ExpiryOperation {
    /// Renews the lease: [`Answer::Alive`], or a conflict if there is no such lease. A former leader of the store
    /// can give either answer, so only `Confirm` decides.
    KeepAlive(SessionId),
    /// Reads the record of the session: [`Answer::Alive`], or a conflict if there is none.
    Confirm(SessionId),
    /// Like `OpenSession`, for a process whose claims are on a session of an earlier raft term.
    ReplaceSession {
        /// The new session.
        id: SessionId,
        /// Its record.
        record: SessionRecord,
        /// It is not changed. The store needs none of the checks that it has passed for this one. Without its record, the
        /// answer is [`Answer::NoSession`].
        former: SessionId,
    },
    /// Attaches this version of a slot's record to the claimant's session: [`Answer::Written`]. It keeps its
    /// token, and no watch reports a release. It is a conflict without the lease of that session.
    Move(Slot, Version, Claimant),
}

/// For a store whose sessions other processes end.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PeerOperation {
    /// Gives this version of a session a new one: [`Answer::Written`]. Only `renewed` differs.
    RenewSession(SessionId, Version, SessionRecord),
    /// Reads a session: [`Answer::Sessions`], with one or none.
    ReadSession(SessionId),
    /// Lists up to [`LISTED_MAX`] sessions: [`Answer::Sessions`].
    ListSessions,
}

/// For a store that can lose writes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FailoverOperation {
    /// Reads the server record: [`Answer::Server`].
    ReadServer,
    /// Replaces this version of the server record, or creates it: [`Answer::Written`]. Claims do not
    /// change that version. Later tokens are above all tokens of earlier servers, also the lost ones.
    ///
    /// Only the creation sets the version's number. It is 0 once an older program has written the record.
    WriteServer(Option<Version>, ServerRecord),
    /// Replaces this version of a slot's record, or creates it, with the token of an earlier claim:
    /// [`Answer::Written`]. It is a conflict unless the server record exists and its `open_on` is another server. After
    /// that the slot may have had a higher token.
    Rewrite(Slot, Option<Version>, Claim),
}

/// An answer of the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The condition did not hold.
    Conflict,
    /// The session of a claim, or the one to be replaced, has no record.
    NoSession,
    /// Other processes are in line for the lock. Its slot may be free or taken.
    OthersWait,
    /// The new version. A read shows the same one until the next write of Bellwether.
    Written(Version),
    /// The version of a new session, and the raft term of a linearizable read before its lease was granted.
    Granted(Version, RaftTerm),
    /// The version of the new record, and the token of its term.
    Claimed(Version, Revision),
    /// The record is deleted.
    Deleted {
        /// A process has read it with `waits`. Only a store whose watch may fail for good needs to know that.
        was_wanted: bool,
    },
    /// In any order.
    Claims(Vec<(Slot, Stored<Claim>)>),
    /// In any order.
    Slots(Vec<Slot>),
    /// In any order.
    Sessions(Vec<(SessionId, Stored<SessionRecord>)>),
    /// The session exists. This is the raft term in the answer's header.
    Alive(RaftTerm),
    /// The highest epoch of the election.
    Epoch(Epoch),
    /// The server that has answered, and its server record.
    Server(Lookup<ServerRecord>),
}

/// Why a call has no answer. Each text names the store, the cause and, if there is one, the fix.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Failure {
    /// Another server got the call, and has changed nothing.
    OtherServer,
    /// A later call may succeed.
    Unavailable(Arc<str>),
    /// Such calls fail until a person corrects a right, a record or a setting.
    Refused(Arc<str>),
}

impl Failure {
    /// How long to wait before such a call is sent again.
    pub(super) const fn pause(&self) -> Duration {
        match self {
            // Most failures are one broken connection, and the next call goes to another endpoint.
            Self::OtherServer | Self::Unavailable(_) => Duration::from_millis(200),
            // Each one is a line in the store's log.
            Self::Refused(_) => Duration::from_secs(2),
        }
    }
}

/// What a watch reports. It may fall silent, so it only makes waiters faster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WatchReport {
    /// Releases are reported from now on, or some were missed: waiters must read again.
    Began,
    /// The record of a slot was deleted. It named this session, if the store can tell.
    Released(Slot, Option<SessionId>),
    /// The record of a member of this group was written.
    Joined(GroupName),
    /// The watch has ended or could not begin. Nothing follows.
    Ended,
}

impl WatchReport {
    /// What a watch reports when the record of this slot is created.
    pub fn of_claim(slot: &Slot) -> Option<Self> {
        slot.name.group().filter(|_| slot.name.space() == Space::Members).map(Self::Joined)
    }
}
