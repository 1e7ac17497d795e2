//! Who should have which shard. Each process computes this by itself, and they need not agree: a shard is a lock.
//!
//! Versions that share a group must compute the same, so neither the hashes nor the steps may change.

use std::cmp::Reverse;

use crate::ids::GroupName;

/// How one member ranks the shards. It keeps those with the highest weights.
/// Each member has an order of its own, so no shard is always the first to move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Weights(u64);

impl Weights {
    /// Those of the membership in this slot.
    pub fn of_member(group: &GroupName, process: u64, index: u16) -> Self {
        let bytes = group.as_str().bytes().map(u64::from);
        Self(bytes.chain([process, index.into()]).fold(0, hash))
    }

    /// The sort key of a shard: the one to keep comes first.
    pub(super) const fn order(self, shard: u16) -> Reverse<u64> {
        Reverse(hash(self.0, shard as u64))
    }
}

/// Mixes two numbers, with the constants of `SplitMix64`. For one `seed`, different values give different results.
pub(super) const fn hash(seed: u64, value: u64) -> u64 {
    let mixed = seed.wrapping_add(value.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// How many shards the member with this place should have. The first places get the remainder.
///
/// Members keep their order among each other. So a join raises no other quota, and a leave lowers none.
pub(super) const fn quota(place: usize, members: usize, of: usize) -> usize {
    of / members + (place < of % members) as usize
}

/// The place of the member that should have each shard, from the place of the member that has it. Empty without members.
///
/// A member keeps its shards with the highest weights, up to its quota. Each of the rest goes, in order, to the member with
/// room that has the highest weight for it. So the result stays the same while the members carry it out, and processes
/// that read at different times agree.
pub fn assign(members: &[Weights], owners: &[Option<usize>]) -> Vec<usize> {
    let mut held = vec![Vec::new(); members.len()];
    for (shard, owner) in (0..).zip(owners) {
        if let Some(shards) = owner.and_then(|place| held.get_mut(place)) {
            shards.push(shard);
        }
    }
    let (mut kept, mut lacking) = (vec![None; owners.len()], Vec::new());
    for (place, (weights, mut shards)) in members.iter().zip(held).enumerate() {
        let quota = quota(place, members.len(), owners.len());
        if shards.len() > quota {
            shards.sort_unstable_by_key(|shard| weights.order(*shard));
        } else if shards.len() < quota {
            lacking.push((place, quota - shards.len()));
        }
        for shard in shards.into_iter().take(quota) {
            kept[usize::from(shard)] = Some(place);
        }
    }
    let mut give = |shard| {
        let best = (0..lacking.len()).min_by_key(|at| members[lacking[*at].0].order(shard))?;
        lacking[best].1 -= 1;
        Some(if lacking[best].1 == 0 { lacking.remove(best).0 } else { lacking[best].0 })
    };
    (0..).zip(kept).filter_map(|(shard, owner)| owner.or_else(|| give(shard))).collect()
}
