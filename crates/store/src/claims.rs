//! Named locks. [`Operation`](bellwether_locks::Operation) says what each call must do.

use std::fmt::Debug;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use bellwether_locks::{Answer, Call, Capabilities, Failure, Subject, WatchReport};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;

/// The claims and sessions of one election. They have connections of their own, so that they never delay the election.
pub trait Claims: Debug + Send + Sync {
    /// What the store can do. It must get no operation that these exclude.
    fn capabilities(&self) -> Capabilities;

    /// Whether the election's lock keeps the epoch of its last leader. If not, the store notes only an epoch that a process
    /// raises as its own.
    fn keeps_epoch_of_leader(&self) -> bool {
        true
    }

    /// Sends one call once, and waits as [`bellwether_types::response_time`] says for the attempt timeout `timeout`.
    ///
    /// Up to [`calls_max`](bellwether_locks::Limits::calls_max) calls about
    /// names and peers run at a time, and a few lists. None of them delays a call about [`Subject::Session`]. Writes of
    /// shards count less: see [`shards_per_write`](bellwether_locks::Limits::shards_per_write).
    fn call(&self, call: Call, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>>;

    /// Sends calls that are due together, each as [`call`](Self::call) does. A store may put several into one request.
    fn call_all(&self, calls: Vec<Call>, timeout: Duration) -> Vec<Answers<'_>> {
        calls.into_iter().map(|call| alone(self, call, timeout)).collect()
    }

    /// Reports [`WatchReport::Began`], and then releases. The stream ends when the watch ends or cannot begin.
    fn watch(&self) -> Releases<'_>;

    /// For [`ClaimsUser::Command`], once it has a session: a file that guardians must keep open. The session
    /// [has gone](bellwether_locks::SessionRecord::has_gone) when the last process has closed it.
    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

/// The results of the calls in one request.
pub type Answers<'a> = BoxFuture<'a, Vec<(Subject, Result<Answer, Failure>)>>;

/// A request with only this call.
pub fn alone(claims: &(impl Claims + ?Sized), call: Call, timeout: Duration) -> Answers<'_> {
    let subject = call.subject.clone();
    claims.call(call, timeout).map(|result| vec![(subject, result)]).boxed()
}

/// The reports of a watch.
pub type Releases<'a> = BoxStream<'a, WatchReport>;

/// What kind of process makes the calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimsUser {
    /// A sidecar. Its answers stay valid after its death. Its election finds out whether others use another `--lock`.
    Sidecar,
    /// `bellwether lock` without a sidecar. Only its own command relies on its session.
    Command,
    /// `bellwether status`. It only reads, and creates no table and no folder.
    Reader,
}
