//! Turns what was read into claims and releases.

use std::collections::{BTreeMap, BTreeSet};

use super::admission::Admission;
use super::balance::{assign, quota};
use super::forecast::{Expected, Forecast, Stage};
use super::group::Group;
use super::member::Member;
use super::reads::Table;
use crate::locks::calls::Claim;
use crate::locks::ids::SessionId;
use crate::locks::names::Turn;
use crate::records::Stored;

/// A membership whose session is not known to have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Live {
    session: SessionId,
    index: u16,
    pub(super) of: u16,
}

/// The session and the slot of a membership.
pub(super) type MemberId = (SessionId, u16);

/// The place of each member that shares the shards. The oldest has place 0.
pub(super) struct Places(BTreeMap<MemberId, usize>);

impl Places {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn get(&self, member: MemberId) -> Option<usize> {
        self.0.get(&member).copied()
    }

    /// By place.
    pub(super) fn members(&self) -> Vec<MemberId> {
        let mut members: Vec<_> = self.0.keys().copied().collect();
        members.sort_unstable_by_key(|member| self.0[member]);
        members
    }

    fn of(&self, me: Option<SessionId>, member: &Member) -> Option<usize> {
        let Admission::Admitted(membership) = member.admission else { return None };
        self.get((me?, membership.index))
    }
}

impl Group {
    /// Whether a record gives nobody a right.
    fn is_dead(&self, turn: &Turn<'_>, claim: &Stored<Claim>) -> bool {
        claim.version.written_on != turn.cx.session.server.server()
            || self.reads.sessions.get(&claim.content.by.session) == Some(&true)
    }

    /// Deletes the memberships that are dead, and lists the others. Returns whether that list has changed.
    pub(super) fn find_live(&mut self, turn: &mut Turn<'_>, me: SessionId) -> bool {
        let own: BTreeSet<_> = self.members.values().filter_map(|member| member.admission.index()).collect();
        let mut live = Vec::new();
        for (slot, claim) in &self.reads.members {
            let (session, index) = (claim.content.by.session, slot.index);
            if self.is_dead(turn, claim) {
                turn.delete_dead(slot, claim.clone());
            } else if session != me || own.contains(&index) {
                live.extend(claim.content.by.purpose.of().map(|of| Live { session, index, of }));
            }
        }
        std::mem::replace(&mut self.live, live) != self.live
    }

    /// A member with another `of` is about to be refused.
    fn places(&self) -> Places {
        let sharing = self.live.iter().filter(|live| live.of == self.of);
        Places(sharing.enumerate().map(|(place, live)| ((live.session, live.index), place)).collect())
    }

    /// A member that has too many shards needs no more than the members to know which it must give up.
    pub(super) fn set_quotas(&mut self, turn: &mut Turn<'_>, live_has_changed: bool) {
        let admitted = self.members.values().find(|member| matches!(member.admission, Admission::Admitted(_)));
        self.of = admitted.map(|member| member.of).or(self.live.first().map(|live| live.of)).unwrap_or(self.of);
        let (places, now, me) = (self.places(), turn.now.boot, turn.cx.session.id());
        let mut needs_plan = false;
        for member in self.members.values_mut() {
            let place = places.of(me, member);
            let quota = place.map_or(0, |place| quota(place, places.len(), self.of.into()));
            let is_short = (live_has_changed || quota != member.quota) && member.shards.len() < quota;
            // What the others release now is for the youngest member, unless several join at once.
            let is_newest = member.quota == 0 && place.is_some_and(|place| place > 0 && place + 1 == places.len());
            member.set_quota(turn, quota);
            if is_short && is_newest && self.reads.forecast.is_none() && turn.cx.watch.has_begun() {
                member.await_any(turn);
                self.reads.wait_for_releases(turn);
            } else if is_short {
                member.awaited.clear();
                needs_plan = true;
            }
        }
        // The shards of a new member may have been released at any time.
        let mut can_foresee = live_has_changed && turn.cx.watch.has_begun() && !self.reads.will_plan(now);
        if live_has_changed {
            self.reads.on_change(turn);
            let forecast = self.reads.forecast.take().filter(|it| it.shards().count() == self.of.into());
            can_foresee &= forecast.as_ref().is_some_and(|forecast| forecast.knows_all(&places));
            self.reads.forecast = forecast.and_then(|forecast| forecast.for_members(&places));
        }
        if needs_plan && can_foresee {
            self.follow_forecast(turn, &places);
        } else if needs_plan {
            self.reads.table_by(now);
        }
    }

    /// Each member here claims the shards that it should have, at once or when they are released.
    fn follow_forecast(&mut self, turn: &mut Turn<'_>, places: &Places) {
        let Some(forecast) = self.reads.forecast.take() else { return };
        // All claims end first, because a shard can pass from one member here to another.
        for member in self.members.values_mut() {
            let place = places.of(turn.cx.session.id(), member);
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

    /// All shards were read.
    pub(super) fn plan(&mut self, turn: &mut Turn<'_>, mut table: Table) {
        let now = turn.now.boot;
        if table.of != self.of {
            return self.reads.table_by(now);
        }
        // This process knows better than the read what it has.
        table
            .claims
            .retain(|index, claim| !turn.cx.is_own(claim.content.by.session) && !table.released.contains(index));
        let places = self.places();
        let owners = self.owners(turn, &places, &table);
        let targets = assign(places.len(), &owners);
        let free = (0..).zip(&owners).filter(|(_, owner)| owner.is_none());
        self.free_since = free.map(|(index, _)| (index, *self.free_since.get(&index).unwrap_or(&now))).collect();
        let patience = turn.cx.settings.timings.keepalive_interval() / 2;
        self.unowned = Some(self.free_since.values().filter(|since| now.since(**since) >= patience).count());
        let is_balanced = !targets.is_empty()
            && (0..).zip(owners.iter().zip(&targets)).all(|(index, (owner, target))| {
                let is_kept_here = || self.members.values().any(|member| member.shards.contains_key(&index));
                *owner == Some(*target) && (table.claims.contains_key(&index) || is_kept_here())
            });
        let sessions = table.claims.values().map(|claim| claim.content.by.session).collect();

        let expected = (0..).zip(owners.into_iter().zip(targets)).map(|(index, (owner, place))| {
            let claim = table.claims.remove(&index).map(Box::new);
            let is_in_the_way = claim.is_some() || owner.is_some();
            let stage = if is_in_the_way && owner != Some(place) { Stage::Moving } else { Stage::Settled };
            Expected { place, stage, claim }
        });
        self.reads.forecast = Forecast::new(&places, expected.collect());
        self.follow_forecast(turn, &places);
        self.reads.progress_at = None;
        self.plan_next_read(turn, sessions, is_balanced);
    }

    /// The place of each shard's owner.
    fn owners(&self, turn: &Turn<'_>, places: &Places, table: &Table) -> Vec<Option<usize>> {
        let mut owners = vec![None; table.of.into()];
        let members: BTreeMap<_, _> = self.reads.members.iter().map(|(slot, it)| (slot.index, &it.content)).collect();
        for (index, shard) in table.claims.iter().filter(|(_, claim)| !self.is_dead(turn, claim)) {
            let member = shard.content.by.purpose.member().and_then(|at| members.get_key_value(&at));
            let owner = member.filter(|(_, member)| member.is_of_process_of(&shard.content, turn.cx.settings.store));
            owners[usize::from(*index)] = owner.and_then(|(at, member)| places.get((member.by.session, *at)));
        }
        for member in self.members.values() {
            let place = places.of(turn.cx.session.id(), member);
            // The others see a shard that is leaving as this member's, and all must plan alike.
            for (index, _) in member.terms().filter(|(index, _)| *index < table.of && place.is_some()) {
                owners[usize::from(index)] = place;
            }
        }
        owners
    }

    fn plan_next_read(&mut self, turn: &Turn<'_>, of_shards: BTreeSet<SessionId>, is_balanced: bool) {
        let (now, settings) = (turn.now.boot, &turn.cx.settings);
        let of_members: BTreeSet<_> = self.reads.members.iter().map(|(_, claim)| claim.content.by.session).collect();
        self.reads.sessions.retain(|id, _| of_shards.contains(id) || of_members.contains(id));
        if self.follow(turn, of_shards.into_iter()) {
            self.reads.members_by(now);
        }
        let polls = !turn.cx.watch.has_begun() && self.members.values().any(|member| !member.awaited.is_empty());
        let interval = if polls { settings.store.limits.poll_interval } else { settings.timings.keepalive_interval() };
        if !is_balanced {
            self.reads.table_by(now.after(interval));
        }
    }
}
