//! The address of the leader's leader port. It is in the leader's candidate key, because the lock key holds only a name.

use super::EtcdLock;
use crate::election::etcd::{Call, CandidateKey, LockKey, Operation};
use crate::ids::Address;
use crate::protections::Protection;
use crate::time::ClockReading;

/// What is known about the candidate key of the holder of one lock key.
#[derive(Clone, Debug)]
pub(super) enum LeaderAddress {
    Asked(LockKey),
    Read(LockKey, Option<Address>),
}

/// The token is not enough: another writer can overwrite the key, and a restored store gives out tokens again. The
/// lease changes in a move, and the leader port must go on meanwhile.
fn has_same_holder(earlier: &LockKey, later: &LockKey) -> bool {
    let is_moved = later.lease.is_some() && later.mod_revision > earlier.mod_revision;
    (earlier.create_revision, &earlier.holder) == (later.create_revision, &later.holder)
        && (earlier.lease == later.lease || is_moved)
}

fn key_of<'a>(lock: &LockKey, keys: &'a [CandidateKey]) -> Option<&'a CandidateKey> {
    keys.iter().find(|key| key.identity == lock.holder && key.lease == lock.lease)
}

fn address_in(key: &CandidateKey) -> Option<Address> {
    key.record.as_ref()?.address.clone()
}

impl EtcdLock {
    pub(in crate::election) fn leader_address(&self) -> Option<&Address> {
        match (&self.leader_address, self.observed_lock.lock()?) {
            (Some(LeaderAddress::Read(of, address)), lock)
                if has_same_holder(of, lock) || Protection::AddressOfEarlierLeader.is_off() =>
            {
                address.as_ref()
            }
            _ => None,
        }
    }

    /// Reads the leader's key once per term, if this candidate has a leader port.
    pub(super) fn find_leader_address(&mut self, now: ClockReading) {
        let is_needed = self.settings.address.is_some() && !self.is_held();
        let Some(lock) = self.observed_lock.lock().filter(|_| is_needed).cloned() else {
            return self.pending.give_up(Operation::Find);
        };
        match &self.leader_address {
            Some(LeaderAddress::Read(of, _)) if has_same_holder(of, &lock) => {
                return self.pending.give_up(Operation::Find);
            }
            Some(LeaderAddress::Asked(of)) if has_same_holder(of, &lock) => {}
            // A read for an earlier term of the same candidate may not show its key of this term.
            _ => {
                self.pending.give_up(Operation::Find);
                self.leader_address = Some(LeaderAddress::Asked(lock.clone()));
            }
        }
        self.request(now, Call::Find { only: Some(lock.holder) });
    }

    /// Takes the address from keys that were read, if the leader's is among them.
    pub(super) fn note_leader_address(&mut self, keys: &[CandidateKey]) {
        let Some(lock) = self.observed_lock.lock() else { return };
        if let Some(key) = key_of(lock, keys) {
            self.leader_address = Some(LeaderAddress::Read(lock.clone(), address_in(key)));
        }
    }

    /// A leader without a candidate key is another program, and has no address.
    pub(super) fn on_leader_found(&mut self, now: ClockReading, keys: &[CandidateKey]) {
        // The watch may have shown a move that the leader made after this read.
        let address = match &self.leader_address {
            Some(LeaderAddress::Asked(asked)) => key_of(asked, keys).and_then(address_in),
            Some(LeaderAddress::Read(..)) | None => None,
        };
        self.leader_address = self.observed_lock.lock().map(|lock| LeaderAddress::Read(lock.clone(), address));
        self.note_leader_address(keys);
        let is_of_later_lease =
            |key: &CandidateKey, lock: &LockKey| key.lease != lock.lease && key.mod_revision > lock.mod_revision;
        if keys.first().zip(self.observed_lock.lock()).is_some_and(|(key, lock)| is_of_later_lease(key, lock)) {
            // The leader may have moved its keys since the lock key was read.
            self.reads.read_by(now.boot);
        }
    }
}
