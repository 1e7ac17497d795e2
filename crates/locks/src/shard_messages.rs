//! The requests about shards, and their replies.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{Epoch, Revision};
use bellwether_types::owner::Owner;

use super::ids::GroupName;
use super::unknown_reason::UnknownReason;

/// How many groups one process may have members in. Each is a label of the metrics, and is read at each renewal.
pub const GROUPS_MAX: usize = 64;
/// How many members one process may have in one group. A machine has no more worker processes.
pub const OWNERS_MAX: usize = 128;
/// An owner asks twice in each `valid_for`, and each answer lists all its shards.
pub const SHARDS_VALID_FOR_MIN: Duration = Duration::from_secs(1);
/// The longest `busy` and `failing`. Both together fit into the head of a request.
pub const INDEXES_MAX: usize = 256;
/// For the client and for the log.
pub const SHARED_OWNER: &str = "owner: several processes seem to use one id, so they all work on the same shards; make a \
                                random id in each process, after any fork, and have one request open";

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ShardRequest {
    /// The group.
    pub group: GroupName,
    /// Who asks.
    pub owner: Owner,
    /// What it wants.
    pub kind: ShardRequestKind,
}

/// What a client wants.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ShardRequestKind {
    /// To be a member, and to learn its shards.
    List(ListParameters),
    /// To give up its membership, its shards and all its answers.
    Leave,
}

/// The parameters of [`ShardRequestKind::List`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListParameters {
    /// How many shards the group has: at least 1.
    pub of: u16,
    /// The owner stays a member for this long after the reply.
    pub valid_for: Duration,
    /// How long the reply may wait while the list is the one that the owner has `seen`.
    pub wait: Duration,
    /// The version of the owner's last answer.
    pub seen: Option<ListVersion>,
    /// The work has stopped for all terms that this version has left out, except for the `busy` ones.
    pub stopped: Option<ListVersion>,
    /// The shards for which `stopped` does not count.
    pub busy: BTreeSet<u16>,
    /// A shard that must move stays the owner's for up to this long, while the owner asks and has not stopped it.
    pub stop_within: Option<Duration>,
    /// All its shards must move, and it never gets one again.
    pub is_leaving: bool,
    /// The shards whose work fails again and again, or cannot start.
    pub failing: BTreeSet<u16>,
}

impl ListParameters {
    /// A request that does not wait, and reports nothing.
    pub const fn new(of: u16, valid_for: Duration) -> Self {
        Self {
            of,
            valid_for,
            wait: Duration::ZERO,
            seen: None,
            stopped: None,
            busy: BTreeSet::new(),
            stop_within: None,
            is_leaving: false,
            failing: BTreeSet::new(),
        }
    }
}

/// Names one list of one owner. Requests can arrive late and twice, also at the next process of a sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ListVersion {
    /// The random number of the process.
    pub process: u64,
    /// It grows with each list of that process.
    pub number: u64,
}

impl ListVersion {
    /// The version that [`Display`](fmt::Display) has written.
    pub fn parse(text: &str) -> Option<Self> {
        let (process, number) = text.split_once('-')?;
        Some(Self { process: u64::from_str_radix(process, 16).ok()?, number: number.parse().ok()? })
    }
}

impl fmt::Display for ListVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{}", self.process, self.number)
    }
}

/// The right to work on some shards. It ends `waited + valid_for` after the client sent its request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ShardList {
    /// Each index with the token of its term, sorted by index.
    pub shards: Vec<(u16, Revision)>,
    /// The shards that must move, and are still the owner's. Sorted by index.
    pub stopping: Vec<StoppingShard>,
    /// The epoch of all terms.
    pub epoch: Epoch,
    /// From the arrival of the request to the reply.
    pub waited: Duration,
    /// At least a millisecond.
    pub valid_for: Duration,
    /// It changes when `shards` does.
    pub version: ListVersion,
}

/// A shard whose work must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StoppingShard {
    /// Below `of`.
    pub index: u16,
    /// The token of its term.
    pub token: Revision,
    /// It counts like that of its list, and is not longer.
    pub valid_for: Duration,
}

/// Why the owners of this process get no shards while others can work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NoShare {
    /// Owners have ended soon after their start, so a new one waits for this long.
    OwnersRestart(Duration),
    /// Earlier processes of this replica have crashed, so this one waits for this long.
    SidecarCrashes(Duration),
    /// The application was healthy only for short times, so it waits for this long.
    HealthChanges(Duration),
    /// The application is not healthy.
    Unhealthy,
}

/// The reply to a request. Each request gets exactly one, unless it is cancelled.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ShardReply {
    /// The owner's shards. It must stop the work on all others.
    Listed(ShardList),
    /// A live member has this `of`.
    OtherOf(u16),
    /// The owner has left the group.
    Left,
    /// Earlier answers stay valid, and the client may ask again.
    Unknown(UnknownReason),
    /// It is useless to ask again until a person has acted. The text says why, and what to do.
    Refused(Arc<str>),
}

/// One group, for the metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupCounts {
    /// The group.
    pub group: GroupName,
    /// How many shards it has.
    pub of: u16,
    /// The shards that owners have through this process.
    pub held: usize,
    /// Those of them that their owners report as failing, and those that this process cannot release.
    pub failing: usize,
    /// The shards that no member had at the last reads, or one that seems dead. `None` if the store has not answered for a lease.
    pub unowned: Option<usize>,
}
