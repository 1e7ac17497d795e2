//! The way of a proposal until every member has applied it.

use bellwether_election::etcd::Call;
use bellwether_locks::ExpiryOperation::Confirm;
use bellwether_locks::{Operation, WatchReport};
use bellwether_types::ids::{LeaseId, Revision};
use models::{CandidateCall, OperatorAction, StoreRefusal};

use super::agenda::ClusterStep;
use super::elections::MESSAGE_DELAY;
use super::log::{Applied, LogCommand, LogEntry, Proposal};
use super::members::{RaftRole, Timer};
use super::{ClaimsWrite, LockChange, ModelledCluster, StaleRevoke, nanos};
use crate::excuses::Excuse;

/// How long a write to a disk takes, in nanoseconds.
const WRITE: (u64, u64) = (300_000, 3_000_000);

impl ModelledCluster {
    /// A member's raft takes a proposal: it appends it, passes it on, or keeps it until there is a leader.
    pub(super) fn propose(&mut self, member: usize, proposal: Proposal) {
        let me = &mut self.members[member];
        match (me.role, me.lead) {
            (RaftRole::Leader, _) if me.term == self.term => self.append(member, proposal),
            // The proposal is lost: the members follow another leader's log.
            (RaftRole::Leader, _) => {}
            // Raft has accepted the proposal, but cannot send it yet.
            (RaftRole::Follower, Some(_)) if me.is_waiting_for_disk() => me.blocked.push_back(proposal),
            (RaftRole::Follower, None) => me.blocked.push_back(proposal),
            (RaftRole::Follower, Some(lead)) => {
                if self.can_deliver(member, lead) {
                    let at = self.now + self.message_delay();
                    self.agenda.add(at, ClusterStep::Forwarded { to: lead, proposal });
                }
            }
        }
    }

    fn append(&mut self, leader: usize, proposal: Proposal) {
        self.log.append(LogEntry { term: self.term, proposal });
        self.replicate();
        // The leader writes to its own disk last, so a stalled disk does not hold back what it sends.
        if !self.members[leader].write_to_disk() {
            self.update_timers();
        }
    }

    /// Sends each member what it does not have, as the leader elected last does.
    pub(super) fn replicate(&mut self) {
        let Some(leader) = self.leader.filter(|leader| self.members[*leader].role == RaftRole::Leader) else { return };
        if !self.members[leader].is_raft_active() {
            return;
        }
        let (term, end, commit) = (self.term, self.log.end(), self.log.commit);
        for member in 0..self.members.len() {
            let follows = self.members[member].lead == Some(leader) && self.members[member].term == term;
            if !follows || member != leader && !self.in_contact(leader, member) {
                continue;
            }
            let write = self.random.number(WRITE.0, WRITE.1);
            let hop = self.message_delay();
            let me = &mut self.members[member];
            me.acknowledged = me.stored;
            if me.stored < end && me.storing < end {
                me.storing = end;
                self.agenda.add(self.now + write, ClusterStep::Stored { member, term, upto: end });
            }
            let learns = commit.min(me.stored);
            if me.applying < learns {
                me.applying = learns;
                self.agenda.add(self.now + hop + me.lag, ClusterStep::Learn { member, upto: learns });
            }
        }
        self.try_commit();
    }

    /// A member's disk write has ended.
    pub(super) fn finish_disk_write(&mut self, member: usize, term: u64, upto: u64) {
        let lost = self.leader.is_none_or(|leader| leader != member && self.is_cut(leader, member));
        let me = &mut self.members[member];
        me.storing = me.stored;
        if term != self.term || me.term != term || lost {
            return;
        }
        if !me.write_to_disk() {
            self.update_timers();
            return;
        }
        assert!(
            upto <= self.log.end(),
            "a member wrote entry {upto}, but the log of its term ends at {}",
            self.log.end()
        );
        me.stored = me.stored.max(upto);
        me.storing = me.stored;
        self.replicate();
    }

    /// Commits the entries that a majority has written, as far as the leader knows.
    fn try_commit(&mut self) {
        let Some(leader) = self.leader else { return };
        let voters = self.members.iter().filter(|member| !member.removed);
        let mut acknowledged: Vec<u64> = voters.map(|member| member.acknowledged).collect();
        acknowledged.sort_unstable();
        let commit = acknowledged[(acknowledged.len() - 1) / 2];
        if commit <= self.log.commit || self.log.get(commit).is_none_or(|entry| entry.term != self.term) {
            return;
        }
        for index in self.log.commit + 1..=commit {
            let entry = self.log.get(index).expect("uncommitted entries are kept").clone();
            self.apply_to_truth(&entry);
        }
        self.log.commit = commit;
        self.members[leader].applying = commit;
        self.apply(leader, commit);
        self.replicate();
        let applied_by_all = self.members.iter().map(|member| member.applied).min().unwrap_or(0);
        self.log.forget(applied_by_all);
    }

    /// A committed entry changes the true state, even if no member knows yet that it is committed.
    fn apply_to_truth(&mut self, entry: &LogEntry) {
        let (command, before) = (&entry.proposal.command, self.truth.lock.clone());
        let tokens_before = self.tokens();
        let done = command.apply(&mut self.truth);
        // Only members have watches.
        self.truth.claims.take_reports();
        if let (LogCommand::Claims(ticket, call), Ok(Applied::Claims(answer))) = (command, &done) {
            self.claims_writes.push_back(ClaimsWrite { ticket: *ticket, call: call.clone(), answer: answer.clone() });
        }
        if let (Some(lease), Ok(_)) = (command.revoked_lease(), done) {
            self.checkpoints.remove(&lease);
            if let LogCommand::Revoke { stale: true, .. } = command {
                self.stale_revokes.push(StaleRevoke { at: self.now, lease });
            }
        }
        if let LogCommand::Call(CandidateCall { call: Call::Grant { lease, .. }, .. }) = command {
            self.granted_in.entry(*lease).or_insert(entry.term);
        }
        // Every real leader starts a renewed lease again, and a confirm of an earlier raft term relies on that.
        if let Some(lease) = self.confirmed_lease(command).filter(|_| entry.term < self.term) {
            self.checkpoints.entry(lease).and_modify(|renewed| *renewed = self.now);
        }
        let is_hold = matches!(command, LogCommand::Call(CandidateCall { call: Call::Hold { .. }, .. }));
        let new_held = self.truth.blockers.held.filter(|_| is_hold && tokens_before[1].is_none());
        let protected = new_held.and(tokens_before[0]);
        self.held_again.extend(new_held.map(|held| held.create_revision).zip(protected));
        let excuse = self.excuse_for_removing_held(command);
        let is_exposed = |(before, after): (Option<Revision>, _)| before.filter(|_| before != after).zip(excuse);
        let exposed: Vec<_> = tokens_before.into_iter().zip(self.tokens()).filter_map(is_exposed).collect();
        if self.truth.lock != before || !exposed.is_empty() || protected.is_some() {
            let is_from_outside = excuse.is_some() || matches!(command, LogCommand::Operator(_));
            self.lock_changes.push_back(LockChange {
                lock: self.truth.lock.clone(),
                is_from_outside,
                exposed,
                protected,
            });
        }
    }

    /// The lease whose keep-alive this command may confirm.
    fn confirmed_lease(&self, command: &LogCommand) -> Option<LeaseId> {
        match command {
            LogCommand::Call(CandidateCall { call: Call::Claim { lease, .. }, .. }) => Some(*lease),
            LogCommand::Call(CandidateCall { call: Call::Confirm, .. }) => self.truth.lock.as_ref()?.lease,
            LogCommand::Claims(_, bellwether_locks::Call { operation: Operation::Expiry(Confirm(id)), .. }) => {
                Some(LeaseId(id.0))
            }
            _ => None,
        }
    }

    fn excuse_for_removing_held(&self, command: &LogCommand) -> Option<Excuse> {
        match command {
            LogCommand::Operator(OperatorAction::DeletePrefix) => Some(Excuse::JoinedAfterDeletion),
            LogCommand::Operator(OperatorAction::Revoke(_)) => Some(Excuse::RevokedLease),
            LogCommand::Operator(OperatorAction::DeleteHeld) => Some(Excuse::DeletedHeldKey),
            // A candidate that has missed the restore and the elections since can take a repeated raft term for that of
            // its lease.
            LogCommand::Revoke { stale: true, lease } if self.has_repeated_the_raft_term_of(*lease) => {
                Some(Excuse::RevokeAfterRestore)
            }
            _ => None,
        }
    }

    fn has_repeated_the_raft_term_of(&self, lease: LeaseId) -> bool {
        let is_repeated = |granted_in: &u64| *granted_in <= self.term && Some(self.term) <= self.term_before_restore;
        self.base.leases.contains_key(&lease) && self.granted_in.get(&lease).is_some_and(is_repeated)
    }

    /// The terms of the lock key and of the key `held`.
    fn tokens(&self) -> [Option<Revision>; 2] {
        let held = self.truth.blockers.held.map(|held| held.create_revision);
        let lock = self.truth.lock.as_ref().map(|lock| lock.create_revision);
        [lock, held.map(|at| self.held_again.get(&at).copied().unwrap_or(at))]
    }

    /// A follower learns what is committed. This has no effect if that part of the log was cut off in the meantime.
    pub(super) fn learn_commit(&mut self, member: usize, upto: u64) {
        let me = &mut self.members[member];
        if me.is_waiting_for_disk() || upto > me.stored.min(self.log.commit) {
            me.applying = me.applied;
            return;
        }
        self.apply(member, upto);
    }

    /// A member applies the committed entries up to this one.
    pub(super) fn apply(&mut self, member: usize, upto: u64) {
        while self.members[member].applied < upto {
            let index = self.members[member].applied + 1;
            match self.log.get(index).cloned() {
                Some(entry) => self.apply_entry(member, index, &entry),
                None => self.install_snapshot(member),
            }
        }
        let me = &mut self.members[member];
        me.applying = me.applying.max(me.applied);
        self.answer_reads(member);
    }

    fn apply_entry(&mut self, member: usize, index: u64, entry: &LogEntry) {
        let me = &mut self.members[member];
        let proposal = &entry.proposal;
        let before = me.store.revision;
        let mut result = proposal.command.apply(&mut me.store);
        me.applied = index;
        me.applied_term = entry.term;
        if proposal.over_quota && result.is_ok() {
            result = Err(StoreRefusal::NoSpace);
        }
        let leads = me.role == RaftRole::Leader && me.term == entry.term;
        match &proposal.command {
            LogCommand::Noop if leads => self.promote(member),
            LogCommand::Call(CandidateCall { call: Call::Grant { lease, .. }, .. }) => self.start_lease(member, *lease),
            other => other.revoked_lease().into_iter().for_each(|lease| me.lessor.remove(lease)),
        }
        if self.members[member].store.revision != before {
            self.notify_watches(member, before);
        }
        for report in self.members[member].store.claims.take_reports() {
            self.notify_claim_watches(member, &report);
        }
        self.answer_client(member, proposal, result);
        if let Some(lease) = proposal.command.revoked_lease() {
            self.answer_waiting_renewal(member, lease);
        }
    }

    fn start_lease(&mut self, member: usize, lease: LeaseId) {
        let now = self.now;
        let me = &mut self.members[member];
        if let (true, Some(ttl)) = (me.lessor.primary, me.store.leases.get(&lease)) {
            me.lessor.set(lease, now + nanos(*ttl));
            self.checkpoints.entry(lease).or_insert(now);
        }
    }

    /// Answers the client that waits for this entry, if it waits at this member.
    fn answer_client(&mut self, member: usize, proposal: &Proposal, result: Result<Applied, StoreRefusal>) {
        let Some(origin) = proposal.origin.filter(|origin| origin.member == member) else { return };
        if let Some(ticket) = self.members[member].waiting.remove(&origin.id) {
            self.answer_applied(member, ticket, &proposal.command, result);
        }
    }

    /// The member is too far behind: it gets a copy of the whole store.
    fn install_snapshot(&mut self, member: usize) {
        let me = &mut self.members[member];
        me.store = self.truth.clone();
        me.applied = self.log.commit;
        me.applied_term = self.log.get(self.log.commit).map_or(self.term, |entry| entry.term);
        let watching: Vec<_> = me.watches.iter_mut().map(|(ticket, watch)| (*ticket, &mut watch.synced)).collect();
        for (ticket, synced) in watching {
            *synced = false;
            self.agenda.add(self.now + MESSAGE_DELAY.1, ClusterStep::WatchSynced { member, ticket });
        }
        self.notify_claim_watches(member, &WatchReport::Began);
    }

    /// Proposes what has waited for a leader.
    pub(super) fn propose_blocked(&mut self, member: usize) {
        for proposal in std::mem::take(&mut self.members[member].blocked) {
            self.propose(member, proposal);
        }
    }

    /// A new leader removes the log entries that it does not have itself, and appends its first own entry.
    pub(super) fn begin_term(&mut self, leader: usize) {
        self.log.truncate(self.members[leader].stored);
        let end = self.log.end();
        for member in &mut self.members {
            member.stored = member.stored.min(end);
            member.storing = member.stored;
            member.acknowledged = 0;
            member.applying = member.applied;
        }
        self.members[leader].timers.remove(&Timer::Expiry);
        self.append(leader, Proposal { command: LogCommand::Noop, origin: None, over_quota: false });
    }
}
