//! One owner in one group: the shards that it has, gets and gives up.

mod answers;
mod membership;
mod stopping;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use self::answers::{Answers, ListChange};
pub use self::membership::Admission;
use self::stopping::Stopping;
use super::balance::Weights;
use super::places::Places;
use crate::calls::Purpose;
use crate::ids::{GroupName, LockName, SessionId};
use crate::messages::LockNotice;
use crate::name::{Name, Progress};
use crate::names::Turn;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    pub group: GroupName,
    pub of: u16,
    pub admission: Admission,
    /// How many shards it should have.
    pub quota: usize,
    /// The shards of its next answer.
    pub shards: BTreeMap<u16, Shard>,
    pub claiming: BTreeSet<u16>,
    /// It claims these when their owners have released them.
    pub awaited: BTreeSet<u16>,
    /// The shards that it must release when their work has stopped, oldest first.
    pub stopping: Vec<Stopping>,
    /// How long the work may take to stop, according to the owner's last request.
    pub stop_within: Option<Duration>,
    /// The shards whose work fails, according to the owner's last request.
    failing: BTreeSet<u16>,
    /// Its owner has sent `leaving`, or the process stops.
    pub leaves_since: Option<Instant>,
    pub yielding: Yielding,
    pub answers: Answers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Shard {
    pub token: Revision,
    /// An answer has listed it.
    pub is_known: bool,
}

/// Whether a member leaves its shards to healthy ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Yielding {
    No,
    From(Instant),
    Now,
}

impl Member {
    pub fn new(group: GroupName, of: u16, admission: Admission, now: Instant) -> Self {
        Self {
            group,
            of,
            admission,
            quota: 0,
            shards: BTreeMap::new(),
            claiming: BTreeSet::new(),
            awaited: BTreeSet::new(),
            stopping: Vec::new(),
            stop_within: None,
            failing: BTreeSet::new(),
            leaves_since: None,
            yielding: Yielding::No,
            answers: Answers::new(now),
        }
    }

    /// Its place among the members that get a share. `session` is that of this process.
    pub fn place(&self, session: Option<SessionId>, places: &Places) -> Option<usize> {
        let Admission::Admitted(membership) = self.admission else { return None };
        places.get((session?, membership.index))
    }

    /// Whether its owner may be working on a shard.
    pub fn has_shards(&self) -> bool {
        !self.shards.is_empty() || !self.stopping.is_empty()
    }

    /// Whether its quota allows another claim.
    pub fn has_room(&self) -> bool {
        self.shards.len() + self.claiming.len() < self.quota
    }

    /// When the member may join, or must leave its shards to healthy members.
    pub const fn end_of_delay(&self) -> Option<Instant> {
        if let (Admission::Delayed(at), _) | (_, Yielding::From(at)) = (self.admission, self.yielding) {
            Some(at)
        } else {
            None
        }
    }

    /// Whether it gives up all its shards, and then its membership.
    pub fn withdraws(&self) -> bool {
        self.leaves_since.is_some() || self.yielding == Yielding::Now
    }

    /// All terms that it has not released.
    pub fn terms(&self) -> impl Iterator<Item = (u16, Revision)> {
        let stopping = self.stopping.iter().flat_map(|stopping| stopping.terms.iter().copied());
        self.shards.iter().map(|(index, shard)| (*index, shard.token)).chain(stopping)
    }

    /// Claims a shard that it awaits, unless a member of this process still has it.
    pub fn on_free(&mut self, turn: &mut Turn<'_>, index: u16) {
        if let Admission::Admitted(membership) = self.admission
            && self.awaited.contains(&index)
            && let slot = self.group.shards().slot(index)
            && self.has_room()
            && turn.progress(&slot) == Progress::Nothing
        {
            self.awaited.remove(&index);
            self.claiming.insert(index);
            turn.claim(&slot, Purpose::Shard { member: membership.index });
        }
    }

    /// The member should have exactly these shards. It stops claiming others, and waits for those that it lacks.
    pub fn await_shards(&mut self, turn: &mut Turn<'_>, planned: impl Iterator<Item = u16>) {
        let missing: BTreeSet<_> = planned.filter(|index| !self.shards.contains_key(index)).collect();
        self.stop_claiming(turn, |index| missing.contains(&index));
        self.awaited = &missing - &self.claiming;
    }

    /// Returns whether it has lost the shard, or has failed to get it.
    pub fn on_shard_change(&mut self, turn: &mut Turn<'_>, index: u16) -> bool {
        let slot = self.group.shards().slot(index);
        let progress = turn.progress(&slot);
        if self.shards.get(&index).is_some_and(|shard| progress != Progress::Held(shard.token)) {
            self.shards.remove(&index);
            self.answers.change = ListChange::Loss;
            return true;
        }
        if progress == Progress::Claiming || !self.claiming.remove(&index) {
            return false;
        }
        match progress {
            Progress::Held(token) if self.shards.len() < self.quota => {
                self.shards.insert(index, Shard { token, is_known: false });
                self.answers.on_gain(turn.now.boot);
                return false;
            }
            // A member has joined since the claim was planned.
            Progress::Held(token) => turn.update(&slot, |name, _| name.end_term(token)),
            Progress::Nothing | Progress::Claiming => {}
        }
        true
    }

    /// Ends the claims of the shards that it should not get any more.
    fn stop_claiming(&mut self, turn: &mut Turn<'_>, is_still_wanted: impl Fn(u16) -> bool) {
        self.awaited.clear();
        let shards = self.group.shards();
        for index in self.claiming.extract_if(.., |index| !is_still_wanted(*index)) {
            turn.update(&shards.slot(index), |name, _| give_up(name));
        }
    }

    /// Leaves the shards above the quota out of its answers. It keeps those with the highest weights, as the plans of all
    /// processes assume.
    pub fn set_quota(&mut self, turn: &mut Turn<'_>, quota: usize, weights: Weights) {
        self.quota = quota;
        if self.shards.len() >= quota {
            self.stop_claiming(turn, |_| false);
        }
        if self.shards.len() <= quota {
            return;
        }
        let mut indexes: Vec<_> = self.shards.keys().copied().collect();
        indexes.sort_unstable_by_key(|index| weights.order(*index));
        let surplus: BTreeMap<_, _> = indexes[quota..].iter().filter_map(|it| self.shards.remove_entry(it)).collect();
        let (known, unknown): (Vec<_>, _) = surplus.into_iter().partition(|(_, it)| it.is_known);
        let terms = |shards: Vec<(u16, Shard)>| shards.into_iter().map(|(index, it)| (index, it.token)).collect();
        let now = turn.now.boot;
        if !known.is_empty() {
            let until = if Sabotage::NoShardWait.is_on() { now } else { self.answers.promised_until };
            self.stopping.push(Stopping::new(terms(known), until, self.stop_within.map(|time| now.after(time))));
            self.answers.change = ListChange::Loss;
        }
        if !unknown.is_empty() {
            self.stopping.push(Stopping::new(terms(unknown), now, None));
        }
    }

    pub fn stop_all(&mut self, turn: &mut Turn<'_>) {
        self.set_quota(turn, 0, Weights::default());
    }

    /// It never gets a shard again.
    pub fn begin_to_leave(&mut self, turn: &mut Turn<'_>) {
        self.leaves_since.get_or_insert(turn.now.boot);
        self.stop_all(turn);
    }

    /// Those of its shards that its owner has reported. Sorted.
    pub fn failing(&self) -> impl Iterator<Item = u16> {
        let is_stopping = |index| self.stopping.iter().flat_map(|it| &it.terms).any(|(its, _)| *its == index);
        self.failing.iter().copied().filter(move |index| self.shards.contains_key(index) || is_stopping(*index))
    }

    pub fn on_failing(&mut self, turn: &mut Turn<'_>, reported: BTreeSet<u16>) {
        let before = std::mem::replace(&mut self.failing, reported);
        if self.failing().any(|index| !before.contains(&index)) {
            turn.cx.tell(LockNotice::ShardsFailing(self.group.clone(), self.failing().collect()));
        }
    }

    /// Releases everything, and returns the shards. The membership goes first, so the others plan while the rest follows.
    pub fn end(mut self, turn: &mut Turn<'_>) -> Vec<u16> {
        self.release_membership(turn);
        self.stop_claiming(turn, |_| false);
        release(turn, &self.group.shards(), self.terms())
    }
}

/// Ends a claim of which no owner has learned. It may just have succeeded.
pub fn give_up(name: &mut Name) {
    name.stop_claiming();
    if let Progress::Held(token) = name.progress() {
        name.end_term(token);
    }
}

pub fn release(turn: &mut Turn<'_>, shards: &LockName, terms: impl Iterator<Item = (u16, Revision)>) -> Vec<u16> {
    let release = |(index, token)| {
        turn.update(&shards.slot(index), |name, _| name.end_term(token));
        index
    };
    terms.map(release).collect()
}
