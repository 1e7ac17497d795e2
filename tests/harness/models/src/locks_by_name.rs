//! The reads and writes of named locks, in an etcd whose user keeps the leases.

use bellwether_locks::ExpiryOperation::ReplaceSession;
use bellwether_locks::{Answer, Call, Operation};
use bellwether_types::ids::LeaseId;
use bellwether_types::time::Instant;

use super::{EtcdStore, StoreRefusal};

impl EtcdStore {
    /// Carries out one transaction. To open a session only writes its key, so its lease must have been granted. The raft
    /// term in an answer means nothing: a member puts its own into the header.
    ///
    /// # Errors
    /// The session has no lease.
    pub fn call_for_locks(&mut self, call: &Call) -> Result<Answer, StoreRefusal> {
        if let Operation::EndSession(id, _) = call.operation {
            return self.revoke(LeaseId(id.0)).map(|()| Answer::Deleted { was_wanted: false });
        }
        if let Operation::OpenSession(id, _) | Operation::Expiry(ReplaceSession { id, .. }) = call.operation {
            self.require(LeaseId(id.0))?;
        }
        // No time passes for these keys. They end when their lease is revoked.
        Ok(self.claims.apply(Instant::from_nanos(0), call).expect("etcd has the operation"))
    }
}
