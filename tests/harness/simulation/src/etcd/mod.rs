//! The modelled etcd: members, one of which leads, a log that they agree on, leases, watches, and faults. Each
//! member has a copy of the store of [`models`].
//!
//! The caller passes the time, in true nanoseconds. This model does not delay or lose messages between a client and a
//! member: the network model does. What takes time inside a cluster (replication, elections, expiry every 500 ms, a
//! member that lags) also takes time here. Its outputs appear when [`ModelledCluster::advance`] reaches that time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_election::etcd::{CallError, CallErrorKind, LockKey, WatchTarget};
use bellwether_types::ids::{ClusterId, LeaseId, MemberId, Revision};
use models::EtcdStore;

mod agenda;
mod elections;
mod faults;
mod interface;
mod leases;
mod lessor;
mod log;
mod members;
mod renewals;
mod replication;
mod requests;
#[cfg(test)]
mod tests;
mod truth;
mod watches;

pub use models::{Behaviour, OperatorAction};

pub use interface::{ClientRequest, ClusterOptions, ClusterOutput, LeaseExtension, Ticket};

use crate::agenda::Agenda;
use crate::clock::nanos;
use crate::excuses::Excuse;
use crate::random::SeededRandom;
use agenda::ClusterStep;
use log::{Log, LogCommand, LogEntry, Proposal};
use members::{MemberState, RaftRole};

/// In nanoseconds.
const SECOND: u64 = 1_000_000_000;
const MILLISECOND: u64 = 1_000_000;
/// The raft term of a new cluster's first leader. Term 1 is the one in which its members start.
const FIRST_TERM: u64 = 2;

/// A lease that an old server revoked on its own.
///
/// The server queued the revoke when it no longer led. The new leader then carried it out, even if the lease had been
/// renewed in the meantime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StaleRevoke {
    /// When it took effect.
    pub at: u64,
    /// The revoked lease.
    pub lease: LeaseId,
}

/// A committed entry of the log has changed the lock key.
#[derive(Clone, Debug)]
pub struct LockChange {
    /// The key after that entry.
    pub lock: Option<LockKey>,
    /// Neither a candidate nor the end of a lease has caused it.
    pub is_from_outside: bool,
    /// The terms that it has left without the key `held`, and how.
    pub exposed: Vec<(Revision, Excuse)>,
    /// The term whose leader has written that key again.
    pub protected: Option<Revision>,
}

/// A committed transaction of named locks. Its client may never learn of it.
#[derive(Clone, Debug)]
pub struct ClaimsWrite {
    /// The ticket of its request.
    pub ticket: Ticket,
    /// What was asked.
    pub call: bellwether_locks::Call,
    /// What the keys have given.
    pub answer: bellwether_locks::Answer,
}

/// The content of a backup.
#[derive(Clone, Debug)]
pub struct Snapshot(EtcdStore);

/// A cluster of servers.
#[derive(Debug)]
pub struct ModelledCluster {
    options: ClusterOptions,
    id: ClusterId,
    random: SeededRandom,
    now: u64,
    members: Vec<MemberState>,
    /// Pairs of members. No message gets from the first to the second.
    cuts: BTreeSet<(usize, usize)>,
    log: Log,
    /// The raft term of the leader elected last.
    term: u64,
    leader: Option<usize>,
    elections: u64,
    /// The store before the first entry of the log: empty, or a backup.
    base: EtcdStore,
    /// The store after all committed entries of the log.
    truth: EtcdStore,
    /// When each lease was last renewed, or granted, by a leader with a majority.
    checkpoints: BTreeMap<LeaseId, u64>,
    stale_revokes: Vec<StaleRevoke>,
    /// The raft term in which the store was last replaced by a backup. Raft terms then begin again.
    term_before_restore: Option<u64>,
    /// The raft term of each grant.
    granted_in: BTreeMap<LeaseId, u64>,
    /// For each key `held` that a leader has written again, by its `create_revision`: the token of its term.
    held_again: BTreeMap<Revision, Revision>,
    /// Those that were not polled yet.
    lock_changes: VecDeque<LockChange>,
    claims_writes: VecDeque<ClaimsWrite>,
    /// The store is over its quota.
    is_full: bool,
    agenda: Agenda<ClusterStep>,
    outputs: VecDeque<ClusterOutput>,
    ids: u64,
}

impl ModelledCluster {
    /// A healthy cluster with an empty store and a leader.
    #[must_use]
    pub fn new(options: ClusterOptions) -> Self {
        let empty = EtcdStore::new(options.behaviour, options.lease_ttl_min(), options.layout);
        let members = (1..).take(options.members).map(|id| MemberState::new(MemberId(id), empty.clone())).collect();
        let mut cluster = Self {
            id: ClusterId(7),
            random: SeededRandom::new(options.seed),
            options,
            now: 0,
            members,
            cuts: BTreeSet::new(),
            log: Log::default(),
            term: 0,
            leader: None,
            elections: 0,
            base: empty.clone(),
            truth: empty,
            checkpoints: BTreeMap::new(),
            stale_revokes: Vec::new(),
            term_before_restore: None,
            granted_in: BTreeMap::new(),
            held_again: BTreeMap::new(),
            lock_changes: VecDeque::new(),
            claims_writes: VecDeque::new(),
            is_full: false,
            agenda: Agenda::new(),
            outputs: VecDeque::new(),
            ids: 0,
        };
        cluster.starts_healthy();
        cluster
    }

    /// A request reaches a member. The member's process must exist, but may be stopped.
    pub fn ask(&mut self, now: u64, member: usize, ticket: Ticket, asked: ClientRequest) {
        self.advance(now);
        self.perform(ClusterStep::Ask { member, ticket, asked });
    }

    /// A watch of one key, from this revision on, reaches a member.
    pub fn watch(&mut self, now: u64, member: usize, ticket: Ticket, target: WatchTarget, from: Revision) {
        self.advance(now);
        self.perform(ClusterStep::Watch { member, ticket, target, from });
    }

    /// The client has gone: it gets no more outputs for this watch, call or stream. Its requests may still be carried
    /// out.
    pub fn forget(&mut self, ticket: Ticket) {
        for member in 0..self.members.len() {
            self.members[member].forget_ticket(ticket);
            self.forget_renewal(member, ticket);
        }
        self.outputs.retain(|output| output.ticket() != ticket);
    }

    /// The next time at which something happens inside the cluster without a new request.
    #[must_use]
    pub fn next_at(&self) -> Option<u64> {
        let timers = self.members.iter().filter(|member| member.is_awake()).flat_map(|member| member.timers.values());
        timers.copied().chain(self.agenda.next_at()).min()
    }

    /// Performs everything that is due at `now`.
    pub fn advance(&mut self, now: u64) {
        while let Some(at) = self.next_at().filter(|at| *at <= now) {
            self.now = self.now.max(at);
            if self.agenda.next_at() == Some(at) {
                let (_, step) = self.agenda.take_first().expect("the agenda was not empty just now");
                self.perform(step);
            } else {
                self.fire_due(at);
            }
        }
        self.now = self.now.max(now);
    }

    /// The next output of a member, in order.
    pub fn poll_output(&mut self) -> Option<ClusterOutput> {
        self.outputs.pop_front()
    }

    fn fire_due(&mut self, at: u64) {
        let due = |member: &MemberState| {
            let due = member.timers.iter().find(|(_, due)| **due == at).map(|(timer, _)| *timer);
            due.filter(|_| member.is_awake())
        };
        let found = self.members.iter().enumerate().find_map(|(place, member)| Some((place, due(member)?)));
        let (member, timer) = found.expect("a timer of a running member is due");
        self.members[member].timers.remove(&timer);
        self.handle_timer(member, timer);
    }

    /// The state some time after the start: one member leads, and all members know it.
    fn starts_healthy(&mut self) {
        let members = u64::try_from(self.members.len()).expect("the number of members is small");
        let leader = usize::try_from(self.random.number(0, members)).expect("the number of members is small");
        self.term = FIRST_TERM;
        self.leader = Some(leader);
        let proposal = Proposal { command: LogCommand::Noop, origin: None, over_quota: false };
        let end = self.log.append(LogEntry { term: self.term, proposal });
        self.log.commit = end;
        for member in &mut self.members {
            (member.term, member.applied_term, member.lead) = (self.term, self.term, Some(leader));
            (member.stored, member.storing, member.acknowledged) = (end, end, end);
            (member.applied, member.applying) = (end, end);
        }
        self.members[leader].role = RaftRole::Leader;
        self.promote(leader);
    }

    fn next_id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    fn empty_store(&self) -> EtcdStore {
        EtcdStore::new(self.options.behaviour, self.options.lease_ttl_min(), self.options.layout)
    }
}

/// A [`CallError`] of this kind, with the server's message.
fn error(kind: CallErrorKind, words: &str) -> CallError {
    CallError { kind, message: words.to_owned() }
}
