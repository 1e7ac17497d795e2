//! The address of the leader's leader port. It is in the leader's candidate key, because the lock key holds only a name.

use super::EtcdLock;
use super::calls::{Call, Operation};
use super::keys::{CandidateKey, LockKey};
use crate::election::ids::{Address, Revision};
use crate::election::instant::Reading;

/// What the candidate key of the leader of one term has shown.
#[derive(Clone, Debug)]
pub(super) struct LeaderAddress {
    token: Revision,
    address: Option<Address>,
}

impl EtcdLock {
    pub(in crate::election) fn leader_address(&self) -> Option<&Address> {
        self.read_address()?.address.as_ref()
    }

    fn read_address(&self) -> Option<&LeaderAddress> {
        let lock = self.observed_lock.lock()?;
        self.leader_address.as_ref().filter(|known| known.token == lock.create_revision)
    }

    /// Reads the leader's key once per term, if this candidate has a leader port.
    pub(super) fn find_leader_address(&mut self, now: Reading) {
        let is_needed = self.settings.address.is_some() && !self.is_held() && self.read_address().is_none();
        let Some(lock) = self.observed_lock.lock().filter(|_| is_needed) else {
            return self.pending.give_up(Operation::Find);
        };
        self.request(now, Call::Find { only: Some(lock.holder.clone()) });
    }

    /// Takes the address from keys that were read, if the leader's is among them.
    pub(super) fn note_leader_address(&mut self, keys: &[CandidateKey]) {
        let Some(lock) = self.observed_lock.lock() else { return };
        if let Some(key) = keys.iter().find(|key| key.is_of(lock)) {
            let address = key.record.as_ref().and_then(|record| record.address.clone());
            self.leader_address = Some(LeaderAddress { token: lock.create_revision, address });
        }
    }

    /// A leader without a candidate key is another program, and has no address.
    pub(super) fn on_leader_found(&mut self, keys: &[CandidateKey]) {
        let without_address = |lock: &LockKey| LeaderAddress { token: lock.create_revision, address: None };
        self.leader_address = self.observed_lock.lock().map(without_address);
        self.note_leader_address(keys);
    }
}
