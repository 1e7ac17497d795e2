//! The work of one owner: which shards it works on, and which of them it has to stop.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::Moment;
use crate::rig::ledger::{Hold, Ledger};

/// The ledger counts the slow shards of owners with `stop_within` by these words: whether they were still the owner's
/// when their work ended.
pub(super) const STOPPED_IN_TIME: &str = "shards: slow work that ended within its right";
pub(super) const STOPPED_LATE: &str = "shards: slow work that outlasted its right";

/// A 200.
pub(super) struct List {
    pub version: String,
    pub shards: Vec<Hold>,
    pub stopping: Vec<Hold>,
}

/// An answer whose version the owner has not yet named in `stopped`.
struct Change {
    version: String,
    since: Moment,
    left_out: Vec<Hold>,
}

#[derive(Default)]
pub(super) struct Work {
    /// The shards of the last list.
    pub listed: Vec<Hold>,
    /// Oldest first.
    changes: VecDeque<Change>,
    /// The shards that `stopped` does not cover, and when each was left out.
    busy: Vec<(Moment, Hold)>,
    /// The last term of each shard that a list has left out.
    ended: BTreeMap<u64, (u64, u64)>,
    pub seen: Option<String>,
    pub stopped: Option<String>,
    /// Whether its slow shards are counted.
    has_stop_within: bool,
}

impl Work {
    pub fn new(has_stop_within: bool) -> Self {
        Self { has_stop_within, ..Self::default() }
    }

    pub fn on_list(&mut self, List { version, shards, stopping }: List, ledger: &mut Ledger) {
        let is_listed =
            |old: &Hold| shards.binary_search_by_key(&(old.slot.1, old.term), |new| (new.slot.1, new.term)).is_ok();
        let left_out: Vec<_> = self.listed.drain(..).filter(|old| !is_listed(old)).collect();
        self.ended.extend(left_out.iter().map(|hold| (hold.slot.1, hold.term)));
        for hold in &shards {
            if self.ended.get(&hold.slot.1) == Some(&hold.term) {
                ledger.violations.push(format!("a term that was left out has returned: {hold:?}"));
            }
            ledger.enter(hold.clone());
        }
        if self.seen.as_ref() != Some(&version) {
            self.changes.push_back(Change { version: version.clone(), since: Moment::now(), left_out });
        } else if !left_out.is_empty() {
            ledger.violations.push(format!("the same version {version} now leaves out {left_out:?}"));
        }
        (self.listed, self.seen) = (shards, Some(version));
        for hold in stopping {
            // Work that has stopped does not begin again.
            if let Some(running) = self.stopping().find(|it| (it.slot.1, it.term) == (hold.slot.1, hold.term)) {
                running.until = running.until.max(hold.until);
                ledger.enter(hold);
            }
        }
    }

    fn stopping(&mut self) -> impl Iterator<Item = &mut Hold> {
        self.changes.iter_mut().flat_map(|it| &mut it.left_out).chain(self.busy.iter_mut().map(|it| &mut it.1))
    }

    /// Ends the work that has had its time to stop: `usual`, and for an odd index at least `odd`. Returns how long the
    /// next work still needs.
    pub fn stop(&mut self, usual: Duration, odd: Duration, ledger: &mut Ledger) -> Duration {
        while let Some(change) = self.changes.pop_front_if(|it| it.since.after(usual).passed()) {
            for hold in change.left_out {
                if hold.slot.1 % 2 == 1 && odd > usual && !hold.until.passed() {
                    self.busy.push((change.since, hold));
                } else {
                    ledger.give_up(&hold);
                }
            }
            self.stopped = Some(change.version);
        }
        for (_, hold) in self.busy.extract_if(.., |(since, _)| since.after(odd).passed()) {
            if self.has_stop_within {
                ledger.count(if hold.until.passed() { STOPPED_LATE } else { STOPPED_IN_TIME }.to_owned());
            }
            ledger.give_up(&hold);
        }
        let next = [self.changes.front().map(|it| it.since.after(usual)), self.busy.first().map(|it| it.0.after(odd))];
        next.into_iter().flatten().min().map_or(Duration::MAX, Moment::remaining)
    }

    /// The value of `busy`.
    pub fn busy(&self) -> String {
        let indexes: BTreeSet<_> = self.busy.iter().map(|(_, hold)| hold.slot.1).collect();
        indexes.iter().map(u64::to_string).collect::<Vec<_>>().join(",")
    }

    pub fn is_over(&mut self) -> bool {
        self.listed.is_empty() && self.stopping().next().is_none()
    }

    pub fn give_up_all(&mut self, ledger: &mut Ledger) {
        self.listed.iter().for_each(|hold| ledger.give_up(hold));
        self.stopping().for_each(|hold| ledger.give_up(hold));
    }
}
