//! Turns what was read into claims and releases.

use std::collections::{BTreeMap, BTreeSet};

use super::admission::Admission;
use super::balance::{assign, quota};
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

/// The place of each member that shares the shards, by its session and slot. The oldest has place 0.
struct Places(BTreeMap<(SessionId, u16), usize>);

impl Places {
    fn of(&self, me: Option<SessionId>, member: &Member) -> Option<usize> {
        let Admission::Admitted(membership) = member.admission else { return None };
        self.0.get(&(me?, membership.index)).copied()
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
        for member in self.members.values_mut() {
            let quota = places.of(me, member).map_or(0, |place| quota(place, places.0.len(), self.of.into()));
            if (live_has_changed || quota != member.quota) && member.shards.len() < quota {
                member.awaited.clear();
                self.reads.table_by(now);
            }
            member.set_quota(turn, quota);
        }
        if live_has_changed {
            self.reads.table_by(now.after(turn.cx.settings.timings.keepalive_interval()));
        }
    }

    /// All shards were read. Each member here claims those that it should have, at once or when they are released.
    pub(super) fn plan(&mut self, turn: &mut Turn<'_>, me: SessionId, mut table: Table) {
        let now = turn.now.boot;
        if table.of != self.of {
            return self.reads.table_by(now);
        }
        // This process knows better than the read what it has.
        table.claims.retain(|index, claim| claim.content.by.session != me && !table.released.contains(index));
        let places = self.places();
        let owners = self.owners(turn, &places, &table);
        let targets = assign(places.0.len(), &owners);
        let mut due = vec![BTreeSet::new(); places.0.len()];
        for (index, (owner, target)) in (0..).zip(owners.iter().zip(&targets)) {
            let is_leaving = || self.members.values().all(|member| !member.shards.contains_key(&index));
            if *owner != Some(*target) || (!table.claims.contains_key(&index) && is_leaving()) {
                due[*target].insert(index);
            }
        }
        let free = (0..).zip(&owners).filter(|(_, owner)| owner.is_none());
        self.free_since = free.map(|(index, _)| (index, *self.free_since.get(&index).unwrap_or(&now))).collect();
        let patience = turn.cx.settings.timings.keepalive_interval() / 2;
        self.unowned = Some(self.free_since.values().filter(|since| now.since(**since) >= patience).count());
        let is_balanced = !targets.is_empty() && due.iter().all(BTreeSet::is_empty);

        // All claims end first, because a shard can pass from one member here to another.
        for member in self.members.values_mut() {
            let due = places.of(Some(me), member).map(|place| std::mem::take(&mut due[place])).unwrap_or_default();
            member.stop_claiming(turn, |index| due.contains(&index));
            member.awaited = &due - &member.claiming;
        }
        let awaited: Vec<_> = self.members.values().flat_map(|member| member.awaited.iter().copied()).collect();
        for index in awaited {
            match table.claims.get(&index) {
                Some(claim) if self.is_dead(turn, claim) => {
                    turn.delete_dead(&self.name.shards().slot(index), claim.clone());
                }
                Some(_) => continue,
                None => {}
            }
            self.on_free(turn, index);
        }
        self.plan_next_read(turn, &table, is_balanced);
    }

    /// The place of each shard's owner.
    fn owners(&self, turn: &Turn<'_>, places: &Places, table: &Table) -> Vec<Option<usize>> {
        let mut owners = vec![None; table.of.into()];
        for (index, claim) in table.claims.iter().filter(|(_, claim)| !self.is_dead(turn, claim)) {
            let by = &claim.content.by;
            owners[usize::from(*index)] = by.purpose.member().and_then(|it| places.0.get(&(by.session, it)).copied());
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

    fn plan_next_read(&mut self, turn: &Turn<'_>, table: &Table, is_balanced: bool) {
        let (now, settings) = (turn.now.boot, &turn.cx.settings);
        let session = |claim: &Stored<Claim>| claim.content.by.session;
        let of_shards: BTreeSet<_> = table.claims.values().map(session).collect();
        let of_members: BTreeSet<_> = self.reads.members.iter().map(|(_, claim)| session(claim)).collect();
        self.reads.sessions.retain(|id, _| of_shards.contains(id) || of_members.contains(id));
        if self.follow(turn, of_shards.into_iter()) {
            self.reads.members_by(now);
        }
        let polls = !turn.cx.watch.has_begun() && self.members.values().any(|member| !member.awaited.is_empty());
        let interval = if polls { settings.kind.poll_interval() } else { settings.timings.keepalive_interval() };
        if !is_balanced {
            self.reads.table_by(now.after(interval));
        }
    }
}
