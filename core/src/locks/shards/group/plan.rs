//! Turns a read of all shards into claims and releases.

use std::collections::{BTreeMap, BTreeSet};

use super::Group;
use super::reads::Table;
use crate::ids::Revision;
use crate::locks::calls::Claim;
use crate::locks::ids::SessionId;
use crate::locks::messages::LockNotice;
use crate::locks::name::Progress;
use crate::locks::names::Turn;
use crate::locks::shards::balance::assign;
use crate::locks::shards::doubts::Lag;
use crate::locks::shards::member::Admission;
use crate::locks::shards::places::MemberId;
use crate::locks::shards::table::{Expected, Forecast, Stage};
use crate::time::Instant;

/// Who has a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    /// It can be claimed.
    Nobody,
    /// A live session has it without a membership, and is about to release it.
    NoMember,
    Member(MemberId),
}

impl Holder {
    const fn member(self) -> Option<MemberId> {
        if let Self::Member(id) = self { Some(id) } else { None }
    }
}

impl Group {
    pub(super) fn plan(&mut self, turn: &mut Turn<'_>, mut table: Table) {
        if table.of != self.of {
            return self.reads.table_by(turn.now.boot);
        }
        // This process knows better than the read what it has.
        let own = table.claims.extract_if(.., |_, claim| turn.cx.is_own(claim.content.by.session));
        let own: BTreeSet<_> = own.map(|(index, _)| index).collect();
        table.claims.retain(|index, _| !table.released.contains(index));
        let holders = self.holders(turn, &table);
        self.count_unowned(turn, &holders, &own);
        let owners: Vec<_> = holders.iter().map(|holder| self.places.get(holder.member()?)).collect();
        let targets = assign(&self.places.weights, &owners);
        // No other process can claim a shard whose release has not succeeded.
        let is_free = |index: u16| holders[usize::from(index)] == Holder::Nobody && !own.contains(&index);
        let has_stalled = self.find_stalled(turn, &table, is_free, &targets);
        let is_balanced = !targets.is_empty()
            && (0..).zip(owners.iter().zip(&targets)).all(|(index, (owner, target))| {
                let is_kept_here = || self.members.values().any(|member| member.shards.contains_key(&index));
                *owner == Some(*target) && (table.claims.contains_key(&index) || is_kept_here())
            });
        let sessions = table.claims.values().map(|claim| claim.content.by.session).collect();

        let expected =
            (0..).zip(holders.into_iter().zip(owners).zip(targets)).map(|(index, ((holder, owner), place))| {
                let claim = table.claims.remove(&index).map(Box::new);
                let is_in_the_way = claim.is_some() || holder != Holder::Nobody;
                let stage = if is_in_the_way && owner != Some(place) { Stage::Moving } else { Stage::Settled };
                Expected { place, stage, claim }
            });
        self.reads.forecast = Forecast::new(&self.places, expected.collect());
        self.follow_forecast(turn);
        self.reads.progress_at = None;
        self.plan_next_read(turn, sessions, is_balanced);
        if has_stalled {
            // Only a read shows which shards of those members are free.
            self.reads.table_by(turn.now.boot);
            self.set_quotas(turn, true);
        }
    }

    fn holders(&self, turn: &Turn<'_>, table: &Table) -> Vec<Holder> {
        let mut holders = vec![Holder::Nobody; table.of.into()];
        let members: BTreeMap<_, _> = self.reads.members.iter().map(|(slot, it)| (slot.index, &it.content)).collect();
        for (index, shard) in table.claims.iter().filter(|(_, claim)| !self.is_dead(turn, claim)) {
            let member = shard.content.by.purpose.member().and_then(|at| members.get_key_value(&at));
            let owner = member.filter(|(_, member)| member.is_of_process_of(&shard.content, turn.cx.settings.store));
            holders[usize::from(*index)] =
                owner.map_or(Holder::NoMember, |(at, it)| Holder::Member((it.by.session, *at)));
        }
        for member in self.members.values() {
            let holder = match (member.admission, turn.cx.session.id()) {
                (Admission::Admitted(membership), Some(me)) => Holder::Member((me, membership.index)),
                _ => Holder::NoMember,
            };
            // The others see a shard that is stopping as this member's, and all must plan alike.
            // One that was lost with a session stays under `stopping`, and may have another owner by now.
            let is_held = |index, token| turn.progress(&self.name.shards().slot(index)) == Progress::Held(token);
            for (index, _) in member.terms().filter(|&(index, token)| index < table.of && is_held(index, token)) {
                holders[usize::from(index)] = holder;
            }
        }
        holders
    }

    /// `own` has the shards whose records name this process.
    fn count_unowned(&mut self, turn: &Turn<'_>, holders: &[Holder], own: &BTreeSet<u16>) {
        let (now, patience) = (turn.now.boot, turn.cx.settings.timings.keepalive_interval() / 2);
        let free = (0..).zip(holders).filter(|(_, holder)| holder.member().is_none());
        self.free_since = free.map(|(index, _)| (index, *self.free_since.get(&index).unwrap_or(&now))).collect();
        let seems_dead = |id: &MemberId| self.reads.is_overdue(id.0) || self.doubts.is_replaced(*id);
        let of_dead = holders.iter().filter_map(|holder| holder.member()).filter(seems_dead).count();
        let is_long = |since: &&Instant| now.since(**since) >= patience;
        self.unowned = Some(of_dead + self.free_since.values().filter(is_long).count());
        self.unreleased = own.iter().filter_map(|index| self.free_since.get(index)).filter(is_long).count();
    }

    /// Doubts the other processes that do not claim the free shards of their shares. Returns whether there is a new one.
    fn find_stalled(
        &mut self,
        turn: &mut Turn<'_>,
        table: &Table,
        is_free: impl Fn(u16) -> bool,
        targets: &[usize],
    ) -> bool {
        let mut lagging = BTreeMap::new();
        for (index, since) in self.free_since.iter().filter(|(index, _)| is_free(**index)) {
            let member = targets.get(usize::from(*index)).map(|place| self.places.members[*place]);
            if let Some((session, _)) = member.filter(|id| !turn.cx.is_own(id.0) && !self.doubts.has_stalled(*id)) {
                let lag = lagging.entry(session).or_insert(Lag { since: *since, token: Revision(0) });
                lag.since = lag.since.min(*since);
            }
        }
        for Claim { by, token } in table.claims.values().map(|claim| &claim.content) {
            lagging.entry(by.session).and_modify(|lag: &mut Lag| lag.token = lag.token.max(*token));
        }
        let patience = self.reads.patience(turn);
        let long_ago = |since| table.began.since(since) >= patience;
        let stalled = self.doubts.find_stalled(turn.now.boot, long_ago, lagging);
        let mut replicas = BTreeSet::new();
        for live in self.live.iter().filter(|live| stalled.contains(&live.id.0)) {
            self.doubts.on_stalled(turn, live.id);
            if replicas.insert(&live.identity) {
                turn.cx.tell(LockNotice::MemberStalled(self.name.clone(), live.identity.clone()));
            }
        }
        if let Some(since) = self.doubts.oldest_lag() {
            self.reads.table_by(since.after(patience));
        }
        !stalled.is_empty()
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
