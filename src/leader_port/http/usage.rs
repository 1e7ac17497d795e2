//! Whether a connection has requests, and since when it has none.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use crate::clock;
use crate::leader_port::socket::Traffic;
use crate::time::Instant;

pub(super) struct Usage {
    open: Cell<usize>,
    total: Cell<u64>,
    last_end: Cell<Instant>,
    traffic: Rc<Traffic>,
}

/// One request, until all its clones are dropped.
pub(super) struct Use(Rc<Usage>);

impl Usage {
    pub(super) fn new(traffic: Rc<Traffic>) -> Rc<Self> {
        Rc::new(Self { open: Cell::new(0), total: Cell::new(0), last_end: Cell::new(clock::now().boot), traffic })
    }

    pub(super) fn begin(self: &Rc<Self>) -> Use {
        self.open.update(|open| open + 1);
        self.total.update(|total| total + 1);
        Use(Rc::clone(self))
    }

    pub(super) fn total(&self) -> u64 {
        self.total.get()
    }

    /// `None`: it has a request.
    pub(super) fn idle_time(&self) -> Option<Duration> {
        (self.open.get() == 0).then(|| clock::now().boot.since(self.last_end.get()))
    }

    pub(super) fn has_read_since_use(&self) -> bool {
        self.traffic.has_read.get()
    }
}

impl Clone for Use {
    fn clone(&self) -> Self {
        self.0.begin()
    }
}

impl Drop for Use {
    fn drop(&mut self) {
        self.0.open.update(|open| open - 1);
        if self.0.open.get() == 0 {
            self.0.last_end.set(clock::now().boot);
            self.0.traffic.has_read.set(false);
        }
    }
}
