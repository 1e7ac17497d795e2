//! What leadership and the lock share: one queue of effects, one counter of ids and one source of random numbers.

use std::collections::VecDeque;

use bellwether_types::ids::{DialId, OpId, StreamId, WatchId};
use bellwether_types::random::Random;

use super::effect::Effect;
use super::notice::Notice;
use super::settings::SavedState;

/// Holds the effects, in order, until the driver takes them.
#[derive(Clone, Debug)]
pub(super) struct Outbox {
    effects: VecDeque<Effect>,
    next_id: u64,
    pub(super) random: Random,
    /// The state that is currently saved for the next process, whether by this process or by the previous one.
    saved: Option<SavedState>,
}

impl Outbox {
    /// `saved` is the state that the previous process of this candidate saved.
    pub(super) const fn new(random: Random, saved: Option<SavedState>) -> Self {
        Self { effects: VecDeque::new(), next_id: 0, random, saved }
    }

    pub(super) fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    pub(super) fn pop(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    pub(super) fn report(&mut self, notice: Notice) {
        self.push(Effect::Tell(notice));
    }

    /// Saves this state for the next process, in place of the state saved before. `None` deletes the saved state.
    pub(super) fn save_state(&mut self, saved: Option<SavedState>) {
        if saved == self.saved {
            return;
        }
        let was_for_resume = self.saved.as_ref().is_some_and(|before| !before.is_for_release);
        if saved.as_ref().is_none_or(|saved| saved.is_for_release && was_for_resume) {
            // Delete the saved state before any request of this turn is sent. Otherwise this process could send a
            // release and die, the next process could resume the term, and the late release would remove its lock.
            // The queue can hold the effects of two turns, so an older `SaveState` may still be in it.
            self.effects.retain(|effect| !matches!(effect, Effect::SaveState(_)));
            self.effects.push_front(Effect::DeleteState);
        }
        self.effects.extend(saved.clone().map(Effect::SaveState));
        self.saved = saved;
    }

    pub(super) const fn saved_state(&self) -> Option<&SavedState> {
        self.saved.as_ref()
    }

    const fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    pub(super) const fn next_op(&mut self) -> OpId {
        OpId(self.next_id())
    }

    pub(super) const fn next_stream(&mut self) -> StreamId {
        StreamId(self.next_id())
    }

    pub(super) const fn next_watch(&mut self) -> WatchId {
        WatchId(self.next_id())
    }

    pub(super) const fn next_dial(&mut self) -> DialId {
        DialId(self.next_id())
    }

    #[cfg(test)]
    pub(super) fn effects(&self) -> impl DoubleEndedIterator<Item = &Effect> {
        self.effects.iter()
    }
}
