//! Messages between candidates and members.

use bellwether_election::etcd::{Call, CallError, CallErrorKind, EtcdEvent, LockKey, Request, Response, WatchTarget};
use bellwether_types::ids::{LeaseId, OpId, Revision, StreamId, WatchId};
use bellwether_types::response_time::response_limit;

use super::network::{Delivery, Direction};
use super::{Etcd, EtcdWorld, EtcdWorldEvent};
use crate::Control;
use crate::etcd::{ClientRequest, ClusterOutput, Ticket};

/// What waits for an answer at a candidate's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PendingRequest {
    Call(OpId),
    Stream(StreamId),
    Watch(WatchId),
    /// The read of the control `ConfirmBeside`, by its number.
    ParallelConfirm(u64),
    /// The second copy of a request that arrives twice: its answer has no reader.
    Nobody,
}

/// The content of a request.
#[derive(Clone, Debug)]
pub(super) enum RequestContent {
    ClientRequest(Box<ClientRequest>),
    Watch(WatchTarget, Revision),
}

/// A request that is under way or in progress, or an open watch.
#[derive(Clone, Debug)]
pub(super) struct RequestInFlight {
    node: usize,
    life: u64,
    member: usize,
    waiting: PendingRequest,
    cargo: Option<RequestContent>,
}

/// An answer on its way back.
#[derive(Clone, Debug)]
pub(crate) struct AnswerInFlight {
    node: usize,
    life: u64,
    member: usize,
    waiting: PendingRequest,
    what: AnswerContent,
}

/// The content of an answer.
#[derive(Clone, Debug)]
enum AnswerContent {
    Event(EtcdEvent),
    /// The answer to the control's read.
    ParallelConfirm(Result<Response, CallError>),
}

/// A message that a link holds back.
#[derive(Debug)]
pub(super) struct HeldMessage {
    pub(super) node: usize,
    pub(super) member: usize,
    pub(super) direction: Direction,
    pub(super) what: EtcdWorldEvent,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct OpenStream {
    pub(super) member: usize,
    /// Messages of a stream arrive in order. This is when the last of them does, in each direction.
    pub(super) last_to: u64,
    pub(super) last_back: u64,
    /// A message was lost, so no answer will ever come.
    pub(super) silent: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct OpenWatch {
    pub(super) member: usize,
    pub(super) ticket: Ticket,
    pub(super) on_lock: bool,
    pub(super) last_back: u64,
    pub(super) silent: bool,
    /// Its next change is lost, without an error.
    pub(super) loses_next: bool,
}

pub(crate) fn unavailable(message: &str) -> CallError {
    CallError { kind: CallErrorKind::Unavailable, message: message.into() }
}

impl Etcd {
    /// The client has closed this watch.
    pub(super) fn forget(&mut self, ticket: Ticket) {
        self.requests_in_flight.remove(&ticket);
        self.cluster.forget(ticket);
    }
}

impl EtcdWorld {
    // ---- on the way to a member

    pub(super) fn sends_call(&mut self, node: usize, request: Request) {
        let Request { id, endpoint, timeout, queued, call } = request;
        let verdict = self
            .store
            .judge
            .record_call(node, &call)
            .and_then(|()| self.store.judge.check_call(&self.nodes, node, &call, self.now));
        self.record_result(verdict);
        let (member, life) = (endpoint.0, self.nodes[node].life);
        self.store.adapters[node].calls.insert(id, member);
        let due = self.nodes[node].clock.reading(self.now).boot.after(response_limit(timeout));
        let due = self.nodes[node].clock.true_time(due);
        self.at(due, EtcdWorldEvent::CallTimesOut { node, life, op: id });
        if call == Call::Confirm {
            self.confirm_leaves(node, member);
        }
        if call == Call::Confirm
            && self.control == Some(Control::ConfirmBeside)
            && self.answer_from_parallel_confirm(node, member, id)
        {
            return;
        }
        let identity = self.nodes[node].identity.clone();
        let asked = ClientRequest::Call { identity, queued, call };
        if let Some(later) = self.store.network.repeats(self.now, node, member, timeout) {
            let again = self.register_request(
                node,
                member,
                PendingRequest::Nobody,
                RequestContent::ClientRequest(asked.clone().into()),
            );
            self.after(later, EtcdWorldEvent::Reaches(again));
        }
        let ticket =
            self.register_request(node, member, PendingRequest::Call(id), RequestContent::ClientRequest(asked.into()));
        let delay = self.store.network.delay(self.now, node, member, Direction::To);
        self.after(delay, EtcdWorldEvent::Reaches(ticket));
    }

    pub(super) fn sends_keep_alive(&mut self, node: usize, stream: StreamId, member: usize, lease: LeaseId) {
        self.keep_alive_leaves(node);
        if self.control == Some(Control::ConfirmBeside) {
            self.send_parallel_confirm(node, member, lease);
        }
        let delay = self.store.network.delay(self.now, node, member, Direction::To);
        let at = self.now + delay;
        let open = OpenStream { member, last_to: 0, last_back: 0, silent: false };
        let open = self.store.adapters[node].streams.entry(stream).or_insert(open);
        open.last_to = at.max(open.last_to + 1);
        let at = open.last_to;
        let cargo = RequestContent::ClientRequest(ClientRequest::KeepAlive { lease }.into());
        let ticket = self.register_request(node, member, PendingRequest::Stream(stream), cargo);
        self.at(at, EtcdWorldEvent::Reaches(ticket));
    }

    pub(super) fn opens_watch(
        &mut self,
        node: usize,
        watch: WatchId,
        member: usize,
        target: WatchTarget,
        from: Revision,
    ) {
        let on_lock = target == WatchTarget::Lock;
        let ticket =
            self.register_request(node, member, PendingRequest::Watch(watch), RequestContent::Watch(target, from));
        let open = OpenWatch { member, ticket, on_lock, last_back: 0, silent: false, loses_next: false };
        self.store.adapters[node].watches.insert(watch, open);
        let delay = self.store.network.delay(self.now, node, member, Direction::To);
        self.after(delay, EtcdWorldEvent::Reaches(ticket));
    }

    pub(super) fn register_request(
        &mut self,
        node: usize,
        member: usize,
        waiting: PendingRequest,
        cargo: RequestContent,
    ) -> Ticket {
        self.store.requests[node] += 1;
        self.store.tickets += 1;
        let ticket = Ticket(self.store.tickets);
        let life = self.nodes[node].life;
        self.store
            .requests_in_flight
            .insert(ticket, RequestInFlight { node, life, member, waiting, cargo: Some(cargo) });
        ticket
    }

    pub(super) fn deliver_request(&mut self, ticket: Ticket) {
        let Some(RequestInFlight { node, member, waiting, .. }) = self.store.requests_in_flight.get(&ticket).cloned()
        else {
            return;
        };
        if self.is_refused_by_proxy(node, member) {
            return self.refuse_request(ticket);
        }
        let unary =
            matches!(waiting, PendingRequest::Call(_) | PendingRequest::Nobody | PendingRequest::ParallelConfirm(_));
        match self.store.network.delivery(self.now, node, member, Direction::To, unary) {
            Delivery::Through if self.store.cluster.is_running(member) => {}
            Delivery::Through | Delivery::Refused => return self.refuse_request(ticket),
            Delivery::Held => {
                self.store.held.push(HeldMessage {
                    node,
                    member,
                    direction: Direction::To,
                    what: EtcdWorldEvent::Reaches(ticket),
                });
                return;
            }
            Delivery::Lost => {
                self.store.requests_in_flight.remove(&ticket);
                self.silence(node, waiting);
                return;
            }
        }
        let flight = self.store.requests_in_flight.get_mut(&ticket).expect("the request was found above");
        match flight.cargo.take().expect("a request arrives once") {
            RequestContent::ClientRequest(asked) => self.store.cluster.ask(self.now, member, ticket, *asked),
            RequestContent::Watch(target, from) => self.store.cluster.watch(self.now, member, ticket, target, from),
        }
    }

    /// There is no connection: the caller gets an error.
    fn refuse_request(&mut self, ticket: Ticket) {
        let Some(flight) = self.store.requests_in_flight.remove(&ticket) else { return };
        let error = unavailable("connection refused");
        match flight.waiting {
            PendingRequest::Call(id) => {
                self.deliver_event_soon(flight.node, flight.life, EtcdEvent::Responded { id, result: Err(error) });
            }
            PendingRequest::Stream(stream) => {
                self.deliver_event_soon(flight.node, flight.life, EtcdEvent::StreamEnded { stream, error });
            }
            PendingRequest::Watch(watch) => {
                self.deliver_event_soon(flight.node, flight.life, EtcdEvent::WatchEnded { watch, error });
            }
            PendingRequest::ParallelConfirm(number) => self.handle_parallel_answer(flight.node, number, Err(error)),
            PendingRequest::Nobody => {}
        }
    }

    /// Data of a connection is lost for good. Nothing more arrives on a stream or watch to which it belongs.
    fn silence(&mut self, node: usize, waiting: PendingRequest) {
        let adapter = &mut self.store.adapters[node];
        match waiting {
            PendingRequest::Stream(stream) => {
                if let Some(open) = adapter.streams.get_mut(&stream) {
                    open.silent = true;
                }
            }
            PendingRequest::Watch(watch) => {
                if let Some(open) = adapter.watches.get_mut(&watch) {
                    open.silent = true;
                }
            }
            PendingRequest::Call(_) | PendingRequest::ParallelConfirm(_) | PendingRequest::Nobody => {}
        }
    }

    // ---- on the way back

    /// Forwards the new outputs of the members, and notes changes of the lock.
    pub(super) fn forward_outputs(&mut self) {
        while let Some(output) = self.store.cluster.poll_output() {
            self.forward_output(output);
        }
        if self.store.cluster.elections() != self.store.elections {
            self.store.elections = self.store.cluster.elections();
            if let Some(member) = self.store.cluster.leader() {
                self.note(format!("etcd: member {member} leads the others"));
            }
        }
        while let Some(change) = self.store.cluster.poll_lock_change() {
            if let Some(token) = change.protected {
                self.store.judge.record_protection(token);
            }
            for (token, excuse) in change.exposed {
                self.store.judge.record_exposure(token, excuse);
            }
            if change.lock != self.store.known_lock {
                if change.is_from_outside {
                    self.store.judge.record_outside_change();
                }
                self.note_lock(change.lock);
            }
        }
        // A restore changes the key without an entry in the log.
        if self.store.cluster.lock() != self.store.known_lock.as_ref() {
            self.note_lock(self.store.cluster.lock().cloned());
        }
    }

    fn note_lock(&mut self, lock: Option<LockKey>) {
        let verdict = self.store.judge.check_lock_change(self.now, lock.as_ref());
        let told = match &lock {
            Some(lock) => {
                let lease = lock.lease.map_or("no lease".to_owned(), |lease| format!("lease {:x}", lease.0));
                let put = if lock.mod_revision == lock.create_revision { "" } else { ", put again" };
                format!("etcd: the lock is {}'s, {}, {lease}{put}", lock.holder, lock.create_revision)
            }
            None => "etcd: the lock is free".to_owned(),
        };
        self.store.known_lock = lock;
        self.note(told);
        self.record_result(verdict);
    }

    fn forward_output(&mut self, output: ClusterOutput) {
        let ticket = output.ticket();
        let over = !matches!(output, ClusterOutput::WatchCreated { .. } | ClusterOutput::WatchChanged { .. });
        let Some(flight) = self.store.requests_in_flight.get(&ticket).cloned() else { return };
        if over {
            self.store.requests_in_flight.remove(&ticket);
        }
        let what = match (flight.waiting, output) {
            (PendingRequest::Call(id), ClusterOutput::Answered { result, .. }) => {
                AnswerContent::Event(EtcdEvent::Responded { id, result })
            }
            (PendingRequest::ParallelConfirm(_), ClusterOutput::Answered { result, .. }) => {
                AnswerContent::ParallelConfirm(result)
            }
            (PendingRequest::Stream(stream), ClusterOutput::KeptAlive { header, ttl_seconds, .. }) => {
                AnswerContent::Event(EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds })
            }
            (PendingRequest::Stream(stream), ClusterOutput::StreamEnded { error, .. }) => {
                AnswerContent::Event(EtcdEvent::StreamEnded { stream, error })
            }
            (PendingRequest::Watch(watch), ClusterOutput::WatchCreated { header, .. }) => {
                AnswerContent::Event(EtcdEvent::WatchCreated { watch, header })
            }
            (PendingRequest::Watch(watch), ClusterOutput::WatchChanged { header, change, .. }) => {
                AnswerContent::Event(EtcdEvent::WatchChanged { watch, header, change })
            }
            (PendingRequest::Watch(watch), ClusterOutput::WatchEnded { error, .. }) => {
                AnswerContent::Event(EtcdEvent::WatchEnded { watch, error })
            }
            (PendingRequest::Nobody, _) => return,
            (waiting, output) => unreachable!("{waiting:?} is answered with {output:?}"),
        };
        let RequestInFlight { node, life, member, waiting, .. } = flight;
        if matches!(waiting, PendingRequest::Call(_)) && self.store.network.breaks() {
            self.reset_connection(node, member);
        }
        self.send_answer(AnswerInFlight { node, life, member, waiting, what });
    }

    fn send_answer(&mut self, answer: AnswerInFlight) {
        let AnswerInFlight { node, member, waiting, .. } = answer;
        let mut at = self.now + self.store.network.delay(self.now, node, member, Direction::Back);
        if let AnswerContent::Event(EtcdEvent::WatchChanged { .. }) = answer.what {
            at += self.store.network.event_delay(self.now);
        }
        if self.nodes[node].life == answer.life {
            let adapter = &mut self.store.adapters[node];
            let last_back = match waiting {
                PendingRequest::Stream(stream) => adapter.streams.get_mut(&stream).map(|open| &mut open.last_back),
                PendingRequest::Watch(watch) => adapter.watches.get_mut(&watch).map(|open| &mut open.last_back),
                PendingRequest::Call(_) | PendingRequest::ParallelConfirm(_) | PendingRequest::Nobody => None,
            };
            if let Some(last_back) = last_back {
                at = at.max(*last_back + 1);
                *last_back = at;
            }
        }
        self.at(at, EtcdWorldEvent::Returns(answer));
    }

    pub(super) fn deliver_answer(&mut self, answer: AnswerInFlight) {
        let AnswerInFlight { node, life, member, waiting, .. } = answer;
        if self.nodes[node].life != life {
            return;
        }
        let unary = matches!(waiting, PendingRequest::Call(_) | PendingRequest::ParallelConfirm(_));
        match self.store.network.delivery(self.now, node, member, Direction::Back, unary) {
            Delivery::Through => {}
            Delivery::Held => {
                let what = EtcdWorldEvent::Returns(answer);
                self.store.held.push(HeldMessage { node, member, direction: Direction::Back, what });
                return;
            }
            // After a refusal the caller has an error already. After a loss it gets none.
            Delivery::Refused | Delivery::Lost => return self.silence(node, waiting),
        }
        if self.drops_answer(node, waiting, &answer.what) {
            return;
        }
        match answer.what {
            AnswerContent::Event(event) => self.deliver_event(node, life, event),
            AnswerContent::ParallelConfirm(result) => {
                if let PendingRequest::ParallelConfirm(number) = waiting {
                    self.handle_parallel_answer(node, number, result);
                }
            }
        }
    }

    /// Whether the answer is dropped: its stream or watch may be silently dead, or may lose just this change.
    fn drops_answer(&mut self, node: usize, waiting: PendingRequest, what: &AnswerContent) -> bool {
        let adapter = &mut self.store.adapters[node];
        match waiting {
            PendingRequest::Stream(stream) => adapter.streams.get(&stream).is_some_and(|open| open.silent),
            PendingRequest::Watch(watch) => adapter.watches.get_mut(&watch).is_some_and(|open| {
                let change = matches!(what, AnswerContent::Event(EtcdEvent::WatchChanged { .. }));
                open.silent || change && std::mem::take(&mut open.loses_next)
            }),
            PendingRequest::Call(_) | PendingRequest::ParallelConfirm(_) | PendingRequest::Nobody => false,
        }
    }

    pub(super) fn call_times_out(&mut self, node: usize, life: u64, op: OpId) {
        let message = "no answer within the timeout".into();
        let error = CallError { kind: CallErrorKind::Timeout, message };
        self.deliver_event(node, life, EtcdEvent::Responded { id: op, result: Err(error) });
    }
}
