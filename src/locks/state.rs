//! The core's state, which the clients and the driver change in turns.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bellwether_locks::{Call, LockEffect, LockEvent, LockNotice, LockSettings, Locks, Reply, ShardReply, Ticket};
use bellwether_process::clock;
use bellwether_store::Claims;
use bellwether_types::time::Instant;
use tokio::sync::{Notify, Semaphore, oneshot};

/// How many lists for people are read at a time. They must leave the store's connections to the claims.
const LISTS_MAX: usize = 1;

#[derive(Debug)]
pub(super) struct SharedLocks {
    pub(super) claims: Arc<dyn Claims>,
    pub(super) attempt_timeout: Duration,
    /// Tells the driver that it has orders, or an earlier deadline.
    pub(super) wake_driver: Notify,
    pub(super) lists: Semaphore,
    state: Mutex<State>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) locks: Locks,
    /// How many tickets were given out.
    pub(super) tickets: u64,
    /// The requests that have no reply yet.
    pub(super) open: BTreeMap<Ticket, oneshot::Sender<Reply>>,
    /// The same about shards.
    pub(super) open_for_shards: BTreeMap<Ticket, oneshot::Sender<ShardReply>>,
    /// The core limits these, because it has at most one open call for each subject.
    pub(super) orders: Vec<Order>,
    /// When the driver's timer fires.
    pub(super) timer: Option<Instant>,
    /// The driver has ended, so nobody would carry out an order.
    pub(super) has_ended: bool,
}

/// An effect that only the driver can carry out.
#[derive(Debug)]
pub(super) enum Order {
    Call(Call),
    Watch,
    Unwatch,
    Tell(LockNotice),
    Exit,
}

impl SharedLocks {
    pub(super) fn new(claims: Arc<dyn Claims>, settings: LockSettings) -> Self {
        let attempt_timeout = settings.timings.attempt_timeout();
        let locks = Locks::new(settings);
        let state = State {
            locks,
            tickets: 0,
            open: BTreeMap::new(),
            open_for_shards: BTreeMap::new(),
            orders: Vec::new(),
            timer: None,
            has_ended: false,
        };
        let (wake_driver, lists) = (Notify::new(), Semaphore::new(LISTS_MAX));
        Self { claims, attempt_timeout, wake_driver, lists, state: Mutex::new(state) }
    }

    /// `None` after a panic in the core, whose state must not be used any more.
    pub(super) fn state(&self) -> Option<MutexGuard<'_, State>> {
        self.state.lock().ok().filter(|state| !state.has_ended)
    }

    /// A turn for the event of a client.
    pub(super) fn turn(&self, state: &mut State, event: LockEvent) {
        state.turn(Some(event));
        if !state.orders.is_empty() || state.deadline_before_timer().is_some() {
            self.wake_driver.notify_one();
        }
    }
}

impl State {
    /// The core handles its deadline if that has passed, and then the event. Without an event it handles the timeout
    /// even before the deadline: the wall clock may have jumped, and no timer reports that.
    pub(super) fn turn(&mut self, event: Option<LockEvent>) {
        let now = clock::now();
        if event.is_none() || self.locks.poll_timeout().is_some_and(|at| now.boot >= at) {
            self.locks.handle_timeout(now);
        }
        if let Some(event) = event {
            self.locks.handle_event(now, event);
        }
        while let Some(effect) = self.locks.poll_effect() {
            match effect {
                LockEffect::Reply(ticket, reply) => {
                    if let Some(client) = self.open.remove(&ticket) {
                        client.send(reply).ok();
                    }
                }
                LockEffect::ShardReply(ticket, reply) => {
                    if let Some(client) = self.open_for_shards.remove(&ticket) {
                        client.send(reply).ok();
                    }
                }
                LockEffect::Call(call) => self.orders.push(Order::Call(call)),
                LockEffect::Watch => self.orders.push(Order::Watch),
                LockEffect::Unwatch => self.orders.push(Order::Unwatch),
                LockEffect::Tell(notice) => self.orders.push(Order::Tell(notice)),
                LockEffect::Exit => self.orders.push(Order::Exit),
            }
        }
    }

    /// The core's deadline, if the driver's timer would miss it.
    pub(super) fn deadline_before_timer(&self) -> Option<Instant> {
        self.locks.poll_timeout().filter(|deadline| self.timer.is_none_or(|timer| *deadline < timer))
    }
}
