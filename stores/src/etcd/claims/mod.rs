//! Locks by name: a session is a lease, and a claim is a key that is attached to it.

mod keys;
mod names;
mod releases;
mod sessions;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::BoxFuture;

use self::keys::ClaimKeys;
use self::sessions::Opening;
use super::EtcdConfig;
use super::endpoint::Session;
use super::error::store_error;
use super::pool::{Endpoints, Pool};
use crate::clock;
use crate::contract::{Claims, ClaimsUser, Releases};
use crate::election::{CallError, CallErrorKind, Unsupported};
use crate::lock_key::LockKeyName;
use crate::locks::{Answer, Call, Failure, Operation, StoreKind, Subject};
use crate::timestamps::millis;

/// What a working endpoint has answered, or why a person must act.
type Outcome = Result<Answer, String>;

pub(super) struct EtcdClaims {
    lock: LockKeyName,
    keys: ClaimKeys,
    user: ClaimsUser,
    for_session: Arc<Pool>,
    for_names: Arc<Pool>,
}

impl std::fmt::Debug for EtcdClaims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EtcdClaims").field("prefix", &self.keys.prefix).finish_non_exhaustive()
    }
}

impl Claims for EtcdClaims {
    fn kind(&self) -> StoreKind {
        StoreKind::Etcd
    }

    fn call(&self, call: Call, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        Box::pin(async move {
            let pool = if call.subject == Subject::Session { &self.for_session } else { &self.for_names };
            let began = clock::now().boot;
            let known = tokio::time::timeout(timeout, pool.endpoints()).await.map_err(|_elapsed| {
                Failure::Unavailable(
                    format!("etcd: the files of the credentials were not read within {timeout:?}").into(),
                )
            })??;
            // Whole milliseconds, because a message shows the rest.
            let timeout = timeout.saturating_sub(Duration::from_millis(millis(clock::now().boot.since(began))));
            let is_granted = AtomicBool::new(false);
            let send = |link| self.send(link, &known, &call.operation, &is_granted);
            match known.in_use().call(timeout, send).await {
                Ok(outcome) => outcome.map_err(|why| Failure::Refused(why.into())),
                Err(error) if error.kind == CallErrorKind::LeaseNotFound => Ok(Answer::Conflict),
                Err(error) => {
                    pool.handle_failure(&known, &error).await;
                    // Names follow the session, but not the reverse: a flood of them must not move it.
                    self.for_names.leave(&known);
                    Err(failure(&error, &self.keys.prefix))
                }
            }
        })
    }

    fn watch(&self) -> Releases<'_> {
        releases::watch(&self.for_names, &self.keys)
    }
}

impl EtcdClaims {
    /// Makes no connection before the first call.
    pub(super) fn new(lock: &LockKeyName, config: &EtcdConfig, user: ClaimsUser) -> Self {
        let for_session = Arc::new(Pool::new(config));
        let for_names = match user {
            ClaimsUser::Sidecar => Arc::new(Pool::new(config)),
            // One name cannot delay the session, and a second connection costs a handshake and an authentication.
            ClaimsUser::Command | ClaimsUser::Reader => Arc::clone(&for_session),
        };
        Self { lock: lock.clone(), keys: ClaimKeys::new(lock), user, for_session, for_names }
    }

    async fn send(
        &self,
        link: Session,
        known: &Endpoints,
        operation: &Operation,
        is_granted: &AtomicBool,
    ) -> Result<Outcome, CallError> {
        let (link, keys) = (&link, &self.keys);
        match operation {
            Operation::Claim(slot, by) => names::claim(link, keys, slot, by).await.map(Ok),
            Operation::Release(slot, version) => names::release(link, keys, slot, version).await.map(Ok),
            Operation::Read { name, slots, .. } => names::read(link, keys, name, *slots).await,
            Operation::ListOwn(id) => names::list_own(link, keys, *id).await.map(Ok),
            Operation::ListClaims(except) => names::list(link, keys, except).await.map(Ok),
            Operation::OpenSession(id, record) => {
                let unchecked = (self.user == ClaimsUser::Command).then_some(&self.lock);
                // Boxed, because it would make the future of every call several times larger.
                Box::pin(Opening { keys, id: *id, record, unchecked, is_granted }.run(link, known)).await
            }
            Operation::EndSession(id, _) => sessions::end(link, *id).await.map(Ok),
            Operation::KeepAlive(id) => sessions::keep_alive(link, *id).await.map(Ok),
            Operation::Confirm(id) => sessions::confirm(link, keys, *id).await.map(Ok),
            Operation::RenewSession(..)
            | Operation::ReadSession(_)
            | Operation::ListSessions
            | Operation::ReadServer
            | Operation::WriteServer(..)
            | Operation::Rewrite(..) => Ok(Err("etcd got a call for another store; report this bug".into())),
        }
    }
}

fn failure(error: &CallError, prefix: &str) -> Failure {
    let message = &error.message;
    match error.kind {
        CallErrorKind::NoSpace => Failure::Refused(
            format!(
                "etcd is full and takes no new locks: {message}; compact and defragment it, then run etcdctl alarm \
                 disarm. Each use of a lock adds two revisions, so set etcd's --auto-compaction-retention"
            )
            .into(),
        ),
        // The call has already tried a new token, with the current password.
        CallErrorKind::Unauthenticated | CallErrorKind::Unsupported(Unsupported::Kine | Unsupported::GrpcProxy) => {
            Failure::Refused(format!("etcd: {message}").into())
        }
        CallErrorKind::PermissionDenied
        | CallErrorKind::Unavailable
        | CallErrorKind::Timeout
        | CallErrorKind::Tls
        | CallErrorKind::LeaseNotFound
        | CallErrorKind::Compacted
        | CallErrorKind::Corrupt
        | CallErrorKind::Unsupported(Unsupported::Learner)
        | CallErrorKind::Other => store_error(error, prefix).into(),
    }
}
