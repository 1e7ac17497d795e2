//! Tracks the 200 responses that are still valid, so that a leader that steps down can wait for them.
//!
//! A 200 guarantees that no other candidate is elected for `valid_for_ms`. So before a leader releases the lock, every
//! response that was computed from a view in which it led must have been written to its socket, and must have expired.
//!
//! The order of the steps ensures this. A request (1) takes a [`ResponseGuard`], (2) reads the view, (3) reads the
//! clock, (4) records when its response expires, and drops the guard when the socket has the response. The driver (1)
//! publishes a view that does not lead, then (2) calls [`ValidResponses::all_expired`]. One mutex orders the guards and
//! this call. If a request took its guard before the call, the call waits for that request. If a request took its guard
//! after the call, it reads the published view or a newer one, and does not say that this sidecar leads.
//!
//! A long poll holds no guard while it waits, and takes one for its response (`PendingResponse::wait`). An event
//! stream holds a guard during each write (`event_stream/`).
//!
//! A [`ReleaseHold`] and the responses to an owner (a process that sends `?owner=ID`) also delay a release, but can end
//! early. Both are created under a guard, so the same order protects them. In a drain, an owner can extend its
//! time, but only before that time has expired. Requests and the driver share one thread, so `all_expired` cannot
//! complete between that check and the extension.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::Recovery;
use bellwether_election::owners::ActingOwner;
use bellwether_process::mutex::Mutex;
use bellwether_proxy::ReleaseHold;
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;
use tokio::sync::{Notify, watch};
use tracing::{info, warn};

use super::clock::Clock;

/// How often a wait for a response's expiry reads the boot clock. Timers use the monotonic clock, which stops while the
/// machine is suspended. The response continues to expire during that time, so a release need not wait for it again.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The last millisecond of a wait passes without a timer. Timers count whole milliseconds and can be 1 ms late, and no
/// candidate would lead during that time.
const TIMER_STEP: Duration = Duration::from_millis(1);

/// Tracks until when clients may rely on this process's 200 responses. A release of the lock waits for that time.
#[derive(Debug)]
pub struct ValidResponses {
    clock: Clock,
    state: Mutex<ResponseState>,
    /// Notified when the last guard of a generation is dropped.
    guard_dropped: Notify,
    /// Counts the [`ReleaseHold`]s: each hold is a receiver of this channel.
    holds: watch::Sender<()>,
    /// The owner that may act as the leader. Receivers are notified of a new owner, but not of a later expiry.
    acting: watch::Sender<ActingOwner>,
}

#[derive(Debug)]
struct ResponseState {
    /// Grows with each call of `all_expired`, so that the call does not wait for later requests. Under a steady load
    /// there is never a moment without a request.
    generation: u64,
    /// The number of live guards of each generation, oldest generation first. The queue never has more entries than
    /// there are guards, and the connection limit bounds the guards.
    in_flight: VecDeque<(u64, usize)>,
    /// When the last 200 response expires. `None` before the first 200.
    last_expiry: Option<Instant>,
    hold_limit: ReleaseHoldLimit,
}

/// How long a release of the lock waits for the leader port, whose traffic in flight has [`ReleaseHold`]s.
#[derive(Clone, Copy, Debug)]
enum ReleaseHoldLimit {
    /// A release will wait this long at most for the `ReleaseHold`s, counted from the next call of `all_expired`.
    NotStarted(Duration),
    /// The wait has begun and ends at this instant, even if a stop after a resignation calls `all_expired` again.
    EndsAt(Instant),
}

impl ValidResponses {
    /// Starts with no valid responses. `clock` decides when a response has expired.
    #[must_use]
    pub fn new(clock: Clock) -> Arc<Self> {
        let hold_limit = ReleaseHoldLimit::NotStarted(Duration::ZERO);
        let state = ResponseState { generation: 0, in_flight: VecDeque::new(), last_expiry: None, hold_limit };
        let (holds, acting) = (watch::Sender::new(()), watch::Sender::new(ActingOwner::Nobody));
        Arc::new(Self { clock, state: Mutex::new(state), guard_dropped: Notify::new(), holds, acting })
    }

    /// Refuses all owners while a response from before the sidecar's restart may be valid. Call this before serving.
    pub fn inherit(&self, recovery: &Recovery) {
        self.acting.send_replace(ActingOwner::after(recovery, (self.clock)().boot));
    }

    /// Records that `owner` may act as the leader until `end`, unless another owner's response is still valid. Returns
    /// whether `owner` may act. The caller must hold a [`ResponseGuard`].
    pub(super) fn grant_to(&self, owner: &Owner, now: Instant, end: Instant) -> bool {
        let mut is_granted = false;
        self.acting.send_if_modified(|acting| {
            let is_new = !acting.is(owner);
            is_granted = acting.grant(owner, now, end);
            is_granted && is_new
        });
        is_granted
    }

    /// In a drain, lets `owner` finish its work until `end`. Returns false unless `owner` is still acting.
    pub(super) fn prolong(&self, owner: &Owner, now: Instant, end: Instant) -> bool {
        let mut is_granted = false;
        self.acting.send_if_modified(|acting| {
            is_granted = acting.prolong(owner, now, end);
            false
        });
        is_granted
    }

    /// Stops waiting for `owner`, which no longer relies on its responses. Returns whether it was the acting owner.
    pub(super) fn forget_owner(&self, owner: &Owner) -> bool {
        self.acting.send_if_modified(|acting| {
            let was_acting = acting.is(owner);
            acting.give_back(owner);
            was_acting
        })
    }

    /// Until when `owner` gets 503 because another owner acts. The acting owner can extend or shorten this time.
    pub(super) fn refuses(&self, owner: &Owner, now: Instant) -> Option<Instant> {
        self.acting.borrow().refuses(owner, now)
    }

    /// Notifies when the acting owner may have changed.
    pub(super) fn owner_changes(&self) -> watch::Receiver<ActingOwner> {
        self.acting.subscribe()
    }

    /// Registers a response in progress. Call this before reading the view, and drop the guard after the write.
    #[must_use]
    pub fn guard(self: &Arc<Self>) -> ResponseGuard {
        let mut state = self.state.lock();
        let generation = state.generation;
        match state.in_flight.back_mut() {
            Some((last, count)) if *last == generation => *count += 1,
            Some(_) | None => state.in_flight.push_back((generation, 1)),
        }
        drop(state);
        ResponseGuard { responses: Arc::clone(self), generation }
    }

    /// Completes when all guards from before this call and all holds have been dropped, and the last 200 response has
    /// expired on the boot clock. The wait is limited: for a guard by the time limit of a request, for a response and a
    /// hold by `--answer-validity`, and for an owner that finishes its work by `--drain-timeout`.
    pub async fn all_expired(&self) {
        let called_at = (self.clock)().boot;
        let before = self.next_generation();
        loop {
            // Register for the notification first, so that a guard that is dropped right after the check is not missed.
            let mut guard_dropped = std::pin::pin!(self.guard_dropped.notified());
            guard_dropped.as_mut().enable();
            if !self.state.lock().has_in_flight_before(before) {
                break;
            }
            guard_dropped.await;
        }
        let holds_end = self.state.lock().start_release_hold_timer(called_at);
        tokio::select! {
            biased;
            () = self.holds.closed() => {}
            () = self.sleep_until(holds_end) => {}
        }
        self.await_owner().await;
        let Some(last_expiry) = self.state.lock().last_expiry else { return };
        self.sleep_until(last_expiry).await;
    }

    async fn await_owner(&self) {
        let (mut acting, mut is_slow) = (self.owner_changes(), false);
        while let Some(end) = self.owner_expiry() {
            tokio::select! {
                biased;
                _forgotten = acting.wait_for(|acting| acting.promised().is_none()) => return,
                () = self.sleep_until(end) => {}
            }
            if self.owner_expiry().is_some() && !std::mem::replace(&mut is_slow, true) {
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

    pub(super) fn owner_expiry(&self) -> Option<Instant> {
        self.acting.borrow().promised().filter(|end| (self.clock)().boot < *end)
    }

    /// Completes when the boot clock has reached `end`.
    async fn sleep_until(&self, end: Instant) {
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
        let mut state = self.state.lock();
        state.generation += 1;
        state.generation
    }
}

impl ResponseState {
    /// Starts the time limit for [`ReleaseHold`]s unless it is already running, and returns its end.
    fn start_release_hold_timer(&mut self, now: Instant) -> Instant {
        let end = match self.hold_limit {
            ReleaseHoldLimit::NotStarted(limit) => now.after(limit),
            ReleaseHoldLimit::EndsAt(end) => end,
        };
        self.hold_limit = ReleaseHoldLimit::EndsAt(end);
        end
    }

    fn has_in_flight_before(&self, generation: u64) -> bool {
        self.in_flight.front().is_some_and(|(oldest, _)| *oldest < generation)
    }

    /// Counts a dropped guard. Returns whether it was the last guard of its generation.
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

/// Makes a release of the lock wait for one response that has not been sent yet. A request takes the guard before it
/// reads the view, and drops it when the socket has the response.
#[derive(Debug)]
pub struct ResponseGuard {
    responses: Arc<ValidResponses>,
    generation: u64,
}

impl ResponseGuard {
    /// Records that clients may rely on this guard's response until `end`.
    pub fn record_expiry(&self, end: Instant) {
        let mut state = self.responses.state.lock();
        state.last_expiry = state.last_expiry.max(Some(end));
    }

    /// Delays a release of the lock until the returned hold is dropped, but by `limit` at most.
    pub(super) fn hold(&self, limit: Duration) -> ReleaseHold {
        self.responses.state.lock().hold_limit = ReleaseHoldLimit::NotStarted(limit);
        ReleaseHold::new(&self.responses.holds)
    }
}

impl Drop for ResponseGuard {
    fn drop(&mut self) {
        if self.responses.state.lock().release_guard(self.generation) {
            self.responses.guard_dropped.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests;
