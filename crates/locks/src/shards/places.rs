//! Which members share the shards, and in which order.

use std::collections::BTreeMap;

use bellwether_types::ids::Identity;

use super::balance::Weights;
use crate::ids::SessionId;
use crate::member_records::MemberState;

/// The session and the slot of a membership.
pub(super) type MemberId = (SessionId, u16);

/// A membership or a note whose session is not known to have ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Live {
    pub(super) id: MemberId,
    pub(super) identity: Identity,
    pub(super) of: u16,
    /// The process that wrote the record. A membership that 0.3.0 has left behind names none, and gets no share.
    pub(super) process: Option<u64>,
    /// `None` for a note.
    pub(super) state: Option<MemberState>,
}

/// The members that get a share. A member's *place* is its index in `members` and `weights`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Places {
    pub(super) members: Vec<MemberId>,
    pub(super) weights: Vec<Weights>,
    of_members: BTreeMap<MemberId, usize>,
}

impl Places {
    /// The oldest member comes first in `sharing`. Equal weights keep that order.
    pub(super) fn new(mut sharing: Vec<(MemberId, Weights)>) -> Self {
        sharing.sort_by_key(|(_, weights)| *weights);
        let (members, weights): (Vec<_>, _) = sharing.into_iter().unzip();
        Self { of_members: members.iter().copied().zip(0..).collect(), members, weights }
    }

    pub(super) const fn len(&self) -> usize {
        self.members.len()
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn get(&self, member: MemberId) -> Option<usize> {
        self.of_members.get(&member).copied()
    }
}
