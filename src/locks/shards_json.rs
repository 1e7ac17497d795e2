//! The bodies of `/shards`, which the sidecar writes, and `bellwether status` reads.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_locks::{Capabilities, Claim, GroupName, ShardList, Slot, StoppingShard};
use bellwether_process::timestamps::{millis, seconds};
use serde::{Deserialize, Serialize};

/// 200: the owner's shards. Both times are rounded down.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct ShardListJson {
    /// Sorted by index.
    pub shards: Vec<ShardJson>,
    /// The shards that must move, and are still the owner's.
    pub stopping: Vec<StoppingJson>,
    /// The epoch of all terms.
    pub epoch: u64,
    /// From the arrival of the request to the reply.
    pub waited_ms: u64,
    /// The right to act ends `waited_ms` and this long after the request was sent.
    pub valid_for_ms: u64,
    /// For `seen` and `stopped`.
    pub version: String,
}

/// One shard that has an owner.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct ShardJson {
    /// Below `of`.
    pub index: u16,
    /// The token of the term.
    pub term: i64,
}

/// One shard whose work must stop.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct StoppingJson {
    /// Below `of`.
    pub index: u16,
    /// The token of the term.
    pub term: i64,
    /// It counts like that of the list.
    pub valid_for_ms: u64,
}

/// The body of `GET /shards`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub struct GroupsJson {
    /// Sorted by name.
    pub groups: Vec<GroupJson>,
    /// There may be more groups or members than one answer lists.
    pub is_cut: bool,
}

/// The body of `GET /shards/<group>`.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct GroupJson {
    /// Its name.
    pub group: String,
    /// How many shards it has.
    pub of: u16,
    /// Oldest first.
    pub members: Vec<MemberJson>,
    /// The shards that no member has.
    pub unowned: Vec<u16>,
}

/// One owner in a group.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct MemberJson {
    /// Its replica.
    pub holder: String,
    /// The epoch of its terms.
    pub epoch: u64,
    /// When it joined, by its replica's clock.
    pub since: String,
    /// Sorted by index.
    pub shards: Vec<ShardJson>,
    /// `working`, `leaving` or `unhealthy`.
    pub state: String,
    /// The lowest of its shards whose work fails or cannot start.
    pub failing: Vec<u16>,
    /// How many there are.
    pub failing_count: u16,
}

impl ShardListJson {
    /// Makes the body from the list.
    pub fn of(list: &ShardList) -> Self {
        let stopping =
            |it: &StoppingShard| StoppingJson { index: it.index, term: it.token.0, valid_for_ms: millis(it.valid_for) };
        Self {
            stopping: list.stopping.iter().map(stopping).collect(),
            shards: list.shards.iter().map(|&(index, token)| ShardJson { index, term: token.0 }).collect(),
            epoch: list.epoch.0,
            waited_ms: millis(list.waited),
            valid_for_ms: millis(list.valid_for),
            version: list.version.to_string(),
        }
    }
}

impl GroupJson {
    /// `members` has the oldest record first, and can also have those of other groups.
    pub(super) fn of(
        group: &GroupName,
        of: u16,
        members: &[(Slot, Claim)],
        shards: &[(Slot, Claim)],
        store: Capabilities,
    ) -> Self {
        let mut by_member = BTreeMap::<_, Vec<_>>::new();
        for (slot, shard) in shards {
            by_member.entry(shard.by.purpose.member()).or_default().push((slot.index, shard));
        }
        let name = group.members();
        let records: Vec<_> = members.iter().filter(|(slot, _)| slot.name == name).collect();
        let member = |(slot, member): &(Slot, Claim)| {
            let note = member.note_in(slot.index, records.iter().map(|(_, record)| record));
            let (state, failing) = note.map_or_default(|note| (note.state, note.failing));
            let shards = by_member.remove(&Some(slot.index)).into_iter().flatten();
            let own = shards.filter(|(_, shard)| member.is_of_process_of(shard, store));
            MemberJson {
                holder: member.by.identity.to_string(),
                epoch: member.by.epoch.0,
                since: seconds(member.by.since),
                shards: own.map(|(index, shard)| ShardJson { index, term: shard.token.0 }).collect(),
                state: <&str>::from(state).into(),
                failing: failing.named().collect(),
                failing_count: failing.count,
            }
        };
        let members: Vec<_> =
            records.iter().copied().filter(|(_, it)| it.by.purpose.note().is_none()).map(member).collect();
        let owned: BTreeSet<_> = members.iter().flat_map(|member| &member.shards).map(|shard| shard.index).collect();
        Self { group: group.to_string(), of, members, unowned: (0..of).filter(|it| !owned.contains(it)).collect() }
    }
}
