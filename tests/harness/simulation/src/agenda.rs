//! What is due later.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Events in the order of their times. Events of the same time stay in the order in which they were added.
#[derive(Debug)]
pub(crate) struct Agenda<E> {
    /// The time, the number and the place of each event. Events are large, so only these are sorted.
    order: BinaryHeap<Reverse<(u64, u64, usize)>>,
    places: Vec<Option<E>>,
    free_places: Vec<usize>,
    count: u64,
}

impl<E> Agenda<E> {
    pub(crate) const fn new() -> Self {
        Self { order: BinaryHeap::new(), places: Vec::new(), free_places: Vec::new(), count: 0 }
    }

    pub(crate) fn add(&mut self, at: u64, event: E) {
        let place = self.free_places.pop().unwrap_or_else(|| {
            self.places.push(None);
            self.places.len() - 1
        });
        self.places[place] = Some(event);
        self.count += 1;
        self.order.push(Reverse((at, self.count, place)));
    }

    pub(crate) fn next_at(&self) -> Option<u64> {
        self.order.peek().map(|Reverse((at, ..))| *at)
    }

    /// Removes the first event, and returns it with its time.
    pub(crate) fn take_first(&mut self) -> Option<(u64, E)> {
        let Reverse((at, _, place)) = self.order.pop()?;
        self.free_places.push(place);
        Some((at, self.places[place].take()?))
    }

    /// Removes events from the front while they have no effect.
    pub(crate) fn skip_while(&mut self, is_void: impl Fn(&E) -> bool) {
        while let Some(&Reverse((_, _, place))) = self.order.peek()
            && self.places[place].take_if(|event| is_void(event)).is_some()
        {
            self.order.pop();
            self.free_places.push(place);
        }
    }
}
