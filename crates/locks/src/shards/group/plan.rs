//! Decides which shards the members of this process release and claim.
//!
//! A member releases the shards above its quota, which follows from the list of members alone. It claims the shards that the
//! table assigns to it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Group;
use crate::member_records::MemberState;
use crate::messages::LockNotice;
use crate::names::Turn;
use crate::shard_messages::NoShare;
use crate::shards::balance::quota;
use crate::shards::member::{Admission, Member, Yielding};
use crate::shards::places::Live;
use crate::shards::table::Stage;

/// A fault that hits all replicas makes them unhealthy one probe apart, which by default is 2 s. Without this delay the
/// last one would get all shards.
const YIELD_DELAY: Duration = Duration::from_secs(3);

impl Group {
    /// Returns whether the places have changed.
    pub(super) fn update_places(&mut self, turn: &Turn<'_>) -> bool {
        let admitted = self.members.values().find(|member| matches!(member.admission, Admission::Admitted(_)));
        let oldest = self.live.iter().find(|live| live.state.is_some());
        self.of = admitted.map(|member| member.of).or(oldest.map(|live| live.of)).unwrap_or(self.of);
        self.doubts.expire(turn.now.boot);
        let places = self.find_places();
        let has_changed = std::mem::replace(&mut self.places, places) != self.places;
        if has_changed {
            self.doubts.on_new_plan();
        }
        has_changed
    }

    /// Whether the members here must leave their shards to healthy ones. If this process has notes, they decide. So of two
    /// that get unhealthy together, the later one reads the note of the earlier one, and stays.
    fn find_yielding(&mut self, turn: &mut Turn<'_>) {
        let me = turn.cx.session.id();
        let others_work = self.places.members.iter().any(|(session, _)| Some(*session) != me);
        let (now, mut begins) = (turn.now.boot, false);
        for member in self.members.values_mut() {
            let has_no_place = member.place(me, &self.places).is_none();
            let is_admitted = matches!(member.admission, Admission::Admitted(_));
            let must_yield = !turn.cx.is_healthy && is_admitted && others_work && has_no_place;
            member.yielding = match member.yielding {
                _ if !must_yield => Yielding::No,
                Yielding::No => Yielding::From(now.after(YIELD_DELAY)),
                Yielding::From(at) if now < at => Yielding::From(at),
                Yielding::From(_) | Yielding::Now => {
                    begins |= member.yielding != Yielding::Now;
                    Yielding::Now
                }
            };
        }
        if begins {
            turn.cx.tell(LockNotice::MemberDelayed(self.name.clone(), NoShare::Unhealthy));
        }
    }

    /// Plans again, with the latest members and sessions. `has_changed`: the caller knows that a member has changed.
    pub(super) fn plan(&mut self, turn: &mut Turn<'_>, has_changed: bool) {
        let has_changed = self.update_places(turn) || has_changed;
        let is_current = turn.cx.watch.has_begun() && !self.awaits_table(turn);
        let can_use_table = has_changed && is_current && self.table.covers(&self.places, self.of);
        self.find_yielding(turn);
        let needs_shards = self.set_quotas(turn, has_changed);
        if has_changed {
            self.schedule.on_change(turn.now.boot);
            self.table.plan(&self.places);
        }
        if needs_shards && can_use_table {
            self.claim_planned(turn);
        } else if needs_shards {
            self.schedule.on_shards_outdated(turn.now.boot);
        }
        // A delayed member joins as soon as no other member can work, and it needs a read of the members for that.
        let is_delayed =
            |member: &Member| member.leaves_since.is_none() && matches!(member.admission, Admission::Delayed(_));
        if self.places.is_empty() && self.members.values().any(is_delayed) {
            self.schedule.on_members_outdated(turn.now.boot);
        }
    }

    /// Begins to release the shards above each quota. Returns whether a member needs a new plan to fill its quota.
    fn set_quotas(&mut self, turn: &mut Turn<'_>, has_changed: bool) -> bool {
        let (places, me) = (&self.places, turn.cx.session.id());
        let mut needs_shards = false;
        for member in self.members.values_mut().filter(|member| !matches!(member.yielding, Yielding::From(_))) {
            let Some(place) = member.place(me, places).filter(|_| !member.withdraws()) else {
                // A member that is noted as unhealthy but does not withdraw keeps its shards. Its note is about to be replaced,
                // or the notes of the other members here are not written yet.
                let id = me.zip(member.admission.index());
                let is_noted = |live: &Live| Some(live.id) == id && live.state == Some(MemberState::Unhealthy);
                if member.withdraws() || !self.live.iter().any(is_noted) {
                    member.stop_all(turn);
                }
                continue;
            };
            let quota = quota(place, places.len(), self.of.into());
            let is_new = has_changed || quota != member.quota;
            member.set_quota(turn, quota, places.weights[place]);
            if is_new && member.shards.len() < quota {
                member.awaited.clear();
                needs_shards = true;
            }
        }
        needs_shards
    }

    /// Each member here claims the shards that the table assigns to it, at once or when they are released.
    pub(super) fn claim_planned(&mut self, turn: &mut Turn<'_>) {
        // All outdated claims end first, because a shard can pass from one member here to another.
        for member in self.members.values_mut() {
            let place = member.place(turn.cx.session.id(), &self.places).filter(|_| member.quota > 0);
            let planned = self.table.shards().filter(|(_, shard)| place.is_some() && shard.place == place);
            member.await_shards(turn, planned.map(|(index, _)| index));
        }
        let awaited: BTreeSet<_> = self.members.values().flat_map(|member| member.awaited.iter().copied()).collect();
        for (index, shard) in self.table.shards().filter(|(index, _)| awaited.contains(index)) {
            match shard.claim.as_deref().filter(|claim| self.is_dead(turn, claim)) {
                Some(claim) => turn.delete_dead(&self.name.shards().slot(index), claim.clone()),
                None if shard.stage == Stage::Moving => continue,
                None => {}
            }
            self.members.values_mut().for_each(|member| member.on_free(turn, index));
        }
    }
}
