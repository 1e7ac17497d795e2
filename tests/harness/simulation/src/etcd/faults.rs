//! What goes wrong with members, and what operators do.

use bellwether_types::ids::MemberId;
use models::{EtcdStore, OperatorAction};

use super::agenda::ClusterStep;
use super::log::{Log, LogCommand, Proposal};
use super::members::{DiskState, MemberState, ProcessState, RaftRole};
use super::{Behaviour, ModelledCluster, Snapshot};
use crate::agenda::Agenda;

impl ModelledCluster {
    /// SIGKILL. Clients lose their calls, streams and watches at this member. The model puts out nothing about it.
    pub fn kill(&mut self, now: u64, member: usize) {
        self.advance(now);
        self.members[member].end_process();
        self.update_timers();
    }

    /// Starts a killed member again, with the data it has on its disk.
    pub fn restart(&mut self, now: u64, member: usize) {
        self.advance(now);
        let me = &mut self.members[member];
        if !me.is_running() && !me.removed {
            me.process = ProcessState::Runs;
            self.update_timers();
        }
    }

    /// SIGSTOP: what arrives from now on waits.
    pub fn stop(&mut self, now: u64, member: usize) {
        self.advance(now);
        if self.members[member].is_running() {
            self.members[member].process = ProcessState::Stopped;
            self.update_timers();
        }
    }

    /// SIGCONT: the process continues with what it knew.
    pub fn continue_process(&mut self, now: u64, member: usize) {
        self.advance(now);
        if self.members[member].process != ProcessState::Stopped {
            return;
        }
        self.members[member].process = ProcessState::Runs;
        if self.members[member].role == RaftRole::Leader {
            self.queue_stale_revokes(member);
            // Whether the server notices that it has not ticked for a while depends on what it handles first.
            let notices = self.random.once_in(2);
            self.members[member].must_check_quorum = notices && self.options.behaviour == Behaviour::Current;
        }
        self.update_timers();
        self.deliver_held_steps(member);
    }

    /// From now on, a write to this member's disk does not return; the first one stops its raft.
    pub fn stall(&mut self, now: u64, member: usize) {
        self.advance(now);
        let me = &mut self.members[member];
        if me.disk == DiskState::Works {
            me.disk = DiskState::Stalls;
        }
    }

    /// The disk works again. What had to wait for it comes first.
    pub fn end_stall(&mut self, now: u64, member: usize) {
        self.advance(now);
        let was_stuck = self.members[member].is_waiting_for_disk();
        self.members[member].disk = DiskState::Works;
        if was_stuck {
            if self.members[member].role == RaftRole::Leader && self.members[member].term == self.term {
                self.send_queued_revokes(member);
            }
            self.propose_blocked(member);
            self.update_timers();
        }
    }

    /// No message gets from the first member to the second.
    pub fn cut(&mut self, now: u64, from: usize, to: usize) {
        self.advance(now);
        self.cuts.insert((from, to));
        self.update_timers();
    }

    /// Messages get from the first member to the second again.
    pub fn reconnect(&mut self, now: u64, from: usize, to: usize) {
        self.advance(now);
        self.cuts.remove(&(from, to));
        self.update_timers();
    }

    /// Cuts a member off from all others, both ways, or joins it to them again.
    pub fn isolate(&mut self, now: u64, member: usize, cut: bool) {
        self.advance(now);
        self.members[member].hears_old_heartbeats &= cut;
        for other in (0..self.members.len()).filter(|other| *other != member) {
            for pair in [(member, other), (other, member)] {
                if cut {
                    self.cuts.insert(pair);
                } else {
                    self.cuts.remove(&pair);
                }
            }
        }
        self.update_timers();
    }

    /// Cuts a member off until it is joined to the others again. If it leads and is an old server, it goes on serving
    /// linearizable reads (etcd issue 20418). A real one does so only between pauses, and for a few reads.
    pub fn isolate_with_stale_reads(&mut self, now: u64, member: usize) {
        self.advance(now);
        let is_old = self.options.behaviour == Behaviour::WithStaleLeases;
        self.members[member].hears_old_heartbeats = is_old && self.leads_a_majority(member);
        self.isolate(now, member, true);
    }

    /// From now on this member applies committed entries later than the others, by `lag` nanoseconds. The leader does
    /// not lag.
    pub fn lag(&mut self, now: u64, member: usize, lag: u64) {
        self.advance(now);
        self.members[member].lag = lag;
    }

    /// The store reaches etcd's quota. Puts and grants are refused, and the first of them raises the alarm.
    pub fn fill(&mut self, now: u64) {
        self.advance(now);
        self.is_full = true;
    }

    /// An operator makes room and disarms the alarm. Returns whether there was a leader to do it.
    pub fn make_room(&mut self, now: u64) -> bool {
        self.advance(now);
        self.is_full = false;
        self.propose_at_leader(LogCommand::Alarm { raised: false })
    }

    /// An operator changes the data. Returns whether there was a leader to do it. The change takes effect a moment
    /// later.
    pub fn operate(&mut self, now: u64, operation: OperatorAction) -> bool {
        self.advance(now);
        self.propose_at_leader(LogCommand::Operator(operation))
    }

    /// An operator deletes all keys of named locks, and leaves the leases. Returns whether there was a leader to do it.
    pub fn delete_claims(&mut self, now: u64) -> bool {
        self.advance(now);
        self.propose_at_leader(LogCommand::DeleteClaims)
    }

    fn propose_at_leader(&mut self, command: LogCommand) -> bool {
        let leader = (0..self.members.len()).find(|member| self.leads_a_majority(*member));
        if let Some(leader) = leader {
            self.propose(leader, Proposal { command, origin: None, over_quota: false });
        }
        leader.is_some()
    }

    /// Removes a member for good, and ends its process. The last member stays.
    pub fn remove(&mut self, now: u64, member: usize) {
        self.advance(now);
        if self.members.iter().filter(|member| !member.removed).count() > 1 {
            self.members[member].end_process();
            self.members[member].removed = true;
            self.update_timers();
        }
    }

    /// Puts a new member, with another id, in the place of a removed one. It starts with the store from before the
    /// first log entry.
    pub fn add(&mut self, now: u64, member: usize) {
        self.advance(now);
        if self.members[member].removed {
            let id = MemberId(self.members[member].id.0 + 1000);
            let lag = self.members[member].lag;
            self.members[member] = MemberState { lag, ..MemberState::new(id, self.base.clone()) };
            self.update_timers();
        }
    }

    /// A backup of the store as it is now.
    #[must_use]
    pub fn backup(&self) -> Snapshot {
        Snapshot(self.truth.clone())
    }

    /// All members go down, lose everything, and start with an empty store. Revisions start again; ids stay the same.
    pub fn wipe(&mut self, now: u64) {
        let empty = self.empty_store();
        self.restart_with_store(now, &empty);
    }

    /// All members go down and start with this backup. The revision is that of the backup, and every lease in it starts
    /// with its whole TTL.
    pub fn restore(&mut self, now: u64, backup: &Snapshot) {
        self.term_before_restore = Some(self.term);
        self.restart_with_store(now, &backup.0.clone());
    }

    /// All clients lose their calls, streams and watches.
    fn restart_with_store(&mut self, now: u64, store: &EtcdStore) {
        self.advance(now);
        self.agenda = Agenda::new();
        self.log = Log::default();
        self.term = 1;
        self.leader = None;
        self.checkpoints.clear();
        self.lock_changes.clear();
        self.base = store.clone();
        self.truth = store.clone();
        for member in &mut self.members {
            let (removed, lag) = (member.removed, member.lag);
            let process = if removed { ProcessState::Gone } else { ProcessState::Runs };
            *member = MemberState { removed, lag, process, term: 1, ..MemberState::new(member.id, store.clone()) };
        }
        self.update_timers();
    }

    /// Performs one step, unless the member's process is stopped or gone.
    pub(super) fn perform(&mut self, step: ClusterStep) {
        let Some(step) = self.hold_if_stopped(step) else { return };
        match step {
            ClusterStep::Ask { member, ticket, asked } => self.handle_request(member, ticket, asked),
            ClusterStep::Watch { member, ticket, target, from } => self.open_watch(member, ticket, target, from),
            ClusterStep::Forwarded { to, proposal } => self.propose(to, proposal),
            ClusterStep::Stored { member, term, upto } => self.finish_disk_write(member, term, upto),
            ClusterStep::Learn { member, upto } => self.learn_commit(member, upto),
            ClusterStep::ReadAsked { leader, asker, read } => self.read_asked(leader, asker, read),
            ClusterStep::ReadConfirmed { leader, term, index, asker, read } => {
                self.read_confirmed((leader, term), asker, read, index);
            }
            ClusterStep::ReadIndexed { asker, read, index } => self.read_indexed(asker, read, index),
            ClusterStep::ReadRetried { member, read } => self.read_retried(member, read),
            ClusterStep::ReadTimedOut { member, read } => self.read_timed_out(member, read),
            ClusterStep::ProposalTimedOut { member, id } => self.proposal_timed_out(member, id),
            ClusterStep::RenewalTried { member, lease, id } => self.try_renewal(member, lease, id),
            ClusterStep::RenewalForwarded { to, asker, lease, id } => self.renewal_forwarded(to, asker, lease, id),
            ClusterStep::RenewalReturned { asker, from, lease, id, seconds } => {
                self.renewal_returned((asker, from), lease, id, seconds);
            }
            ClusterStep::RenewalTimedOut { member, lease, id } => self.renewal_timed_out(member, lease, id),
            ClusterStep::WatchSynced { member, ticket } => self.sync_watch(member, ticket),
        }
    }
}
