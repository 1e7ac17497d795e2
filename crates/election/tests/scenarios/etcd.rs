//! The etcd of the scenarios: the store of [`models`] on one server that answers at once, with a clock
//! for its leases.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use bellwether_election::etcd::{
    Body, Call, CallError, CallErrorKind, CandidateKey, Header, Layout, LockKey, Response,
};
use bellwether_types::ids::{ClusterId, EndpointId, Identity, LeaseId, MemberId, RaftTerm, Revision};
use bellwether_types::named::Named as _;
use models::{Behaviour, CandidateCall, EtcdStore, OperatorAction, StoreRefusal};

/// When a new etcd leader takes over, etcd extends every lease by its election timeout.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Its callers pass the current time, in nanoseconds.
#[derive(Clone)]
pub struct EtcdModel {
    pub cluster: ClusterId,
    pub raft_term: u64,
    store: EtcdStore,
    /// A lease that is not in here never expires.
    expires: BTreeMap<LeaseId, u64>,
}

impl Deref for EtcdModel {
    type Target = EtcdStore;

    fn deref(&self) -> &EtcdStore {
        &self.store
    }
}

impl DerefMut for EtcdModel {
    fn deref_mut(&mut self) -> &mut EtcdStore {
        &mut self.store
    }
}

impl EtcdModel {
    /// The store has been in use, so a wiped one has lower revisions.
    pub fn new() -> Self {
        let mut store = EtcdStore::new(Behaviour::Current, Duration::ZERO, Layout::Key);
        store.revision = Revision(100);
        Self { cluster: ClusterId(7), raft_term: 2, store, expires: BTreeMap::new() }
    }

    pub fn header(&self, endpoint: EndpointId) -> Header {
        let member = MemberId(1 + endpoint.0 as u64);
        Header { cluster: self.cluster, member, revision: self.revision, raft_term: RaftTerm(self.raft_term) }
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

    /// Applies one call of `me`, whose key has its name.
    pub fn call(&mut self, now: u64, me: &Identity, endpoint: EndpointId, call: &Call) -> Result<Response, CallError> {
        self.answer(now, endpoint, &CandidateCall { identity: me.clone(), queued: None, call: call.clone() })
    }

    /// Applies one call. As with the adapter, a grant or a revoke may be repeated.
    pub fn answer(&mut self, now: u64, endpoint: EndpointId, call: &CandidateCall) -> Result<Response, CallError> {
        self.expire(now);
        let body = match (self.store.call(call), &call.call) {
            (Ok(body), Call::Grant { lease, ttl }) => {
                self.expires.insert(*lease, now + nanos(*ttl));
                body
            }
            (Ok(Body::Probed { alarms, .. }), _) => Body::Probed { version: Some("3.5.32".into()), alarms },
            (Ok(body), _) => body,
            (Err(StoreRefusal::LeaseExists), Call::Grant { lease, .. }) => Body::Granted { ttl: self.leases[lease] },
            (Err(StoreRefusal::LeaseNotFound), Call::Revoke { .. }) => Body::Gone,
            (Err(StoreRefusal::LeaseNotFound), _) => return Err(error(CallErrorKind::LeaseNotFound)),
            (Err(refusal), _) => panic!("no scenario expects {refusal:?}"),
        };
        Ok(Response { header: self.header(endpoint), body })
    }

    /// Returns the TTL in the answer to a keep-alive: 0 if the lease does not exist.
    pub fn keep_alive(&mut self, now: u64, lease: LeaseId) -> i64 {
        self.expire(now);
        let Some(ttl) = self.leases.get(&lease).copied() else { return 0 };
        self.expires.insert(lease, now + nanos(ttl));
        i64::try_from(ttl.as_secs()).expect("tests do not last that long")
    }

    pub fn grant(&mut self, now: u64, lease: LeaseId, ttl: Duration) {
        let grant = Call::Grant { lease, ttl };
        self.call(now, &Identity::new("operator"), EndpointId(0), &grant).expect("a grant can be repeated");
    }

    /// Removes the leases that have expired by `now`.
    pub fn expire(&mut self, now: u64) {
        let expired: Vec<(LeaseId, u64)> = self.expires.extract_if(.., |_, expires| *expires <= now).collect();
        for (lease, _) in expired {
            self.revoke(lease);
        }
    }

    /// Stops the clocks of all leases, as if etcd were down from now on.
    pub fn stop_expiring(&mut self) {
        self.expires.clear();
    }

    /// The lease may be gone already.
    pub fn revoke(&mut self, lease: LeaseId) {
        self.operate(&OperatorAction::Revoke(lease)).ok();
    }

    /// A new etcd leader takes over: the raft term grows, and the time of every lease starts again.
    pub fn elect_leader(&mut self, now: u64) {
        self.raft_term += 1;
        self.expires = self.leases.iter().map(|(lease, ttl)| (*lease, now + nanos(*ttl + ELECTION_TIMEOUT))).collect();
    }

    /// Another key is written, so the revision grows.
    pub fn write_other_key(&mut self) {
        self.operate(&OperatorAction::PutElsewhere).expect("the store has space");
    }

    /// The store was wiped or restored: all data is gone, but the cluster ID stays.
    pub fn wipe(&mut self) {
        *self = Self { cluster: self.cluster, ..Self::new() };
        self.revision = Revision(1);
    }

    /// Sets the lock key to its state in a backup. No watch reports it.
    pub fn restore_lock(&mut self, lock: LockKey) {
        self.lock = Some(lock);
    }

    pub fn delete_lock(&mut self) {
        self.operate(&OperatorAction::DeleteLock).expect("a delete is never refused");
    }

    pub fn operator_deletes_candidate(&mut self, identity: &Identity) {
        self.operate(&OperatorAction::DeleteCandidate(identity.clone())).expect("a delete is never refused");
    }

    /// `etcdctl put`. A lease that does not exist is granted first, and never expires.
    pub fn overwrite_lock(&mut self, holder: &str, lease: Option<LeaseId>) {
        if let Some(lease) = lease {
            self.leases.entry(lease).or_insert(Duration::from_hours(10_000));
        }
        self.operate(&OperatorAction::PutLock { holder: Identity::new(holder), lease }).expect("the lease exists");
    }
}

pub fn error(kind: CallErrorKind) -> CallError {
    CallError { kind, message: kind.as_str().into() }
}

pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).expect("tests do not last 584 years")
}
