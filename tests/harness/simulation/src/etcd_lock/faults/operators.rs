//! What operators do to the keys by hand.

use std::time::Duration;

use bellwether_election::etcd::Call;
use bellwether_types::ids::{Identity, LeaseId};

use super::MemberTurn;
use super::OperatorFault;
use crate::clock::nanos;
use crate::etcd::{ClientRequest, OperatorAction, Ticket};
use crate::etcd_lock::{EtcdWorld, EtcdWorldEvent};

/// The lease that an operator attaches a lock key to.
const OPERATOR_LEASE: LeaseId = LeaseId(1);
/// The shortest TTL that etcd grants.
const OPERATOR_LEASE_TTL: Duration = Duration::from_secs(2);
/// The ticket of an operator's requests. Nothing waits for their answers.
const OPERATOR_TICKET: Ticket = Ticket(0);

impl EtcdWorld {
    /// Returns whether there was something to do, and an etcd leader to do it.
    pub(super) fn operator_fault(&mut self, fault: OperatorFault) -> bool {
        let lock = self.store.cluster.lock().cloned();
        let holder = Identity::new("operator");
        match (fault, lock) {
            (OperatorFault::DeleteLock, Some(_)) => self.operates(OperatorAction::DeleteLock),
            (OperatorFault::DeleteHeld, _) => self.operates(OperatorAction::DeleteHeld),
            (OperatorFault::DeletePrefix, _) => self.operates(OperatorAction::DeletePrefix),
            (OperatorFault::RevokeLease, Some(lock)) => {
                lock.lease.is_some_and(|lease| self.operates(OperatorAction::Revoke(lease)))
            }
            (OperatorFault::PutOverLock { keep_lease: true }, Some(lock)) => {
                self.operates(OperatorAction::PutLock { holder, lease: lock.lease })
            }
            (OperatorFault::PutOverLock { keep_lease: false }, Some(_)) => {
                self.operator_calls(Call::Grant { lease: OPERATOR_LEASE, ttl: OPERATOR_LEASE_TTL })
                    && self.operates(OperatorAction::PutLock { holder, lease: Some(OPERATOR_LEASE) })
            }
            (OperatorFault::PutWithoutLease { clear_after }, _) => {
                self.after(nanos(clear_after), EtcdWorldEvent::MemberTurns(MemberTurn::LockIsCleared));
                self.operates(OperatorAction::PutLock { holder, lease: None })
            }
            (OperatorFault::OtherLayout { lasts }, _) => {
                self.after(nanos(lasts), EtcdWorldEvent::MemberTurns(MemberTurn::OtherLayoutGoes));
                self.operates(OperatorAction::OtherLayout { is_there: true })
            }
            (OperatorFault::DeleteCandidate { who }, _) => {
                let identity = self.nodes[self.one_node(who)].identity.clone();
                self.operates(OperatorAction::DeleteCandidate(identity))
            }
            (OperatorFault::DeleteLock | OperatorFault::RevokeLease | OperatorFault::PutOverLock { .. }, None) => false,
        }
    }

    /// Returns whether etcd has a leader to send the call to.
    pub(crate) fn operator_calls(&mut self, call: Call) -> bool {
        let Some(leader) = self.store.cluster.leader() else { return false };
        let request = ClientRequest::Call { identity: Identity::new("operator"), queued: None, call };
        self.store.cluster.ask(self.now, leader, OPERATOR_TICKET, request);
        true
    }

    fn operates(&mut self, operation: OperatorAction) -> bool {
        self.store.cluster.operate(self.now, operation)
    }

    /// etcd can apply an operator's put seconds after the repair, so one look for such keys is not enough.
    pub(super) fn cleans_up_for_ever(&mut self) {
        self.clears_lock_without_lease();
        self.stops_other_layout();
        self.after(nanos(Duration::from_secs(1)), EtcdWorldEvent::MemberTurns(MemberTurn::OperatorCleansUp));
    }

    /// The operator repeats this until the key is gone.
    pub(super) fn stops_other_layout(&mut self) {
        if self.store.cluster.blockers().other_layout {
            self.operates(OperatorAction::OtherLayout { is_there: false });
            self.after(nanos(Duration::from_millis(200)), EtcdWorldEvent::MemberTurns(MemberTurn::OtherLayoutGoes));
        }
    }

    /// A lock without a lease blocks all candidates until it is deleted. The operator repeats this until it is gone.
    pub(super) fn clears_lock_without_lease(&mut self) {
        if self.store.cluster.lock().is_none_or(|lock| lock.lease.is_some()) {
            return;
        }
        self.operates(OperatorAction::DeleteLock);
        self.after(nanos(Duration::from_millis(200)), EtcdWorldEvent::MemberTurns(MemberTurn::LockIsCleared));
    }
}
