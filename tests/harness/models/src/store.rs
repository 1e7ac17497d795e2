//! The data, and what each call does to it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bellwether_election::etcd::{
    Alarms, Blockers, Body, CANDIDATES_FOUND_MAX, CANDIDATES_LISTED_MAX, Call, CandidateKey, CandidateRecord,
    ClaimGuard, FRONT_SIZE, HeldKey, Layout, LockKey, Place, WatchTarget, WatchedChange,
};
use bellwether_types::ids::{Identity, LeaseId, Revision};

use super::{Behaviour, CandidateCall, ClaimStore, OperatorAction, StoreKind, StoreRefusal};

/// A change with its revision, because a [`WatchedChange`] of a candidate key does not carry one.
#[derive(Clone, Debug)]
struct RecordedChange {
    revision: Revision,
    target: WatchTarget,
    change: WatchedChange,
}

/// One copy of the data. No watch reports what a test writes to a field.
#[derive(Clone, Debug)]
pub struct EtcdStore {
    /// The lock is the oldest candidate key, and candidate keys are named after leases.
    pub is_queue: bool,
    /// The revision of the last change.
    pub revision: Revision,
    /// The history before this revision is gone.
    pub compacted: Revision,
    /// The alarms that are raised.
    pub alarms: Alarms,
    /// The leases, with the TTL that each was granted.
    pub leases: BTreeMap<LeaseId, Duration>,
    /// The lock key.
    pub lock: Option<LockKey>,
    /// The candidate keys.
    pub candidates: BTreeMap<Identity, CandidateKey>,
    /// The keys that forbid leading.
    pub blockers: Blockers,
    /// The keys of named locks. They have revisions of their own, and their leases are those above.
    pub claims: ClaimStore,
    behaviour: Behaviour,
    lease_ttl_min: Duration,
    /// The announcement, while it exists: the lock key that it describes, and the successor.
    pub(super) announcement: Option<(LockKey, Option<Identity>)>,
    history: VecDeque<RecordedChange>,
}

impl EtcdStore {
    /// An empty store, which grants no lease that is shorter than `lease_ttl_min`.
    pub fn new(behaviour: Behaviour, lease_ttl_min: Duration, layout: Layout) -> Self {
        Self {
            is_queue: layout == Layout::Queue,
            revision: Revision(1),
            compacted: Revision(0),
            alarms: Alarms::default(),
            leases: BTreeMap::new(),
            lock: None,
            candidates: BTreeMap::new(),
            blockers: Blockers::default(),
            claims: ClaimStore::new(StoreKind::Etcd),
            behaviour,
            lease_ttl_min,
            announcement: None,
            history: VecDeque::new(),
        }
    }

    /// Carries out the call of a candidate, and returns the answer.
    ///
    /// # Errors
    /// Why nothing was changed.
    pub fn call(&mut self, call: &CandidateCall) -> Result<Body, StoreRefusal> {
        if self.alarms.no_space && call.takes_space() {
            return Err(StoreRefusal::NoSpace);
        }
        let CandidateCall { identity, queued, call } = call;
        let me = &queued.map_or_else(|| identity.clone(), queue_key);
        let body = match call {
            Call::Probe => self.probe(),
            Call::Observe { place } => self.observe(place.as_ref()),
            Call::ReadOwnKeys | Call::Confirm => self.confirm(me),
            Call::Grant { lease, ttl } => self.grant(*lease, *ttl)?,
            Call::Register { lease, record } => self.register(me, queued.map(|_| identity), *lease, record)?,
            Call::Amend { lease, replaces, record } => self.amend(me, *lease, *replaces, record)?,
            Call::Invite { to, lease, replaces, record } => self.amend(to, *lease, *replaces, record)?,
            Call::Claim { lease, record, guard } => self.claim(me, *lease, record, *guard)?,
            Call::Move { from, to, ttl, keys } => self.move_keys(me, [*from, *to], *ttl, *keys)?,
            Call::Hold { lease, token, ttl } => self.hold(*lease, *token, *ttl),
            Call::Resume { lease, token, record } => self.resume(me, *lease, *token, record)?,
            Call::Announce { lease, token, version } => self.announce(me, *lease, [*token, *version], None)?,
            Call::NameSuccessor { lease, token, version, successor } => {
                self.announce(me, *lease, [*token, *version], Some(successor))?
            }
            Call::ReadSuccessor { token } => {
                let of_term = self.announcement.as_ref().filter(|(lock, _)| lock.create_revision == *token);
                Body::Successor(of_term.and_then(|(_, successor)| successor.clone()))
            }
            Call::Find { only } => self.find(only.as_ref()),
            Call::Appoint { lease, token, replaces, record } => {
                self.appoint(me, *lease, [*token, *replaces], record)?
            }
            Call::ReadLeader(leader) => self.find(Some(leader)),
            Call::ReleaseFor { leader, lease, token, version } => self.release_for(leader, *lease, [*token, *version]),
            Call::Unregister { create_revision } => self.unregister(me, *create_revision),
            Call::DeleteLock { create_revision, lease, leaves_line } => {
                let queued = queued.map_or_else(|| queue_key(*lease), queue_key);
                self.release(&queued, *create_revision, *lease, leaves_line.then_some(me))
            }
            Call::DeleteHeld(held) => {
                self.in_one_revision(|store| {
                    store.remove_held_if(|it| (it.create_revision, it.lease) == (held.create_revision, held.lease))
                });
                Body::Gone
            }
            Call::Revoke { lease } => self.revoke(*lease).map(|()| Body::Gone)?,
            Call::MarkReset { epoch } => {
                self.increment_revision();
                // The mark replaces the announcement.
                (self.blockers.reset_in, self.announcement) = (Some(*epoch), None);
                Body::Marked
            }
        };
        self.follow_the_queue();
        Ok(body)
    }

    /// Carries out the action of an operator.
    ///
    /// # Errors
    /// Why nothing was changed.
    pub fn operate(&mut self, action: &OperatorAction) -> Result<(), StoreRefusal> {
        if self.alarms.no_space && action.takes_space() {
            return Err(StoreRefusal::NoSpace);
        }
        match action {
            OperatorAction::DeleteLock => self.drop_lock(),
            OperatorAction::DeleteHeld => self.in_one_revision(|store| store.remove_held_if(|_| true)),
            OperatorAction::DeletePrefix => self.in_one_revision(Self::remove_all),
            OperatorAction::PutLock { holder, lease } => self.operator_puts_lock(holder, *lease)?,
            OperatorAction::DeleteCandidate(identity) => self.drop_candidate(identity),
            OperatorAction::Revoke(lease) => self.revoke(*lease)?,
            OperatorAction::Compact(revision) => self.compact(*revision)?,
            OperatorAction::PutElsewhere => self.increment_revision(),
            OperatorAction::OtherLayout { is_there } => {
                self.increment_revision();
                self.blockers.other_layout = *is_there;
            }
        }
        self.follow_the_queue();
        Ok(())
    }

    /// The changes of one key, or the puts of all candidate keys (`Line`), from a revision on.
    pub fn changes(&self, target: &WatchTarget, from: Revision) -> Vec<WatchedChange> {
        self.changes_with_revisions(target, from).map(|(_, change)| change.clone()).collect()
    }

    /// The same, each with its revision.
    pub fn changes_with_revisions(
        &self,
        target: &WatchTarget,
        from: Revision,
    ) -> impl Iterator<Item = (Revision, &WatchedChange)> {
        let first = self.history.partition_point(|recorded| recorded.revision < from);
        let of_line =
            |change: &WatchedChange| *target == WatchTarget::Line && matches!(change, WatchedChange::CandidatePut(_));
        let wanted = move |recorded: &&RecordedChange| recorded.target == *target || of_line(&recorded.change);
        self.history.range(first..).filter(wanted).map(|recorded| (recorded.revision, &recorded.change))
    }

    fn probe(&self) -> Body {
        let version = match self.behaviour {
            Behaviour::WithStaleLeases => "3.4.23",
            Behaviour::Current => "3.6.8",
        };
        Body::Probed { version: Some(version.to_owned()), alarms: self.alarms }
    }

    fn observe(&self, place: Option<&Place>) -> Body {
        let exists =
            |(name, at): &(Identity, Revision)| self.candidates.get(name).is_some_and(|key| key.create_revision == *at);
        if place.is_some_and(|place| !place.unless.is_empty() && place.unless.iter().all(exists)) {
            return Body::PlaceKept { lock: self.lock.clone(), blockers: self.blockers };
        }
        let mut candidates: Vec<CandidateKey> = self.candidates.values().cloned().collect();
        candidates.sort_by_key(|key| key.create_revision);
        let mut around = place.map_or_else(Vec::new, |place| {
            // The newest create revision to return. etcd takes 0 for no limit.
            let newest = if place.at.0 > 1 { place.at.0 - 1 } else { i64::MAX };
            candidates.iter().rev().filter(|key| key.create_revision.0 <= newest).take(FRONT_SIZE).cloned().collect()
        });
        around.extend(candidates.last().filter(|_| place.is_some_and(|place| place.last)).cloned());
        let candidates_total = u64::try_from(candidates.len()).expect("the number of candidates fits");
        candidates.truncate(CANDIDATES_LISTED_MAX);
        Body::Observed { lock: self.lock.clone(), candidates, candidates_total, around, blockers: self.blockers }
    }

    fn find(&self, only: Option<&Identity>) -> Body {
        let is_wanted = |key: &&CandidateKey| only.is_none_or(|only| key.identity == *only);
        let mut keys: Vec<CandidateKey> = self.candidates.values().filter(is_wanted).cloned().collect();
        keys.sort_by_key(|key| key.create_revision);
        keys.truncate(CANDIDATES_FOUND_MAX);
        Body::Found(keys)
    }

    pub(super) fn increment_revision(&mut self) {
        self.revision.0 += 1;
    }

    fn grant(&mut self, lease: LeaseId, ttl: Duration) -> Result<Body, StoreRefusal> {
        if self.leases.contains_key(&lease) {
            return Err(StoreRefusal::LeaseExists);
        }
        let ttl = ttl.max(self.lease_ttl_min);
        self.leases.insert(lease, ttl);
        Ok(Body::Granted { ttl })
    }

    fn register(
        &mut self,
        me: &Identity,
        name: Option<&Identity>,
        lease: LeaseId,
        record: &CandidateRecord,
    ) -> Result<Body, StoreRefusal> {
        if let Some(key) = self.candidates.get(me) {
            return Ok(Body::Registered(key.clone()));
        }
        self.require(lease)?;
        self.increment_revision();
        let key = self.put_candidate(me, lease, record);
        // In a queue, the value of a key is only a name.
        let record = key.record.filter(|_| name.is_none());
        let key = CandidateKey { name: name.cloned(), record, ..key };
        self.candidates.insert(me.clone(), key.clone());
        Ok(Body::Registered(key))
    }

    fn appoint(
        &mut self,
        me: &Identity,
        lease: LeaseId,
        [token, replaces]: [Revision; 2],
        record: &CandidateRecord,
    ) -> Result<Body, StoreRefusal> {
        let key = self.candidates.get(me).filter(|key| key.mod_revision == replaces && key.lease == Some(lease));
        match key.map(|key| key.create_revision).filter(|_| self.has_lock_of(token, lease)) {
            Some(created) if self.alarms.no_space => drop(self.unregister(me, created)),
            Some(_) => drop(self.amend(me, lease, replaces, record)?),
            None => {}
        }
        Ok(Body::Appointed { lock: self.lock.clone(), candidate: self.candidates.get(me).cloned() })
    }

    fn amend(
        &mut self,
        me: &Identity,
        lease: LeaseId,
        replaces: Revision,
        record: &CandidateRecord,
    ) -> Result<Body, StoreRefusal> {
        if self.candidates.get(me).is_some_and(|key| key.mod_revision == replaces && key.lease == Some(lease)) {
            self.require(lease)?;
            self.increment_revision();
            self.put_candidate(me, lease, record);
        }
        Ok(Body::Amended(self.candidates.get(me).cloned()))
    }

    fn claim(
        &mut self,
        me: &Identity,
        lease: LeaseId,
        record: &CandidateRecord,
        guard: Option<ClaimGuard>,
    ) -> Result<Body, StoreRefusal> {
        let own = self.candidates.get(me).map(|key| (key.create_revision, key.lease));
        let is_refused = |guard: ClaimGuard| self.blockers.held.is_some() || own != Some((guard.place, Some(lease)));
        if self.lock.is_some() || guard.is_some_and(is_refused) {
            return Ok(Body::Claimed { won: false, lock: self.lock.clone(), blockers: self.blockers });
        }
        self.require(lease)?;
        self.increment_revision();
        if let Some(ClaimGuard { ttl, .. }) = guard {
            self.blockers.held = Some(HeldKey { lease: Some(lease), create_revision: self.revision, ttl });
        }
        let lock = LockKey {
            holder: me.clone(),
            lease: Some(lease),
            create_revision: self.revision,
            mod_revision: self.revision,
        };
        self.put_lock(lock.clone());
        self.put_candidate(me, lease, record);
        Ok(Body::Claimed { won: true, lock: Some(lock), blockers: self.blockers })
    }

    pub(super) fn has_lock_of(&self, token: Revision, lease: LeaseId) -> bool {
        self.lock.as_ref().is_some_and(|lock| (lock.create_revision, lock.lease) == (token, Some(lease)))
    }

    fn hold(&mut self, lease: LeaseId, token: Revision, ttl: Duration) -> Body {
        if self.blockers.held.is_none() && self.has_lock_of(token, lease) {
            self.increment_revision();
            self.blockers.held = Some(HeldKey { lease: Some(lease), create_revision: self.revision, ttl });
        }
        Body::Holding { is_permitted: true }
    }

    fn resume(
        &mut self,
        me: &Identity,
        lease: LeaseId,
        token: Revision,
        record: &CandidateRecord,
    ) -> Result<Body, StoreRefusal> {
        let registered = self.candidates.get(me).is_some_and(|key| key.lease == Some(lease));
        let candidate = if self.has_lock_of(token, lease) && registered {
            self.require(lease)?;
            self.increment_revision();
            Some(self.put_candidate(me, lease, record))
        } else {
            None
        };
        Ok(Body::Resumed { candidate, lock: self.lock.clone() })
    }

    fn announce(
        &mut self,
        me: &Identity,
        lease: LeaseId,
        [token, version]: [Revision; 2],
        successor: Option<&Identity>,
    ) -> Result<Body, StoreRefusal> {
        let guarded =
            |lock: &LockKey| [lock.create_revision, lock.mod_revision] == [token, version] && lock.lease == Some(lease);
        if self.lock.as_ref().is_some_and(guarded) {
            self.require(lease)?;
            self.increment_revision();
            self.blockers.reset_in = None;
            let lock =
                LockKey { holder: me.clone(), lease: Some(lease), create_revision: token, mod_revision: version };
            self.announcement = Some((lock.clone(), successor.cloned()));
            let change = WatchedChange::Announced(self.revision, lock.clone(), successor.cloned());
            self.record(WatchTarget::Announcement, change);
            if successor.is_some() {
                self.put_lock(LockKey { mod_revision: self.revision, ..lock });
            }
        }
        Ok(Body::Announced)
    }

    fn confirm(&self, me: &Identity) -> Body {
        Body::Confirmed {
            lock: self.lock.clone(),
            candidate: self.candidates.get(me).cloned(),
            blockers: self.blockers,
        }
    }

    /// etcd checks the lease only in the branch of a transaction that it carries out.
    pub(super) fn require(&self, lease: LeaseId) -> Result<(), StoreRefusal> {
        if self.leases.contains_key(&lease) { Ok(()) } else { Err(StoreRefusal::LeaseNotFound) }
    }

    /// An existing key keeps its `create_revision`, and is detached from its lease.
    fn operator_puts_lock(&mut self, holder: &Identity, lease: Option<LeaseId>) -> Result<(), StoreRefusal> {
        if let Some(lease) = lease {
            self.require(lease)?;
        }
        self.increment_revision();
        if self.is_queue {
            self.operator_puts_front(holder, lease);
            return Ok(());
        }
        let create_revision = self.lock.as_ref().map_or(self.revision, |lock| lock.create_revision);
        self.put_lock(LockKey { holder: holder.clone(), lease, create_revision, mod_revision: self.revision });
        Ok(())
    }

    pub(super) fn put_lock(&mut self, lock: LockKey) {
        self.lock = Some(lock.clone());
        self.record(WatchTarget::Lock, WatchedChange::LockPut(lock));
    }

    fn put_candidate(&mut self, me: &Identity, lease: LeaseId, record: &CandidateRecord) -> CandidateKey {
        let create_revision = self.candidates.get(me).map_or(self.revision, |key| key.create_revision);
        let key = CandidateKey {
            identity: me.clone(),
            name: None,
            lease: Some(lease),
            create_revision,
            mod_revision: self.revision,
            record: Some(record.clone()),
        };
        self.put_key(key.clone());
        key
    }

    pub(super) fn put_key(&mut self, key: CandidateKey) {
        self.candidates.insert(key.identity.clone(), key.clone());
        self.record(WatchTarget::Candidate(key.identity.clone()), WatchedChange::CandidatePut(key));
    }

    pub(super) fn record(&mut self, target: WatchTarget, change: WatchedChange) {
        self.history.push_back(RecordedChange { revision: self.revision, target, change });
    }

    /// Drops the history before this revision. Old servers also drop a deletion at exactly this revision, so a watch
    /// from there does not report it.
    fn compact(&mut self, revision: Revision) -> Result<(), StoreRefusal> {
        if revision <= self.compacted || revision > self.revision {
            return Err(StoreRefusal::NotToCompact);
        }
        self.compacted = revision;
        let keeps_deletion = self.behaviour == Behaviour::Current;
        self.history.retain(|recorded| {
            let is_deletion = matches!(recorded.change, WatchedChange::Deleted(_));
            recorded.revision > revision || recorded.revision == revision && (keeps_deletion || !is_deletion)
        });
        Ok(())
    }
}

/// The name of the key in a queue that is attached to this lease.
pub(super) fn queue_key(lease: LeaseId) -> Identity {
    Identity::new(&format!("{:x}", lease.0))
}
