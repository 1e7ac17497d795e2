//! One server: its process, its disk, the leader that it knows, and the requests that wait at it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_election::etcd::{Header, WatchTarget};
use bellwether_types::ids::{LeaseId, MemberId, Revision};
use models::{CandidateCall, EtcdStore};

use super::Ticket;
use super::agenda::ClusterStep;
use super::lessor::Lessor;
use super::log::Proposal;

/// The state of a server's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProcessState {
    Runs,
    /// SIGSTOP.
    Stopped,
    Gone,
}

/// What a server's disk does with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskState {
    Works,
    /// The next write will not return.
    Stalls,
    /// A write has not returned. Raft does not make progress; everything that needs no write does.
    Holds,
}

/// The part that a server believes to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RaftRole {
    /// Follows, or looks for a leader.
    Follower,
    /// Leads, as far as it knows.
    Leader,
}

/// What a server does when a timer fires. There is at most one timer of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// Has not heard from a leader for too long: stands for election.
    Election,
    /// Leads, and has not heard from a majority for too long.
    Quorum,
    /// Hears from a leader it does not follow yet.
    Hear,
    /// Leads, and hears from a member with a later raft term.
    Outvoted,
    /// Looks for expired leases.
    Expiry,
    /// Has had no leader for so long that streams which require one are ended.
    Leaderless,
}

/// A linearizable read on its way.
#[derive(Clone, Debug)]
pub(super) struct PendingRead {
    pub(super) ticket: Ticket,
    pub(super) what: ReadTarget,
    /// The log index that the member must have applied before it answers, once it is known.
    pub(super) index: Option<u64>,
}

/// What is read.
#[derive(Clone, Debug)]
pub(super) enum ReadTarget {
    Call(CandidateCall),
    Claims(bellwether_locks::Call),
    /// After the grant of a lease that exists already.
    Lifetime(LeaseId),
    /// After the revoke of a lease that does not exist.
    Nothing,
}

/// A keep-alive that is in progress, or waits for an earlier one.
#[derive(Clone, Debug)]
pub(super) struct Renewal {
    pub(super) id: u64,
    pub(super) ticket: Ticket,
    /// Filled in when the keep-alive is in progress, before the renewal.
    pub(super) header: Option<Header>,
}

#[derive(Clone, Debug)]
pub(super) struct MemberWatch {
    pub(super) target: WatchTarget,
    /// The first revision that has not been reported yet.
    pub(super) from: Revision,
    /// Whether everything that the member has applied has been reported.
    pub(super) synced: bool,
}

/// One server.
#[derive(Clone, Debug)]
pub(super) struct MemberState {
    pub(super) id: MemberId,
    pub(super) process: ProcessState,
    pub(super) disk: DiskState,
    /// It was removed from the cluster.
    pub(super) removed: bool,
    /// Leads, but has been stopped and has not ticked since. A current server checks with the majority before it acts
    /// on a lease.
    pub(super) must_check_quorum: bool,
    /// Leads and is cut off, but takes delayed responses to its earlier heartbeats for the support of a majority.
    pub(super) hears_old_heartbeats: bool,
    pub(super) role: RaftRole,
    /// The latest raft term that it knows.
    pub(super) term: u64,
    pub(super) lead: Option<usize>,
    /// Up to where the log is on its disk, and up to where it is being written.
    pub(super) stored: u64,
    pub(super) storing: u64,
    /// The value of `stored` that the leader knows.
    pub(super) acknowledged: u64,
    /// Up to where it has applied the log, and up to where it will do so next.
    pub(super) applied: u64,
    pub(super) applying: u64,
    pub(super) applied_term: u64,
    /// By how many nanoseconds it applies committed entries later than the others.
    pub(super) lag: u64,
    pub(super) store: EtcdStore,
    pub(super) lessor: Lessor,
    pub(super) timers: BTreeMap<Timer, u64>,
    /// Proposals with a client that waits for the result.
    pub(super) waiting: BTreeMap<u64, Ticket>,
    /// Proposals that wait for a leader.
    pub(super) blocked: VecDeque<Proposal>,
    pub(super) reads: BTreeMap<u64, PendingRead>,
    /// For each lease one is in progress. The others wait, because they come on one stream.
    pub(super) renewals: BTreeMap<LeaseId, VecDeque<Renewal>>,
    pub(super) watches: BTreeMap<Ticket, MemberWatch>,
    pub(super) claim_watches: BTreeSet<Ticket>,
    /// What arrived while it was stopped.
    pub(super) held: Vec<ClusterStep>,
    /// Revokes that an old server sends when its disk works again, to the leader of that moment.
    pub(super) queued_revokes: Vec<LeaseId>,
}

impl MemberState {
    /// A member with nothing on its disk.
    pub(super) fn new(id: MemberId, store: EtcdStore) -> Self {
        Self {
            id,
            process: ProcessState::Runs,
            disk: DiskState::Works,
            removed: false,
            must_check_quorum: false,
            hears_old_heartbeats: false,
            role: RaftRole::Follower,
            term: 0,
            lead: None,
            stored: 0,
            storing: 0,
            acknowledged: 0,
            applied: 0,
            applying: 0,
            applied_term: 0,
            lag: 0,
            store,
            lessor: Lessor::default(),
            timers: BTreeMap::new(),
            waiting: BTreeMap::new(),
            blocked: VecDeque::new(),
            reads: BTreeMap::new(),
            renewals: BTreeMap::new(),
            watches: BTreeMap::new(),
            claim_watches: BTreeSet::new(),
            held: Vec::new(),
            queued_revokes: Vec::new(),
        }
    }

    /// Whether the process exists, stopped or not.
    pub(super) fn is_running(&self) -> bool {
        self.process != ProcessState::Gone
    }

    /// Whether the process exists and is not stopped.
    pub(super) fn is_awake(&self) -> bool {
        self.process == ProcessState::Runs
    }

    /// Whether raft waits for its disk.
    pub(super) fn is_waiting_for_disk(&self) -> bool {
        self.disk == DiskState::Holds
    }

    /// Whether its raft makes progress.
    pub(super) fn is_raft_active(&self) -> bool {
        self.is_awake() && !self.is_waiting_for_disk()
    }

    /// Writes to its disk. Returns whether the write returns.
    pub(super) fn write_to_disk(&mut self) -> bool {
        if self.disk == DiskState::Stalls {
            self.disk = DiskState::Holds;
        }
        self.disk == DiskState::Works
    }

    /// The process ends. What it knew is lost; what is on its disk stays.
    pub(super) fn end_process(&mut self) {
        self.process = ProcessState::Gone;
        if self.is_waiting_for_disk() {
            self.disk = DiskState::Stalls;
        }
        self.must_check_quorum = false;
        self.hears_old_heartbeats = false;
        self.role = RaftRole::Follower;
        self.lead = None;
        self.storing = self.stored;
        self.applying = self.applied;
        self.lessor = Lessor::default();
        self.timers.clear();
        self.waiting.clear();
        self.blocked.clear();
        self.reads.clear();
        self.renewals.clear();
        self.watches.clear();
        self.claim_watches.clear();
        self.held.clear();
        self.queued_revokes.clear();
    }

    /// Sends no more outputs for this ticket.
    pub(super) fn forget_ticket(&mut self, ticket: Ticket) {
        self.waiting.retain(|_, waiting| *waiting != ticket);
        self.reads.retain(|_, read| read.ticket != ticket);
        self.watches.remove(&ticket);
        self.claim_watches.remove(&ticket);
        self.held.retain(|step| step.ticket() != Some(ticket));
    }
}
