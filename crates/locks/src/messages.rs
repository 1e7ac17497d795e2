//! What [`Locks`](super::Locks) gets from its driver, and what it orders.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{Epoch, Identity, Revision, Term};
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;
use bellwether_types::timings::Timings;

use super::calls::{Answer, Call, Failure, Raise, Subject, WatchReport};
use super::capabilities::Capabilities;
use super::ids::{GroupName, LockName, Process, SessionId, Slot, Ticket};
use super::member_records::Failing;
use super::shard_messages::{NoShare, ShardReply, ShardRequest};
use super::unknown_reason::UnknownReason;

/// Long enough for a client that renews once a second, and short enough that a dead client blocks nobody for long.
pub const VALID_FOR_DEFAULT: Duration = Duration::from_secs(5);
/// A shorter answer would arrive expired on a busy machine.
pub const VALID_FOR_MIN: Duration = Duration::from_millis(10);
/// A dead client blocks its lock for this long.
pub const VALID_FOR_MAX: Duration = Duration::from_hours(1);
/// How many requests may wait in one process. Each has a connection.
pub const WAITERS_MAX: usize = 1000;
/// A request gets its reply this long after its `wait` at the latest. That is enough to try another endpoint.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The settings of a process. They do not change while it runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockSettings {
    /// `--identity`
    pub identity: Identity,
    /// `--epoch`
    pub epoch: Epoch,
    /// The session has the lease, the interval and the margin of the election.
    pub timings: Timings,
    /// What the store can do.
    pub store: Capabilities,
    /// A random number, from which the ids of its sessions count up.
    pub seed: u64,
}

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    /// The lock.
    pub name: LockName,
    /// Who asks.
    pub owner: Owner,
    /// What it wants.
    pub kind: RequestKind,
    /// Where the owner runs. It counts only in a take.
    pub process: Option<Process>,
}

/// What a client wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RequestKind {
    /// To get the lock. An owner that holds it gets the same term again.
    Take {
        /// Any one of this many slots: 1 to [`SLOTS_MAX`](super::SLOTS_MAX).
        of: u16,
        /// How long to wait while others hold it.
        wait: Duration,
        /// The lock is kept for this long after the reply.
        valid_for: Duration,
    },
    /// To keep this term. That needs no call to the store.
    Keep {
        /// The token of the term.
        token: Revision,
        /// The lock is kept for this long after the reply.
        valid_for: Duration,
    },
    /// To give up the lock, all its answers, and its requests that wait.
    Release,
}

/// The right to act. It ends `waited + valid_for` after the client sent its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Grant {
    /// The slot.
    pub index: u16,
    /// It is above all earlier terms of this slot.
    pub term: Term,
    /// From the arrival of the request to the reply.
    pub waited: Duration,
    /// At least a millisecond.
    pub valid_for: Duration,
}

/// The reply to a request. Each request gets exactly one, unless it is cancelled.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// The owner holds the lock.
    Granted(Grant),
    /// Others hold it. This replica holds the first slot.
    Held(Identity),
    /// The term is over, or the owner has released the lock while this request waited.
    Over,
    /// The owner holds the lock no more.
    Released,
    /// The client must not act on this reply, and may ask again.
    Unknown(UnknownReason),
    /// It is useless to ask again until a person has acted. The text says why, and what to do.
    Refused(Arc<str>),
}

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockEvent {
    /// A client asks.
    Request(Ticket, Request),
    /// The client of this request has gone.
    Cancel(Ticket, LockName),
    /// A client asks about shards.
    ShardRequest(Ticket, ShardRequest),
    /// The client of this request about shards has gone.
    CancelShards(Ticket, GroupName),
    /// A call has ended. Each call ends exactly once, after `--attempt-timeout` at the latest.
    Answered(Subject, Result<Answer, Failure>),
    /// From the watch that is open.
    Watch(WatchReport),
    /// Whether the application is healthy. Without this event it is.
    Health(bool),
    /// The process is to end within `--drain-timeout`, and its shards stop. Work that must finish first can need named locks,
    /// so these are still granted.
    Drain,
    /// The same, but named locks are granted only while an owner has a lock from before the drain, or shards.
    Stop,
    /// The owners are killed at this instant. So no answer outlasts it, and the process stops then.
    EndBy(Instant),
}

/// One thing that the driver must do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockEffect {
    /// Send this call once.
    Call(Call),
    /// Answer a client.
    Reply(Ticket, Reply),
    /// Answer a client that has asked about shards.
    ShardReply(Ticket, ShardReply),
    /// Open the watch.
    Watch,
    /// Close the watch, and report nothing more from it.
    Unwatch,
    /// Write this to the log and the metrics.
    Tell(LockNotice),
    /// After [`LockEvent::Stop`]: no answer is valid any more, and the session is released or will expire.
    Exit,
}

/// What an operator may want to know.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockNotice {
    /// This process has a new session.
    SessionOpened(SessionId),
    /// Its session has ended, and with it this many locks.
    SessionLost(usize),
    /// etcd has a new leader. This long after the process learned of that, all its claims were on a new session.
    SessionMoved(Duration),
    /// It has ended the session of this replica, which had not renewed it.
    PeerEnded(Identity),
    /// Another server answers, so claims must wait for this long.
    NewServer(Duration),
    /// The record of its session was deleted, and perhaps all others. So claims must wait for this long.
    Deletion(Duration),
    /// A failover could lose the write of its lease, so its session keeps to a shorter one.
    LeaseLimited(Raise),
    /// The owner has neither renewed nor released the lock, so it was released.
    OwnerSilent(Slot),
    /// Somebody has deleted or replaced the record of a lock that was held.
    ClaimDeleted(Slot),
    /// The lock could not be written on the new server in time.
    NotRewritten(Slot),
    /// A member of this group has neither asked again nor left, so this many shards were released.
    MemberSilent(GroupName, usize),
    /// The members of this group here get no shards.
    MemberDelayed(GroupName, NoShare),
    /// This replica has not claimed the free shards of its share, so others get them.
    MemberStalled(GroupName, Identity),
    /// The work of this many shards has not stopped within `stop_within`, so they were released.
    StopOverdue(GroupName, usize),
    /// An owner reports more shards as failing. These are all that it reports.
    ShardsFailing(GroupName, Failing),
    /// Requests of one member of this group keep arriving while another one waits.
    OwnerShared(GroupName),
    /// A call has failed.
    Failed(Arc<str>),
}

/// For the metrics. Members and shards do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counts {
    /// The slots that owners hold through this process.
    pub held: usize,
    /// The requests to take a lock that have no reply yet.
    pub waiting: usize,
}
