//! Who will have each shard when the last plan is carried out. When a member goes, all others must plan again. With the
//! forecast they need not read all shards for that. A wrong forecast costs a failed claim or a short wait, and then a read.

use super::balance::assign;
use super::places::{MemberId, Places};
use crate::locks::calls::Claim;
use crate::records::Stored;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Forecast {
    /// By place. It is not empty.
    members: Vec<MemberId>,
    shards: Vec<Expected>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Expected {
    /// The place of the member that should have the shard.
    pub(super) place: usize,
    pub(super) stage: Stage,
    /// The record that the last read has shown, until it is released. Only its version can delete it.
    pub(super) claim: Option<Box<Stored<Claim>>>,
}

/// The watch reports releases, but no claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// Another member must release it first.
    Moving,
    /// Its member has it, or can claim it.
    Settled,
    /// It was released against the plan. The report can be faster than the read that shows why.
    Released,
}

impl Forecast {
    pub(super) fn new(places: &Places, shards: Vec<Expected>) -> Option<Self> {
        (!shards.is_empty()).then(|| Self { members: places.members.clone(), shards })
    }

    pub(super) fn shards(&self) -> impl Iterator<Item = (u16, &Expected)> {
        (0..).zip(&self.shards)
    }

    pub(super) fn on_released(&mut self, index: u16) {
        if let Some(shard) = self.shards.get_mut(usize::from(index)) {
            shard.stage = if shard.stage == Stage::Moving { Stage::Settled } else { Stage::Released };
            shard.claim = None;
        }
    }

    pub(super) fn knows_all(&self, places: &Places) -> bool {
        self.members.iter().filter(|member| places.get(**member).is_some()).count() == places.len()
    }

    /// The forecast for other members. There is none without members.
    pub(super) fn for_members(mut self, places: &Places) -> Option<Self> {
        let new_places: Vec<_> = self.members.iter().map(|member| places.get(*member)).collect();
        let owners: Vec<_> = self.shards.iter().map(|shard| new_places[shard.place]).collect();
        let targets = assign(&places.weights, &owners);
        self.shards.truncate(targets.len());
        for ((shard, owner), target) in self.shards.iter_mut().zip(owners).zip(targets) {
            shard.place = target;
            if owner != Some(target) {
                shard.stage = if shard.stage == Stage::Released { Stage::Settled } else { Stage::Moving };
            }
        }
        Self::new(places, self.shards)
    }
}
