//! One connection: its time limits, and its answers until the socket has taken them.

use std::convert::Infallible;
use std::future::{Pending, pending};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Extension;
use tokio::time::Instant as TimerInstant;

use super::answer::Leading;
use super::detached::{Detached, Resumed};
use super::limits::Limits;
use super::listener::Peer;
use super::promises::{AnswerGuard, Promises};
use super::push_slots::PushSlot;
use super::shared::Shared;
use crate::ids::Term;
use crate::time::Instant;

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
    /// When the last complete request was read, or the connection was accepted. Single bytes do not count: a client
    /// that sends one now and then must not look busy.
    last_request: TimerInstant,
    /// The number of requests whose complete answer hyper does not have yet.
    open: usize,
    /// The guards of complete answers that hyper has, but perhaps not yet the socket.
    unsent: Vec<AnswerGuard>,
    /// Of the answers that are not sent yet and say "I lead": the term of the oldest.
    leading_term: Option<Term>,
    /// What takes the connection over from HTTP.
    detached: Option<Detached>,
    /// Whether the socket has taken every answer from before it was detached.
    can_detach: bool,
    budget: Budget,
    /// Set when the next request has already been read once, and has waited since.
    waited: Option<Resumed>,
}

/// Which limit a connection counts towards.
#[derive(Debug)]
enum Budget {
    /// The listener's limit.
    Ordinary { _slot: OrdinarySlot },
    /// The limit of the process for event streams and waiting polls.
    Push { _slot: PushSlot },
}

/// The number of ordinary connections of a listener.
#[derive(Clone, Debug, Default)]
pub(super) struct OrdinaryConnections(Arc<AtomicUsize>);

/// Counts as one ordinary connection until it is dropped.
#[derive(Debug)]
pub(super) struct OrdinarySlot(OrdinaryConnections);

impl OrdinaryConnections {
    pub(super) fn take(&self) -> OrdinarySlot {
        self.0.fetch_add(1, Ordering::Relaxed);
        OrdinarySlot(self.clone())
    }

    pub(super) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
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
    /// The first request since the connection was accepted, or the rest of a request.
    Head { since: TimerInstant },
    /// The answer, until the socket has taken it.
    Answer { since: TimerInstant },
    /// The next request.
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
            leading_term: None,
            detached: None,
            can_detach: false,
            budget: Budget::Ordinary { _slot: slot },
            waited: None,
        };
        Arc::new(Self { peer, shared, limits, progress: Mutex::new(progress) })
    }

    pub(super) fn peer(&self) -> Peer {
        self.peer
    }

    pub(super) fn limits(&self) -> Limits {
        self.limits
    }

    /// When a listener has too many ordinary connections, the lowest is closed: idle ones before those that await an
    /// answer, and then the one with the oldest request. `None` if this connection is not an ordinary one.
    pub(super) fn closing_order(&self) -> Option<(bool, TimerInstant)> {
        let progress = self.progress();
        match progress.budget {
            Budget::Ordinary { .. } => Some((progress.open > 0, progress.last_request)),
            Budget::Push { .. } => None,
        }
    }

    /// A complete request has been read. Call this before anything is read for its answer. `promises` is `None` for an
    /// answer that promises nothing.
    pub(super) fn begin(self: &Arc<Self>, promises: Option<&Arc<Promises>>) -> AnswerInProgress {
        let now = timer_now();
        let mut progress = self.progress();
        progress.phase = match progress.phase {
            // The time of a request counts from its first byte. If several requests arrive together, it counts from the
            // first byte of the first one.
            ConnectionPhase::Head { since } | ConnectionPhase::Answer { since } => ConnectionPhase::Answer { since },
            ConnectionPhase::Idle { .. } => ConnectionPhase::Answer { since: now },
        };
        progress.last_request = now;
        progress.open += 1;
        // The connection was to leave HTTP after the last answer, but is not idle.
        (progress.detached, progress.can_detach) = (None, false);
        drop(progress);
        AnswerInProgress { connection: Arc::clone(self), guard: promises.map(Promises::guard) }
    }

    /// Completes when the current phase has exceeded its time limit.
    pub(super) async fn overdue(&self) {
        loop {
            let deadline = self.deadline();
            if deadline <= timer_now() {
                return;
            }
            // The phase can change during this sleep. So the sleep is never longer than the shortest limit: that is
            // often enough to see the new deadline in time.
            tokio::time::sleep_until(deadline.min(timer_now() + self.limits.shortest())).await;
        }
    }

    fn deadline(&self) -> TimerInstant {
        match self.progress().phase {
            ConnectionPhase::Head { since } => since + self.limits.head,
            ConnectionPhase::Answer { since } => since + self.limits.request,
            ConnectionPhase::Idle { since } => since + self.limits.idle,
        }
    }

    /// What takes the connection over, once the socket has taken all earlier answers.
    pub(super) fn take_detached(&self) -> Option<Detached> {
        let mut progress = self.progress();
        if !std::mem::take(&mut progress.can_detach) {
            return None;
        }
        progress.detached.take()
    }

    /// The connection is detached from HTTP. From now on it has a slot among the event streams and waiting polls.
    pub(super) fn on_detach(&self, slot: PushSlot) {
        self.flushed();
        self.progress().budget = Budget::Push { _slot: slot };
    }

    /// The connection returns to HTTP, which reads its request again. If the listener's limit allows it, the connection
    /// is an ordinary one again. Otherwise it does not push out another connection: it keeps its slot and must close
    /// after its answer. Returns whether it is an ordinary one.
    pub(super) fn resume(&self, waited: Resumed, ordinary_connections: &OrdinaryConnections) -> bool {
        let mut progress = self.progress();
        progress.phase = ConnectionPhase::Head { since: timer_now() };
        progress.waited = Some(waited);
        let has_room = ordinary_connections.count() < self.limits.connections;
        if has_room {
            progress.budget = Budget::Ordinary { _slot: ordinary_connections.take() };
        }
        has_room
    }

    /// `Some` if the current request has already been read once, and has waited since.
    pub(super) fn take_resumed(&self) -> Option<Resumed> {
        self.progress().waited.take()
    }

    pub(super) fn bytes_arrived(&self) {
        let mut progress = self.progress();
        if let ConnectionPhase::Idle { .. } = progress.phase {
            progress.phase = ConnectionPhase::Head { since: timer_now() };
        }
    }

    /// Whether an answer that says "I lead" is not sent yet and must not be sent any more, because this candidate no
    /// longer leads that term. There are two possible reasons. The process was stopped between the check and this
    /// write. Or the client was slow to read: the drain timeout does not wait for such a client, so another candidate
    /// may have the lock by now.
    pub(super) fn is_too_late_to_write(&self) -> bool {
        let Some(term) = self.progress().leading_term else { return false };
        let view = self.shared.view();
        let leads_it = view.lead.is_some_and(|lead| lead.term == term) && view.leads(self.shared.now());
        !leads_it
    }

    /// Sets the term that the next write says this candidate leads. `None` if the write does not say that it leads.
    pub(super) fn set_leading_term(&self, term: Option<Term>) {
        self.progress().leading_term = term;
    }

    /// The socket has taken everything that hyper had to write.
    pub(super) fn flushed(&self) {
        let mut progress = self.progress();
        let sent = std::mem::take(&mut progress.unsent);
        progress.can_detach = match progress.detached {
            Some(Detached::Idle) => progress.open == 0,
            Some(Detached::WaitingPoll(..) | Detached::WaitingTake(..) | Detached::Events(..)) => true,
            None => false,
        };
        if progress.open == 0 {
            progress.leading_term = None;
            if let ConnectionPhase::Answer { .. } = progress.phase {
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

/// An answer, from the moment when its request was read until hyper has the complete answer.
#[derive(Debug)]
pub(super) struct AnswerInProgress {
    connection: Arc<Connection>,
    guard: Option<AnswerGuard>,
}

impl AnswerInProgress {
    pub(super) fn peer(&self) -> Peer {
        self.connection.peer
    }

    /// The answer says that this candidate leads `term`. Clients may rely on it until `promised`. It must not be sent
    /// when the candidate no longer leads that term. Call this before the answer is returned.
    pub(super) fn record_leading_answer(&self, promised: Instant, term: Term) {
        if let Some(guard) = &self.guard {
            guard.promise(promised);
        }
        // If several answers are not sent yet, the first one has the oldest term.
        self.connection.progress().leading_term.get_or_insert(term);
    }

    /// `detached` takes the connection over as soon as the socket has taken all earlier answers. This never completes:
    /// the caller is dropped with the rest of HTTP, and its guard with it.
    pub(super) fn detach(&self, detached: Detached) -> Pending<Infallible> {
        self.connection.progress().detached = Some(detached);
        pending()
    }

    /// The connection leaves HTTP as soon as the socket has taken this answer, unless the next request comes first.
    pub(super) fn detach_afterwards(&self) {
        self.connection.progress().detached = Some(Detached::Idle);
    }
}

impl Drop for AnswerInProgress {
    fn drop(&mut self) {
        let mut progress = self.connection.progress();
        progress.open -= 1;
        progress.unsent.extend(self.guard.take());
    }
}

pub(super) type AnswerExtension = Extension<Arc<AnswerInProgress>>;

/// Records the promise of an answer. Call this before the answer is returned.
pub(super) fn record_promise(answer: &AnswerInProgress, leading: Option<Leading>) {
    if let Some(leading) = leading {
        answer.record_leading_answer(leading.promised, leading.term);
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
