//! A standby reads the leader's candidate key, for its heartbeat port and its deputy. No watch shows that key, because
//! each change would then cost etcd a message to every candidate. The deputy's release deletes that key too, so that a
//! leader that is restarted can register at once.

use std::time::Duration;

use bellwether_types::ids::{Identity, Revision};
use bellwether_types::time::Instant;

use crate::contract::{SeenHolder, SeenLeader, StandbyLockTask};
use crate::etcd::{Call, CandidateKey, LockKey, Operation};
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::requests::Requests;

/// An endpoint of another store can respond at a lower revision again and again. That must not become a loop.
const REREAD_DELAY: Duration = Duration::from_millis(100);

/// The newest read of the key of one term's leader.
#[derive(Clone, Debug)]
struct LeaderKey {
    token: Revision,
    /// `None` if the leader is another program.
    key: Option<CandidateKey>,
    at: Revision,
    sent: Instant,
    /// The version for which a release has had a response, and when. A second one would have the same result.
    tried: Option<(Revision, Instant)>,
}

/// What a standby has read of the leader's candidate key.
#[derive(Clone, Debug)]
pub struct LeaderReads {
    newest: Option<LeaderKey>,
    /// When the last read of only that key had its response.
    responded_at: Instant,
}

impl LeaderReads {
    pub const NONE: Self = Self { newest: None, responded_at: Instant::from_nanos(0) };

    pub fn seen_holder(&self, facts: &Facts) -> SeenHolder {
        if !facts.observed_lock.is_known() {
            return SeenHolder::Unknown;
        }
        let Some(lock) = lock_of_other(facts) else { return SeenHolder::NoOtherLeader };
        let read = self.leader_key(facts);
        let record = read.and_then(|read| read.key.as_ref()?.record.as_ref());
        SeenHolder::Leader(SeenLeader {
            identity: lock.holder.clone(),
            token: lock.create_revision,
            peer: record.and_then(|record| record.peer.clone()),
            deputy: record.and_then(|record| record.deputy.clone()),
            read_sent: read.map_or(Instant::from_nanos(0), |read| read.sent),
            is_at_front: facts.is_at_front(),
        })
    }

    /// The read of the leader's key, while one is due.
    pub fn read(&self, now: Instant, facts: &Facts, requests: &Requests) -> Option<Call> {
        self.read_at(facts, requests).filter(|at| now >= *at)?;
        Some(Call::ReadLeader(lock_of_other(facts).map_or(&facts.settings.identity, |lock| &lock.holder).clone()))
    }

    /// The call with which the deputy releases a silent leader's lock, while one is due.
    pub fn release(&self, facts: &Facts) -> Option<Call> {
        let StandbyLockTask::Release(id) = facts.link.desired.deputy.task else { return None };
        let &LeaderKey { token, ref key, tried, .. } = self.leader_key(facts)?;
        let key = key.as_ref().filter(|key| id.is_named_by(key.deputy().map(|deputy| deputy.id)))?;
        let (leader, lease, version) = (key.identity.clone(), key.lease?, key.mod_revision);
        tried.is_none_or(|(tried, _)| tried != version).then_some(Call::ReleaseFor { leader, lease, token, version })
    }

    pub const fn on_response(&mut self, now: Instant) {
        self.responded_at = now;
    }

    /// A read that was sent at `sent` has shown these keys at the revision `at`. It asked for the key of `only`, or for
    /// the front of the line.
    pub fn on_keys_read(
        &mut self,
        facts: &Facts,
        sent: Instant,
        at: Revision,
        only: Option<&Identity>,
        keys: &[CandidateKey],
    ) {
        let Some(lock) = lock_of_other(facts).filter(|lock| lock.create_revision <= at) else { return };
        let key = keys.iter().find(|key| key.identity == lock.holder).cloned();
        let known = self.leader_key(facts);
        if (key.is_none() && only != Some(&lock.holder)) || known.is_some_and(|known| at < known.at) {
            return;
        }
        let (sent, tried) = known.map_or((sent, None), |known| (sent.max(known.sent), known.tried));
        self.newest = Some(LeaderKey { token: lock.create_revision, key, at, sent, tried });
    }

    /// Returns when to read the lock, because the response does not say whether it was released. The watch is not enough:
    /// its member may have been lost with the leader.
    pub const fn on_release_tried(&mut self, now: Instant, version: Revision) -> Instant {
        if let Some(read) = &mut self.newest {
            read.tried = Some((version, now));
        }
        now
    }

    pub fn deadline(&self, facts: &Facts, requests: &Requests) -> Option<Instant> {
        self.read_at(facts, requests).filter(|_| !requests.is_pending(Operation::ReadLeader))
    }

    fn leader_key(&self, facts: &Facts) -> Option<&LeaderKey> {
        let lock = lock_of_other(facts)?;
        self.newest.as_ref().filter(|read| read.token == lock.create_revision)
    }

    /// When the leader's key must be read. Standbys behind the front see it only in their reads of the line. A leader
    /// reads its own key to test the store, because that call soon tries a second endpoint.
    fn read_at(&self, facts: &Facts, requests: &Requests) -> Option<Instant> {
        let Some(lock) = lock_of_other(facts) else {
            let test = facts.link.desired.deputy.tests_store_at.filter(|_| !facts.has_seen_reset());
            return test.filter(|at| requests.reachability.last_round_trip < Some(*at));
        };
        let Some(read) = self.leader_key(facts) else { return facts.is_at_front().then_some(Instant::from_nanos(0)) };
        // A leader that was restarted has another heartbeat key, and then moves the lock key to a new lease.
        if facts.is_at_front() && lock.mod_revision > read.at {
            return Some(self.responded_at.after(REREAD_DELAY));
        }
        let from = match facts.link.desired.deputy.task {
            StandbyLockTask::None => None,
            StandbyLockTask::Find { from } => facts.is_at_front().then_some(from),
            StandbyLockTask::Check { from } => Some(from),
            StandbyLockTask::Release(_) => read.tried.map(|(_, responded_at)| responded_at),
        };
        from.filter(|from| read.sent < *from)
    }
}

/// The lock key, if this candidate could be the deputy of its holder. After a crash, its start lasts until its old key
/// has expired. It serves meanwhile, because the leader may have no other standby.
fn lock_of_other(facts: &Facts) -> Option<&LockKey> {
    let is_standby = facts.link.is_standing_by() || (facts.link.is_starting() && facts.own_key.was_identity_taken());
    let may_serve = facts.uses_deputy() && is_standby && !facts.has_seen_reset();
    facts.lock_key().filter(|lock| may_serve && lock.lease.is_some() && lock.holder != facts.settings.identity)
}
