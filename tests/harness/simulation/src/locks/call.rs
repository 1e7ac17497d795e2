//! A call on its way to the store or back.

use std::rc::Rc;
use std::time::Duration;

use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive, Move, ReplaceSession};
use bellwether_locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{Call, Failure, Operation};
use bellwether_types::ids::RaftTerm;

use super::Outcome;

#[derive(Clone)]
pub(super) struct Sent {
    pub machine: usize,
    pub life: u64,
    pub number: u64,
    pub call: Rc<Call>,
    /// The member of etcd that gets it.
    pub member: usize,
    pub step: CallStep,
    /// `None`: the answer is lost.
    pub way_back: Option<Duration>,
}

/// To open a session takes three requests: a read, the grant, and the write of its key. Each other call takes one.
#[derive(Clone, Copy)]
pub(super) enum CallStep {
    First,
    /// With the raft term of that read.
    Grant(RaftTerm),
    Key(RaftTerm),
}

pub(super) fn unavailable(why: &str) -> Outcome {
    Err(Failure::Unavailable(why.into()))
}

/// Groups the calls, for `Plan::unlucky`.
pub(super) const fn kind_of(operation: &Operation) -> usize {
    match operation {
        Operation::Claim(..) => 0,
        Operation::Release(..) | Operation::EndSession(..) => 1,
        Operation::Read { .. } | Operation::Peer(ReadSession(_)) | Operation::Expiry(Confirm(_)) => 2,
        Operation::ListOwn(_) | Operation::ListClaims(_) | Operation::ListSpace(_) | Operation::Peer(ListSessions) => 3,
        Operation::OpenSession(..)
        | Operation::Expiry(ReplaceSession { .. } | KeepAlive(_))
        | Operation::Peer(RenewSession(..)) => 4,
        Operation::RaiseEpoch(_) | Operation::Failover(ReadServer | WriteServer(..)) | Operation::Expiry(Move(..)) => 5,
        Operation::Failover(Rewrite(..)) => 6,
    }
}
