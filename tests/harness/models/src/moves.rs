//! The move of a candidate's keys to another lease.

use std::time::Duration;

use bellwether_election::etcd::{Body, CandidateKey, LockKey, MovedKeys};
use bellwether_types::ids::{Identity, LeaseId};

use super::store::queue_key;
use super::{EtcdStore, StoreRefusal};

impl EtcdStore {
    pub(super) fn move_keys(
        &mut self,
        me: &Identity,
        [from, to]: [LeaseId; 2],
        ttl: Duration,
        keys: MovedKeys,
    ) -> Result<Body, StoreRefusal> {
        let is_expected = |lock: &LockKey| Some((lock.create_revision, lock.mod_revision)) == keys.lock;
        let lock = self.lock.clone().filter(|lock| lock.lease == Some(from) && is_expected(lock));
        let is_expected = |key: &&CandidateKey| key.lease == Some(from) && Some(key.mod_revision) == keys.candidate;
        let candidate = self.candidates.get(me).filter(is_expected).cloned();
        if (lock.is_some(), candidate.is_some()) == (keys.lock.is_some(), keys.candidate.is_some()) {
            self.require(to)?;
            self.increment_revision();
            let (lease, mod_revision) = (Some(to), self.revision);
            if let Some(lock) = lock {
                if let Some(held) = self.blockers.held.as_mut().filter(|it| it.lease == Some(from)) {
                    (held.lease, held.ttl) = (lease, ttl);
                }
                self.put_lock(LockKey { lease, mod_revision, ..lock });
            }
            if let Some(key) = candidate {
                let key = CandidateKey { lease, mod_revision, ..key };
                self.put_key(key.clone());
                if self.is_queue {
                    self.remove_second_key(me, from);
                    self.put_key(CandidateKey { identity: queue_key(to), create_revision: mod_revision, ..key });
                }
            }
            self.follow_the_queue();
        }
        Ok(Body::Moved { lock: self.lock.clone(), candidate: self.candidates.get(me).cloned() })
    }

    /// Removes the key that a move to this lease has created in a queue.
    pub(super) fn remove_second_key(&mut self, me: &Identity, lease: LeaseId) {
        if queue_key(lease) != *me {
            self.remove_candidate(&queue_key(lease));
        }
    }
}
