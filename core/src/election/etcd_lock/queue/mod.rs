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

use super::EtcdLock;
use super::lease::Lease;
use super::line::Ahead;
use super::requests::{StoreAgreement, WatchPurpose};
use crate::election::etcd::{CandidateKey, Layout, LockKey, Operation, WatchTarget, WatchedChange};
use crate::ids::{Identity, LeaseId, PodRevision};
use crate::protections::Sabotage;
use crate::time::ClockReading;
pub use absence::QueueAbsence;

/// A candidate that is not next reads who leads after a random delay of up to this duration, so that not all candidates
/// of a long queue read at once.
const OBSERVE_DELAY_MAX: Duration = Duration::from_secs(1);

impl EtcdLock {
    pub(super) fn is_queue(&self) -> bool {
        self.etcd.layout == Layout::Queue
    }

    /// The pod revision, if it affects the order of the line. In a queue only the age of the keys counts, because the
    /// other programs that share it know nothing else.
    pub(super) fn pod_revision(&self) -> Option<&PodRevision> {
        self.settings.pod_revision.as_ref().filter(|_| !self.is_queue())
    }

    /// In a queue: the lease after which this candidate's key is named.
    pub(super) fn queue_lease(&self) -> Option<LeaseId> {
        self.held_lease().map(Lease::original_id).filter(|_| self.is_queue())
    }

    /// Whether this standby's lease must end with its key in the queue. That is so after a move: the second key may be
    /// left, and a new key needs the name of its own lease.
    pub(super) fn has_moved_in_queue(&self) -> bool {
        self.is_queue()
            && self.link.is_follower()
            && self.held_lease().is_some_and(|lease| lease.original_id() != lease.id())
    }

    /// Whether this key in front of the queue is the second one of this candidate, whose first one is gone.
    pub(super) fn is_own_second_key(&self, lock: &LockKey) -> bool {
        self.has_moved_in_queue()
            && self.held_lease().is_some_and(|lease| lease.moved_at() == Some(lock.create_revision))
    }

    /// The last part of this candidate's key.
    pub(super) fn key_name(&self) -> Identity {
        self.queue_lease()
            .map_or_else(|| self.settings.identity.clone(), |lease| Identity::new(&format!("{:x}", lease.0)))
    }

    /// In a queue, a new key may be gone again before the next probe of a refused endpoint.
    pub(super) fn check_refused_endpoints(&mut self, now: ClockReading) {
        for endpoint in self.endpoints.ids() {
            if self.is_queue() && self.endpoints.is_refused(endpoint) {
                self.check_store(now, endpoint);
            }
        }
    }

    /// Whether this key of its own is still this candidate's place in the line. In a queue, leaving the line deletes
    /// the key, and the candidate must not lead with a key that is being deleted.
    pub(super) fn is_own_place(&self, lock: &LockKey) -> bool {
        let stays = self.place() == Some(lock.create_revision) && !self.pending.is_pending(Operation::Unregister);
        !self.is_queue() || Sabotage::NoPlaceCheck.is_on() || stays
    }

    /// Whether the candidate ahead holds the lock now.
    pub(super) fn is_ahead_leading(&self, lock: &LockKey) -> bool {
        let ahead = self.line.ahead();
        match ahead {
            Ahead::Candidate { create_revision, .. } if self.is_queue() => *create_revision == lock.create_revision,
            Ahead::Candidate { .. } | Ahead::Unknown | Ahead::Nobody => !self.is_queue() && ahead.is(&lock.holder),
        }
    }

    /// The key that is the lock.
    pub(super) fn lock_target(&self) -> WatchTarget {
        self.line.oldest_key().filter(|_| self.is_queue()).map_or(WatchTarget::Lock, WatchTarget::Candidate)
    }

    /// The key in front, or the whole queue while it is empty.
    pub(super) fn oldest_key_watch_target(&self) -> WatchTarget {
        self.line.oldest_key().map_or(WatchTarget::Line, WatchTarget::Candidate)
    }

    /// Whether the watched key is still the lock. A response can show the next key in front before the watch reports the
    /// deletion of its predecessor.
    fn watches_the_lock(&self) -> bool {
        let Some(WatchTarget::Candidate(watched)) = self.watches.target(WatchPurpose::Lock) else { return false };
        self.observed_lock.lock().is_some_and(|lock| self.line.is_oldest(watched, lock))
    }

    /// The key that was in front has changed. Only a read shows which key is in front now.
    pub(super) fn on_oldest_key_changed(&mut self, now: ClockReading, change: &WatchedChange) {
        let is_next = self.line.is_heir() || self.holds_lock();
        if let WatchedChange::Deleted(at) = change
            && (self.watches_the_lock() || Sabotage::AnyDeletionCounts.is_on())
        {
            self.on_lock_observed(now, *at, None);
        }
        let wait = if is_next { Duration::ZERO } else { self.out.random.between(Duration::ZERO, OBSERVE_DELAY_MAX) };
        self.reads.read_by(now.boot.after(wait));
    }

    /// Whether this candidate may lead by a key that it did not have to claim. A claim is only sent while all endpoints
    /// lead to one store, and a queue has no claims.
    pub(super) fn may_lead_without_claim(&self) -> bool {
        !self.is_queue() || self.damage.agreement() == StoreAgreement::Agreed
    }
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
