//! What the members here do when the members of the group change. That needs no read of all shards.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Group;
use crate::locks::member_records::MemberState;
use crate::locks::messages::LockNotice;
use crate::locks::names::Turn;
use crate::locks::shard_messages::NoShare;
use crate::locks::shards::balance::quota;
use crate::locks::shards::member::{Admission, Yielding};
use crate::locks::shards::places::Live;
use crate::locks::shards::table::Stage;

/// A fault that hits all replicas makes them unhealthy one probe apart, which by default is 2 s. Without this delay the
/// last one would get all shards.
const YIELD_DELAY: Duration = Duration::from_secs(3);

impl Group {
    /// Returns whether the places have changed.
    pub(super) fn update_places(&mut self, turn: &Turn<'_>) -> bool {
        let admitted = self.members.values().find(|member| matches!(member.admission, Admission::Admitted(_)));
        let oldest = self.live.iter().find(|live| live.state.is_some());
        self.of = admitted.map(|member| member.of).or(oldest.map(|live| live.of)).unwrap_or(self.of);
        if let Some(at) = self.doubts.expire(turn.now.boot) {
            self.reads.members_by(at);
        }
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
        let (me, is_old_plan) = (turn.cx.session.id(), self.has_old_member());
        let others_work = self.places.members.iter().any(|(session, _)| Some(*session) != me);
        let (now, mut begins) = (turn.now.boot, false);
        for member in self.members.values_mut() {
            let has_no_place = is_old_plan || member.place(me, &self.places).is_none();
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
            if let Yielding::From(at) = member.yielding {
                self.reads.members_by(at);
            }
        }
        if begins {
            turn.cx.tell(LockNotice::MemberDelayed(self.name.clone(), NoShare::Unhealthy));
        }
    }

    /// A member that has too many shards needs no more than the members to know which it must give up.
    pub(super) fn set_quotas(&mut self, turn: &mut Turn<'_>, has_changed: bool) {
        let has_changed = self.update_places(turn) || has_changed;
        self.find_yielding(turn);
        let (places, now, me) = (&self.places, turn.now.boot, turn.cx.session.id());
        let mut needs_plan = false;
        for member in self.members.values_mut().filter(|member| !matches!(member.yielding, Yielding::From(_))) {
            let Some(place) = member.place(me, places).filter(|_| !member.withdraws()) else {
                // Its note is about to be replaced, or those of the other members here are not written yet.
                let id = me.zip(member.admission.index());
                let is_noted = |live: &Live| Some(live.id) == id && live.state == Some(MemberState::Unhealthy);
                if member.withdraws() || !self.live.iter().any(is_noted) {
                    member.stop_all(turn);
                }
                if places.is_empty()
                    && member.leaves_since.is_none()
                    && matches!(member.admission, Admission::Delayed(_))
                {
                    self.reads.members_by(now);
                }
                continue;
            };
            let quota = quota(place, places.len(), self.of.into());
            let is_short = (has_changed || quota != member.quota) && member.shards.len() < quota;
            // What the others release now is for the youngest member, unless several join at once.
            let is_newest = member.quota == 0 && places.len() > 1 && places.newest == Some(places.members[place]);
            member.set_quota(turn, quota, places.weights[place]);
            if is_short && is_newest && self.reads.forecast.is_none() && turn.cx.watch.has_begun() {
                member.await_any(turn);
                self.reads.wait_for_releases(turn);
            } else if is_short {
                member.awaited.clear();
                needs_plan = true;
            }
        }
        // The shards of a new member may have been released at any time.
        let mut can_foresee = has_changed && turn.cx.watch.has_begun() && !self.reads.will_plan(now);
        if has_changed {
            self.reads.on_change(turn);
            let forecast = self.reads.forecast.take().filter(|it| it.shards().count() == self.of.into());
            can_foresee &= forecast.as_ref().is_some_and(|forecast| forecast.knows_all(places));
            self.reads.forecast = forecast.and_then(|forecast| forecast.for_members(places));
        }
        if needs_plan && can_foresee {
            self.follow_forecast(turn);
        } else if needs_plan {
            self.reads.table_by(now);
        }
    }

    /// Each member here claims the shards that it should have, at once or when they are released.
    pub(super) fn follow_forecast(&mut self, turn: &mut Turn<'_>) {
        let Some(forecast) = self.reads.forecast.take() else { return };
        // All claims end first, because a shard can pass from one member here to another.
        for member in self.members.values_mut() {
            let place = member.place(turn.cx.session.id(), &self.places).filter(|_| member.quota > 0);
            let its = forecast.shards().filter(|(_, shard)| Some(shard.place) == place).map(|(index, _)| index);
            let due: BTreeSet<_> = its.filter(|index| !member.shards.contains_key(index)).collect();
            member.stop_claiming(turn, |index| due.contains(&index));
            member.awaited = &due - &member.claiming;
        }
        let awaited: BTreeSet<_> = self.members.values().flat_map(|member| member.awaited.iter().copied()).collect();
        for (index, shard) in forecast.shards().filter(|(index, _)| awaited.contains(index)) {
            match shard.claim.as_deref().filter(|claim| self.is_dead(turn, claim)) {
                Some(claim) => turn.delete_dead(&self.name.shards().slot(index), claim.clone()),
                None if shard.stage == Stage::Moving => continue,
                None => {}
            }
            self.on_free(turn, index);
        }
        self.reads.forecast = Some(forecast);
        self.reads.progress_at = Some(turn.now.boot);
    }
}
