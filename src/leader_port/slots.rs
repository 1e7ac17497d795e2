//! Counts the connections and the streams of HTTP/2, up to the limit.

use std::cell::Cell;
use std::rc::Rc;

use prometheus::IntGauge;
use tokio::sync::Notify;

pub(super) struct Slots {
    pub(super) limit: usize,
    taken: Cell<usize>,
    gauge: IntGauge,
    /// How many of the taken ones have a [`Slot::detour`].
    detours: Cell<usize>,
    /// Notified when a slot may have become free.
    pub(super) freed: Notify,
}

pub(super) struct Slot {
    slots: Rc<Slots>,
    is_detour: Cell<bool>,
}

impl Slots {
    pub(super) fn new(limit: usize, gauge: IntGauge) -> Rc<Self> {
        Rc::new(Self { limit, taken: Cell::new(0), gauge, detours: Cell::new(0), freed: Notify::new() })
    }

    pub(super) fn take(self: &Rc<Self>) -> Option<Slot> {
        // A few more are enough, because each one that ends frees two.
        let has_room = self.taken.get() < self.limit + self.detours.get().min(self.limit / 16);
        has_room.then(|| {
            self.taken.update(|taken| taken + 1);
            self.gauge.inc();
            Slot { slots: Rc::clone(self), is_detour: Cell::new(false) }
        })
    }
}

impl Slot {
    /// Its connection runs through a former leader, which may pass it back to this sidecar. If such connections took all
    /// slots, they would wait for themselves.
    pub(super) fn detour(&self) {
        if !self.is_detour.replace(true) {
            self.slots.detours.update(|detours| detours + 1);
            self.slots.freed.notify_one();
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.taken.update(|taken| taken - 1);
        self.slots.gauge.dec();
        self.slots.detours.update(|detours| detours - usize::from(self.is_detour.get()));
        self.slots.freed.notify_one();
    }
}
