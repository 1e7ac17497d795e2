//! Runs the calls, the watch and the timer of the locks.

use std::pin::pin;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bellwether_locks::{LockEvent, LockNotice, WatchReport};
use bellwether_process::clock;
use bellwether_store::Releases;
use futures_util::StreamExt as _;
use futures_util::future::OptionFuture;
use futures_util::stream::{FuturesUnordered, ReadyChunks};
use tokio::time::Sleep;

use super::state::{Order, SharedLocks, State};
use crate::driver::TURN_INTERVAL_MAX;

/// Reports that arrive together cause calls that can share a request. More would delay the election's turn.
const REPORTS_TOGETHER_MAX: usize = 64;

/// Does the IO of the locks. When it is dropped, all open and later requests are told that the process is stopping.
#[derive(Debug)]
#[must_use = "no request that needs the store gets a reply unless the driver runs"]
pub struct LockDriver(pub(super) Arc<SharedLocks>);

impl LockDriver {
    /// Runs until [the end](super::LockClient::stop) has begun and no answer is valid any more. It must
    /// run on the thread of its clients.
    pub async fn run(self, mut on_notice: impl FnMut(LockNotice)) {
        let SharedLocks { claims, attempt_timeout, wake_driver, .. } = &*self.0;
        let mut calls = FuturesUnordered::new();
        let mut watch: Option<ReadyChunks<Releases<'_>>> = None;
        let mut timer = pin!(None::<Sleep>);
        loop {
            let orders = std::mem::take(&mut self.state().orders);
            let mut due = Vec::new();
            for order in orders {
                match order {
                    Order::Call(call) => due.push(call),
                    Order::Watch => watch = Some(claims.watch().ready_chunks(REPORTS_TOGETHER_MAX)),
                    Order::Unwatch => watch = None,
                    Order::Tell(notice) => on_notice(notice),
                    Order::Exit => return,
                }
            }
            calls.extend(claims.call_all(due, *attempt_timeout));
            if let Some(due_in) = self.earlier_wake_up() {
                timer.set(Some(tokio::time::sleep(due_in)));
            }
            // A flood of answers that are ready must not keep the election from its turn.
            tokio::task::coop::consume_budget().await;
            tokio::select! {
                // The orders come first, so that a closed watch reports nothing more.
                biased;
                () = wake_driver.notified() => {}
                Some(()) = OptionFuture::from(timer.as_mut().as_pin_mut()) => {
                    timer.set(None);
                    self.state().timer = None;
                    self.state().turn(None);
                }
                Some(answers) = calls.next() => {
                    for (subject, result) in answers {
                        self.state().turn(Some(LockEvent::Answered(subject, result)));
                    }
                }
                Some(report) = OptionFuture::from(watch.as_mut().map(|reports| reports.next())) => {
                    for report in report.unwrap_or_else(|| vec![WatchReport::Ended]) {
                        let is_last = report == WatchReport::Ended;
                        self.state().turn(Some(LockEvent::Watch(report)));
                        if is_last || self.state().orders.iter().any(|order| matches!(order, Order::Unwatch)) {
                            watch = None;
                            break;
                        }
                    }
                }
            }
        }
    }

    /// The time to which the timer must be set, if it is not set or would fire too late. A timer that fires too early
    /// stays, because that costs less than to set it for each request.
    fn earlier_wake_up(&self) -> Option<Duration> {
        let mut state = self.state();
        let deadline = state.deadline_before_timer()?;
        let now = clock::now().boot;
        let at = deadline.min(now.after(TURN_INTERVAL_MAX));
        state.timer = Some(at);
        Some(at.since(now))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state().expect("the core has not panicked in the turn of a client")
    }
}

impl Drop for LockDriver {
    fn drop(&mut self) {
        if let Some(mut state) = self.0.state() {
            state.has_ended = true;
            state.open.clear();
            state.open_for_shards.clear();
        }
    }
}
