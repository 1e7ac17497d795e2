//! Tells the election whether this replica has a worker. The requests of owners show that.

use std::sync::Arc;

use bellwether_election::workers::{WorkerReport, Workers};
use bellwether_process::mutex::Mutex;
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;
use futures_util::future::OptionFuture;
use tokio::sync::Notify;

use super::clock::Clock;

/// The workers of this replica. One per process.
#[derive(Debug)]
pub struct SharedWorkers {
    clock: Clock,
    state: Mutex<State>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct State {
    workers: Workers,
    report: WorkerReport,
    /// The report has changed since it was taken, even if it is the same again.
    is_new: bool,
    /// When the reader wakes by itself.
    timer: Option<Instant>,
}

/// A long poll of an owner. It ends when this is dropped.
#[derive(Debug)]
pub(super) struct OpenPoll(Arc<SharedWorkers>);

impl SharedWorkers {
    pub(super) fn new(clock: Clock) -> Arc<Self> {
        Arc::new(Self { clock, state: Mutex::default(), wake: Notify::new() })
    }

    pub(super) fn open_poll(self: &Arc<Self>, owner: &Owner) -> OpenPoll {
        self.update(|workers, now| workers.on_poll_opened(owner, now));
        OpenPoll(Arc::clone(self))
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Workers, Instant)) {
        let (now, mut state) = ((self.clock)().boot, self.state.lock());
        change(&mut state.workers, now);
        let deadline = state.look(now);
        if state.is_new || deadline.is_some_and(|at| state.timer.is_none_or(|timer| at < timer)) {
            self.wake.notify_one();
        }
    }

    /// Waits until the report has changed. Cancel-safe.
    pub async fn next_report(&self) -> WorkerReport {
        loop {
            let now = (self.clock)().boot;
            let timer = {
                let mut state = self.state.lock();
                state.timer = state.look(now);
                if std::mem::take(&mut state.is_new) {
                    return state.report;
                }
                state.timer
            };
            tokio::select! {
                () = self.wake.notified() => {}
                Some(()) = OptionFuture::from(timer.map(|at| tokio::time::sleep(at.since(now)))) => {}
            }
        }
    }
}

impl State {
    /// Returns when to look again.
    fn look(&mut self, now: Instant) -> Option<Instant> {
        let report = self.workers.report(now);
        self.is_new |= std::mem::replace(&mut self.report, report) != report;
        self.workers.deadline(now)
    }
}

impl Drop for OpenPoll {
    fn drop(&mut self) {
        self.0.update(Workers::on_poll_closed);
    }
}
