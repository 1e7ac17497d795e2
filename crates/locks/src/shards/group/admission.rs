//! How an owner becomes a member. Of two members with different values of `of`, the later one reads the earlier one.

use std::collections::BTreeSet;
use std::sync::Arc;

use bellwether_types::owner::Owner;
use bellwether_types::protections::Sabotage;

use super::Group;
use crate::calls::Purpose;
use crate::ids::SLOTS_MAX;
use crate::messages::LockNotice;
use crate::names::Turn;
use crate::shard_messages::{NoShare, ShardReply};
use crate::shards::balance::hash;
use crate::shards::member::{Admission, Member};

impl Group {
    pub(super) fn on_members_read_sent(&mut self) {
        for member in self.members.values_mut() {
            if let Admission::Written(membership) = member.admission {
                member.admission = Admission::Checking(membership);
            }
        }
    }

    /// The slots that this process has or claims.
    pub(super) fn own_slots(&self) -> BTreeSet<u16> {
        self.members.values().filter_map(|member| member.admission.index()).chain(self.notes.slots()).collect()
    }

    /// Any slot that the last read has shown free. So replicas that start together rarely collide.
    pub(super) fn free_slot(&mut self, turn: &Turn<'_>) -> Option<u16> {
        let mut taken = self.own_slots();
        taken.extend(self.records.iter().map(|(slot, _)| slot.index));
        // A note that outlasts its membership must not pass for that of the next one in its slot.
        taken.extend(self.records.iter().filter_map(|(_, claim)| claim.content.by.purpose.note()?.member));
        let free: Vec<_> = (0..SLOTS_MAX).filter(|index| !taken.contains(index)).collect();
        self.slots_chosen += 1;
        let choice = hash(turn.cx.settings.seed, self.slots_chosen).checked_rem(free.len() as u64)?;
        free.get(usize::try_from(choice).ok()?).copied()
    }

    /// The next step of an owner, now that the members were read.
    fn next_admission(&mut self, turn: &mut Turn<'_>, owner: &Owner) -> Result<Admission, ShardReply> {
        let (now, Member { admission, of, leaves_since, .. }) = (turn.now.boot, &self.members[owner]);
        let (admission, of) = (*admission, *of);
        let other_of = self.live.iter().filter(|live| live.state.is_some()).map(|live| live.of).find(|it| *it != of);
        let joins_at = match admission {
            Admission::Claiming(_) | Admission::Written(_) | Admission::Admitted(_) => return Ok(admission),
            Admission::Checking(membership) => {
                let other_of = other_of.filter(|_| !Sabotage::NoSecondMemberRead.is_on());
                return other_of.map_or(Ok(Admission::Admitted(membership)), |of| Err(ShardReply::OtherOf(of)));
            }
            Admission::Delayed(at) => at.max(self.restarts.not_before),
            Admission::New => self.restarts.not_before,
        };
        if leaves_since.is_some() || (!self.places.is_empty() && (now < joins_at || !turn.cx.is_healthy)) {
            if now >= joins_at && admission == Admission::New && leaves_since.is_none() {
                turn.cx.tell(LockNotice::MemberDelayed(self.name.clone(), NoShare::Unhealthy));
            }
            return Ok(Admission::Delayed(joins_at));
        }
        if let Some(of) = other_of {
            return Err(ShardReply::OtherOf(of));
        }
        let why = || format!("the group already has {SLOTS_MAX} members, the maximum; run fewer");
        let index = self.free_slot(turn).ok_or_else(|| ShardReply::Refused(why().into()))?;
        turn.claim(&self.name.members().slot(index), Purpose::Member { of, mark: Some(self.restarts.mark(turn)) });
        Ok(Admission::Claiming(index))
    }

    /// The members were read, so each owner that is not admitted can take its next step.
    pub(super) fn admit(&mut self, turn: &mut Turn<'_>) {
        let mut refused = Vec::new();
        for owner in self.members.keys().cloned().collect::<Vec<_>>() {
            let step = self.next_admission(turn, &owner);
            let member = self.members.get_mut(&owner).expect("it was just seen");
            match step {
                Ok(admission) => member.set_admission(turn.now.boot, admission),
                Err(refusal) => refused.push((owner, refusal)),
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
    pub fn on_refused(&mut self, turn: &mut Turn<'_>, why: &Arc<str>) {
        for (_, mut member) in self.members.extract_if(.., |_, member| !member.has_shards()) {
            member.answers.refuse(turn, ShardReply::Refused(why.clone()));
            member.end(turn);
        }
    }
}
