//! The layout of `--lock queue`: the oldest candidate key is the lock.

use bellwether_election::etcd::{CandidateKey, LockKey};
use bellwether_types::ids::{Identity, LeaseId};

use super::EtcdStore;

impl EtcdStore {
    pub(super) fn follow_the_queue(&mut self) {
        if self.is_queue {
            self.lock = self.front_of_the_queue();
        }
    }

    fn front_of_the_queue(&self) -> Option<LockKey> {
        let first = self.candidates.values().min_by_key(|key| key.create_revision)?;
        Some(LockKey {
            holder: first.owner().clone(),
            lease: first.lease,
            create_revision: first.create_revision,
            mod_revision: first.mod_revision,
        })
    }

    /// Overwrites the key in front, or puts a new one if the queue is empty.
    pub(super) fn operator_puts_front(&mut self, holder: &Identity, lease: Option<LeaseId>) {
        let front = self.candidates.values().min_by_key(|key| key.create_revision).cloned();
        let identity = front.as_ref().map_or_else(|| holder.clone(), |front| front.identity.clone());
        let create_revision = front.map_or(self.revision, |front| front.create_revision);
        let key = CandidateKey {
            identity,
            name: Some(holder.clone()),
            lease,
            create_revision,
            mod_revision: self.revision,
            record: None,
        };
        self.put_key(key);
    }
}
