//! The shards that must move away from a member, until their work has stopped.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::{Member, release};
use crate::messages::LockNotice;
use crate::names::Turn;
use crate::shard_messages::StoppingShard;

/// Terms that began to stop together. No further answer has them under `shards`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Stopping {
    pub terms: Vec<(u16, Revision)>,
    /// When they are released. The last answer that lists them has ended by then.
    pub until: Instant,
    /// When `stop_within` is over.
    deadline: Option<Instant>,
    /// The number of the first version without them.
    pub left_out_in: Option<u64>,
}

impl Stopping {
    pub const fn new(terms: Vec<(u16, Revision)>, until: Instant, deadline: Option<Instant>) -> Self {
        Self { terms, until, deadline, left_out_in: None }
    }

    /// Until when an owner keeps them that has just asked. `waits_anyway`: without `stop_within` too.
    fn kept_until(&self, turn: &Turn<'_>, valid_for: Duration, waits_anyway: bool) -> Instant {
        let asked = turn.now.boot.after(valid_for.min(turn.cx.time_left(turn.now.boot)));
        let limit = self.deadline.or(waits_anyway.then_some(asked)).filter(|_| self.until > turn.now.boot);
        limit.map_or(self.until, |limit| limit.min(asked).max(self.until))
    }
}

impl Member {
    /// The owner has stopped the work that this version has left out, except that of the `busy` shards.
    pub fn on_stopped(&mut self, now: Instant, version: u64, busy: &BTreeSet<u16>) {
        let mut stopped = Vec::new();
        for stopping in &mut self.stopping {
            if stopping.left_out_in.is_some_and(|first| first <= version) || Sabotage::NoStoppedVersion.is_on() {
                let has_stopped = |term: &mut (u16, _)| !busy.contains(&term.0) || Sabotage::NoBusy.is_on();
                stopped.extend(stopping.terms.extract_if(.., has_stopped));
            }
        }
        self.stopping.push(Stopping::new(stopped, now, None));
        self.stopping.retain(|stopping| !stopping.terms.is_empty());
    }

    /// `stop_within` counts from now for the shards that stop already. A sidecar can get SIGTERM just before its owner does.
    pub fn restart_deadlines(&mut self, now: Instant) {
        let deadline = self.stop_within.map(|time| now.after(time));
        for stopping in self.stopping.iter_mut().filter(|stopping| now < stopping.until) {
            stopping.deadline = stopping.deadline.max(deadline);
        }
    }

    /// The owner lives, so the shards whose work has not stopped stay its own for another `valid_for`.
    pub fn keep_stopping(&mut self, turn: &Turn<'_>, valid_for: Duration) {
        let waits_anyway = self.answers.reports_stops && !turn.cx.is_running();
        for stopping in self.stopping.iter_mut().filter(|_| !Sabotage::NoStopWithin.is_on()) {
            stopping.until = stopping.kept_until(turn, valid_for, waits_anyway);
        }
    }

    /// The field `stopping` of an answer that is valid for this long.
    pub fn list_stopping(&self, turn: &Turn<'_>, valid_for: Duration) -> Vec<StoppingShard> {
        let (shards, most) = (self.group.shards(), valid_for.min(self.right_of_membership(turn)));
        let mut listed = Vec::new();
        for stopping in self.stopping.iter().filter(|stopping| stopping.deadline.is_some()) {
            let kept = stopping.kept_until(turn, valid_for, false).since(turn.now.boot);
            let most = most.min(kept).min(turn.cx.time_left(turn.now.boot));
            listed.extend(stopping.terms.iter().map(|&(index, token)| StoppingShard {
                index,
                token,
                valid_for: most.min(turn.right(&shards.slot(index), token)),
            }));
        }
        listed.retain(|shard| shard.valid_for.as_millis() > 0);
        listed.sort_unstable_by_key(|shard| shard.index);
        listed
    }

    /// Whether no answer that lists a shard is valid any more.
    pub fn has_stopped(&self, now: Instant) -> bool {
        self.shards.is_empty() && self.stopping.iter().all(|stopping| stopping.until <= now)
    }

    /// Releases the shards whose work has stopped, or whose time is over. Returns them.
    pub fn release_stopped(&mut self, turn: &mut Turn<'_>) -> Vec<u16> {
        let now = turn.now.boot;
        let over: Vec<_> = self.stopping.extract_if(.., |stopping| stopping.until <= now).collect();
        for overdue in over.iter().filter(|stopping| stopping.deadline.is_some_and(|at| at <= now)) {
            turn.cx.tell(LockNotice::StopOverdue(self.group.clone(), overdue.terms.len()));
        }
        release(turn, &self.group.shards(), over.into_iter().flat_map(|stopping| stopping.terms))
    }
}
