//! What deletes keys in etcd.

use bellwether_election::etcd::{Body, HeldKey, WatchTarget, WatchedChange};
use bellwether_locks::SessionId;
use bellwether_types::ids::{Identity, LeaseId, Revision};

use super::{EtcdStore, StoreRefusal};

impl EtcdStore {
    /// All attached keys are deleted in one revision, in the order of their names. The lock key has the shorter name.
    pub(super) fn revoke(&mut self, lease: LeaseId) -> Result<(), StoreRefusal> {
        self.leases.remove(&lease).ok_or(StoreRefusal::LeaseNotFound)?;
        self.claims.delete_session(SessionId(lease.0));
        let holds_lock = !self.is_queue && self.lock.as_ref().is_some_and(|lock| lock.lease == Some(lease));
        let attached = self.candidates.values().filter(|key| key.lease == Some(lease));
        let candidates: Vec<Identity> = attached.map(|key| key.identity.clone()).collect();
        let announces = self.announcement.as_ref().is_some_and(|(lock, _)| lock.lease == Some(lease));
        let has_held = self.blockers.held.is_some_and(|held| held.lease == Some(lease));
        if holds_lock || announces || has_held || !candidates.is_empty() {
            self.increment_revision();
        }
        self.remove_held_if(|_| has_held);
        if announces {
            // No watch reports this: the watch of the announcement filters deletions out.
            self.announcement = None;
        }
        if holds_lock {
            self.remove_lock();
        }
        for identity in candidates {
            self.remove_candidate(&identity);
        }
        Ok(())
    }

    pub(super) fn unregister(&mut self, me: &Identity, create_revision: Revision) -> Body {
        if self.candidates.get(me).is_some_and(|key| key.create_revision == create_revision) {
            self.drop_candidate(me);
        }
        Body::Gone
    }

    pub(super) fn release_for(&mut self, leader: &Identity, lease: LeaseId, [token, version]: [Revision; 2]) -> Body {
        if self.has_lock_of(token, lease) && self.candidates.get(leader).is_some_and(|key| key.mod_revision == version)
        {
            self.increment_revision();
            self.remove_lock();
            self.remove_candidate(leader);
            self.remove_held_if(|held| held.lease == Some(lease));
        }
        Body::Gone
    }

    /// `queued` is the name of the key in a queue.
    pub(super) fn release(
        &mut self,
        queued: &Identity,
        create_revision: Revision,
        lease: LeaseId,
        leaving: Option<&Identity>,
    ) -> Body {
        let expected = Some((create_revision, Some(lease)));
        self.in_one_revision(|store| {
            if !store.is_queue {
                let holds = store.lock.as_ref().map(|lock| (lock.create_revision, lock.lease)) == expected;
                let is_own =
                    |held: &HeldKey| held.lease == Some(lease) && (holds || held.create_revision == create_revision);
                let was_deleted = holds && store.remove_lock();
                if let Some(me) = leaving.filter(|_| holds) {
                    store.remove_candidate(me);
                }
                return was_deleted | store.remove_held_if(is_own);
            }
            let holds = store.candidates.get(queued).map(|key| (key.create_revision, key.lease)) == expected;
            if holds {
                store.remove_candidate(queued);
                store.remove_second_key(queued, lease);
            }
            holds
        });
        Body::Gone
    }

    pub(super) fn drop_lock(&mut self) {
        if self.is_queue {
            let front = self.candidates.values().min_by_key(|key| key.create_revision).map(|key| key.identity.clone());
            if let Some(front) = front {
                self.drop_candidate(&front);
            }
            return;
        }
        self.in_one_revision(Self::remove_lock);
    }

    pub(super) fn drop_candidate(&mut self, identity: &Identity) {
        self.in_one_revision(|store| store.remove_candidate(identity));
    }

    /// Each of these removes keys at the current revision, and returns whether there was one.
    fn remove_lock(&mut self) -> bool {
        self.lock.take().map(|_| self.record_deletion(WatchTarget::Lock)).is_some()
    }

    pub(super) fn remove_held_if(&mut self, is_meant: impl FnOnce(&HeldKey) -> bool) -> bool {
        self.blockers.held.take_if(|held| is_meant(held)).map(|_| self.record_deletion(WatchTarget::Held)).is_some()
    }

    pub(super) fn remove_candidate(&mut self, identity: &Identity) -> bool {
        self.candidates.remove(identity).map(|key| self.record_deletion(WatchTarget::Candidate(key.identity))).is_some()
    }

    /// The marks that forbid leading stay.
    pub(super) fn remove_all(&mut self) -> bool {
        let mut found = !self.is_queue && self.remove_lock();
        found |= self.remove_held_if(|_| true);
        found |= self.announcement.take().is_some();
        for identity in self.candidates.keys().cloned().collect::<Vec<_>>() {
            found |= self.remove_candidate(&identity);
        }
        found
    }

    fn record_deletion(&mut self, target: WatchTarget) {
        self.record(target, WatchedChange::Deleted(self.revision));
    }

    /// Runs a transaction that deletes keys. It takes a revision only if it says that it has found one.
    pub(super) fn in_one_revision(&mut self, delete: impl FnOnce(&mut Self) -> bool) {
        self.increment_revision();
        if !delete(self) {
            self.revision.0 -= 1;
        }
    }
}
