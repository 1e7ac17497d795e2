//! The state of one HTTP connection: its time limits, and its responses until they have been written to the socket.

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::io;
use std::sync::Arc;
use std::task::{Poll, Waker};

use axum::Extension;
use bellwether_process::mutex::Mutex;
use bellwether_types::ids::Term;
use bellwether_types::time::Instant;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::Instant as TimerInstant;

use super::event_source::Events;
use super::limits::Limits;
use super::listener::Peer;
use super::ordinary_connections::{OrdinaryConnections, OrdinarySlot};
use super::push_slots::PushSlot;
use super::shared::Shared;
use super::snapshot::Leading;
use super::valid_responses::ResponseGuard;

/// The state of one connection. Its socket, its request handler, its time limit and the accept loop share it.
#[derive(Debug)]
pub(super) struct Connection {
    peer: Peer,
    shared: Arc<Shared>,
    limits: Limits,
    ordinary_connections: OrdinaryConnections,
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
    /// Whether hyper has a complete response that it may not have written to the socket yet.
    has_unsent: bool,
    /// Wakes the next response when hyper has written the earlier ones.
    next_response: Option<Waker>,
    /// The term of the oldest unsent response that says that this sidecar leads.
    leading_term: Option<Term>,
    /// The event stream that is about to take the socket over from hyper.
    event_stream: Option<Box<Events>>,
    budget: Budget,
}

/// Which of the two connection limits a connection counts towards.
#[derive(Debug)]
enum Budget {
    /// The listener's limit for connections that serve plain requests.
    Ordinary { _slot: OrdinarySlot },
    /// The process-wide limit for event streams and waiting requests.
    Push { _slot: PushSlot },
}

/// What the connection waits for, which decides its time limit.
#[derive(Debug)]
enum ConnectionPhase {
    /// The connection waits for its first request, or for the rest of a request.
    Head { since: TimerInstant },
    /// The connection waits until a response has been computed and written to the socket.
    Response { since: TimerInstant },
    /// The connection waits for the first byte of its next request.
    Idle { since: TimerInstant },
    /// A handler is in [`PendingResponse::wait`], and limits the time itself.
    Waiting {
        /// How many bytes the client has sent during the wait.
        received: usize,
        /// Present if the handler can respond before its wait is over.
        interrupt: Option<Arc<Notify>>,
    },
}

impl Connection {
    pub(super) fn new(
        peer: Peer,
        shared: Arc<Shared>,
        limits: Limits,
        ordinary_connections: OrdinaryConnections,
    ) -> Arc<Self> {
        let now = timer_now();
        let progress = ConnectionProgress {
            phase: ConnectionPhase::Head { since: now },
            last_request: now,
            open: 0,
            unsent: Vec::new(),
            unsent_list: None,
            has_unsent: false,
            next_response: None,
            leading_term: None,
            event_stream: None,
            budget: Budget::Ordinary { _slot: ordinary_connections.take() },
        };
        Arc::new(Self { peer, shared, limits, ordinary_connections, progress: Mutex::new(progress) })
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
        let progress = self.progress.lock();
        match progress.budget {
            Budget::Ordinary { .. } => Some((progress.open > 0, progress.last_request)),
            Budget::Push { .. } => None,
        }
    }

    /// Starts the response to a request that has been read completely. Call this before reading the view, because it
    /// takes the guard, unless no release of the lock has to wait for the response.
    pub(super) fn begin(self: &Arc<Self>, needs_guard: bool) -> PendingResponse {
        let now = timer_now();
        let mut progress = self.progress.lock();
        progress.phase = match progress.phase {
            // A request's time limit counts from its first byte. Requests that arrive together share the first one's.
            ConnectionPhase::Head { since } | ConnectionPhase::Response { since } => {
                ConnectionPhase::Response { since }
            }
            ConnectionPhase::Idle { .. } | ConnectionPhase::Waiting { .. } => ConnectionPhase::Response { since: now },
        };
        progress.last_request = now;
        progress.open += 1;
        drop(progress);
        let guard = needs_guard.then(|| self.shared.valid_responses().guard());
        PendingResponse { connection: Arc::clone(self), guard: Mutex::new(guard) }
    }

    /// Completes when the current phase has exceeded its time limit.
    pub(super) async fn overdue(&self) {
        loop {
            let (now, deadline) = (timer_now(), self.deadline());
            if deadline <= now {
                return;
            }
            // A new phase may bring an earlier deadline, so never sleep for longer than the shortest time limit.
            tokio::time::sleep_until(deadline.min(now + self.limits.shortest())).await;
        }
    }

    fn deadline(&self) -> TimerInstant {
        match self.progress.lock().phase {
            ConnectionPhase::Head { since } => since + self.limits.head,
            ConnectionPhase::Response { since } => since + self.limits.request,
            ConnectionPhase::Idle { since } => since + self.limits.idle,
            // This deadline moves with the clock, so it never passes.
            ConnectionPhase::Waiting { .. } => timer_now() + self.limits.idle,
        }
    }

    pub(super) fn take_event_stream(&self) -> Option<Box<Events>> {
        self.progress.lock().event_stream.take()
    }

    pub(super) fn bytes_arrived(&self, count: usize) {
        match &mut self.progress.lock().phase {
            phase @ ConnectionPhase::Idle { .. } => *phase = ConnectionPhase::Head { since: timer_now() },
            ConnectionPhase::Waiting { received, .. } => *received += count,
            ConnectionPhase::Head { .. } | ConnectionPhase::Response { .. } => {}
        }
    }

    /// How many bytes the client has sent since its request began to wait. `None` if no request waits.
    pub(super) fn received_during_wait(&self) -> Option<usize> {
        if let ConnectionPhase::Waiting { received, .. } = self.progress.lock().phase { Some(received) } else { None }
    }

    /// Makes the waiting handler respond now. If the handler cannot do that, the error must close the connection.
    pub(super) fn interrupt_wait(&self) -> io::Result<()> {
        let ConnectionPhase::Waiting { interrupt: Some(interrupt), .. } = &self.progress.lock().phase else {
            return Err(io::Error::other("the client sent too much while its request waited"));
        };
        interrupt.notify_one();
        Ok(())
    }

    /// Whether an unsent response says that this candidate leads a term that it no longer leads, and so must not be
    /// sent. This happens if the process was paused after it computed the response, or if the client reads slowly. A
    /// leader waits for such a client only until the drain timeout, so another candidate may have the lock by now.
    pub(super) fn is_too_late_to_write(&self) -> bool {
        let Some(term) = self.progress.lock().leading_term else { return false };
        let view = self.shared.view();
        let leads_it = view.lead.is_some_and(|lead| lead.term == term) && view.leads(self.shared.now());
        !leads_it
    }

    /// Sets the term in which the next write says that this candidate leads, or `None` if the write does not say so.
    pub(super) fn set_leading_term(&self, term: Option<Term>) {
        self.progress.lock().leading_term = term;
    }

    /// Whether this connection has a list to send, while a request for another one would have to wait.
    pub(super) fn delays_other_lists(&self) -> bool {
        self.progress.lock().unsent_list.is_some() && self.shared.lists.available_permits() == 0
    }

    /// Call this when hyper has written everything to the socket. Drops the guards of the responses that were sent.
    pub(super) fn flushed(&self) {
        let mut progress = self.progress.lock();
        progress.unsent.clear();
        progress.has_unsent = false;
        if let Some(next) = progress.next_response.take() {
            next.wake();
        }
        if progress.open == 0 {
            progress.leading_term = None;
            if let ConnectionPhase::Response { .. } = progress.phase {
                progress.phase = ConnectionPhase::Idle { since: timer_now() };
            }
        }
    }
}

/// A response from the moment when its request has been read until hyper has the complete response.
#[derive(Debug)]
pub(super) struct PendingResponse {
    connection: Arc<Connection>,
    guard: Mutex<Option<ResponseGuard>>,
}

impl PendingResponse {
    pub(super) fn peer(&self) -> Peer {
        self.connection.peer
    }

    /// Completes when all earlier responses have been written to the socket. hyper would collect any number of
    /// responses that have no body.
    pub(super) fn wait_for_earlier_responses(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| {
            let mut progress = self.connection.progress.lock();
            if !progress.has_unsent {
                return Poll::Ready(());
            }
            progress.next_response = Some(cx.waker().clone());
            Poll::Pending
        })
    }

    /// Keeps the permit of a list until hyper has taken the whole response. Call this just before returning the response.
    pub(super) fn hold_until_sent(&self, list: OwnedSemaphorePermit) {
        self.connection.progress.lock().unsent_list = Some(list);
    }

    /// Records that the response says that this candidate leads `term`, and that clients may rely on it until `expiry`.
    /// The response is not sent if the candidate stops leading that term. Call this before returning the response.
    pub(super) fn record_leading(&self, expiry: Instant, term: Term) {
        if let Some(guard) = &*self.guard.lock() {
            guard.record_expiry(expiry);
        }
        // If several responses are unsent, the first one has the oldest term.
        self.connection.progress.lock().leading_term.get_or_insert(term);
    }

    /// Awaits `event`, which may take minutes and must limit its own time. Read the view only after this call, because
    /// the response has no guard during the wait, so that it does not delay a release.
    ///
    /// The connection meanwhile counts towards the limit of `slot`, so that waiting requests never push out an ordinary
    /// connection. The handler is dropped if the client hangs up, or sends too much (see [`Self::interrupted`]).
    pub(super) async fn wait<T>(&self, slot: PushSlot, event: impl Future<Output = T>) -> T {
        let had_guard = self.leave_ordinary_connections(slot).await;
        self.connection.progress.lock().phase = ConnectionPhase::Waiting { received: 0, interrupt: None };
        let output = event.await;
        self.end_wait(had_guard);
        output
    }

    /// Moves the connection to the limit of `slot`, and drops the guard. Returns whether there was a guard.
    async fn leave_ordinary_connections(&self, slot: PushSlot) -> bool {
        // An unsent response needs its time limit, and the check of its term before each write.
        self.wait_for_earlier_responses().await;
        let mut progress = self.connection.progress.lock();
        progress.leading_term = None;
        progress.budget = Budget::Push { _slot: slot };
        self.guard.lock().take().is_some()
    }

    fn end_wait(&self, needs_guard: bool) {
        let Connection { shared, limits, ordinary_connections, .. } = &*self.connection;
        *self.guard.lock() = needs_guard.then(|| shared.valid_responses().guard());
        let (now, mut progress) = (timer_now(), self.connection.progress.lock());
        progress.phase = ConnectionPhase::Response { since: now };
        progress.last_request = now;
        if ordinary_connections.count() < limits.connections {
            progress.budget = Budget::Ordinary { _slot: ordinary_connections.take() };
        }
    }

    /// Whether the connection must close after this response, because its listener had no room for it after a wait.
    pub(super) fn must_close(&self) -> bool {
        matches!(self.connection.progress.lock().budget, Budget::Push { .. })
    }

    /// Completes when the client has sent so much during [`Self::wait`] that a hang-up could no longer be noticed. A
    /// handler that awaits this must then respond. For any other handler, the connection is closed.
    pub(super) async fn interrupted(&self) {
        let notify = Arc::new(Notify::new());
        if let ConnectionPhase::Waiting { interrupt, .. } = &mut self.connection.progress.lock().phase {
            *interrupt = Some(Arc::clone(&notify));
        }
        notify.notified().await;
    }

    /// Lets `events` take the socket over. The calling handler is then dropped together with hyper's state.
    pub(super) async fn stream_events(&self, slot: PushSlot, events: Box<Events>) -> Infallible {
        self.leave_ordinary_connections(slot).await;
        self.connection.progress.lock().event_stream = Some(events);
        pending().await
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        let mut progress = self.connection.progress.lock();
        progress.open -= 1;
        progress.unsent_list = None;
        progress.has_unsent = true;
        progress.unsent.extend(self.guard.lock().take());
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
