//! A model of etcd for all tests here: one lock in one linearizable store with leases. It does what etcd promises.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_core::election::{
    Alarms, Answer, Body, CANDIDATES_LISTED_MAX, Call, CallError, CallErrorKind, CandidateKey, CandidateRecord,
    ClusterId, EndpointId, Header, Identity, LeaseId, LockKey, MemberId, Named as _, Place, RaftTerm, Revision, Vetoes,
    WatchTarget, WatchedChange,
};

/// When a new etcd leader takes over, etcd extends every lease by its election timeout.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// The store. Its callers pass the current time, in nanoseconds.
#[derive(Clone)]
pub struct EtcdModel {
    pub cluster: ClusterId,
    pub raft_term: u64,
    pub alarms: Alarms,
    /// The lock is the oldest candidate key, and candidate keys are named after leases.
    pub is_queue: bool,
    pub vetoes: Vetoes,
    revision: i64,
    leases: BTreeMap<LeaseId, Granted>,
    lock: Option<LockKey>,
    candidates: BTreeMap<Identity, CandidateKey>,
    announced_by: Option<LeaseId>,
    log: Vec<(WatchTarget, WatchedChange)>,
}

#[derive(Clone, Copy)]
struct Granted {
    ttl: Duration,
    expires: u64,
}

impl EtcdModel {
    pub fn new() -> Self {
        Self {
            cluster: ClusterId(7),
            raft_term: 2,
            alarms: Alarms::default(),
            is_queue: false,
            revision: 100,
            leases: BTreeMap::new(),
            lock: None,
            candidates: BTreeMap::new(),
            announced_by: None,
            vetoes: Vetoes::default(),
            log: Vec::new(),
        }
    }

    pub fn header(&self, endpoint: EndpointId) -> Header {
        Header {
            cluster: self.cluster,
            member: MemberId(1 + endpoint.0 as u64),
            revision: Revision(self.revision),
            raft_term: RaftTerm(self.raft_term),
        }
    }

    pub fn lock(&self) -> Option<&LockKey> {
        self.lock.as_ref()
    }

    pub fn candidate(&self, identity: &Identity) -> Option<&CandidateKey> {
        self.candidates.get(identity)
    }

    pub fn candidates_total(&self) -> usize {
        self.candidates.len()
    }

    pub fn has_lease(&self, lease: LeaseId) -> bool {
        self.leases.contains_key(&lease)
    }

    /// Applies one call of `me` and answers it.
    pub fn call(&mut self, now: u64, me: &Identity, endpoint: EndpointId, call: &Call) -> Result<Answer, CallError> {
        self.expire(now);
        if self.is_queue {
            self.lock = self.oldest_candidate();
        }
        let body = match call {
            Call::Probe => Body::Probed { version: Some("3.5.32".into()), alarms: self.alarms },
            Call::Grant { lease, ttl } => {
                self.grant(now, *lease, *ttl);
                Body::Granted { ttl: *ttl }
            }
            Call::Observe { place } => self.observe(*place),
            Call::Register { lease, record } => Body::Registered(self.register(me, *lease, record)?),
            Call::DeleteLock { create_revision, .. } if self.is_queue => {
                return self.call(now, me, endpoint, &Call::Unregister { create_revision: *create_revision });
            }
            Call::Unregister { create_revision } => {
                if self.candidates.get(me).is_some_and(|key| key.create_revision == *create_revision) {
                    self.revision += 1;
                    self.delete_candidate(me);
                }
                Body::Gone
            }
            Call::Claim { lease, record } => self.claim(me, *lease, record)?,
            Call::Resume { lease, token, record } => self.resume(me, *lease, *token, record)?,
            Call::Announce { lease, token } => self.announce(me, *lease, *token),
            Call::MarkReset { epoch } => {
                self.revision += 1;
                (self.vetoes.reset_in, self.announced_by) = (Some(*epoch), None);
                Body::Marked
            }
            Call::Confirm => Body::Confirmed {
                lock: self.lock.clone(),
                candidate: self.candidates.get(me).cloned(),
                vetoes: self.vetoes,
            },
            Call::DeleteLock { create_revision, lease } => {
                let guarded = |lock: &LockKey| lock.create_revision == *create_revision && lock.lease == Some(*lease);
                if self.lock.as_ref().is_some_and(guarded) {
                    self.delete_lock();
                }
                Body::Gone
            }
            Call::Revoke { lease } => {
                self.revoke(*lease);
                Body::Gone
            }
        };
        Ok(Answer { header: self.header(endpoint), body })
    }

    fn oldest_candidate(&self) -> Option<LockKey> {
        let first = self.candidates.values().min_by_key(|key| key.create_revision)?;
        let (create_revision, mod_revision) = (first.create_revision, first.create_revision);
        Some(LockKey { holder: first.identity.clone(), lease: first.lease, create_revision, mod_revision })
    }

    /// Returns the TTL in the answer to a keep-alive: 0 if the lease does not exist.
    pub fn keep_alive(&mut self, now: u64, lease: LeaseId) -> i64 {
        self.expire(now);
        self.leases.get_mut(&lease).map_or(0, |granted| {
            granted.expires = now + nanos(granted.ttl);
            seconds(granted.ttl)
        })
    }

    pub fn grant(&mut self, now: u64, lease: LeaseId, ttl: Duration) {
        self.leases.entry(lease).or_insert(Granted { ttl, expires: now + nanos(ttl) });
    }

    /// Removes the leases that have expired by `now`.
    pub fn expire(&mut self, now: u64) {
        let expired: Vec<LeaseId> =
            self.leases.iter().filter(|(_, granted)| granted.expires <= now).map(|(id, _)| *id).collect();
        for lease in expired {
            self.revoke(lease);
        }
    }

    /// Stops the clocks of all leases, as if etcd were down from now on.
    pub fn stop_expiring(&mut self) {
        for granted in self.leases.values_mut() {
            granted.expires = u64::MAX;
        }
    }

    pub fn revoke(&mut self, lease: LeaseId) {
        if self.leases.remove(&lease).is_none() {
            return;
        }
        let candidates: Vec<Identity> =
            self.candidates.values().filter(|key| key.lease == Some(lease)).map(|key| key.identity.clone()).collect();
        let holds_lock = self.lock.as_ref().is_some_and(|lock| lock.lease == Some(lease));
        let announces = self.announced_by == Some(lease);
        if holds_lock || announces || !candidates.is_empty() {
            self.revision += 1;
        }
        if announces {
            self.announced_by = None;
        }
        if holds_lock {
            self.lock = None;
            self.log.push((WatchTarget::Lock, WatchedChange::Deleted(Revision(self.revision))));
        }
        for identity in candidates {
            self.delete_candidate(&identity);
        }
    }

    /// A new etcd leader takes over: the raft term grows, and the time of every lease starts again.
    pub fn elect_leader(&mut self, now: u64) {
        self.raft_term += 1;
        for granted in self.leases.values_mut() {
            granted.expires = now + nanos(granted.ttl + ELECTION_TIMEOUT);
        }
    }

    /// Another key is written, so the revision grows.
    pub fn write_other_key(&mut self) {
        self.revision += 1;
    }

    /// The store was wiped or restored: all data is gone, but the cluster ID stays.
    pub fn wipe(&mut self) {
        *self = Self { cluster: self.cluster, revision: 1, ..Self::new() };
    }

    /// Sets the lock key to its state in a backup. No watch reports it.
    pub fn restore_lock(&mut self, lock: LockKey) {
        self.lock = Some(lock);
    }

    pub fn delete_lock(&mut self) {
        if self.lock.take().is_some() {
            self.revision += 1;
            self.log.push((WatchTarget::Lock, WatchedChange::Deleted(Revision(self.revision))));
        }
    }

    pub fn operator_deletes_candidate(&mut self, identity: &Identity) {
        if self.candidates.contains_key(identity) {
            self.revision += 1;
            self.delete_candidate(identity);
        }
    }

    /// `etcdctl put`: a key that exists keeps its `create_revision`.
    pub fn overwrite_lock(&mut self, holder: &str, lease: Option<LeaseId>) {
        self.revision += 1;
        let revision = Revision(self.revision);
        let create_revision = self.lock.as_ref().map_or(revision, |lock| lock.create_revision);
        self.put_lock(LockKey { holder: Identity::new(holder), lease, create_revision, mod_revision: revision });
    }

    /// What a watch that starts at `from` reports.
    pub fn changes(&self, target: &WatchTarget, from: Revision) -> Vec<WatchedChange> {
        let of_line =
            |change: &WatchedChange| *target == WatchTarget::Line && matches!(change, WatchedChange::CandidatePut(_));
        let wanted = |(changed, change): &&(WatchTarget, WatchedChange)| {
            (changed == target || of_line(change)) && change.revision() >= from
        };
        self.log.iter().filter(wanted).map(|(_, change)| change.clone()).collect()
    }

    fn observe(&self, place: Option<Place>) -> Body {
        let mut candidates: Vec<CandidateKey> = self.candidates.values().cloned().collect();
        candidates.sort_by_key(|key| key.create_revision);
        let mut around = place.map_or_else(Vec::new, |place| {
            candidates.iter().rev().filter(|key| key.create_revision < place.at).take(2).cloned().collect()
        });
        around.extend(candidates.last().filter(|_| place.is_some_and(|place| place.last)).cloned());
        let candidates_total = candidates.len() as u64;
        candidates.truncate(CANDIDATES_LISTED_MAX);
        Body::Observed { lock: self.lock.clone(), candidates, candidates_total, around, vetoes: self.vetoes }
    }

    fn register(&mut self, me: &Identity, lease: LeaseId, record: &CandidateRecord) -> Result<CandidateKey, CallError> {
        if let Some(key) = self.candidates.get(me) {
            return Ok(key.clone());
        }
        self.require(lease)?;
        self.revision += 1;
        Ok(self.put_candidate(me, lease, record))
    }

    fn claim(&mut self, me: &Identity, lease: LeaseId, record: &CandidateRecord) -> Result<Body, CallError> {
        if let Some(lock) = &self.lock {
            return Ok(Body::Claimed { won: false, lock: lock.clone(), vetoes: self.vetoes });
        }
        self.require(lease)?;
        self.revision += 1;
        let revision = Revision(self.revision);
        let lock =
            LockKey { holder: me.clone(), lease: Some(lease), create_revision: revision, mod_revision: revision };
        self.put_lock(lock.clone());
        self.put_candidate(me, lease, record);
        Ok(Body::Claimed { won: true, lock, vetoes: self.vetoes })
    }

    fn resume(
        &mut self,
        me: &Identity,
        lease: LeaseId,
        token: Revision,
        record: &CandidateRecord,
    ) -> Result<Body, CallError> {
        let locked = |lock: &LockKey| lock.create_revision == token && lock.lease == Some(lease);
        let registered = self.candidates.get(me).is_some_and(|key| key.lease == Some(lease));
        let candidate = if self.lock.as_ref().is_some_and(locked) && registered {
            self.require(lease)?;
            self.revision += 1;
            Some(self.put_candidate(me, lease, record))
        } else {
            None
        };
        Ok(Body::Resumed { candidate, lock: self.lock.clone() })
    }

    fn announce(&mut self, me: &Identity, lease: LeaseId, token: Revision) -> Body {
        let guarded =
            |lock: &LockKey| [lock.create_revision, lock.mod_revision] == [token; 2] && lock.lease == Some(lease);
        if self.lock.as_ref().is_some_and(guarded) {
            self.revision += 1;
            self.announced_by = Some(lease);
            self.vetoes.reset_in = None;
            let lock = LockKey { holder: me.clone(), lease: Some(lease), create_revision: token, mod_revision: token };
            let change = WatchedChange::Announced(Revision(self.revision), lock);
            self.log.push((WatchTarget::Announcement, change));
        }
        Body::Announced
    }

    fn require(&self, lease: LeaseId) -> Result<(), CallError> {
        if self.has_lease(lease) { Ok(()) } else { Err(error(CallErrorKind::LeaseNotFound)) }
    }

    fn put_lock(&mut self, lock: LockKey) {
        self.lock = Some(lock.clone());
        self.log.push((WatchTarget::Lock, WatchedChange::LockPut(lock)));
    }

    fn put_candidate(&mut self, me: &Identity, lease: LeaseId, record: &CandidateRecord) -> CandidateKey {
        let create_revision = self.candidates.get(me).map_or(Revision(self.revision), |key| key.create_revision);
        let key = CandidateKey {
            identity: me.clone(),
            name: None,
            lease: Some(lease),
            create_revision,
            record: Some(record.clone()),
        };
        self.candidates.insert(me.clone(), key.clone());
        self.log.push((WatchTarget::Candidate(me.clone()), WatchedChange::CandidatePut(key.clone())));
        key
    }

    fn delete_candidate(&mut self, identity: &Identity) {
        self.candidates.remove(identity);
        let change = WatchedChange::Deleted(Revision(self.revision));
        self.log.push((WatchTarget::Candidate(identity.clone()), change));
    }
}

pub fn error(kind: CallErrorKind) -> CallError {
    CallError { kind, message: kind.as_str().into() }
}

pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).expect("tests do not last 584 years")
}

fn seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).expect("tests do not last that long")
}
