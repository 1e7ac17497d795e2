//! Counts the connections and the streams of HTTP/2, up to the limit. Idle connections give their slots to those that wait.

use std::cell::Cell;
use std::rc::Rc;

use prometheus::IntGauge;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::route::WAIT_TIMEOUT;

/// With the largest heads they take 32 MiB. Idle connections give way faster than so many streams arrive.
const WAITING_STREAMS_MAX: usize = 256;

pub(super) struct Slots {
    pub(super) limit: usize,
    taken: Cell<usize>,
    gauge: IntGauge,
    /// How many of the taken ones have a [`Slot::detour`].
    detours: Cell<usize>,
    /// Notified when a slot may have become free.
    freed: Notify,
    /// How many [`Demand`]s there are.
    waiting: Cell<usize>,
    /// How many of the taken ones are [`Slot::wanted`], and will soon be free.
    leaving: Cell<usize>,
    /// Wakes idle connections, the oldest first.
    wanted: Notify,
    is_closed: Cell<bool>,
}

pub(super) struct Slot {
    slots: Rc<Slots>,
    is_detour: Cell<bool>,
    is_leaving: Cell<bool>,
}

/// Somebody needs a slot, until this is dropped.
pub(super) struct Demand(Rc<Slots>);

impl Slots {
    pub(super) fn new(limit: usize, gauge: IntGauge) -> Rc<Self> {
        let (taken, detours, freed, waiting, leaving, wanted, is_closed) = Default::default();
        Rc::new(Self { limit, taken, gauge, detours, freed, waiting, leaving, wanted, is_closed })
    }

    pub(super) fn take(self: &Rc<Self>) -> Option<Slot> {
        // A few more are enough, because each one that ends frees two.
        let has_room = self.taken.get() < self.limit + self.detours.get().min(self.limit / 16);
        has_room.then(|| {
            self.taken.update(|taken| taken + 1);
            self.gauge.inc();
            Slot { slots: Rc::clone(self), is_detour: Cell::new(false), is_leaving: Cell::new(false) }
        })
    }

    /// `None`: none has become free in time.
    pub(super) async fn wait(self: &Rc<Self>) -> Option<Slot> {
        if let Some(slot) = self.take() {
            return Some(slot);
        }
        let _demand = self.demand();
        let wait = async {
            loop {
                self.freed.notified().await;
                match self.take() {
                    Some(slot) => return slot,
                    None => self.wanted.notify_one(),
                }
            }
        };
        timeout(WAIT_TIMEOUT, wait).await.ok()
    }

    /// The same for a stream. One that waits takes memory, so their number is limited.
    pub(super) async fn wait_in_line(self: &Rc<Self>) -> Option<Slot> {
        if self.waiting.get() < WAITING_STREAMS_MAX { self.wait().await } else { self.take() }
    }

    pub(super) fn demand(self: &Rc<Self>) -> Demand {
        self.waiting.update(|waiting| waiting + 1);
        self.wanted.notify_one();
        Demand(Rc::clone(self))
    }

    /// Whether more are needed than are free or will be.
    pub(super) fn is_crowded(&self) -> bool {
        self.waiting.get() > self.leaving.get() + self.limit.saturating_sub(self.taken.get())
    }

    /// All are wanted from now on.
    pub(super) fn close(&self) {
        self.is_closed.set(true);
        self.wanted.notify_waiters();
    }
}

impl Drop for Demand {
    fn drop(&mut self) {
        self.0.waiting.update(|waiting| waiting - 1);
    }
}

impl Slot {
    /// Completes when its connection must end, so that another can have it. Cancel-safe.
    pub(super) async fn wanted(&self) {
        while !self.slots.is_crowded() && !self.slots.is_closed.get() {
            self.slots.wanted.notified().await;
        }
        self.is_leaving.set(true);
        self.slots.leaving.update(|leaving| leaving + 1);
    }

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
        self.slots.leaving.update(|leaving| leaving - usize::from(self.is_leaving.get()));
        self.slots.freed.notify_one();
    }
}
