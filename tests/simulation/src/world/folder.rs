//! The folder in which a process saves its lock and term for the next process, as `src/sidecar/state_dir/` does.

use bellwether_core::election::{Memory, Recovery};

use super::node::SavedState;
use super::{Store, World};

/// One write in this many does not happen, because the disk is full or slow. Saved state is always removed when it must
/// be: the core relies on it.
const NOT_WRITTEN_ONE_IN: u64 = 10;
/// One folder in this many is gone when the next process looks for it.
const FOLDER_LOST_ONE_IN: u64 = 12;

impl<S: Store> World<S> {
    pub(super) fn remembers(&mut self, node: usize, mut memory: Memory) {
        if self.feature_random.once_in(NOT_WRITTEN_ONE_IN) {
            return;
        }
        let it = &mut self.nodes[node];
        // Answers of an earlier process may still be valid.
        if let Some(earlier) = it.kept.as_ref().filter(|earlier| earlier.memory.term == memory.term) {
            memory.validity = memory.validity.max(earlier.memory.validity);
        }
        it.kept = Some(SavedState { memory, began: it.running().began, epoch: it.epoch });
    }

    /// Whether the guardian of an earlier life still holds the folder.
    pub(super) fn folder_is_held(&self, node: usize) -> bool {
        self.nodes[node].features.remembers && self.nodes[node].has_live_work()
    }

    /// What the process that starts now inherits.
    pub(super) fn inherits(&mut self, node: usize) -> Recovery {
        let it = &mut self.nodes[node];
        let Some(SavedState { memory, began, epoch }) = it.kept.take() else { return Recovery::Nothing };
        let now = it.clock.reading(self.now).boot;
        let is_stale = now.since(memory.sent) >= memory.ttl;
        let is_ignored = epoch != it.epoch || (is_stale && it.timings.promise().is_none());
        if self.feature_random.once_in(FOLDER_LOST_ONE_IN) || is_ignored {
            return Recovery::Nothing;
        }
        // The saved state belongs to this process from now on, and covers its answers before it gives any. If it dies
        // before its first renewal, it has not lived long enough for its term to be resumed.
        let validity = memory.validity.max(it.timings.answer_validity());
        it.kept = Some(SavedState { memory: Memory { validity, ..memory.clone() }, began: now, epoch });
        if memory.sent.since(began) >= memory.ttl && !is_stale {
            self.note(format!("{node} goes on with what it remembers of {}", memory.term));
            Recovery::Resume(memory)
        } else {
            self.note(format!("{node} gives back what it remembers of {}", memory.term));
            Recovery::Release { not_before: now.after(memory.validity), memory }
        }
    }
}
