//! Keeps the claims of `--lock etcd` and `--lock queue` apart. Each has keys of its own, so a lock could have a holder with
//! each. A check before the claim would miss a process that starts at the same time, so it is a condition of the claim.

use std::sync::atomic::{AtomicUsize, Ordering};

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_locks::{Failure, Space};
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::protections::Sabotage;
use etcd_client::{Compare, CompareOp, Txn, TxnOp, TxnResponse};

use super::keys::ClaimKeys;
use crate::error::from_client_error;
use crate::session::Session;

/// After this many denials the check is left out for good. One can be chance: a role was granted again between two tries.
const DENIALS_MAX: usize = 2;

/// The claims that the same lock key has with the other `--lock`.
pub(super) struct OtherLayout {
    lock: LockKeyName,
    /// How many claims etcd has accepted only without the check. As in the election, hidden keys do not count.
    denials: AtomicUsize,
}

impl OtherLayout {
    pub(super) fn of(lock: &LockKeyName) -> Self {
        let denials = if Sabotage::NoClaimLayoutCheck.is_on() { DENIALS_MAX } else { 0 };
        Self { lock: lock.in_other_layout(), denials: denials.into() }
    }

    /// Carries out the writes in one transaction, unless there are such claims. They end by themselves.
    pub(super) async fn unless_used(
        &self,
        link: &Session,
        writes: Vec<TxnOp>,
    ) -> Result<Result<TxnResponse, Failure>, CallError> {
        let mut client = link.client().await?;
        if self.denials.load(Ordering::Relaxed) < DENIALS_MAX {
            let keys = ClaimKeys::new(&self.lock);
            let are_missing = [Space::Locks, Space::Members, Space::Shards]
                .map(|it| Compare::version(keys.space(it), CompareOp::Equal, 0).with_prefix());
            match client.txn(Txn::new().when(are_missing).and_then(writes.clone())).await.map_err(from_client_error) {
                Err(error) if error.kind == CallErrorKind::PermissionDenied => {}
                done => return done.map(|done| if done.succeeded() { Ok(done) } else { Err(self.failure()) }),
            }
        }
        let done = client.txn(Txn::new().and_then(writes)).await.map_err(from_client_error)?;
        if self.denials.fetch_add(1, Ordering::Relaxed) == 0 {
            tracing::warn!(
                "etcd's permissions hide the locks and shards of --lock {} from this process, so one could have a holder \
                 with each --lock; grant its user read on the prefix {}, then restart it",
                self.lock.lock(),
                self.lock.locks_prefix()
            );
        }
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
