//! Records how long the answers given out are valid, so that a voluntary release of the lock can wait for them.
//!
//! A 200 promises that no other candidate is elected for `valid_for_ms`. So before a candidate releases the lock
//! voluntarily, two conditions must hold: every answer that was computed from a view in which it led has been given to
//! its socket, and the promise of each has expired.
//!
//! The order of the steps ensures this. A request (1) takes an [`AnswerGuard`], (2) borrows the view, (3) reads the
//! clock, (4) records its promise, and gives the guard back when the socket has its answer. The driver (1) publishes a
//! view that does not lead, then (2) calls [`Promises::settled`]. One mutex protects both the guards and this call. So
//! there are two cases. If a request took its guard before the call, the call waits for it. If it took its guard after
//! the call, it borrows the published view or a newer one, and promises nothing.
//!
//! The same holds for clients that wait for changes. A waiting poll holds no guard, and takes one when it is answered
//! (`waiting.rs`). An event stream takes a guard for each write, and gives it back after the write (`event_stream/`).
//!
//! A [`ReleaseHold`] and the answers of an owner are promises that can end early. They are made under a guard too, so
//! the same order protects them. In a planned stop, an owner can prolong its promise, but only before that has expired.
//! Requests and the driver share one thread, so `settled` cannot complete between that check and the new end.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tracing::{info, warn};

use super::clock::Clock;
use crate::election::Recovery;
use crate::locks::Owner;
use crate::owners::ActingOwner;
use crate::time::Instant;

/// While a promise is valid, the boot clock is read at least this often. Timers use the monotonic clock, which stops
/// while the machine is suspended. The promise continues to expire during that time, so a release need not wait for
/// that time again.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Timers count whole milliseconds and can be 1 ms late, and no candidate would lead during that time. So the last
/// millisecond passes without a timer.
const TIMER_STEP: Duration = Duration::from_millis(1);

/// The promises of all answers of this process.
#[derive(Debug)]
pub struct Promises {
    clock: Clock,
    state: Mutex<PromiseState>,
    /// Notified when the last guard of a generation is given back.
    released: Notify,
    /// Each [`ReleaseHold`] is one of its receivers.
    holds: watch::Sender<()>,
    /// Notifies when the owner changes, but not when it gets another answer.
    acting: watch::Sender<ActingOwner>,
}

#[derive(Debug)]
struct PromiseState {
    /// Grows with each call of `settled`, so that the call does not wait for later requests. Under a steady load there
    /// is never a moment without a request.
    generation: u64,
    /// The number of guards that are not given back yet, per generation, oldest first. It never has more entries than
    /// there are guards, and the limit for connections bounds these.
    in_flight: VecDeque<(u64, usize)>,
    /// When the last promise expires. `None` before the first promise.
    promised: Option<Instant>,
    hold_limit: HoldLimit,
}

/// How long a release waits for holds.
#[derive(Clone, Copy, Debug)]
enum HoldLimit {
    /// For this long, from the next call of `settled`.
    NotStarted(Duration),
    /// Until this instant. A stop that follows a resignation calls `settled` again, and must not move it.
    EndsAt(Instant),
}

impl Promises {
    /// Starts without promises. `clock` measures how long promises last.
    #[must_use]
    pub fn new(clock: Clock) -> Arc<Self> {
        let hold_limit = HoldLimit::NotStarted(Duration::ZERO);
        let state = PromiseState { generation: 0, in_flight: VecDeque::new(), promised: None, hold_limit };
        let (holds, acting) = (watch::Sender::new(()), watch::Sender::new(ActingOwner::Nobody));
        Arc::new(Self { clock, state: Mutex::new(state), released: Notify::new(), holds, acting })
    }

    /// Refuses all owners while an answer of the earlier process can be valid. Call this before requests are served.
    pub fn inherit(&self, recovery: &Recovery) {
        self.acting.send_replace(ActingOwner::after(recovery, (self.clock)().boot));
    }

    /// Records that this owner may rely on an answer until `end`, unless another one acts. Returns whether it may. The
    /// caller must have a guard.
    pub(super) fn promise_to(&self, owner: &Owner, now: Instant, end: Instant) -> bool {
        let mut is_granted = false;
        self.acting.send_if_modified(|acting| {
            let is_new = !acting.is(owner);
            is_granted = acting.grant(owner, now, end);
            is_granted && is_new
        });
        is_granted
    }

    /// See [`ActingOwner::prolong`].
    pub(super) fn prolong(&self, owner: &Owner, now: Instant, end: Instant) -> bool {
        let mut is_granted = false;
        self.acting.send_if_modified(|acting| {
            is_granted = acting.prolong(owner, now, end);
            false
        });
        is_granted
    }

    /// Ends the promises to this owner. Returns whether it had got the last answer.
    pub(super) fn give_back(&self, owner: &Owner) -> bool {
        self.acting.send_if_modified(|acting| {
            let was_acting = acting.is(owner);
            acting.give_back(owner);
            was_acting
        })
    }

    /// Until when this owner is refused, unless the acting one gets another answer or gives its answers back.
    pub(super) fn refuses(&self, owner: &Owner, now: Instant) -> Option<Instant> {
        self.acting.borrow().refuses(owner, now)
    }

    /// Notifies when the acting owner may have changed.
    pub(super) fn owner_changes(&self) -> watch::Receiver<ActingOwner> {
        self.acting.subscribe()
    }

    /// Call this before the view is borrowed. Drop the guard when the socket has the answer.
    #[must_use]
    pub fn guard(self: &Arc<Self>) -> AnswerGuard {
        let mut state = self.state();
        let generation = state.generation;
        match state.in_flight.back_mut() {
            Some((last, count)) if *last == generation => *count += 1,
            Some(_) | None => state.in_flight.push_back((generation, 1)),
        }
        drop(state);
        AnswerGuard { promises: Arc::clone(self), generation }
    }

    /// Completes when every guard that was taken before this call has been given back, the last promise has expired
    /// on the boot clock, and no hold is left. The wait is limited: for a guard by the time limit of a request, for a
    /// promise and a hold by `--answer-validity`, and for an owner that finishes its work by `--drain-timeout`.
    pub async fn settled(&self) {
        let called_at = (self.clock)().boot;
        let before = self.next_generation();
        loop {
            // Registered before the check, so that a guard that is given back in between is not missed.
            let mut released = std::pin::pin!(self.released.notified());
            released.as_mut().enable();
            if !self.state().has_in_flight_before(before) {
                break;
            }
            released.await;
        }
        let holds_end = self.state().start_hold_limit(called_at);
        tokio::select! {
            biased;
            () = self.holds.closed() => {}
            () = self.reached(holds_end) => {}
        }
        self.owner_has_stopped().await;
        let Some(promised) = self.state().promised else { return };
        self.reached(promised).await;
    }

    async fn owner_has_stopped(&self) {
        let (mut acting, mut is_slow) = (self.owner_changes(), false);
        while let Some(end) = self.promised_to_owner() {
            tokio::select! {
                biased;
                _given_back = acting.wait_for(|acting| acting.promised().is_none()) => return,
                () = self.reached(end) => {}
            }
            if self.promised_to_owner().is_some() && !std::mem::replace(&mut is_slow, true) {
                info!("keeping the lock while the application finishes the leader's work (stop_within)");
            }
        }
        if is_slow {
            warn!(
                "no longer waiting for the leader's work, whose end the application has not reported; if it still \
                 runs, make it stop sooner, or raise the shorter of its stop_within and --drain-timeout"
            );
        }
    }

    pub(super) fn promised_to_owner(&self) -> Option<Instant> {
        self.acting.borrow().promised().filter(|end| (self.clock)().boot < *end)
    }

    /// Completes when the boot clock has reached `end`.
    async fn reached(&self, end: Instant) {
        loop {
            let left = end.since((self.clock)().boot);
            if left.is_zero() {
                return;
            }
            match left.saturating_sub(TIMER_STEP) {
                Duration::ZERO => tokio::task::yield_now().await,
                asleep => tokio::time::sleep(asleep.min(CLOCK_CHECK_INTERVAL)).await,
            }
        }
    }

    fn next_generation(&self) -> u64 {
        let mut state = self.state();
        state.generation += 1;
        state.generation
    }

    fn state(&self) -> MutexGuard<'_, PromiseState> {
        // Every critical section keeps the state consistent at each step, even if the mutex is poisoned.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PromiseState {
    /// Returns when the wait for holds ends.
    fn start_hold_limit(&mut self, now: Instant) -> Instant {
        let end = match self.hold_limit {
            HoldLimit::NotStarted(limit) => now.after(limit),
            HoldLimit::EndsAt(end) => end,
        };
        self.hold_limit = HoldLimit::EndsAt(end);
        end
    }

    fn has_in_flight_before(&self, generation: u64) -> bool {
        self.in_flight.front().is_some_and(|(oldest, _)| *oldest < generation)
    }

    /// Gives a guard back. Returns whether it was the last one of its generation.
    fn release_guard(&mut self, generation: u64) -> bool {
        let Some(index) = self.in_flight.iter().position(|(each, _)| *each == generation) else {
            return false;
        };
        self.in_flight[index].1 -= 1;
        let last = self.in_flight[index].1 == 0;
        if last {
            self.in_flight.remove(index);
        }
        last
    }
}

/// Stands for one answer that is not sent yet. It is taken before the view is borrowed, and dropped when the socket has
/// the answer.
#[derive(Debug)]
pub struct AnswerGuard {
    promises: Arc<Promises>,
    generation: u64,
}

impl AnswerGuard {
    /// Records that clients may rely on this answer until `end`.
    pub fn promise(&self, end: Instant) {
        let mut state = self.promises.state();
        state.promised = state.promised.max(Some(end));
    }

    /// Delays a release until the result is dropped, by `limit` at most.
    pub(super) fn hold(&self, limit: Duration) -> ReleaseHold {
        self.promises.state().hold_limit = HoldLimit::NotStarted(limit);
        ReleaseHold { _counted: self.promises.holds.subscribe() }
    }
}

/// Delays a voluntary release of the lock until it is dropped, by `--answer-validity` at most. See
/// [`Shared::hold_release`](super::Shared::hold_release).
#[derive(Clone, Debug)]
pub struct ReleaseHold {
    _counted: watch::Receiver<()>,
}

impl Drop for AnswerGuard {
    fn drop(&mut self) {
        if self.promises.state().release_guard(self.generation) {
            self.promises.released.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests;
