//! Which member should have each shard.
//!
//! The table comes from a read of all shards. The watch reports releases but no claims, so the table assumes that each
//! member acquires what is planned for it. When a member leaves, the others can then plan again without a read. A wrong
//! assumption costs a failed claim or a short wait, and then a read.

use std::collections::BTreeMap;

use bellwether_types::records::Stored;

use super::balance::assign;
use super::places::{MemberId, Places};
use crate::calls::Claim;

/// It is empty until the shards have been read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Table {
    /// The members of the last plan, in the order of their places.
    members: Vec<MemberId>,
    shards: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Entry {
    /// The place of the member that should have the shard. `None` if no member gets a share.
    pub(super) place: Option<usize>,
    pub(super) stage: Stage,
    /// The record that the last read has shown, until it is released. Deleting a dead member's record needs its version.
    pub(super) claim: Option<Box<Stored<Claim>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// Another member must release the shard first.
    Moving,
    /// The planned member has the shard, or can claim it.
    Settled,
    /// The shard is free, although no plan has moved it. The watch can report that before a read shows why.
    Free,
}

impl Table {
    /// Plans for the shards as they were read: each entry has the place of its current holder.
    pub(super) fn new(places: &Places, shards: Vec<Entry>) -> Self {
        let mut table = Self { members: places.members.clone(), shards };
        table.plan(places);
        table
    }

    /// Assigns the shards to these members, with the fewest moves from the last plan.
    pub(super) fn plan(&mut self, places: &Places) {
        let new_places: Vec<_> = self.members.iter().map(|member| places.get(*member)).collect();
        let holders: Vec<_> = self.shards.iter().map(|shard| new_places[shard.place?]).collect();
        let mut targets = assign(&places.weights, &holders).into_iter();
        for (shard, holder) in self.shards.iter_mut().zip(holders) {
            shard.place = targets.next();
            if shard.place != holder {
                shard.stage = if shard.stage == Stage::Free { Stage::Settled } else { Stage::Moving };
            }
        }
        self.members.clone_from(&places.members);
    }

    pub(super) fn on_released(&mut self, index: u16) {
        if let Some(shard) = self.shards.get_mut(usize::from(index)) {
            shard.stage = if shard.stage == Stage::Moving { Stage::Settled } else { Stage::Free };
            shard.claim = None;
        }
    }

    /// Whether a read shows a shard in a new term, although the watch has not reported the end of the last one.
    pub(super) fn has_missed_release(&self, read: &BTreeMap<u16, Stored<Claim>>) -> bool {
        let mut claims = self.shards().filter_map(|(index, shard)| shard.claim.as_deref().zip(read.get(&index)));
        claims.any(|(known, found)| known.content.token != found.content.token)
    }

    /// Whether a plan for these members needs no read. A member that the table does not know may have acquired any shards.
    pub(super) fn covers(&self, places: &Places, of: u16) -> bool {
        let known = self.members.iter().filter(|member| places.get(**member).is_some()).count();
        self.shards.len() == usize::from(of) && known == places.len()
    }

    pub(super) fn shards(&self) -> impl Iterator<Item = (u16, &Entry)> {
        (0..).zip(&self.shards)
    }

    /// The member that should have this shard.
    pub(super) fn member_for(&self, index: u16) -> Option<MemberId> {
        Some(self.members[self.shards.get(usize::from(index))?.place?])
    }
}
