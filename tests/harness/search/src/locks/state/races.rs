//! Which calls give the same results in either order. That does not hold for etcd, whose claims depend on sessions.

use bellwether_locks::ExpiryOperation::Confirm;
use bellwether_locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{Operation, SessionId};

/// What a call reads or writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Claims,
    Session(SessionId),
    AllSessions,
    Server,
    Everything,
}

/// Whether it can matter which of the two lands first.
pub(super) fn race(one: &Operation, other: &Operation) -> bool {
    let overlap = match (part_of(one), part_of(other)) {
        (Part::Everything, _) | (_, Part::Everything) => true,
        (Part::AllSessions, Part::Session(_)) | (Part::Session(_), Part::AllSessions) => true,
        (one, other) => one == other,
    };
    overlap && !(only_reads(one) && only_reads(other))
}

const fn part_of(operation: &Operation) -> Part {
    match operation {
        Operation::Claim(..)
        | Operation::Release(..)
        | Operation::Failover(Rewrite(..))
        | Operation::Read { .. }
        | Operation::ListOwn(_)
        | Operation::ListClaims(_)
        | Operation::ListSpace(_) => Part::Claims,
        Operation::OpenSession(id, _)
        | Operation::EndSession(id, _)
        | Operation::Peer(RenewSession(id, ..) | ReadSession(id)) => Part::Session(*id),
        Operation::Peer(ListSessions) => Part::AllSessions,
        Operation::Failover(ReadServer) => Part::Server,
        Operation::RaiseEpoch(_) | Operation::Failover(WriteServer(..)) | Operation::Expiry(_) => Part::Everything,
    }
}

pub(super) const fn only_reads(operation: &Operation) -> bool {
    matches!(
        operation,
        Operation::Read { .. }
            | Operation::ListOwn(_)
            | Operation::ListClaims(_)
            | Operation::ListSpace(_)
            | Operation::Peer(ReadSession(_) | ListSessions)
            | Operation::Expiry(Confirm(_))
            | Operation::Failover(ReadServer)
    )
}
