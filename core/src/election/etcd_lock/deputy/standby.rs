//! A standby reads the leader's candidate key, for its heartbeat port and its deputy. No watch shows that key, because
//! each change would then cost etcd a message to every candidate. The deputy's release deletes that key too, so that a
//! leader that is restarted can register at once.

use std::time::Duration;

use crate::election::contract::{SeenHolder, SeenLeader, StandbyLockTask};
use crate::election::etcd::{Call, CandidateKey, LockKey, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::{Identity, Revision};
use crate::time::{ClockReading, Instant};

/// An endpoint of another store can respond at a lower revision again and again. That must not become a loop.
const REREAD_DELAY: Duration = Duration::from_millis(100);

/// The newest read of the key of one term's leader.
#[derive(Clone, Debug)]
pub struct LeaderKey {
    token: Revision,
    /// `None` if the leader is another program.
    key: Option<CandidateKey>,
    at: Revision,
    sent: Instant,
    /// The version for which a release has had a response, and when. A second one would have the same result.
    tried: Option<(Revision, Instant)>,
}

impl EtcdLock {
    /// The lock key, if this candidate could be the deputy of its holder. After a crash, its start lasts until its old key
    /// has expired. It serves meanwhile, because the leader may have no other standby.
    fn lock_of_other(&self) -> Option<&LockKey> {
        let is_standby = self.link.is_standing_by() || (self.link.is_starting() && self.own_key.was_identity_taken());
        let may_serve = self.settings.peer().is_some() && is_standby && !self.has_seen_reset();
        self.observed_lock
            .lock()
            .filter(|lock| may_serve && lock.lease.is_some() && lock.holder != self.settings.identity)
    }

    fn leader_key(&self) -> Option<&LeaderKey> {
        let lock = self.lock_of_other()?;
        self.deputy.leader_key.as_ref().filter(|read| read.token == lock.create_revision)
    }

    pub(in crate::election) fn seen_holder(&self) -> SeenHolder {
        if !self.observed_lock.is_known() {
            return SeenHolder::Unknown;
        }
        let Some(lock) = self.lock_of_other() else { return SeenHolder::NoOtherLeader };
        let read = self.leader_key();
        let record = read.and_then(|read| read.key.as_ref()?.record.as_ref());
        SeenHolder::Leader(SeenLeader {
            identity: lock.holder.clone(),
            token: lock.create_revision,
            peer: record.and_then(|record| record.peer.clone()),
            deputy: record.and_then(|record| record.deputy.clone()),
            read_sent: read.map_or(Instant::from_nanos(0), |read| read.sent),
            is_at_front: self.is_at_front(),
        })
    }

    pub fn advance_deputy(&mut self, now: ClockReading) {
        if self.leader_read_at().is_some_and(|at| now.boot >= at) {
            let leader = self.lock_of_other().map_or(&self.settings.identity, |lock| &lock.holder);
            self.request(now, Call::ReadLeader(leader.clone()));
        } else {
            self.pending.give_up(Operation::ReadLeader);
        }
        match self.release_for_leader() {
            Some(call) => self.request(now, call),
            None => self.pending.give_up(Operation::ReleaseFor),
        }
    }

    /// When the leader's key must be read. Standbys behind the front see it only in their reads of the line. A leader
    /// reads its own key to test the store, because that call soon tries a second endpoint.
    fn leader_read_at(&self) -> Option<Instant> {
        if self.lock_of_other().is_none() {
            let test = self.link.desired.deputy.tests_store_at.filter(|_| !self.has_seen_reset());
            return test.filter(|at| self.last_round_trip() < Some(*at));
        }
        let Some(read) = self.leader_key() else { return self.is_at_front().then_some(Instant::from_nanos(0)) };
        // A leader that was restarted has another heartbeat key, and then moves the lock key to a new lease.
        if self.is_at_front() && self.lock_of_other().is_some_and(|lock| lock.mod_revision > read.at) {
            return Some(self.deputy.leader_read_answered.after(REREAD_DELAY));
        }
        let from = match self.link.desired.deputy.task {
            StandbyLockTask::None => None,
            StandbyLockTask::Find { from } => self.is_at_front().then_some(from),
            StandbyLockTask::Check { from } => Some(from),
            StandbyLockTask::Release(_) => read.tried.map(|(_, answered)| answered),
        };
        from.filter(|from| read.sent < *from)
    }

    pub fn deputy_deadline(&self) -> Option<Instant> {
        self.leader_read_at().filter(|_| !self.pending.is_pending(Operation::ReadLeader))
    }

    fn release_for_leader(&self) -> Option<Call> {
        let StandbyLockTask::Release(id) = self.link.desired.deputy.task else { return None };
        let LeaderKey { token, key, tried, .. } = self.leader_key()?;
        let key = key.as_ref().filter(|key| id.is_named_by(key.deputy().map(|deputy| deputy.id)))?;
        let (leader, lease, version) = (key.identity.clone(), key.lease?, key.mod_revision);
        tried.is_none_or(|(tried, _)| tried != version).then_some(Call::ReleaseFor {
            leader,
            lease,
            token: *token,
            version,
        })
    }

    pub fn on_leader_read(
        &mut self,
        now: Instant,
        sent: Instant,
        at: Revision,
        leader: &Identity,
        keys: &[CandidateKey],
    ) {
        self.deputy.leader_read_answered = now;
        self.note_leader_key(sent, at, Some(leader), keys);
    }

    /// A read that was sent at `sent` has shown these keys at the revision `at`. It asked for the key of `only`, or for
    /// the front of the line.
    pub fn note_leader_key(&mut self, sent: Instant, at: Revision, only: Option<&Identity>, keys: &[CandidateKey]) {
        let Some(lock) = self.lock_of_other().filter(|lock| lock.create_revision <= at) else { return };
        let key = keys.iter().find(|key| key.identity == lock.holder).cloned();
        let known = self.leader_key();
        if (key.is_none() && only != Some(&lock.holder)) || known.is_some_and(|known| at < known.at) {
            return;
        }
        let (sent, tried) = known.map_or((sent, None), |known| (sent.max(known.sent), known.tried));
        self.deputy.leader_key = Some(LeaderKey { token: lock.create_revision, key, at, sent, tried });
    }

    /// The response does not say whether the lock was released. A read does. The watch is not enough, because its
    /// member may have been lost with the leader.
    pub fn on_released_for_leader(&mut self, now: ClockReading, version: Revision) {
        if let Some(read) = &mut self.deputy.leader_key {
            read.tried = Some((version, now.boot));
        }
        self.reads.read_by(now.boot);
    }
}
