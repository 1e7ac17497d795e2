//! Named locks: an owner takes one, works, and releases it. Start with [`Locks`].
//!
//! A process has one *session*, and renews only that. A *claim* is the record of one held lock, and names its session.
//! It is created when the lock is taken, and deleted when it is released. An answer needs a claim that this process saw
//! succeed, and ends with the session's right at the latest. So an owner renews a lock without a request to the store.
//!
//! A store says who ends a session ([`Sessions`]). etcd does that by itself, and deletes the session's claims. A former leader
//! of etcd can do it by its own clock, so a session is renewed only in the raft term in which it began. In any other, the process
//! opens a new one and *moves* each claim to it, with its term. A claim always has the right of the session that it is known to
//! be on (`former.rs`).
//!
//! In the other stores the processes follow these rules:
//!
//! 1. To take a lock from another session, see that session unchanged for its lease, and then delete that version. Seeing
//!    it expire is not enough, because a holder in jeopardy resumes (`peers.rs`).
//! 2. A session counts as missing only by a read that was sent after its claim was seen (`peers.rs`, `upkeep.rs`).
//! 3. A new server may have lost claims. So nobody claims there until the longest lease has passed (`server.rs`).
//! 4. A session and its claims count only on the server that wrote them. On the next one, a holder opens a new session
//!    and writes its claims again, with their terms (`session.rs`).
//! 5. That write is possible only until claims are allowed on the new server. The store checks that, because a call can
//!    arrive at any later time ([`FailoverOperation::Rewrite`]).
//! 6. A new server may also have lost the write of a longer lease. So sessions keep to the shorter one for an hour (`server.rs`).
//!
//! In all stores, a process whose session was deleted waits before it claims again: all records may be gone (`deletion.rs`).
//!
//! Waiting processes estimate whose turn it is (`name/turns.rs`), and after a long wait they join a *line* in the store
//! (`name/line.rs`). Neither grants the lock, so a bug there can cause a delay but never a second holder.
//!
//! When a sidecar stops, its shards stop first. It grants named locks until the work that it waits for has finished,
//! because that work may need one (`Phase` in `context.rs`).
//!
//! Shards are such locks, which the members of a group take and release for their owners (`shards/`).

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod calls;
mod capabilities;
mod command;
mod context;
mod deletion;
mod former;
mod ids;
mod member_records;
mod messages;
mod name;
mod names;
mod peers;
mod process;
mod schedule;
mod server;
mod session;
mod shard_messages;
mod shards;
mod unknown_reason;
mod upkeep;
mod watch;

pub use calls::{
    Answer, Call, Claim, Claimant, ExpiryOperation, FailoverOperation, Failure, LISTED_MAX, Operation, PeerOperation,
    Purpose, Raise, ServerRecord, SessionRecord, Subject, WatchReport,
};
pub use capabilities::{Capabilities, Limits, Sessions};
pub use command::{CommandNotice, CommandReply, CommandResult, LockCommand};
pub use ids::{GroupName, LockName, NAME_BYTES_MAX, Process, SHARDS_MAX, SLOTS_MAX, SessionId, Slot, Space, Ticket};
pub use member_records::{FAILING_NAMED_MAX, Failing, Mark, MemberState, Note};
pub use messages::{
    Counts, Grant, LockEffect, LockEvent, LockNotice, LockSettings, REPLY_TIMEOUT, Reply, Request, RequestKind,
    VALID_FOR_DEFAULT, VALID_FOR_MAX, VALID_FOR_MIN, WAITERS_MAX,
};
pub use process::Locks;
pub use shard_messages::{
    GROUPS_MAX, GroupCounts, INDEXES_MAX, ListParameters, ListVersion, NoShare, OWNERS_MAX, SHARDS_VALID_FOR_MIN,
    SHARED_OWNER, ShardList, ShardReply, ShardRequest, ShardRequestKind, StoppingShard,
};
pub use shards::{Weights, assign};
pub use unknown_reason::UnknownReason;
