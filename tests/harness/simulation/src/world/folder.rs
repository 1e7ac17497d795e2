//! The folder in which a process saves its lock and term for the next process, as `src/sidecar/state_dir/` does.

use bellwether_election::{Recovery, SavedState};

use super::node::StateFile;
use super::{Store, World};

/// One write in this many does not happen, because the disk is full or slow. Saved state is always removed when it must
/// be: the core relies on it.
const NOT_WRITTEN_ONE_IN: u64 = 10;
/// One folder in this many is gone when the next process looks for it.
const FOLDER_LOST_ONE_IN: u64 = 12;

impl<S: Store> World<S> {
    pub(super) fn saves_state(&mut self, node: usize, mut saved: SavedState) {
        if self.feature_random.once_in(NOT_WRITTEN_ONE_IN) {
            return;
        }
        let it = &mut self.nodes[node];
        // Answers of an earlier process may still be valid.
        if let Some(earlier) = it.kept.as_ref().filter(|earlier| earlier.saved.term == saved.term) {
            saved.validity = saved.validity.max(earlier.saved.validity);
        }
        it.kept = Some(StateFile { saved, began: it.running().began, epoch: it.epoch });
    }

    /// Whether the guardian of an earlier life still holds the folder.
    pub(super) fn folder_is_held(&self, node: usize) -> bool {
        self.nodes[node].features.saves_state && self.nodes[node].has_live_work()
    }

    /// What the process that starts now inherits.
    pub(super) fn inherits(&mut self, node: usize) -> Recovery {
        let it = &mut self.nodes[node];
        let Some(StateFile { saved, began, epoch }) = it.kept.take() else { return Recovery::Nothing };
        let now = it.clock.reading(self.now).boot;
        let is_stale = now.since(saved.sent) >= saved.ttl;
        let is_ignored = epoch != it.epoch || (is_stale && it.timings.promise().is_none());
        if self.feature_random.once_in(FOLDER_LOST_ONE_IN) || is_ignored {
            return Recovery::Nothing;
        }
        // The saved state belongs to this process from now on, and covers its answers before it gives any. If it dies
        // before its first renewal, it has not lived long enough for its term to be resumed.
        let validity = saved.validity.max(it.timings.answer_validity());
        it.kept = Some(StateFile { saved: SavedState { validity, ..saved.clone() }, began: now, epoch });
        if saved.sent.since(began) >= saved.ttl && !is_stale {
            self.note(format!("{node} goes on with what it remembers of {}", saved.term));
            Recovery::Resume(saved)
        } else {
            self.note(format!("{node} gives back what it remembers of {}", saved.term));
            Recovery::Release { not_before: now.after(saved.validity), saved }
        }
    }
}
