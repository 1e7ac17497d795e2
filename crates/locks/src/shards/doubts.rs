//! The members of other processes that get no share for a while, although their sessions live.
//!
//! Each process judges by itself. A doubt only lets it take more, so a wrong one costs balance, and no shard its owner.
//! Processes that disagree cannot leave a shard without an owner, because a member that leaves its shards free is doubted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::places::{Live, MemberId};
use crate::ids::SessionId;
use crate::member_records::MemberState;
use crate::names::Turn;

/// A membership and its note are released side by side, so one outlasts the other by less than this.
const NOTE_ENDS_EARLY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Doubts {
    /// When each doubt about a member ends.
    members: BTreeMap<(MemberId, Doubt), Instant>,
    /// The sessions that had free shards in their share at the last read, and whether that had lasted too long.
    lags: BTreeMap<SessionId, (Lag, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Doubt {
    /// Its replica has a newer process.
    Replaced,
    /// It has claimed nothing while shards of its share were free.
    Stalled,
    /// It did not want shards a moment ago.
    NoteEnded,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Lag {
    /// Since when a shard of the session's share is free, and the session has claimed none.
    pub(super) since: Instant,
    /// The highest fencing token among the session's shards. A higher one shows that the session has claimed since.
    pub(super) token: Revision,
}

/// The session of a dead process has ended by then. A member that is still there is alive.
fn after_a_lease(turn: &Turn<'_>) -> Instant {
    let timings = turn.cx.settings.timings;
    turn.now.boot.after(timings.lease_ttl() + timings.keepalive_interval())
}

impl Doubts {
    /// Whether there is another doubt than a stall.
    pub(super) fn has_other(&self, member: MemberId) -> bool {
        self.is_replaced(member) || self.members.contains_key(&(member, Doubt::NoteEnded))
    }

    pub(super) fn has_stalled(&self, member: MemberId) -> bool {
        self.members.contains_key(&(member, Doubt::Stalled))
    }

    pub(super) fn is_replaced(&self, member: MemberId) -> bool {
        self.members.contains_key(&(member, Doubt::Replaced))
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.members.retain(|_, until| now < *until);
    }

    pub(super) fn next_end(&self) -> Option<Instant> {
        self.members.values().min().copied()
    }

    /// Both lists have the oldest record first.
    pub(super) fn on_change(&mut self, turn: &Turn<'_>, before: &[Live], after: &[Live]) {
        let known: BTreeSet<_> = before.iter().filter_map(|live| live.process).collect();
        let states: BTreeMap<_, _> = before.iter().filter_map(|live| Some((live.id, live.state?))).collect();
        let ids: BTreeSet<_> = after.iter().map(|live| live.id).collect();
        self.members.retain(|(member, _), _| ids.contains(member));
        let mut new_processes = BTreeMap::new();
        for live in after.iter().rev() {
            if live.process.is_some_and(|process| !known.contains(&process)) {
                new_processes.entry(&live.identity).or_insert(live.process);
            }
            if turn.cx.is_own(live.id.0) {
                continue;
            }
            if new_processes.get(&live.identity).is_some_and(|process| *process != live.process) {
                self.members.entry((live.id, Doubt::Replaced)).or_insert_with(|| after_a_lease(turn));
            }
            let works = |state: Option<MemberState>| state.is_none_or(|state| state == MemberState::Working);
            if works(live.state) && !works(states.get(&live.id).copied()) {
                self.members.insert((live.id, Doubt::NoteEnded), turn.now.boot.after(NOTE_ENDS_EARLY));
            }
        }
    }

    /// A read of all shards has shown free ones in the shares of the `lagging` sessions.
    /// Returns the sessions that have claimed none since `long_ago`, by two reads in a row.
    pub(super) fn find_stalled(
        &mut self,
        now: Instant,
        long_ago: impl Fn(Instant) -> bool,
        lagging: BTreeMap<SessionId, Lag>,
    ) -> BTreeSet<SessionId> {
        let (mut before, mut stalled) = (std::mem::take(&mut self.lags), BTreeSet::new());
        for (id, Lag { since, token }) in lagging.into_iter().filter(|_| !Sabotage::NoStallCheck.is_on()) {
            let known = before.remove(&id).filter(|(known, _)| token <= known.token);
            let since = known.map_or(now, |(known, _)| known.since.max(since));
            // A shard can be claimed and released between two reads, and the report of that can come after the second.
            if long_ago(since) && known.is_some_and(|(_, was_late)| was_late) {
                stalled.insert(id);
            } else {
                self.lags.insert(id, (Lag { since, token }, long_ago(since)));
            }
        }
        stalled
    }

    /// The others need time to learn their new shares.
    pub(super) fn on_new_plan(&mut self) {
        self.lags.clear();
    }

    /// Since when a session has not claimed its free shards.
    pub(super) fn oldest_lag(&self) -> Option<Instant> {
        self.lags.values().map(|(lag, _)| lag.since).min()
    }

    pub(super) fn on_stalled(&mut self, turn: &Turn<'_>, member: MemberId) {
        self.members.insert((member, Doubt::Stalled), after_a_lease(turn));
    }
}
