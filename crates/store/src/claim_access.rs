//! What a store implements for named locks. It chooses one set of operations, and gets no others.

use std::convert::Infallible;
use std::fmt::Debug;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use bellwether_locks::{
    Answer, Call, Capabilities, ExpiryOperation, FailoverOperation, Failure, Limits, Operation, PeerOperation, Sessions,
};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use crate::{Answers, Claims, Releases};

/// The operations of a store that ends sessions by itself.
pub type WithExpiry = Operation<ExpiryOperation, Infallible, Infallible>;
/// The operations of a store that only keeps records, and loses none.
pub type WithPeers = Operation<Infallible, PeerOperation, Infallible>;
/// The operations of a store that only keeps records, and can lose its last writes.
pub type WithFailovers = Operation<Infallible, PeerOperation, FailoverOperation>;

/// One of these three. The core learns the store's [`Sessions`] from it, so the two cannot differ.
pub trait OperationSet: Sized {
    /// Who ends the session of a process that has died.
    const SESSIONS: Sessions;

    /// `None` if this set lacks the operation.
    fn narrow(operation: Operation) -> Option<Self>;
}

impl OperationSet for WithExpiry {
    const SESSIONS: Sessions = Sessions::EndedByStore;

    fn narrow(operation: Operation) -> Option<Self> {
        operation.narrow(Some, |_| None, |_| None)
    }
}

impl OperationSet for WithPeers {
    const SESSIONS: Sessions = Sessions::EndedByPeers { loses_writes: false };

    fn narrow(operation: Operation) -> Option<Self> {
        operation.narrow(|_| None, Some, |_| None)
    }
}

impl OperationSet for WithFailovers {
    const SESSIONS: Sessions = Sessions::EndedByPeers { loses_writes: true };

    fn narrow(operation: Operation) -> Option<Self> {
        operation.narrow(|_| None, Some, Some)
    }
}

/// One process's access to the claims and sessions.
pub trait ClaimAccess: Debug + Send + Sync {
    /// The operations that this store receives.
    type Operation: OperationSet;
    /// How much this store can take.
    const LIMITS: Limits;
    /// See [`Claims::keeps_epoch_of_leader`].
    const KEEPS_EPOCH_OF_LEADER: bool = true;

    /// See [`Claims::call`].
    fn call(&self, call: Call<Self::Operation>, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>>;

    /// See [`Claims::call_all`].
    fn call_all(&self, calls: Vec<Call<Self::Operation>>, timeout: Duration) -> Vec<Answers<'_>> {
        calls.into_iter().map(|call| self.call_alone(call, timeout)).collect()
    }

    /// A request with only this call.
    fn call_alone(&self, call: Call<Self::Operation>, timeout: Duration) -> Answers<'_> {
        let subject = call.subject.clone();
        ClaimAccess::call(self, call, timeout).map(|result| vec![(subject, result)]).boxed()
    }

    /// See [`Claims::watch`].
    fn watch(&self) -> Releases<'_>;

    /// See [`Claims::sign_of_life`].
    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

impl<Access: ClaimAccess> Claims for Access {
    fn capabilities(&self) -> Capabilities {
        Capabilities { sessions: Access::Operation::SESSIONS, limits: Access::LIMITS }
    }

    fn keeps_epoch_of_leader(&self) -> bool {
        Access::KEEPS_EPOCH_OF_LEADER
    }

    fn call(&self, call: Call, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        ClaimAccess::call(self, narrow(call), timeout)
    }

    fn call_all(&self, calls: Vec<Call>, timeout: Duration) -> Vec<Answers<'_>> {
        ClaimAccess::call_all(self, calls.into_iter().map(narrow).collect(), timeout)
    }

    fn watch(&self) -> Releases<'_> {
        ClaimAccess::watch(self)
    }

    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        ClaimAccess::sign_of_life(self)
    }
}

fn narrow<Set: OperationSet>(Call { subject, server, operation }: Call) -> Call<Set> {
    let operation = Set::narrow(operation).expect("a store gets only the operations that its capabilities name");
    Call { subject, server, operation }
}
