//! The phases of a run. `review` decides when one is over.

use std::time::Duration;

use bellwether_types::ids::Revision;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Faults,
    /// All clients want this name, again and again, until each has had it.
    Turns(usize),
    /// In a run with shards, these take the place of the turns.
    Shards(ShardPhase),
    /// Nobody wants a lock, until the store is clean.
    Rest(After),
    /// All clients want the first name again and again, and each turn takes this long.
    Contest(Duration),
    /// The last claim that was released has come back. It has this token.
    Returned(Revision),
    /// All processes are told to stop.
    Stops,
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum After {
    Turns,
    Contest,
    Shards,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShardPhase {
    Heals,
    /// The counts are even. A member that has just joined may still get a shard of the remainder.
    Settles,
    Calm,
    /// etcd has a new leader. The count of all moves between members stays this.
    Elects(usize),
    /// One worker leaves. The count of all moves may rise to this.
    Leaves(usize),
    /// It comes back.
    Joins(usize),
    /// It restarts every second. From a time on, the count of moves stays the same.
    Flaps(Option<usize>),
    /// Or its sidecar keeps crashing. From a time on, the others have all shards, and the count stays the same.
    Crashes(Option<usize>),
    /// Or its application is unhealthy.
    Unhealthy,
    /// Or it leaves again, and the work of one shard hangs.
    Hangs,
}
