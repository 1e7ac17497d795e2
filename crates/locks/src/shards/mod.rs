//! Shards: the members of a group share its shards evenly, and each shard has one owner at most.
//!
//! Each shard and each membership is a named lock. So balance never decides safety, and nothing but the session is
//! written at rest. Two more rules keep a key from having two owners:
//!
//! 1. A shard that must move is left out of its owner's answers. It is released when the answers that list it have expired,
//!    or when the owner says that it has stopped (`member/stopping.rs`).
//! 2. A member claims shards only after it has written its membership, and has then read no live one with another `of`.
//!    Its answers end with its membership at the latest (`group/admission.rs`).
//!
//! There is no coordinator: each process computes the assignment from the list of members (`balance.rs`). Reading all
//! shards costs more than moving a few, so it keeps a table of them (`table.rs`), and reads rarely (`schedule.rs`).
//!
//! A share goes only to a member that can work. A process says that of its own members in notes (`group/notes.rs`), lets none join
//! after crashes (`restarts.rs`), and leaves out the members of others that seem dead (`doubts.rs`).

mod balance;
mod doubts;
mod group;
mod member;
mod pace;
mod places;
mod restarts;
mod schedule;
mod sessions;
mod table;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;

pub use self::balance::{Weights, assign};
use self::group::Group;
use super::calls::{Answer, Failure};
use super::ids::{GroupName, SessionId, Slot, Ticket};
use super::messages::{LockEffect, LockSettings};
use super::names::Turn;
use super::shard_messages::{GROUPS_MAX, GroupCounts, ShardReply, ShardRequest, ShardRequestKind};
use super::unknown_reason::UnknownReason;

/// A request can arrive after its owner has left. If that is forgotten, shards go to nobody for one `valid_for`.
const LEFT_MAX: usize = 256;

/// The groups of one process. A group stays after its last member here, so that the metrics show shards without owners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Groups {
    by_name: BTreeMap<GroupName, Group>,
    /// The owners that have left, oldest first.
    left: VecDeque<(GroupName, Owner)>,
    /// The number of the last version of any list.
    versions: u64,
}

fn reply(turn: &mut Turn<'_>, ticket: Ticket, reply: ShardReply) {
    turn.cx.effects.push_back(LockEffect::ShardReply(ticket, reply));
}

impl Groups {
    pub(super) fn has_members(&self) -> bool {
        self.by_name.values().any(Group::has_members)
    }

    /// Whether members or shards have changed a moment ago, so that more changes are likely.
    pub(super) fn have_changed(&self) -> bool {
        self.by_name.values().any(Group::is_changing)
    }

    pub(super) fn counts(&self, now: Instant, settings: &LockSettings) -> Vec<GroupCounts> {
        self.by_name.values().map(|group| group.counts(now, settings)).collect()
    }

    pub(super) fn on_request(&mut self, turn: &mut Turn<'_>, ticket: Ticket, request: ShardRequest) {
        let key = (request.group, request.owner);
        let has_left = self.left.contains(&key);
        let ShardRequestKind::List(parameters) = request.kind else {
            self.change(&key.0, |group| group.on_leave(turn, &key.1));
            if !has_left {
                self.left.drain(..usize::from(self.left.len() == LEFT_MAX));
                self.left.push_back(key);
            }
            return reply(turn, ticket, ShardReply::Left);
        };
        let (name, owner) = key;
        if has_left {
            return reply(turn, ticket, ShardReply::Left);
        }
        if !self.by_name.get(&name).is_some_and(|group| group.has_member(&owner))
            && let Err(refusal) = self.make_room(turn, &name, parameters.of)
        {
            return reply(turn, ticket, refusal);
        }
        let group =
            self.by_name.entry(name).or_insert_with_key(|name| Group::new(name.clone(), parameters.of, turn.now.boot));
        group.is_due = true;
        group.on_request(turn, &mut self.versions, ticket, owner, parameters);
    }

    /// Checks whether a new member is within the limits.
    fn make_room(&mut self, turn: &Turn<'_>, name: &GroupName, of: u16) -> Result<(), ShardReply> {
        if !turn.cx.is_running() {
            return Err(ShardReply::Unknown(UnknownReason::Stopping));
        }
        let others = self.by_name.iter().filter(|(other, _)| *other != name);
        let shards = usize::from(of) + others.map(|(_, group)| usize::from(group.largest_of())).sum::<usize>();
        let shards_max = turn.cx.settings.store.limits.shards_max;
        if shards > usize::from(shards_max) {
            let why = format!(
                "of: the groups of this sidecar would have {shards} shards, and with this store the maximum is \
                 {shards_max}; use fewer shards"
            );
            return Err(ShardReply::Refused(why.into()));
        }
        if self.by_name.len() >= GROUPS_MAX && !self.by_name.contains_key(name) {
            let why =
                || format!("this sidecar already has members in {GROUPS_MAX} groups, the maximum; use fewer groups");
            let unused = self.by_name.iter().find(|(_, group)| group.can_be_forgotten()).map(|(name, _)| name.clone());
            self.by_name.remove(&unused.ok_or_else(|| ShardReply::Refused(why().into()))?);
        }
        Ok(())
    }

    pub(super) fn on_cancel(&mut self, group: &GroupName, ticket: Ticket) {
        self.change(group, |group| group.on_cancel(ticket));
    }

    pub(super) fn on_result(&mut self, turn: &mut Turn<'_>, group: &GroupName, result: Result<Answer, Failure>) {
        self.change(group, |group| group.on_result(turn, result));
    }

    pub(super) fn on_released(&mut self, turn: &mut Turn<'_>, slot: &Slot) {
        if let Some(group) = slot.name.group() {
            self.change(&group, |group| group.on_released(turn, slot));
        }
    }

    pub(super) fn on_joined(&mut self, turn: &Turn<'_>, group: &GroupName) {
        self.change(group, |group| group.on_member_reported(turn.now.boot));
    }

    pub(super) fn on_health(&mut self, turn: &mut Turn<'_>) {
        self.change_all(|group| group.on_health(turn));
    }

    pub(super) fn on_watch_began(&mut self, now: Instant) {
        self.change_all(|group| group.on_watch_began(now));
    }

    pub(super) fn on_session_opened(&mut self, now: Instant) {
        self.change_all(|group| group.on_session_opened(now));
    }

    /// The claims of this process move to a new session.
    pub(super) fn on_session_replaced(&mut self, now: Instant) {
        self.change_all(|group| group.on_session_replaced(now));
    }

    pub(super) fn on_peer_ended(&mut self, turn: &mut Turn<'_>, id: SessionId) {
        self.change_all(|group| group.on_sessions_ended(turn, [id]));
    }

    /// No session can be opened.
    pub(super) fn on_refused(&mut self, turn: &mut Turn<'_>, why: &Arc<str>) {
        self.change_all(|group| group.on_refused(turn, why));
    }

    pub(super) fn on_stop(&mut self, turn: &mut Turn<'_>) {
        self.change_all(|group| group.on_stop(turn));
    }

    pub(super) fn wake(&mut self, group: &GroupName) {
        self.change(group, |_| {});
    }

    pub(super) fn wake_all(&mut self) {
        self.change_all(|_| {});
    }

    /// Tells the groups what has happened to their names, gives the replies that are due, and plans the next steps.
    pub(super) fn settle(&mut self, turn: &mut Turn<'_>) {
        loop {
            while let Some((slot, refusal)) = turn.cx.group_changes.pop_front() {
                let group = slot.name.group().expect("locks have no change for groups");
                self.change(&group, |group| group.on_change(turn, &slot, refusal));
            }
            let Some(group) = self.by_name.values_mut().find(|group| group.is_due) else { return };
            group.is_due = false;
            group.settle(turn, &mut self.versions);
        }
    }

    fn change(&mut self, name: &GroupName, change: impl FnOnce(&mut Group)) {
        if let Some(group) = self.by_name.get_mut(name) {
            group.is_due = true;
            change(group);
        }
    }

    fn change_all(&mut self, mut change: impl FnMut(&mut Group)) {
        for group in self.by_name.values_mut() {
            group.is_due = true;
            change(group);
        }
    }
}
