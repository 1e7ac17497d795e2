//! How etcd handles requests and watches when a test tells it to.

use bellwether_election::etcd::{CallErrorKind, EtcdEvent, Operation, Request, WatchTarget};
use bellwether_types::ids::{EndpointId, Identity, LeaseId, Revision, StreamId};
use models::CandidateCall;

use super::{CandidateTest, ME, NANO, OpenedWatch, REVOKE_DELAY};
use crate::etcd::error;

/// More answers than any test here needs. A candidate that needs more is in a hot loop.
const ANSWERS_MAX: usize = 400;

/// A request or keep-alive that is not answered yet.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "a test has few of them")]
pub enum Pending {
    Call(Request),
    KeepAlive { stream: StreamId, endpoint: EndpointId, lease: LeaseId },
}

impl Pending {
    pub fn operation(&self) -> Operation {
        match self {
            Self::Call(request) => request.call.operation(),
            Self::KeepAlive { .. } => Operation::KeepAlive,
        }
    }

    pub fn endpoint(&self) -> EndpointId {
        match self {
            Self::Call(request) => request.endpoint,
            Self::KeepAlive { endpoint, .. } => *endpoint,
        }
    }
}

impl CandidateTest {
    /// Removes and returns the oldest unanswered request of this operation.
    pub fn take(&mut self, operation: Operation) -> Pending {
        let place = self.pending.iter().position(|pending| pending.operation() == operation);
        self.pending.remove(place.unwrap_or_else(|| panic!("no {operation:?} among {:?}", self.pending)))
    }

    pub fn is_pending(&self, operation: Operation) -> bool {
        self.count_pending(operation) > 0
    }

    pub fn count_pending(&self, operation: Operation) -> usize {
        self.pending.iter().filter(|pending| pending.operation() == operation).count()
    }

    /// Whether a request that deletes the lock or revokes its lease is unanswered.
    pub fn is_releasing(&self) -> bool {
        self.is_pending(Operation::DeleteLock) || self.is_pending(Operation::Revoke)
    }

    /// Answers everything. Returns whether the lock is free at once, and whether the lease is revoked and the process
    /// ends a moment later.
    pub fn leaves(&mut self) -> bool {
        let lease = self.my_lock().and_then(|lock| lock.lease).expect("it holds the lock");
        self.answer_all();
        let is_free = self.etcd.lock().is_none() && self.etcd.has_lease(lease) && !self.has_exited();
        self.live(REVOKE_DELAY - NANO);
        let waited = self.etcd.has_lease(lease);
        self.live(NANO);
        is_free && waited && !self.etcd.has_lease(lease) && self.has_exited()
    }

    /// All unanswered requests, oldest first.
    pub fn pending(&self) -> &[Pending] {
        &self.pending
    }

    /// Removes and returns the unanswered request at this place.
    pub fn take_at(&mut self, place: usize) -> Pending {
        self.pending.remove(place)
    }

    /// Drops every unanswered request: the network lost it before etcd received it.
    pub fn lose_all(&mut self) {
        self.pending.clear();
    }

    /// etcd applies the request now. The returned event is its answer, which a test can deliver at any time.
    pub fn apply(&mut self, pending: &Pending) -> EtcdEvent {
        if self.is_down == Some(pending.endpoint()) {
            return failed(pending, CallErrorKind::Unavailable);
        }
        let etcd = match &mut self.other_cluster {
            Some((endpoint, other)) if *endpoint == pending.endpoint() => other,
            Some(_) | None => &mut self.etcd,
        };
        match pending {
            Pending::Call(request) => {
                let call =
                    CandidateCall { identity: Identity::new(ME), queued: request.queued, call: request.call.clone() };
                EtcdEvent::Responded { id: request.id, result: etcd.answer(self.boot, request.endpoint, &call) }
            }
            Pending::KeepAlive { stream, endpoint, lease } => {
                let header = etcd.header(*endpoint);
                let ttl_seconds = etcd.keep_alive(self.boot, *lease);
                EtcdEvent::KeepAliveResponded { stream: *stream, header, ttl_seconds }
            }
        }
    }

    pub fn deliver(&mut self, pending: &Pending) {
        let event = self.apply(pending);
        self.event(event);
    }

    /// etcd applies and answers the oldest request of this operation.
    pub fn answer(&mut self, operation: Operation) {
        let pending = self.take(operation);
        self.deliver(&pending);
    }

    /// etcd answers the steps of a move, and the keep-alive of the new lease. The confirm is left to the test.
    pub fn answer_move(&mut self) {
        self.catch_up();
        self.answer(Operation::Grant);
        self.answer(Operation::Move);
        let last = self.pending.iter().rposition(|pending| pending.operation() == Operation::KeepAlive);
        let keep_alive = self.pending.remove(last.expect("the new lease is renewed at once"));
        self.deliver(&keep_alive);
    }

    /// The oldest request of this operation fails, and etcd never received it.
    pub fn fail(&mut self, operation: Operation, kind: CallErrorKind) {
        let event = failed(&self.take(operation), kind);
        self.event(event);
    }

    /// etcd applies the oldest request of this operation, and the answer is lost.
    pub fn apply_and_fail(&mut self, operation: Operation, kind: CallErrorKind) {
        let pending = self.take(operation);
        self.apply(&pending);
        self.event(failed(&pending, kind));
    }

    /// etcd answers everything and every watch catches up, until there is nothing left to do.
    pub fn answer_all(&mut self) {
        for _ in 0..ANSWERS_MAX {
            self.catch_up();
            if self.pending.is_empty() {
                return;
            }
            let pending = self.pending.remove(0);
            if !self.is_closed_stream(&pending) {
                self.deliver(&pending);
            }
        }
        panic!("more than {ANSWERS_MAX} answers at one instant: {:?}", self.pending);
    }

    fn is_closed_stream(&self, pending: &Pending) -> bool {
        matches!(pending, Pending::KeepAlive { stream, .. } if self.closed.contains(stream))
    }

    /// Every watch is acknowledged and reports all its changes.
    pub fn catch_up(&mut self) {
        while let Some(event) = self.next_watch_event() {
            self.event(event);
        }
    }

    fn next_watch_event(&mut self) -> Option<EtcdEvent> {
        let Self { watches, etcd, other_cluster, .. } = self;
        for open in watches {
            let etcd = match &other_cluster {
                Some((endpoint, other)) if *endpoint == open.endpoint => other,
                Some(_) | None => &*etcd,
            };
            let header = etcd.header(open.endpoint);
            if !open.created {
                open.created = true;
                return Some(EtcdEvent::WatchCreated { watch: open.id, header });
            }
            if let Some((at, change)) = etcd.changes_with_revisions(&open.target, open.from).next() {
                open.from = Revision(at.0 + 1);
                return Some(EtcdEvent::WatchChanged { watch: open.id, header, change: change.clone() });
            }
        }
        None
    }

    /// The open watches report nothing more, and do not end either.
    pub fn silence_watches(&mut self) {
        for open in &mut self.watches {
            open.from = Revision(i64::MAX);
        }
    }

    /// The open watch on this key.
    pub fn watch_on(&self, target: &WatchTarget) -> Option<OpenedWatch> {
        self.watches.iter().find(|open| open.target == *target).cloned()
    }

    pub fn watches(&self) -> &[OpenedWatch] {
        &self.watches
    }

    /// The watch on this key ends by itself.
    pub fn end_watch(&mut self, target: &WatchTarget, kind: CallErrorKind) {
        let watch = self.watch_on(target).unwrap_or_else(|| panic!("no watch on {target:?}")).id;
        self.watches.retain(|open| open.id != watch);
        self.event(EtcdEvent::WatchEnded { watch, error: error(kind) });
    }

    /// The stream ends, and everything that was sent on it is lost.
    pub fn end_stream(&mut self, stream: StreamId) {
        self.pending.retain(|one| !matches!(one, Pending::KeepAlive { stream: on, .. } if *on == stream));
        self.event(EtcdEvent::StreamEnded { stream, error: error(CallErrorKind::Unavailable) });
    }
}

/// The event that reports the failure of this request.
pub fn failed(pending: &Pending, kind: CallErrorKind) -> EtcdEvent {
    match pending {
        Pending::Call(request) => EtcdEvent::Responded { id: request.id, result: Err(error(kind)) },
        Pending::KeepAlive { stream, .. } => EtcdEvent::StreamEnded { stream: *stream, error: error(kind) },
    }
}
