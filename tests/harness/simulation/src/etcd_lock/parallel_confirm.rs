//! The control that confirms in parallel with the keep-alive. Its read is sent at the same moment. The candidate gets
//! the result when it requests the confirm.

use bellwether_election::etcd::{Call, CallError, EtcdEvent, Layout, Response};
use bellwether_types::ids::{LeaseId, OpId};

use super::network::Direction;
use super::wire::{PendingRequest, RequestContent};
use super::{EtcdWorld, EtcdWorldEvent};
use crate::etcd::ClientRequest;

/// A confirming read that was sent together with its keep-alive.
#[derive(Clone, Debug)]
pub(super) struct ParallelConfirm {
    number: u64,
    answer: Option<Result<Response, CallError>>,
    wanted_as: Option<OpId>,
}

impl EtcdWorld {
    pub(super) fn send_parallel_confirm(&mut self, node: usize, member: usize, lease: LeaseId) {
        self.store.tickets += 1;
        let number = self.store.tickets;
        let identity = self.nodes[node].identity.clone();
        let queued = (self.store.setup.cluster.layout == Layout::Queue).then_some(lease);
        let cargo = RequestContent::ClientRequest(ClientRequest::Call { identity, queued, call: Call::Confirm }.into());
        let ticket = self.register_request(node, member, PendingRequest::ParallelConfirm(number), cargo);
        let delay = self.store.network.delay(self.now, node, member, Direction::To);
        self.after(delay, EtcdWorldEvent::Reaches(ticket));
        let confirm = ParallelConfirm { number, answer: None, wanted_as: None };
        self.store.adapters[node].parallel_confirms.insert(member, confirm);
    }

    /// The core requests a confirm that was sent already.
    pub(super) fn answer_from_parallel_confirm(&mut self, node: usize, member: usize, op: OpId) -> bool {
        let life = self.nodes[node].life;
        let confirms = &mut self.store.adapters[node].parallel_confirms;
        let Some(beside) = confirms.get_mut(&member) else {
            return false;
        };
        match beside.answer.take() {
            Some(result) => self.deliver_event_soon(node, life, EtcdEvent::Responded { id: op, result }),
            None => beside.wanted_as = Some(op),
        }
        true
    }

    pub(super) fn handle_parallel_answer(&mut self, node: usize, number: u64, result: Result<Response, CallError>) {
        let life = self.nodes[node].life;
        let confirms = &mut self.store.adapters[node].parallel_confirms;
        let Some(beside) = confirms.values_mut().find(|beside| beside.number == number) else {
            return;
        };
        match beside.wanted_as.take() {
            Some(id) => self.deliver_event_soon(node, life, EtcdEvent::Responded { id, result }),
            None => beside.answer = Some(result),
        }
    }
}
