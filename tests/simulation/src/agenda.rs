//! What is due later.

use std::collections::BTreeMap;

/// Events in the order of their times. Events of the same time stay in the order in which they were added.
#[derive(Debug)]
pub(crate) struct Agenda<E> {
    events: BTreeMap<(u64, u64), E>,
    count: u64,
}

impl<E> Agenda<E> {
    pub(crate) const fn new() -> Self {
        Self { events: BTreeMap::new(), count: 0 }
    }

    pub(crate) fn add(&mut self, at: u64, event: E) {
        self.count += 1;
        self.events.insert((at, self.count), event);
    }

    pub(crate) fn next_at(&self) -> Option<u64> {
        self.events.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes the first event, and returns it with its time.
    pub(crate) fn take_first(&mut self) -> Option<(u64, E)> {
        self.events.pop_first().map(|((at, _), event)| (at, event))
    }
}
