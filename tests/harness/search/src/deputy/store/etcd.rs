//! etcd, with one endpoint and a clock for its leases.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_election::Event;
use bellwether_election::etcd::{
    self, Body, CallError, CallErrorKind, CandidateRecord, EtcdEvent, Header, Layout, Operation, Response,
};
use bellwether_types::ids::{ClusterId, DeputyId, Epoch, Identity, LeaseId, MemberId, RaftTerm, Revision};
use bellwether_types::time::{ClockReading, Instant};
use models::{Behaviour, CandidateCall, EtcdStore, OperatorAction, StoreRefusal};

use super::{Call, Deed, Reply, Watch};

#[derive(Clone, Debug)]
pub(crate) struct Etcd {
    store: EtcdStore,
    raft_term: RaftTerm,
    /// When each lease ends, and the raft term in which it was granted.
    leases: BTreeMap<LeaseId, (Instant, RaftTerm)>,
}

impl Etcd {
    pub(super) fn new() -> Self {
        let store = EtcdStore::new(Behaviour::Current, Duration::ZERO, Layout::Key);
        Self { store, raft_term: RaftTerm(2), leases: BTreeMap::new() }
    }

    const fn header(&self) -> Header {
        Header { cluster: ClusterId(1), member: MemberId(1), revision: self.store.revision, raft_term: self.raft_term }
    }

    pub(super) fn deputy(&self) -> Option<DeputyId> {
        Some(self.store.candidates.get(&self.store.lock.as_ref()?.holder)?.deputy()?.id)
    }

    fn lease_of_lock(&self) -> Option<(Instant, RaftTerm)> {
        self.leases.get(&self.store.lock.as_ref()?.lease?).copied()
    }

    pub(super) fn lease_end(&self) -> Option<Instant> {
        self.lease_of_lock().map(|(end, _)| end)
    }

    pub(super) fn is_write(call: &Call) -> bool {
        use Operation::{Confirm, Find, Observe, Probe, ReadLeader, ReadSuccessor};
        let Call::Etcd(CandidateCall { call, .. }) = call else { return true };
        !matches!(call.operation(), Probe | Observe | Confirm | Find | ReadLeader | ReadSuccessor)
    }

    /// The claim of the oldest version, which needs only that the lock key is missing.
    pub(super) fn claim_of_stranger(&self, ttl: Duration, now: ClockReading) -> [Call; 2] {
        let (lease, record) = (LeaseId(self.store.revision.0), CandidateRecord::new(Epoch(0), now.wall));
        [etcd::Call::Grant { lease, ttl }, etcd::Call::Claim { lease, record, guard: None }]
            .map(|call| Call::Etcd(CandidateCall { identity: Identity::new("stranger"), queued: None, call }))
    }

    /// Also returns whether anything has changed.
    pub(super) fn land(&mut self, call: &Call, now: Instant) -> (Reply, bool, Option<Deed>) {
        let token = |it: &Self| it.store.lock.as_ref().map(|lock| lock.create_revision);
        let (token_before, lease_before) = (token(self), self.lease_of_lock());
        let before = (self.store.revision, self.leases.clone());
        let reply = match call {
            Call::Etcd(call) => Reply::Etcd(self.call(call, now).map(|body| Response { header: self.header(), body })),
            Call::KeepAlive(lease) => {
                let ttl = self.store.leases.get(lease).copied().unwrap_or_default();
                self.leases.entry(*lease).and_modify(|(end, _)| *end = now.after(ttl));
                Reply::KeepAlive(self.header(), ttl.as_secs().cast_signed())
            }
            Call::Record(call) => unreachable!("{call:?} is for a record"),
        };
        self.leases.retain(|lease, _| self.store.leases.contains_key(lease));
        let deed = match (token_before, token(self)) {
            (None, Some(_)) => Some(Deed::Claim),
            (Some(_), None) => Some(Deed::Release),
            _ => lease_before.zip(self.lease_of_lock()).filter(|(old, new)| old.1 != new.1).map(|_| Deed::Rewrite),
        };
        (reply, before.0 != self.store.revision || before.1 != self.leases, deed)
    }

    /// As with the adapter, a grant or a revoke may be repeated.
    fn call(&mut self, call: &CandidateCall, now: Instant) -> Result<Body, CallError> {
        match (self.store.call(call), &call.call) {
            (Ok(body), etcd::Call::Grant { lease, ttl }) => {
                self.leases.insert(*lease, (now.after(*ttl), self.raft_term));
                Ok(body)
            }
            (Ok(body), _) => Ok(body),
            (Err(StoreRefusal::LeaseExists), etcd::Call::Grant { ttl, .. }) => Ok(Body::Granted { ttl: *ttl }),
            (Err(StoreRefusal::LeaseNotFound), etcd::Call::Revoke { .. }) => Ok(Body::Gone),
            (Err(StoreRefusal::LeaseNotFound), _) => {
                Err(CallError { kind: CallErrorKind::LeaseNotFound, message: String::new() })
            }
            (Err(refusal), _) => unreachable!("no bound causes {refusal:?}"),
        }
    }

    pub(super) fn expire(&self, now: Instant) -> Option<Self> {
        let mut next = self.leases.values().any(|(end, _)| now >= *end).then(|| self.clone())?;
        for (lease, _) in next.leases.extract_if(.., |_, (end, _)| now >= *end) {
            next.store.operate(&OperatorAction::Revoke(lease)).expect("the lease exists");
        }
        Some(next)
    }

    /// The time of each lease starts again.
    pub(super) fn elect_leader(&mut self, now: Instant) {
        self.raft_term.0 += 1;
        self.leases.iter_mut().for_each(|(lease, (end, _))| *end = now.after(self.store.leases[lease]));
    }

    pub(super) fn report(&self, watch: &mut Watch) -> Vec<Event> {
        let (id, header, key) = (watch.id, self.header(), watch.key.as_ref().expect("a watch in etcd has a key"));
        let changes = self.store.changes(key, Revision(watch.reported.0 + 1));
        watch.reported = watch.reported.max(self.store.revision);
        let events = changes.into_iter().map(|change| EtcdEvent::WatchChanged { watch: id, header, change });
        let created = watch.is_new.then_some(EtcdEvent::WatchCreated { watch: id, header });
        created.into_iter().chain(events).map(Event::Etcd).collect()
    }
}
