//! Counts the connections and the streams of HTTP/2, up to the limit.

use std::cell::Cell;
use std::rc::Rc;

use prometheus::IntGauge;
use tokio::sync::Notify;

pub(super) struct Places {
    pub(super) limit: usize,
    taken: Cell<usize>,
    gauge: IntGauge,
    /// How many of the taken ones have a [`Place::detour`].
    detours: Cell<usize>,
    /// Notified when a place may have become free.
    pub(super) freed: Notify,
}

pub(super) struct Place {
    places: Rc<Places>,
    is_detour: Cell<bool>,
}

impl Places {
    pub(super) fn new(limit: usize, gauge: IntGauge) -> Rc<Self> {
        Rc::new(Self { limit, taken: Cell::new(0), gauge, detours: Cell::new(0), freed: Notify::new() })
    }

    pub(super) fn take(self: &Rc<Self>) -> Option<Place> {
        // A few more are enough, because each one that ends frees two.
        let has_room = self.taken.get() < self.limit + self.detours.get().min(self.limit / 16);
        has_room.then(|| {
            self.taken.update(|taken| taken + 1);
            self.gauge.inc();
            Place { places: Rc::clone(self), is_detour: Cell::new(false) }
        })
    }
}

impl Place {
    /// Its connection runs through a former leader, which may pass it back to this sidecar. If such connections took all
    /// places, they would wait for themselves.
    pub(super) fn detour(&self) {
        if !self.is_detour.replace(true) {
            self.places.detours.update(|detours| detours + 1);
            self.places.freed.notify_one();
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.taken.update(|taken| taken - 1);
        self.places.gauge.dec();
        self.places.detours.update(|detours| detours - usize::from(self.is_detour.get()));
        self.places.freed.notify_one();
    }
}
