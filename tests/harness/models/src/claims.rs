//! The claims and sessions of named locks, in each kind of store. `tests/stores` gives it the checks of the real ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive, Move, ReplaceSession};
use bellwether_locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{
    Answer, Call, Claim, Claimant, Failure, LISTED_MAX, Operation, Raise, SLOTS_MAX, ServerRecord, SessionId,
    SessionRecord, Slot, Space, WatchReport,
};
use bellwether_types::ids::{Epoch, RaftTerm, Revision, Server, Uid};
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Stored, Version};
use bellwether_types::time::Instant;

use super::StoreKind;

/// One store. It promises no more than [`Operation`] does. A clone is a replica server that has had all writes so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClaimStore {
    kind: StoreKind,
    server: Server,
    claims: BTreeMap<Slot, Stored<Claim>>,
    sessions: BTreeMap<SessionId, Stored<SessionRecord>>,
    /// When each session was written, in the stores that tell its age.
    written: BTreeMap<SessionId, Instant>,
    server_record: Option<Stored<ServerRecord>>,
    epoch: Epoch,
    /// When the raise in that record ends.
    raise_until: Option<Instant>,
    /// How often all records were deleted.
    wipes: u32,
    /// The number of the last write of a claim. Other records count their own writes, so that the order of unrelated
    /// writes does not multiply the states of a search.
    last_number: i64,
    /// In PostgreSQL the release of a lock is reported only if it is one of these.
    wanted: BTreeSet<Slot>,
    reports: Vec<WatchReport>,
    raft_term: RaftTerm,
    /// When etcd's leases end, and how long they are.
    expiries: BTreeMap<SessionId, (Instant, Duration)>,
    /// The leases that etcd's previous leader knows.
    deposed: BTreeSet<SessionId>,
    /// When a lease ends by the clock of a former leader. Keep-alives of later raft terms do not move that.
    former_expiries: BTreeMap<SessionId, Instant>,
}

impl ClaimStore {
    /// An empty store.
    pub fn new(kind: StoreKind) -> Self {
        let started = Server::ONLY.started.after(Duration::from_secs((kind == StoreKind::Postgres).into()));
        Self {
            kind,
            server: Server { started, ..Server::ONLY },
            claims: BTreeMap::new(),
            sessions: BTreeMap::new(),
            written: BTreeMap::new(),
            server_record: None,
            epoch: Epoch(0),
            raise_until: None,
            wipes: 0,
            last_number: 0,
            wanted: BTreeSet::new(),
            reports: Vec::new(),
            raft_term: RaftTerm(1),
            expiries: BTreeMap::new(),
            deposed: BTreeSet::new(),
            former_expiries: BTreeMap::new(),
        }
    }

    /// All claims.
    pub const fn claims(&self) -> &BTreeMap<Slot, Stored<Claim>> {
        &self.claims
    }

    /// All sessions.
    pub const fn sessions(&self) -> &BTreeMap<SessionId, Stored<SessionRecord>> {
        &self.sessions
    }

    /// That of etcd's current leader.
    pub const fn raft_term(&self) -> RaftTerm {
        self.raft_term
    }

    /// Whether [`take_reports`](Self::take_reports) would give any.
    pub const fn has_reports(&self) -> bool {
        !self.reports.is_empty()
    }

    /// What a watch has reported since the last call.
    pub fn take_reports(&mut self) -> Vec<WatchReport> {
        std::mem::take(&mut self.reports)
    }

    /// Carries out a call. `now` is the store's own clock.
    ///
    /// # Errors
    /// The call is for another server, or this kind of store does not have the operation.
    pub fn apply(&mut self, now: Instant, call: &Call) -> Result<Answer, Failure> {
        if call.server != self.server && call.operation != Operation::Failover(ReadServer) {
            return Err(Failure::OtherServer);
        }
        let (is_etcd, is_postgres) = (self.kind == StoreKind::Etcd, self.kind == StoreKind::Postgres);
        let answer = match &call.operation {
            Operation::Claim(slot, by) => self.claim(slot, by),
            Operation::Release(slot, version) => (version_of(self.claims.get(slot)) == Some(version))
                .then(|| Answer::Deleted { was_wanted: self.delete_claim(slot) }),
            Operation::Read { name, slots, waits, .. } => {
                let read: Vec<_> = self.claims.range(name.slot(slots.start)..name.slot(slots.end)).map(owned).collect();
                if *waits && is_postgres {
                    self.wanted.extend(read.iter().map(|(slot, _)| slot.clone()));
                }
                Some(Answer::Claims(read))
            }
            Operation::ListOwn(id) => Some(Answer::Slots(self.slots_of(*id))),
            Operation::ListClaims(except) => {
                let others = self.claims.iter().filter(|(_, claim)| !except.contains(&claim.content.by.session));
                Some(Answer::Claims(others.take(LISTED_MAX).map(owned).collect()))
            }
            Operation::RaiseEpoch(epoch) => {
                self.epoch = self.epoch.max(*epoch);
                Some(Answer::Epoch(self.epoch))
            }
            Operation::ListSpace(space) => {
                let listed = self.claims.iter().filter(|(slot, _)| slot.name.space() == *space);
                Some(Answer::Claims(listed.take(LISTED_MAX).map(owned).collect()))
            }
            Operation::OpenSession(id, record) if is_etcd => self.grant(now, *id, record, None),
            Operation::Expiry(ReplaceSession { id, record, former }) if is_etcd => {
                self.grant(now, *id, record, Some(*former))
            }
            Operation::OpenSession(id, record) => self.write_session(now, *id, None, record).map(Answer::Written),
            Operation::EndSession(id, version) => {
                version_of(self.sessions.get(id)).is_some_and(|stored| is_etcd || stored == version).then(|| {
                    self.delete_session(*id);
                    Answer::Deleted { was_wanted: false }
                })
            }
            Operation::Peer(RenewSession(id, version, record)) if !is_etcd => {
                self.write_session(now, *id, Some(version), record).map(Answer::Written)
            }
            Operation::Peer(ReadSession(id)) if !is_etcd => Some(Answer::Sessions(
                self.sessions.get_key_value(id).map(|it| self.shown(now, it)).into_iter().collect(),
            )),
            Operation::Peer(ListSessions) if !is_etcd => {
                Some(Answer::Sessions(self.sessions.iter().take(LISTED_MAX).map(|it| self.shown(now, it)).collect()))
            }
            Operation::Expiry(KeepAlive(id)) if is_etcd => {
                self.expiries.get_mut(id).filter(|(end, _)| now < *end).map(|(end, lease)| {
                    *end = now.after(*lease);
                    Answer::Alive(self.raft_term)
                })
            }
            Operation::Expiry(Confirm(id)) if is_etcd => self.sessions.get(id).map(|_| Answer::Alive(self.raft_term)),
            Operation::Expiry(Move(slot, version, by)) if is_etcd => self.move_claim(slot, version, by),
            Operation::Failover(ReadServer) if is_postgres => Some(self.read_server(now)),
            Operation::Failover(WriteServer(version, record)) if is_postgres => {
                self.write_server(now, version.as_ref(), *record)
            }
            Operation::Failover(Rewrite(slot, version, claim)) if is_postgres => {
                self.rewrite(slot, version.as_ref(), claim)
            }
            Operation::Expiry(_) | Operation::Peer(_) | Operation::Failover(_) => {
                return Err(Failure::Refused("this store does not have the operation".into()));
            }
        };
        Ok(answer.unwrap_or(Answer::Conflict))
    }

    fn version(&self, number: i64) -> Version {
        Version {
            uid: Uid(if self.wipes == 0 { "".into() } else { self.wipes.to_string().into() }),
            number: Revision(number),
            written_on: self.server,
        }
    }

    fn version_after(&self, replaced: Option<&Version>) -> Version {
        self.version(replaced.map_or(0, |version| version.number.0) + 1)
    }

    fn shown(&self, now: Instant, session: (&SessionId, &Stored<SessionRecord>)) -> (SessionId, Stored<SessionRecord>) {
        let (id, mut stored) = owned(session);
        stored.content.age = self.age_of(id, now);
        (id, stored)
    }

    /// How long ago the session was written. Only PostgreSQL and Leases tell that.
    pub fn age_of(&self, id: SessionId, now: Instant) -> Option<Duration> {
        self.written.get(&id).map(|written| now.since(*written))
    }

    fn slots_of(&self, id: SessionId) -> Vec<Slot> {
        self.claims.iter().filter(|(_, claim)| claim.content.by.session == id).map(|(slot, _)| slot.clone()).collect()
    }

    fn claim(&mut self, slot: &Slot, by: &Claimant) -> Option<Answer> {
        let is_checked = self.kind != StoreKind::Lease && !Sabotage::ClaimWithoutSession.is_on();
        if is_checked && !self.sessions.contains_key(&by.session) {
            return (self.kind != StoreKind::Etcd).then_some(Answer::NoSession);
        }
        let line = slot.name.line();
        if by.yields_to_line() && self.claims.range(line.slot(0)..line.slot(SLOTS_MAX)).next().is_some() {
            return Some(Answer::OthersWait);
        }
        let lacks_lease = self.kind == StoreKind::Etcd && !self.expiries.contains_key(&by.session);
        (!lacks_lease && !self.claims.contains_key(slot)).then(|| {
            let token = Revision(self.last_number + 1);
            self.reports.extend(WatchReport::of_claim(slot));
            self.wanted.extend((by.from_line && self.kind == StoreKind::Postgres).then(|| slot.clone()));
            let by = Claimant { from_line: false, ..by.clone() };
            Answer::Claimed(self.write_claim(slot, Claim { by, token }), token)
        })
    }

    fn move_claim(&mut self, slot: &Slot, replaced: &Version, by: &Claimant) -> Option<Answer> {
        let token = self.claims.get(slot).filter(|claim| claim.version == *replaced)?.content.token;
        self.expiries.contains_key(&by.session).then(|| {
            self.reports.extend(WatchReport::of_claim(slot));
            Answer::Written(self.write_claim(slot, Claim { by: by.clone(), token }))
        })
    }

    fn rewrite(&mut self, slot: &Slot, replaced: Option<&Version>, claim: &Claim) -> Option<Answer> {
        let is_in_time = self.server_record.as_ref()?.content.open_on != self.server;
        let may_write = is_in_time || Sabotage::RewriteOnOpenServer.is_on();
        (may_write && version_of(self.claims.get(slot)) == replaced)
            .then(|| Answer::Written(self.write_claim(slot, claim.clone())))
    }

    fn write_claim(&mut self, slot: &Slot, content: Claim) -> Version {
        self.last_number += 1;
        let version = self.version(self.last_number);
        self.claims.insert(slot.clone(), Stored { version: version.clone(), content });
        version
    }

    fn grant(&mut self, now: Instant, id: SessionId, new: &SessionRecord, former: Option<SessionId>) -> Option<Answer> {
        if former.is_some_and(|former| !self.sessions.contains_key(&former)) {
            return Some(Answer::NoSession);
        }
        self.write_session(now, id, None, new).map(|version| Answer::Granted(version, self.raft_term))
    }

    fn write_session(
        &mut self,
        now: Instant,
        id: SessionId,
        replaced: Option<&Version>,
        record: &SessionRecord,
    ) -> Option<Version> {
        let stored = self.sessions.get(&id);
        if version_of(stored) != replaced {
            return None;
        }
        let content = SessionRecord { has_gone: stored.is_some_and(|it| it.content.has_gone), ..record.clone() };
        let version = self.version_after(replaced);
        self.sessions.insert(id, Stored { version: version.clone(), content });
        if self.kind == StoreKind::Etcd {
            self.expiries.insert(id, (now.after(record.lease), record.lease));
        } else if self.kind != StoreKind::File {
            self.written.insert(id, now);
        }
        Some(version)
    }

    fn read_server(&self, now: Instant) -> Answer {
        let mut stored = self.server_record.clone();
        if let Some(Stored { content: record, .. }) = &mut stored {
            let remaining = self.raise_until.filter(|until| now < *until).map(|until| until.since(now));
            record.raise = record.raise.zip(remaining).map(|(raise, remaining)| Raise { remaining, ..raise });
        }
        Answer::Server(Lookup { server: self.server, stored })
    }

    fn write_server(&mut self, now: Instant, replaced: Option<&Version>, content: ServerRecord) -> Option<Answer> {
        (version_of(self.server_record.as_ref()) == replaced).then(|| {
            // Until this write, a promoted server repeats the tokens that were lost.
            self.last_number = self.last_number.max(i64::from(self.server.timeline - 1) << Server::CLOCK_BITS);
            let created = self.version(i64::from(self.wipes) + 1);
            let Version { uid, number, .. } = replaced.unwrap_or(&created);
            let version = Version { uid: Uid(format!("{}+", uid.0).into()), number: *number, written_on: self.server };
            self.raise_until = content.raise.map(|raise| now.after(raise.remaining));
            self.server_record = Some(Stored { version: version.clone(), content });
            Answer::Written(version)
        })
    }

    /// Deletes a claim without a condition, as an operator can. Says whether it was wanted.
    pub fn delete_claim(&mut self, slot: &Slot) -> bool {
        let (deleted, was_wanted) = (self.claims.remove(slot), self.wanted.remove(slot));
        let is_reported = match slot.name.space() {
            Space::Locks => was_wanted || self.kind != StoreKind::Postgres,
            Space::Members | Space::Shards => true,
            Space::Waiters => matches!(self.kind, StoreKind::Etcd | StoreKind::Lease),
        };
        if let Some(claim) = deleted.filter(|_| is_reported) {
            let by = (self.kind != StoreKind::File).then_some(claim.content.by.session);
            self.reports.push(WatchReport::Released(slot.clone(), by));
        }
        was_wanted
    }

    /// A crash or a restore brings a deleted claim back, unless its slot is taken. Says whether it has.
    pub fn bring_back(&mut self, slot: &Slot, claim: &Stored<Claim>) -> bool {
        self.claims.entry(slot.clone()).or_insert_with(|| claim.clone()) == claim
    }

    /// With Leases: another tool adds a label to a claim. Reads then show a higher token.
    pub fn label_claim(&mut self, slot: &Slot) {
        if let Some(claim) = self.claims.get_mut(slot) {
            self.last_number += 1;
            claim.content.token = Revision(self.last_number);
        }
    }

    /// Deletes a session without a condition, as an operator can. In etcd its claims go with it.
    pub fn delete_session(&mut self, id: SessionId) {
        self.sessions.remove(&id);
        self.written.remove(&id);
        self.former_expiries.remove(&id);
        if self.expiries.remove(&id).is_some() {
            for slot in self.slots_of(id) {
                self.delete_claim(&slot);
            }
        }
    }

    /// Deletes the table, the folder or the prefix. The leases of etcd stay, and tokens still grow, as they do by the clock.
    pub fn wipe(&mut self) {
        for slot in self.claims.keys().cloned().collect::<Vec<_>>() {
            self.delete_claim(&slot);
        }
        self.sessions.clear();
        self.written.clear();
        (self.server_record, self.raise_until, self.wipes) = (None, None, self.wipes + 1);
    }

    /// With files: the last process that relied on this session has ended.
    pub fn mark_gone(&mut self, id: SessionId) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.content.has_gone = true;
        }
    }

    /// When the next lease of etcd ends.
    pub fn next_expiry(&self) -> Option<Instant> {
        self.expiries.values().map(|(end, _)| *end).min()
    }

    /// etcd revokes the leases that have ended. Until then they cannot be renewed, but their keys exist.
    pub fn expire(&mut self, now: Instant) {
        while let Some((&id, _)) = self.expiries.iter().find(|(_, (end, _))| *end <= now) {
            self.delete_session(id);
        }
    }

    /// etcd gets a new leader, which starts all leases again.
    pub fn elect(&mut self, now: Instant) {
        self.raft_term.0 += 1;
        self.deposed = self.expiries.keys().copied().collect();
        for (id, (end, lease)) in &mut self.expiries {
            self.former_expiries.entry(*id).or_insert(*end);
            *end = now.after(*lease);
        }
    }

    /// The leases that a former leader of etcd revokes if it continues now, and takes itself for the leader.
    pub fn expired_for_former_leaders(&self, now: Instant) -> Vec<SessionId> {
        self.former_expiries.iter().filter(|(_, end)| **end <= now).map(|(id, _)| *id).collect()
    }

    /// What etcd's previous leader answers to a keep-alive. That renews nothing, and it knows no later lease.
    pub fn answer_of_deposed(&self, call: &Call) -> Option<Answer> {
        let Operation::Expiry(KeepAlive(id)) = &call.operation else { return None };
        let its_term = Some(RaftTerm(self.raft_term.0 - 1)).filter(|term| term.0 > 0)?;
        Some(if self.deposed.contains(id) { Answer::Alive(its_term) } else { Answer::Conflict })
    }

    /// PostgreSQL starts again, and has lost nothing.
    pub fn restart(&mut self) {
        self.server.started = self.server.started.after(Duration::from_secs(1));
    }

    /// PostgreSQL fails over to a replica server. The writes that it has not had are lost.
    pub fn fail_over(&mut self, replica: Self) {
        *self = Self { server: Server { timeline: self.server.timeline + 1, ..self.server }, ..replica };
        self.restart();
    }
}

fn version_of<T>(stored: Option<&Stored<T>>) -> Option<&Version> {
    stored.map(|stored| &stored.version)
}

fn owned<K: Clone, V: Clone>((key, value): (&K, &V)) -> (K, V) {
    (key.clone(), value.clone())
}
