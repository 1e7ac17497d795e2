//! How an owner becomes a member. Of two members with different values of `of`, the later one reads the earlier one.

use std::sync::Arc;

use super::group::Group;
use super::member::{Member, give_up};
use crate::ids::Revision;
use crate::locks::calls::Purpose;
use crate::locks::ids::{SLOTS_MAX, SessionId};
use crate::locks::name::Progress;
use crate::locks::names::Turn;
use crate::locks::shard_messages::ShardReply;
use crate::protections::Protection;
use crate::time::Instant;

/// Each session begins its search for a free slot at one of so many, so that replicas that start together rarely collide.
const FIRST_SLOTS: u16 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Admission {
    /// It joins at this time, or when the group has no member.
    Delayed(Instant),
    /// The next read of the members gives it a slot.
    New,
    Claiming(u16),
    Written(Membership),
    /// The open read of the members was sent after its write.
    Checking(Membership),
    Admitted(Membership),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Membership {
    pub(super) index: u16,
    pub(super) token: Revision,
}

impl Admission {
    pub(super) const fn is_joining(self) -> bool {
        !matches!(self, Self::Delayed(_) | Self::Admitted(_))
    }

    /// The slot that it has or claims.
    pub(super) const fn index(self) -> Option<u16> {
        match self {
            Self::Delayed(_) | Self::New => None,
            Self::Claiming(index) => Some(index),
            Self::Written(it) | Self::Checking(it) | Self::Admitted(it) => Some(it.index),
        }
    }
}

impl Member {
    /// Returns whether the members must be read.
    pub(super) fn on_membership_change(&mut self, turn: &mut Turn<'_>, index: u16) -> bool {
        self.admission = match (self.admission, turn.progress(&self.group.members().slot(index))) {
            (admission, _) if admission.index() != Some(index) => return false,
            (Admission::Claiming(_), Progress::Held(token)) => Admission::Written(Membership { index, token }),
            (_, Progress::Nothing) => {
                self.set_quota(turn, 0);
                Admission::New
            }
            (_, Progress::Claiming | Progress::Held(_)) => return false,
        };
        true
    }

    pub(super) fn release_membership(&mut self, turn: &mut Turn<'_>) {
        if let Some(index) = std::mem::replace(&mut self.admission, Admission::New).index() {
            turn.update(&self.group.members().slot(index), |name, _| give_up(name));
        }
    }
}

impl Group {
    pub(super) fn on_members_read_sent(&mut self) {
        for member in self.members.values_mut() {
            if let Admission::Written(membership) = member.admission {
                member.admission = Admission::Checking(membership);
            }
        }
    }

    /// The members were read, so each owner that is not admitted can take its next step.
    pub(super) fn admit(&mut self, turn: &mut Turn<'_>, me: SessionId) {
        let mut taken: Vec<_> = self.reads.members.iter().map(|(slot, _)| slot.index).collect();
        taken.extend(self.members.values().filter_map(|member| member.admission.index()));
        let first = u16::try_from(me.0 % i64::from(FIRST_SLOTS)).unwrap_or_default();
        let mut free = (first..SLOTS_MAX).chain(0..first).filter(|index| !taken.contains(index));
        let mut refused = Vec::new();
        for (owner, member) in &mut self.members {
            let other_of = self.live.iter().map(|live| live.of).find(|of| *of != member.of);
            let step = match member.admission {
                Admission::Delayed(at) if turn.now.boot < at && !self.live.is_empty() => {
                    self.reads.members_by(at);
                    continue;
                }
                Admission::Claiming(_) | Admission::Written(_) | Admission::Admitted(_) => continue,
                Admission::Checking(membership) if other_of.is_none() || Protection::NoSecondMemberRead.is_off() => {
                    member.answers.on_admitted(turn.now.boot);
                    Ok(Admission::Admitted(membership))
                }
                Admission::Delayed(_) | Admission::New | Admission::Checking(_) => match (other_of, free.next()) {
                    (Some(of), _) => Err(ShardReply::OtherOf(of)),
                    (None, Some(index)) => {
                        member.freed.clear();
                        turn.claim(&self.name.members().slot(index), Purpose::Member { of: member.of });
                        Ok(Admission::Claiming(index))
                    }
                    (None, None) => {
                        let why = format!("the group already has {SLOTS_MAX} members, the maximum; run fewer");
                        Err(ShardReply::Refused(why.into()))
                    }
                },
            };
            match step {
                Ok(admission) => member.admission = admission,
                Err(refusal) => refused.push((owner.clone(), refusal)),
            }
        }
        for (owner, refusal) in refused {
            let member = self.members.get_mut(&owner).expect("it was just seen");
            member.release_membership(turn);
            member.answers.refuse(turn, refusal);
            if !member.has_shards() {
                self.members.remove(&owner);
            }
        }
    }

    /// A call is refused until a person acts. A member that has shards goes on with them.
    pub(super) fn on_refused(&mut self, turn: &mut Turn<'_>, why: &Arc<str>) {
        for (_, mut member) in self.members.extract_if(.., |_, member| !member.has_shards()) {
            member.answers.refuse(turn, ShardReply::Refused(why.clone()));
            member.end(turn);
        }
    }
}
