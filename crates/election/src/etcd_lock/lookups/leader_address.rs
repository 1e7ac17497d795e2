//! The address of the leader's leader port. It is in the leader's candidate key, because the lock key holds only a name.

use bellwether_types::ids::Address;
use bellwether_types::protections::Sabotage;

use crate::etcd::{Call, CandidateKey, LockKey};
use crate::etcd_lock::facts::Facts;

#[derive(Clone, Debug, Default)]
pub struct LeaderAddress(Option<HolderKey>);

/// What is known about the candidate key of the holder of one lock key.
#[derive(Clone, Debug)]
struct HolderKey {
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

/// The lock key, if this candidate has a leader port that must find the holder.
fn lock_to_follow(facts: &Facts) -> Option<&LockKey> {
    facts.lock_key().filter(|_| facts.settings.address.is_some() && !facts.holds_lock())
}

impl LeaderAddress {
    pub fn get(&self, facts: &Facts) -> Option<&Address> {
        let (known, lock) = (self.0.as_ref()?, facts.lock_key()?);
        known.address.as_ref().filter(|_| has_same_holder(&known.of, lock) || Sabotage::AddressOfEarlierLeader.is_on())
    }

    /// Plans one read of the leader's key for each of its leases. A process that resumes a term can have another address,
    /// and it always moves. Returns whether the lease is new, so that an earlier read may not show the key on it.
    pub fn follow_holder(&mut self, facts: &Facts) -> bool {
        let Some(lock) = lock_to_follow(facts) else { return false };
        self.0.take_if(|known| !has_same_holder(&known.of, lock));
        let is_new = self.0.as_ref().is_none_or(|known| known.of.lease != lock.lease);
        if is_new {
            let address = self.0.take().and_then(|earlier| earlier.address);
            self.0 = Some(HolderKey { of: lock.clone(), address, lookup: Lookup::Due });
        }
        is_new
    }

    /// The read of the leader's key, while one is due.
    pub fn read(&self, facts: &Facts) -> Option<Call> {
        self.0.as_ref().filter(|known| known.lookup == Lookup::Due)?;
        Some(Call::Find { only: Some(lock_to_follow(facts)?.holder.clone()) })
    }

    /// A key that was missing can come back, and the reads of a long line do not reach it.
    pub fn repeat_missed_lookup(&mut self) {
        if let Some(known) = self.0.as_mut().filter(|known| known.lookup == Lookup::Missed) {
            known.lookup = Lookup::Due;
        }
    }

    pub fn on_response(&mut self, facts: &Facts, keys: &[CandidateKey]) {
        if let Some(known) = &mut self.0 {
            known.lookup = Lookup::Missed;
        }
        self.on_keys_read(facts, keys);
    }

    /// Takes the address from keys that were read, if the leader's is among them.
    pub fn on_keys_read(&mut self, facts: &Facts, keys: &[CandidateKey]) {
        let Some(lock) = facts.lock_key() else { return };
        if let Some(key) = keys.iter().find(|key| key.identity == lock.holder && key.lease == lock.lease) {
            let address = key.record.as_ref().and_then(|record| record.address.clone());
            self.0 = Some(HolderKey { of: lock.clone(), address, lookup: Lookup::Found });
        }
    }
}
