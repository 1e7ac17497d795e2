//! The differences of a queue: the layout of keys that Go's `concurrency.Election` and `Mutex`, etcd's `v3election` and
//! `v3lock` services, and `etcdctl elect` and `lock` use.
//!
//! Each candidate has one key, named after its lease, and the oldest key is the lock. So there is no claim: a candidate
//! whose key is in front leads after its next confirmed renewal. An ordinary read would not do, because old versions of
//! etcd can serve it from an outdated state. A candidate that may not lead must have no key, because no candidate behind
//! that key could lead.

mod absence;

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::random::Random;

use super::facts::{Ahead, Facts};
use super::requests::{Requests, WatchPurpose};
use crate::etcd::{CandidateKey, LockKey, Operation, WatchTarget};
pub use absence::{QueueAbsence, absent_until};

/// A candidate that is not next reads who leads after a random delay of up to this duration, so that not all candidates
/// of a long queue read at once.
const OBSERVE_DELAY_MAX: Duration = Duration::from_secs(1);

/// Whether this standby's lease must end with its key in the queue. That is so after a move: the second key may be
/// left, and a new key needs the name of its own lease.
pub fn has_moved(facts: &Facts) -> bool {
    facts.link.is_follower() && facts.queue_lease().is_some_and(|original| !facts.lease.is(original))
}

/// Whether this key in front of the queue is the second one of this candidate, whose first one is gone.
pub fn is_own_second_key(facts: &Facts, lock: &LockKey) -> bool {
    has_moved(facts) && facts.lease.held().is_some_and(|lease| lease.moved_at() == Some(lock.create_revision))
}

/// Whether this key of its own is no longer this candidate's place in the queue. Leaving the queue deletes the key.
pub fn has_left(facts: &Facts, requests: &Requests, lock: &LockKey) -> bool {
    let stays = facts.place() == Some(lock.create_revision) && !requests.is_pending(Operation::Unregister);
    facts.layout().is_queue() && !stays && !Sabotage::NoPlaceCheck.is_on()
}

/// Whether the candidate ahead holds the lock now.
pub fn is_ahead_leading(facts: &Facts, lock: &LockKey) -> bool {
    match facts.line.ahead() {
        Ahead::Candidate { create_revision, .. } if facts.layout().is_queue() => {
            *create_revision == lock.create_revision
        }
        Ahead::Candidate { identity, .. } => *identity == lock.holder,
        Ahead::Unknown | Ahead::Nobody => false,
    }
}

/// The key that is the lock.
pub fn lock_target(facts: &Facts) -> WatchTarget {
    facts.line.oldest_key().filter(|_| facts.layout().is_queue()).map_or(WatchTarget::Lock, WatchTarget::Candidate)
}

/// Whether the watched key is still the lock. A response can show the next key in front before the watch reports the
/// deletion of its predecessor.
pub fn watches_the_lock(facts: &Facts, requests: &Requests) -> bool {
    let is_lock = |watched| facts.lock_key().is_some_and(|lock| facts.line.is_oldest(watched, lock));
    matches!(requests.watches.target(WatchPurpose::Lock), Some(WatchTarget::Candidate(watched)) if is_lock(watched))
        || Sabotage::AnyDeletionCounts.is_on()
}

/// How long a candidate waits before it reads which key is in front, after the key in front has changed.
pub fn read_delay(is_next: bool, random: &mut Random) -> Duration {
    if is_next { Duration::ZERO } else { random.between(Duration::ZERO, OBSERVE_DELAY_MAX) }
}

/// Removes the second key of each candidate in a queue that has moved to another lease. Returns how many there were.
pub fn drop_second_keys(keys: &mut Vec<CandidateKey>) -> u64 {
    let mut first_places = BTreeMap::new();
    for (lease, key) in keys.iter().filter(|key| key.name.is_some()).filter_map(|key| key.lease.zip(Some(key))) {
        let place = first_places.entry(lease).or_insert(key.create_revision);
        *place = key.create_revision.min(*place);
    }
    let is_second = |key: &mut CandidateKey| {
        key.lease.and_then(|lease| first_places.get(&lease)).is_some_and(|first| *first < key.create_revision)
    };
    keys.extract_if(.., is_second).count() as u64
}
