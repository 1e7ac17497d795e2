//! Evaluates a read of all shards: who has each one, which have no holder, and which processes do not claim theirs.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_types::ids::Revision;
use bellwether_types::time::Instant;

use super::Group;
use super::reads::ShardsRead;
use crate::calls::Claim;
use crate::ids::SessionId;
use crate::messages::LockNotice;
use crate::name::Progress;
use crate::names::Turn;
use crate::shards::doubts::Lag;
use crate::shards::member::Admission;
use crate::shards::places::MemberId;
use crate::shards::table::{Entry, Stage, Table};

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
    pub(super) fn on_shards(&mut self, turn: &mut Turn<'_>, mut read: ShardsRead) {
        let now = turn.now.boot;
        if read.of != self.of {
            return self.schedule.on_shards_outdated(now);
        }
        // This process knows better than the read what it has.
        let own = read.claims.extract_if(.., |_, claim| turn.cx.is_own(claim.content.by.session));
        let own: BTreeSet<_> = own.map(|(index, _)| index).collect();
        read.claims.retain(|index, _| !read.released.contains(index));
        if self.table.has_missed_release(&read.claims) {
            turn.cx.effects.extend(turn.cx.watch.on_missed_release(now));
        }
        let holders = self.holders(turn, &read);
        self.count_unowned(turn, &holders, &own);
        self.follow_sessions(turn, read.claims.values().map(|claim| claim.content.by.session).collect());

        let entries = (0..).zip(&holders).map(|(index, holder)| {
            let claim = read.claims.remove(&index).map(Box::new);
            let stage = if claim.is_none() && *holder == Holder::Nobody { Stage::Free } else { Stage::Settled };
            Entry { place: holder.member().and_then(|member| self.places.get(member)), stage, claim }
        });
        self.table = Table::new(&self.places, entries.collect());
        self.schedule.on_shards_read(now, self.is_balanced(&holders));
        // No other process can claim a shard whose release has not succeeded.
        let is_free = |index: u16| holders[usize::from(index)] == Holder::Nobody && !own.contains(&index);
        let has_stalled = self.find_stalled(turn, read.began, is_free);
        self.claim_planned(turn);
        if has_stalled {
            // The table now assumes that the stalled members have their shares, so only a read shows what is free.
            self.schedule.on_shards_outdated(now);
            self.plan(turn, true);
        }
    }

    /// Whether each shard is with the member that should have it, and no member here is about to release one.
    fn is_balanced(&self, holders: &[Holder]) -> bool {
        self.table.shards().zip(holders).all(|((index, shard), holder)| {
            let is_kept =
                shard.claim.is_some() || self.members.values().any(|member| member.shards.contains_key(&index));
            is_kept && Some(*holder) == self.table.member_for(index).map(Holder::Member)
        })
    }

    fn follow_sessions(&mut self, turn: &Turn<'_>, of_shards: BTreeSet<SessionId>) {
        let of_members: BTreeSet<_> = self.records.iter().map(|(_, claim)| claim.content.by.session).collect();
        self.sessions.retain(|id| of_shards.contains(id) || of_members.contains(id));
        if self.sessions.follow(turn, of_shards) {
            self.schedule.on_members_outdated(turn.now.boot);
        }
    }

    fn holders(&self, turn: &Turn<'_>, read: &ShardsRead) -> Vec<Holder> {
        let mut holders = vec![Holder::Nobody; read.of.into()];
        let members: BTreeMap<_, _> = self.records.iter().map(|(slot, it)| (slot.index, &it.content)).collect();
        for (index, shard) in read.claims.iter().filter(|(_, claim)| !self.is_dead(turn, claim)) {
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
            for (index, _) in member.terms().filter(|&(index, token)| index < read.of && is_held(index, token)) {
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
        let seems_dead = |id: &MemberId| self.sessions.is_overdue(id.0) || self.doubts.is_replaced(*id);
        let of_dead = holders.iter().filter_map(|holder| holder.member()).filter(seems_dead).count();
        let is_long = |since: &&Instant| now.since(**since) >= patience;
        self.unowned = Some(of_dead + self.free_since.values().filter(is_long).count());
        self.unreleased = own.iter().filter_map(|index| self.free_since.get(index)).filter(is_long).count();
    }

    /// Doubts the other processes that do not claim the free shards of their shares. Returns whether there is a new one.
    fn find_stalled(&mut self, turn: &mut Turn<'_>, read_began: Instant, is_free: impl Fn(u16) -> bool) -> bool {
        let mut lagging = BTreeMap::new();
        for (index, since) in self.free_since.iter().filter(|(index, _)| is_free(**index)) {
            let member = self.table.member_for(*index);
            if let Some((session, _)) = member.filter(|id| !turn.cx.is_own(id.0) && !self.doubts.has_stalled(*id)) {
                let lag = lagging.entry(session).or_insert(Lag { since: *since, token: Revision(0) });
                lag.since = lag.since.min(*since);
            }
        }
        for Claim { by, token } in self.table.shards().filter_map(|(_, shard)| Some(&shard.claim.as_ref()?.content)) {
            lagging.entry(by.session).and_modify(|lag: &mut Lag| lag.token = lag.token.max(*token));
        }
        let patience = self.schedule.patience(self.situation(turn));
        let long_ago = |since| read_began.since(since) >= patience;
        let stalled = self.doubts.find_stalled(turn.now.boot, long_ago, lagging);
        let mut replicas = BTreeSet::new();
        for live in self.live.iter().filter(|live| stalled.contains(&live.id.0)) {
            self.doubts.on_stalled(turn, live.id);
            if replicas.insert(&live.identity) {
                turn.cx.tell(LockNotice::MemberStalled(self.name.clone(), live.identity.clone()));
            }
        }
        !stalled.is_empty()
    }
}
