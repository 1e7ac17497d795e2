//! The API servers in front of the store. Each has a cache that lags behind the store, and its watches report what the
//! cache knows.

use std::time::Duration;

use bellwether_types::ids::{Revision, WatchId};
use models::StoredChange;

use crate::clock::nanos;
use crate::random::SeededRandom;

/// A watch that is open.
#[derive(Clone, Debug)]
pub(super) struct ServerWatch {
    pub(super) machine: usize,
    pub(super) life: u64,
    pub(super) id: WatchId,
    /// Only later changes are reported.
    from: Revision,
    /// Changes arrive in order. This is when the last of them does.
    pub(super) last_arrival: u64,
}

/// One API server.
#[derive(Debug, Default)]
pub(super) struct SimulatedApiServer {
    /// Until this time the server does nothing. Then it handles everything that has arrived in the meantime.
    pub(super) frozen_until: u64,
    /// Until this time the server does not run.
    pub(super) down_until: u64,
    /// By how many nanoseconds its cache lags from now on.
    pub(super) lag: u64,
    /// When its cache knows the last change.
    pub(super) caught_up_at: u64,
    pub(super) watches: Vec<ServerWatch>,
}

/// A change on its way to a watch.
#[derive(Clone, Debug)]
pub(crate) struct LeaseChange {
    pub(super) at: u64,
    pub(super) machine: usize,
    pub(super) life: u64,
    pub(super) watch: WatchId,
    pub(super) change: StoredChange,
}

impl SimulatedApiServer {
    /// Opens a watch, and reports the changes that it has missed.
    pub(super) fn watch(
        &mut self,
        now: u64,
        watch: ServerWatch,
        missed: Vec<StoredChange>,
        random: &mut SeededRandom,
    ) -> Vec<LeaseChange> {
        self.watches.push(watch);
        let watch = self.watches.last_mut().expect("the watch was just added");
        // The cache reports only what it knows already.
        let known_at = self.caught_up_at.max(now);
        missed.into_iter().map(|change| watch.tell(known_at, change, random)).collect()
    }

    /// Reports a change to all watches, once the cache knows it.
    pub(super) fn changed(&mut self, now: u64, change: &StoredChange, random: &mut SeededRandom) -> Vec<LeaseChange> {
        self.caught_up_at = self.caught_up_at.max(now + self.lag).max(self.frozen_until);
        let known_at = self.caught_up_at;
        let interested = self.watches.iter_mut().filter(|watch| change.version > watch.from);
        interested.map(|watch| watch.tell(known_at, change.clone(), random)).collect()
    }
}

impl ServerWatch {
    pub(super) fn new(machine: usize, life: u64, id: WatchId, from: Revision) -> Self {
        Self { machine, life, id, from, last_arrival: 0 }
    }

    fn tell(&mut self, known_at: u64, change: StoredChange, random: &mut SeededRandom) -> LeaseChange {
        let way = random.nanos(Duration::from_micros(200), Duration::from_millis(5));
        self.last_arrival = (known_at + way).max(self.last_arrival + nanos(Duration::from_nanos(1)));
        LeaseChange { at: self.last_arrival, machine: self.machine, life: self.life, watch: self.id, change }
    }
}
