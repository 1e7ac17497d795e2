//! The address of the leader's leader port. It is in the leader's candidate key, because the lock key holds only a name.

use crate::election::etcd::{Call, CandidateKey, LockKey, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::Address;
use crate::protections::Sabotage;
use crate::time::ClockReading;

/// What is known about the candidate key of the holder of one lock key.
#[derive(Clone, Debug)]
pub struct LeaderAddress {
    of: LockKey,
    /// After a move, this is from the key on the earlier lease until the key is read again.
    address: Option<Address>,
    lookup: Lookup,
}

/// The read of the holder's key on the lease that the lock key has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lookup {
    Due,
    Found,
    /// The key is deleted or has moved on, or the holder is another program.
    Missed,
}

/// The token is not enough: another writer can overwrite the key, and a restored store gives out tokens again. The
/// lease changes in a move, and the leader port must go on meanwhile.
fn has_same_holder(earlier: &LockKey, later: &LockKey) -> bool {
    let is_moved = later.lease.is_some() && later.mod_revision > earlier.mod_revision;
    (earlier.create_revision, &earlier.holder) == (later.create_revision, &later.holder)
        && (earlier.lease == later.lease || is_moved)
}

impl EtcdLock {
    pub(in crate::election) fn leader_address(&self) -> Option<&Address> {
        let (known, lock) = (self.leader_address.as_ref()?, self.observed_lock.lock()?);
        known.address.as_ref().filter(|_| has_same_holder(&known.of, lock) || Sabotage::AddressOfEarlierLeader.is_on())
    }

    /// Reads the leader's key once for each of its leases, if this candidate has a leader port. A process that resumes
    /// a term can have another address, and it always moves.
    pub fn find_leader_address(&mut self, now: ClockReading) {
        if self.link.leading_term().is_some() {
            // A leader's `Find` is its search for a successor.
            return;
        }
        let is_needed = self.settings.address.is_some() && !self.holds_lock();
        let Some(lock) = self.observed_lock.lock().filter(|_| is_needed) else {
            return self.pending.give_up(Operation::Find);
        };
        let known = match self.leader_address.take().filter(|known| has_same_holder(&known.of, lock)) {
            Some(known) if known.of.lease == lock.lease => known,
            earlier => {
                // An earlier read may not show the key on this lease.
                self.pending.give_up(Operation::Find);
                LeaderAddress { of: lock.clone(), address: earlier.and_then(|it| it.address), lookup: Lookup::Due }
            }
        };
        match self.leader_address.insert(known).lookup {
            Lookup::Due => self.request(now, Call::Find { only: Some(lock.holder.clone()) }),
            Lookup::Found | Lookup::Missed => self.pending.give_up(Operation::Find),
        }
    }

    /// A key that was missing can come back, and the reads of a long line do not reach it.
    pub fn repeat_missed_lookup(&mut self) {
        if let Some(known) = self.leader_address.as_mut().filter(|known| known.lookup == Lookup::Missed) {
            known.lookup = Lookup::Due;
        }
    }

    pub fn on_leader_found(&mut self, keys: &[CandidateKey]) {
        if let Some(known) = &mut self.leader_address {
            known.lookup = Lookup::Missed;
        }
        self.note_leader_address(keys);
    }

    /// Takes the address from keys that were read, if the leader's is among them.
    pub fn note_leader_address(&mut self, keys: &[CandidateKey]) {
        let Some(lock) = self.observed_lock.lock() else { return };
        if let Some(key) = keys.iter().find(|key| key.identity == lock.holder && key.lease == lock.lease) {
            let address = key.record.as_ref().and_then(|record| record.address.clone());
            self.leader_address = Some(LeaderAddress { of: lock.clone(), address, lookup: Lookup::Found });
        }
    }
}
