//! Which members hear from each other, which member they take for the leader, and which one is elected next.
//!
//! Heartbeats are not simulated one by one. After each change the model works out which members hear from a leader,
//! which leader hears from a majority, and after how long they react.

use super::agenda::ClusterStep;
use super::members::{DiskState, MemberState, ProcessState, RaftRole, Timer};
use super::{Behaviour, CallErrorKind, ModelledCluster, error, nanos};

/// How long a message between members takes, in nanoseconds.
pub(super) const MESSAGE_DELAY: (u64, u64) = (100_000, 800_000);
/// How long it takes at most until members hear from each other again when they can. This is shorter than a heartbeat
/// interval, because their connections are kept.
const CONTACT_DELAY_MAX: u64 = 10_000_000;

impl ModelledCluster {
    pub(super) fn message_delay(&mut self) -> u64 {
        self.random.number(MESSAGE_DELAY.0, MESSAGE_DELAY.1)
    }

    /// Between one and two election timeouts.
    fn random_election_timeout(&mut self) -> u64 {
        let timeout = nanos(self.options.election_timeout);
        self.random.number(timeout, 2 * timeout)
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// Whether a raft message from one member arrives at the other.
    pub(super) fn reaches(&self, from: usize, to: usize) -> bool {
        let moving = |member: &MemberState| member.is_raft_active() && !member.removed;
        moving(&self.members[from]) && moving(&self.members[to]) && !self.is_cut(from, to)
    }

    pub(super) fn in_contact(&self, one: usize, other: usize) -> bool {
        one == other || self.reaches(one, other) && self.reaches(other, one)
    }

    fn is_majority(&self, count: usize) -> bool {
        2 * count > self.members.iter().filter(|member| !member.removed).count()
    }

    /// Whether a leader hears from a majority that accepts it as the leader.
    fn has_majority(&self, leader: usize) -> bool {
        let term = self.members[leader].term;
        let hears = |other: &usize| self.in_contact(leader, *other) && self.members[*other].term <= term;
        self.members[leader].is_raft_active() && self.is_majority((0..self.members.len()).filter(hears).count())
    }

    /// Whether the member is the leader elected last, and hears from a majority.
    pub(super) fn leads_a_majority(&self, member: usize) -> bool {
        let me = &self.members[member];
        me.role == RaftRole::Leader && me.term == self.term && self.has_majority(member)
    }

    /// Of the leaders that a member hears from, the one with the latest term.
    fn reachable_leader(&self, member: usize) -> Option<usize> {
        let leads = |other: &usize| {
            let other = &self.members[*other];
            other.role == RaftRole::Leader && other.term >= self.members[member].term
        };
        let others = (0..self.members.len()).filter(|other| *other != member);
        others.filter(leads).filter(|leader| self.reaches(*leader, member)).max_by_key(|it| self.members[*it].term)
    }

    /// Updates the timers of all members. Call it after every change of which members hear from each other.
    pub(super) fn update_timers(&mut self) {
        for member in 0..self.members.len() {
            self.update_contact_timers(member);
            self.update_election_timers(member);
        }
        self.replicate();
    }

    fn update_contact_timers(&mut self, member: usize) {
        let heard = self.reachable_leader(member).filter(|leader| {
            let me = &self.members[member];
            me.is_raft_active() && (me.lead != Some(*leader) || me.term < self.members[*leader].term)
        });
        self.set_timer(member, Timer::Hear, heard.is_some(), (MESSAGE_DELAY.0, CONTACT_DELAY_MAX));
        let outvoted = (0..self.members.len())
            .any(|other| self.members[other].term > self.members[member].term && self.in_contact(member, other));
        let leads = self.members[member].role == RaftRole::Leader;
        self.set_timer(member, Timer::Outvoted, leads && outvoted, (MESSAGE_DELAY.0, CONTACT_DELAY_MAX));
    }

    fn update_election_timers(&mut self, member: usize) {
        let timeout = nanos(self.options.election_timeout);
        let me = &self.members[member];
        let moving = me.is_raft_active() && !me.removed;
        let (follows, leads) = (me.role == RaftRole::Follower, me.role == RaftRole::Leader);
        let unheard = moving && follows && self.reachable_leader(member).is_none();
        self.set_timer(member, Timer::Election, unheard, (timeout, 2 * timeout));
        let alone = moving && leads && !self.has_majority(member) && !self.members[member].hears_old_heartbeats;
        self.set_timer(member, Timer::Quorum, alone, (timeout, 2 * timeout));
        if self.leads_a_majority(member) {
            self.note_renewals(member);
            self.members[member].must_check_quorum = false;
        }
    }

    /// Starts a timer that is needed and does not run, stops one that is not needed.
    fn set_timer(&mut self, member: usize, timer: Timer, needed: bool, (low, high): (u64, u64)) {
        match (needed, self.members[member].timers.contains_key(&timer)) {
            (true, false) => {
                let at = self.now + self.random.number(low, high);
                self.members[member].timers.insert(timer, at);
            }
            (false, true) => {
                self.members[member].timers.remove(&timer);
            }
            (true, true) | (false, false) => {}
        }
    }

    /// A member's timer has fired.
    pub(super) fn handle_timer(&mut self, member: usize, timer: Timer) {
        match timer {
            Timer::Election => self.start_election(member),
            Timer::Quorum => self.step_down(member),
            Timer::Hear => {
                if let Some(leader) = self.reachable_leader(member) {
                    self.follow(member, leader);
                }
            }
            Timer::Outvoted => {
                let others = (0..self.members.len()).filter(|other| self.in_contact(member, *other));
                let term = others.map(|other| self.members[other].term).max();
                self.members[member].term = term.unwrap_or(0).max(self.members[member].term);
                self.step_down(member);
            }
            Timer::Expiry => {
                self.revoke_expired_leases(member);
                return;
            }
            Timer::Leaderless => {
                self.end_streams(member);
                return;
            }
        }
        self.update_timers();
    }

    /// Requests votes. A member that hears from a leader, or has more of the log, gives none.
    fn start_election(&mut self, member: usize) {
        self.set_lead(member, None);
        // A member writes a vote, also for itself, to disk first.
        if !self.members[member].write_to_disk() {
            return;
        }
        let asks_first = self.options.behaviour == Behaviour::Current;
        if !asks_first {
            self.members[member].term += 1;
        }
        let voters: Vec<usize> = (0..self.members.len()).filter(|voter| self.votes_for(member, *voter)).collect();
        let term = voters.iter().map(|voter| self.members[*voter].term).max().unwrap_or(0);
        let has_most = |voter: &&usize| self.members[**voter].stored <= self.members[member].stored;
        let won = self.is_majority(voters.iter().filter(has_most).count());
        let term = if won && asks_first { term + 1 } else { term };
        if won || !asks_first {
            for voter in voters {
                // A leader steps down when it receives a vote request with a later term.
                if voter != member && self.members[voter].role == RaftRole::Leader {
                    self.step_down(voter);
                }
                self.members[voter].term = term.max(self.members[voter].term);
            }
        }
        if won {
            self.become_leader(member, term);
        }
    }

    /// `etcdctl move-leader`: a follower begins the next raft term at once. If none is healthy and has all
    /// committed entries, the leader does so itself, as after a quick restart. Returns whether one of them could.
    pub fn move_leader(&mut self, now: u64) -> bool {
        self.advance(now);
        let (Some(leader), members) = (self.leader(), self.members.len()) else { return false };
        let is_ready = |member: &usize| {
            let me = &self.members[*member];
            let voters = (0..members).filter(|voter| self.in_contact(*member, *voter));
            let is_healthy = me.disk == DiskState::Works && me.term == self.term && me.lag == 0;
            is_healthy
                && me.stored >= self.log.commit
                && self.in_contact(leader, *member)
                && self.is_majority(voters.count())
        };
        let Some(next) = (1..=members).map(|step| (leader + step) % members).find(is_ready) else { return false };
        self.step_down(leader);
        self.become_leader(next, self.term + 1);
        self.update_timers();
        true
    }

    /// Whether `voter` considers a vote request of `member`.
    fn votes_for(&self, member: usize, voter: usize) -> bool {
        if voter == member {
            return true;
        }
        let hears_another = self.reachable_leader(voter).is_some() || self.leads_a_majority(voter);
        self.in_contact(member, voter) && self.members[voter].disk == DiskState::Works && !hears_another
    }

    fn become_leader(&mut self, member: usize, term: u64) {
        let term = term.max(self.term + 1);
        self.term = term;
        self.leader = Some(member);
        self.elections += 1;
        let me = &mut self.members[member];
        me.term = term;
        me.role = RaftRole::Leader;
        me.timers.clear();
        self.set_lead(member, Some(member));
        // The leader's first entry truncates the log, so it comes before the proposals that have waited for a leader.
        self.begin_term(member);
        self.propose_blocked(member);
        for other in 0..self.members.len() {
            if other != member && self.reaches(member, other) {
                let at = self.now + self.message_delay();
                self.members[other].timers.insert(Timer::Hear, at);
            }
        }
    }

    fn follow(&mut self, member: usize, leader: usize) {
        self.stop_leading(member);
        self.members[member].term = self.members[leader].term;
        self.set_lead(member, Some(leader));
        self.propose_blocked(member);
        self.send_queued_revokes(member);
    }

    /// The member does not lead any more, and knows no leader.
    fn step_down(&mut self, member: usize) {
        self.stop_leading(member);
        self.set_lead(member, None);
    }

    fn stop_leading(&mut self, member: usize) {
        let me = &mut self.members[member];
        me.timers.retain(|timer, _| *timer == Timer::Leaderless);
        me.must_check_quorum = false;
        me.hears_old_heartbeats = false;
        if me.role == RaftRole::Leader {
            me.role = RaftRole::Follower;
            self.demote(member);
        }
    }

    /// Updates which leader a member knows (`None`: no leader), with all consequences.
    fn set_lead(&mut self, member: usize, lead: Option<usize>) {
        let changed = self.members[member].lead != lead;
        self.members[member].lead = lead;
        if lead.is_none() {
            if !self.members[member].timers.contains_key(&Timer::Leaderless) {
                // The server checks every election timeout. The third check in a row without a leader ends the streams.
                let timeout = nanos(self.options.election_timeout);
                let at = self.now + timeout + self.random_election_timeout();
                self.members[member].timers.insert(Timer::Leaderless, at);
            }
            return;
        }
        self.members[member].timers.remove(&Timer::Leaderless);
        if changed {
            for (_, read) in std::mem::take(&mut self.members[member].reads) {
                self.answer(read.ticket, Err(error(CallErrorKind::Unavailable, "etcdserver: leader changed")));
            }
        }
    }

    /// The process runs again, and receives what arrived while it was stopped.
    pub(super) fn deliver_held_steps(&mut self, member: usize) {
        for step in std::mem::take(&mut self.members[member].held) {
            self.agenda.add(self.now, step);
        }
    }

    /// Whether a message under way arrives: the link may have been cut in the meantime, or the process may be gone.
    pub(super) fn can_deliver(&self, from: usize, to: usize) -> bool {
        from == to || !self.is_cut(from, to) && self.members[to].is_running()
    }

    /// Keeps a step for a stopped process until the process runs again. Drops a step for a process that is gone.
    pub(super) fn hold_if_stopped(&mut self, step: ClusterStep) -> Option<ClusterStep> {
        let member = &mut self.members[step.member()];
        match member.process {
            ProcessState::Runs => Some(step),
            ProcessState::Stopped => {
                member.held.push(step);
                None
            }
            ProcessState::Gone => None,
        }
    }
}
