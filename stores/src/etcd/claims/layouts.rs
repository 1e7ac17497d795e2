//! Keeps the claims of `--lock etcd` and `--lock queue` apart. Each has keys of its own, so a lock could have a holder with
//! each. A check before the claim would miss a process that starts at the same time, so it is a condition of the claim.

use std::sync::atomic::{AtomicBool, Ordering};

use etcd_client::{Compare, CompareOp, Txn, TxnOp, TxnResponse};

use super::keys::ClaimKeys;
use crate::election::{CallError, CallErrorKind};
use crate::etcd::endpoint::Session;
use crate::etcd::error::from_client_error;
use crate::lock_key::LockKeyName;
use crate::locks::{Failure, Space};
use crate::protections::Protection;

/// The claims that the same lock key has with the other `--lock`.
pub(super) struct OtherLayout {
    lock: LockKeyName,
    /// As in the election, keys that this user may not read do not count.
    is_hidden: AtomicBool,
}

impl OtherLayout {
    pub(super) fn of(lock: &LockKeyName) -> Self {
        Self { lock: lock.in_other_layout(), is_hidden: AtomicBool::new(Protection::NoClaimLayoutCheck.is_off()) }
    }

    /// Carries out the writes in one transaction, unless there are such claims. They end by themselves.
    pub(super) async fn unless_used(
        &self,
        link: &Session,
        writes: Vec<TxnOp>,
    ) -> Result<Result<TxnResponse, Failure>, CallError> {
        let mut client = link.client().await?;
        if !self.is_hidden.load(Ordering::Relaxed) {
            let keys = ClaimKeys::new(&self.lock);
            let are_missing = Space::ALL.map(|it| Compare::version(keys.space(it), CompareOp::Equal, 0).with_prefix());
            match client
                .txn(Txn::new().when(are_missing).and_then(writes.clone()))
                .await
                .map_err(|error| from_client_error(&error))
            {
                Err(error) if error.kind == CallErrorKind::PermissionDenied => {}
                done => return done.map(|done| if done.succeeded() { Ok(done) } else { Err(self.failure()) }),
            }
        }
        let done = client.txn(Txn::new().and_then(writes)).await.map_err(|error| from_client_error(&error))?;
        self.is_hidden.store(true, Ordering::Relaxed);
        Ok(Ok(done))
    }

    fn failure(&self) -> Failure {
        let (key, its, mine) = (self.lock.as_str(), self.lock.lock(), self.lock.in_other_layout().lock());
        let why = format!(
            "--lock: is {mine}, but {key} has locks or shards that are held with --lock {its}, so none can be taken \
             until they are released; give all sidecars and commands the same --lock"
        );
        Failure::Unavailable(why.into())
    }
}
