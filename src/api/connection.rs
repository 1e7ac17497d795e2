//! The state of one HTTP connection: its time limits, and its responses until they have been written to the socket.
//!
//! A connection is *detached* while hyper does not serve it, for example during a long poll (see `detached.rs`).

use std::convert::Infallible;
use std::future::{Pending, pending, poll_fn};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use axum::Extension;
use axum::body::Body;
use axum::http::Response;
use futures_util::FutureExt as _;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant as TimerInstant;

use super::detached::{Detached, Resumed, WaitingTake};
use super::limits::Limits;
use super::listener::Peer;
use super::push_slots::PushSlot;
use super::shared::Shared;
use super::snapshot::Leading;
use super::valid_responses::{ResponseGuard, ValidResponses};
use crate::ids::Term;
use crate::time::Instant;

/// So many connections of a listener keep HTTP's buffers of about 20 KiB between their requests. That spares each poll
/// their allocation. With more connections, each gives them back after its answer, and while it waits for the store.
const BUFFERED_CONNECTIONS_MAX: usize = 64;

/// The state of one connection. Its socket, its request handler, its time limit and the accept loop share it.
#[derive(Debug)]
pub(super) struct Connection {
    peer: Peer,
    shared: Arc<Shared>,
    limits: Limits,
    progress: Mutex<ConnectionProgress>,
}

#[derive(Debug)]
struct ConnectionProgress {
    phase: ConnectionPhase,
    /// When the last complete request was read, or the connection was accepted. Single bytes do not count, so that a
    /// client cannot look busy by sending a byte now and then.
    last_request: TimerInstant,
    /// The number of requests whose complete response hyper does not have yet.
    open: usize,
    /// The guards of complete responses that hyper has, but may not have written to the socket yet.
    unsent: Vec<ResponseGuard>,
    /// The permit of a list that hyper has not taken completely yet.
    unsent_list: Option<OwnedSemaphorePermit>,
    /// Whether the socket has refused a write since hyper's buffer was last empty.
    is_blocked: bool,
    /// Wakes the next response when that buffer is empty.
    next_response: Option<Waker>,
    /// The term of the oldest unsent response that says that this sidecar leads.
    leading_term: Option<Term>,
    /// The long poll, event stream or idle wait that is about to take the connection over from hyper.
    detached: Option<Detached>,
    /// Whether all earlier responses have been written to the socket, so that `detached` may take over.
    can_detach: bool,
    budget: Budget,
    /// Set when the connection returns from a detached wait, and hyper is about to read the waiting request again.
    resumed: Option<Resumed>,
}

/// Which of the two connection limits a connection counts towards.
#[derive(Debug)]
enum Budget {
    /// The listener's limit for connections that serve plain requests.
    Ordinary { slot: OrdinarySlot, waits_for_store: bool },
    /// The process-wide limit for event streams and long polls.
    Push { _slot: PushSlot },
}

/// Counts a listener's ordinary connections, which are those that serve neither an event stream nor a waiting request.
#[derive(Clone, Debug, Default)]
pub(super) struct OrdinaryConnections(Arc<AtomicUsize>);

/// Counts as one connection in [`OrdinaryConnections`] until it is dropped.
#[derive(Debug)]
pub(super) struct OrdinarySlot(OrdinaryConnections);

impl OrdinaryConnections {
    pub(super) fn take(&self) -> OrdinarySlot {
        self.0.fetch_add(1, Ordering::Relaxed);
        OrdinarySlot(self.clone())
    }

    fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Whether they are too many to keep HTTP's buffers.
    pub(super) fn are_crowded(&self) -> bool {
        self.count() > BUFFERED_CONNECTIONS_MAX
    }
}

impl Drop for OrdinarySlot {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// What the connection waits for. Each phase has a time limit.
#[derive(Clone, Copy, Debug)]
enum ConnectionPhase {
    /// The connection waits for its first request, or for the rest of a request.
    Head { since: TimerInstant },
    /// The connection waits until a response has been computed and written to the socket.
    Response { since: TimerInstant },
    /// The connection waits for the first byte of its next request.
    Idle { since: TimerInstant },
}

impl Connection {
    pub(super) fn new(peer: Peer, shared: Arc<Shared>, limits: Limits, slot: OrdinarySlot) -> Arc<Self> {
        let now = timer_now();
        let progress = ConnectionProgress {
            phase: ConnectionPhase::Head { since: now },
            last_request: now,
            open: 0,
            unsent: Vec::new(),
            unsent_list: None,
            is_blocked: false,
            next_response: None,
            leading_term: None,
            detached: None,
            can_detach: false,
            budget: Budget::Ordinary { slot, waits_for_store: false },
            resumed: None,
        };
        Arc::new(Self { peer, shared, limits, progress: Mutex::new(progress) })
    }

    pub(super) fn peer(&self) -> Peer {
        self.peer
    }

    pub(super) fn limits(&self) -> Limits {
        self.limits
    }

    /// A listener with too many ordinary connections closes the one with the lowest value: idle connections first, and
    /// among equals the one with the oldest request. `None` if this connection is not an ordinary one.
    pub(super) fn closing_order(&self) -> Option<(bool, TimerInstant)> {
        let progress = self.progress();
        match progress.budget {
            Budget::Ordinary { waits_for_store, .. } => {
                Some((waits_for_store || progress.open > 0, progress.last_request))
            }
            Budget::Push { .. } => None,
        }
    }

    /// Starts the response to a request that has been read completely. Call this before reading the view, because it
    /// takes the guard. `responses` is `None` if no release of the lock has to wait for the response.
    pub(super) fn begin(self: &Arc<Self>, responses: Option<&Arc<ValidResponses>>) -> PendingResponse {
        let now = timer_now();
        let mut progress = self.progress();
        progress.phase = match progress.phase {
            // A request's time limit counts from its first byte. Requests that arrive together share the first one's.
            ConnectionPhase::Head { since } | ConnectionPhase::Response { since } => {
                ConnectionPhase::Response { since }
            }
            ConnectionPhase::Idle { .. } => ConnectionPhase::Response { since: now },
        };
        progress.last_request = now;
        progress.open += 1;
        // A new request cancels the plan to detach the connection after the previous response.
        (progress.detached, progress.can_detach) = (None, false);
        drop(progress);
        PendingResponse { connection: Arc::clone(self), guard: responses.map(ValidResponses::guard) }
    }

    /// Completes when the current phase has exceeded its time limit.
    pub(super) async fn overdue(&self) {
        loop {
            let deadline = self.deadline();
            if deadline <= timer_now() {
                return;
            }
            // A new phase may bring an earlier deadline, so never sleep for longer than the shortest time limit.
            tokio::time::sleep_until(deadline.min(timer_now() + self.limits.shortest())).await;
        }
    }

    fn deadline(&self) -> TimerInstant {
        match self.progress().phase {
            ConnectionPhase::Head { since } => since + self.limits.head,
            ConnectionPhase::Response { since } => since + self.limits.request,
            ConnectionPhase::Idle { since } => since + self.limits.idle,
        }
    }

    /// Returns what takes the connection over from hyper, but only once all earlier responses have been written.
    pub(super) fn take_detached(&self) -> Option<Detached> {
        let mut progress = self.progress();
        if !std::mem::take(&mut progress.can_detach) {
            return None;
        }
        progress.detached.take()
    }

    /// Moves a connection that has just been detached to the limit for event streams and long polls.
    pub(super) fn on_detach(&self, slot: PushSlot) {
        self.flushed();
        self.progress().budget = Budget::Push { _slot: slot };
    }

    /// The same for a connection that stays an ordinary one, and must not count as idle.
    pub(super) fn on_wait_for_store(&self) {
        self.flushed();
        if let Budget::Ordinary { waits_for_store, .. } = &mut self.progress().budget {
            *waits_for_store = true;
        }
    }

    /// Returns a detached connection to hyper, which reads the waiting request again. Returns whether the listener has
    /// room for another ordinary connection. If not, the connection keeps its [`PushSlot`] and must close after the
    /// response, so that it does not push out another connection.
    pub(super) fn resume(&self, resumed: Resumed, ordinary_connections: &OrdinaryConnections) -> bool {
        let mut progress = self.progress();
        progress.phase = ConnectionPhase::Head { since: timer_now() };
        progress.resumed = Some(resumed);
        if let Budget::Ordinary { waits_for_store, .. } = &mut progress.budget {
            *waits_for_store = false;
            return true;
        }
        let has_room = ordinary_connections.count() < self.limits.connections;
        if has_room {
            progress.budget = Budget::Ordinary { slot: ordinary_connections.take(), waits_for_store: false };
        }
        has_room
    }

    /// Returns the state of the current request if the request is returning from a detached wait.
    pub(super) fn take_resumed(&self) -> Option<Resumed> {
        self.progress().resumed.take()
    }

    pub(super) fn bytes_arrived(&self) {
        let mut progress = self.progress();
        if let ConnectionPhase::Idle { .. } = progress.phase {
            progress.phase = ConnectionPhase::Head { since: timer_now() };
        }
    }

    /// Whether an unsent response says that this candidate leads a term that it no longer leads, and so must not be
    /// sent. This happens if the process was paused after it computed the response, or if the client reads slowly. A
    /// leader waits for such a client only until the drain timeout, so another candidate may have the lock by now.
    pub(super) fn is_too_late_to_write(&self) -> bool {
        let Some(term) = self.progress().leading_term else { return false };
        let view = self.shared.view();
        let leads_it = view.lead.is_some_and(|lead| lead.term == term) && view.leads(self.shared.now());
        !leads_it
    }

    /// Sets the term in which the next write says that this candidate leads, or `None` if the write does not say so.
    pub(super) fn set_leading_term(&self, term: Option<Term>) {
        self.progress().leading_term = term;
    }

    /// Call this when the socket has refused a write.
    pub(super) fn blocked(&self) {
        self.progress().is_blocked = true;
    }

    /// Whether this connection has a list to send, while a request for another one would have to wait.
    pub(super) fn delays_other_lists(&self) -> bool {
        self.progress().unsent_list.is_some() && self.shared.lists.available_permits() == 0
    }

    /// Call this when hyper has written everything to the socket. Drops the guards of the responses that were sent.
    pub(super) fn flushed(&self) {
        let mut progress = self.progress();
        let sent = std::mem::take(&mut progress.unsent);
        progress.is_blocked = false;
        if let Some(next) = progress.next_response.take() {
            next.wake();
        }
        progress.can_detach = match progress.detached {
            Some(Detached::Idle) => progress.open == 0,
            Some(_) => true,
            None => false,
        };
        if progress.open == 0 {
            progress.leading_term = None;
            if let ConnectionPhase::Response { .. } = progress.phase {
                progress.phase = ConnectionPhase::Idle { since: timer_now() };
            }
        }
        drop(progress);
        drop(sent);
    }

    fn progress(&self) -> MutexGuard<'_, ConnectionProgress> {
        // No critical section can fail half-way, so the state is consistent even if the mutex is poisoned.
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A response from the moment when its request has been read until hyper has the complete response.
#[derive(Debug)]
pub(super) struct PendingResponse {
    connection: Arc<Connection>,
    guard: Option<ResponseGuard>,
}

impl PendingResponse {
    pub(super) fn peer(&self) -> Peer {
        self.connection.peer
    }

    /// Completes when no earlier response waits for room in the socket. hyper would collect any number of responses
    /// that have no body.
    pub(super) fn wait_for_room(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| {
            let mut progress = self.connection.progress();
            if !progress.is_blocked {
                return Poll::Ready(());
            }
            progress.next_response = Some(cx.waker().clone());
            Poll::Pending
        })
    }

    /// Keeps the permit of a list until hyper has taken the whole response. Call this just before returning the response.
    pub(super) fn hold_until_sent(&self, list: OwnedSemaphorePermit) {
        self.connection.progress().unsent_list = Some(list);
    }

    /// Records that the response says that this candidate leads `term`, and that clients may rely on it until `expiry`.
    /// The response is not sent if the candidate stops leading that term. Call this before returning the response.
    pub(super) fn record_leading(&self, expiry: Instant, term: Term) {
        if let Some(guard) = &self.guard {
            guard.record_expiry(expiry);
        }
        // If several responses are unsent, the first one has the oldest term.
        self.connection.progress().leading_term.get_or_insert(term);
    }

    /// Lets `detached` take the connection over as soon as all earlier responses have been written. The returned future
    /// never completes: the calling handler and its guard are dropped together with hyper's state.
    pub(super) fn detach(&self, detached: Detached) -> Pending<Infallible> {
        self.connection.progress().detached = Some(detached);
        pending()
    }

    /// Waits for a response that may need the store. In a crowd, the connection is detached meanwhile. The response
    /// must limit its own time, and must not say who leads.
    pub(super) async fn wait_for_store(&self, mut waiting: WaitingTake) -> Response<Body> {
        if !matches!(&self.connection.progress().budget, Budget::Ordinary { slot, .. } if slot.0.are_crowded()) {
            return waiting.response.await;
        }
        match (&mut waiting.response).now_or_never() {
            Some(response) => response,
            None => match self.detach(Detached::WaitingForStore(waiting)).await {},
        }
    }

    /// Detaches the connection from hyper once this response has been written, unless the next request comes first.
    pub(super) fn detach_afterwards(&self) {
        self.connection.progress().detached = Some(Detached::Idle);
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        let mut progress = self.connection.progress();
        progress.open -= 1;
        progress.unsent_list = None;
        progress.unsent.extend(self.guard.take());
    }
}

pub(super) type PendingExtension = Extension<Arc<PendingResponse>>;

/// If the response says that this candidate leads, makes a release wait for its expiry. Call this before returning it.
pub(super) fn record_validity(pending: &PendingResponse, leading: Option<Leading>) {
    if let Some(leading) = leading {
        pending.record_leading(leading.expiry, leading.term);
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the limits of a connection are about clients while this process runs; nothing that expires in etcd \
              hangs on them"
)]
fn timer_now() -> TimerInstant {
    TimerInstant::now()
}
