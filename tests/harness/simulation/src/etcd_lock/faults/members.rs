//! Faults of etcd's members, and how they end.

use std::time::Duration;

use super::{CandidateTarget, MemberFault, MemberTarget, RestoreSource};
use crate::clock::nanos;
use crate::etcd::OperatorAction;
use crate::etcd_lock::network::Ways;
use crate::etcd_lock::{EtcdWorld, EtcdWorldEvent};
use crate::scenario::FaultProfile;

/// After this time without its leader, etcd has elected another one, whatever its random delays: two election timeouts
/// and a bit.
pub(super) const ELECTED_WITHIN: Duration = Duration::from_millis(2300);
/// How long after the end of a fault all members have caught up.
const WELL_WITHIN: Duration = Duration::from_secs(3);

/// How a fault of etcd ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberTurn {
    Starts(usize),
    GoesOn(usize),
    /// This is the second step of a fault, not its end.
    Stalls(usize),
    DiskWrites(usize),
    Rejoins(usize),
    Mends {
        from: usize,
        to: usize,
    },
    KeepsUp(usize),
    Joins(usize),
    SpaceIsBack,
    /// A member that was stalled can raise the alarm after the operator has disarmed it.
    AlarmIsChecked,
    StoreGoes {
        down: Duration,
        restart_after: Duration,
    },
    StoreIsBack {
        with: RestoreSource,
    },
    LockIsCleared,
    OtherLayoutGoes,
    OperatorCleansUp,
}

impl EtcdWorld {
    /// Returns whether there was a target.
    pub(super) fn member_fault(&mut self, fault: MemberFault) -> bool {
        match fault {
            MemberFault::Kill { which, rest } => self.each(which, rest, Self::kills_member, MemberTurn::Starts),
            MemberFault::Stop { which, lasts } => self.each(which, lasts, Self::stops_member, MemberTurn::GoesOn),
            MemberFault::StallDisk { which, lasts } => {
                self.each(which, lasts, Self::stalls_member, MemberTurn::DiskWrites)
            }
            MemberFault::Isolate { which, lasts } => {
                self.each(which, lasts, |world, member| world.isolates(member, true), MemberTurn::Rejoins)
            }
            MemberFault::StaleReads { lasts } => self.serves_stale_reads(lasts),
            MemberFault::CutOneWay { from, to, lasts } => {
                self.store.cluster.cut(self.now, from, to);
                self.turns_later(lasts, MemberTurn::Mends { from, to });
                from != to
            }
            MemberFault::Lag { which, lag, lasts } => {
                let lag = nanos(lag);
                let slows = move |world: &mut Self, member: usize| world.store.cluster.lag(world.now, member, lag);
                self.each(which, lasts, slows, MemberTurn::KeepsUp)
            }
            MemberFault::Replace { member, rest } => self.replaces(member, rest),
            MemberFault::StallUnderLoad { ways, into, lasts } => self
                .store
                .cluster
                .leader()
                .is_some_and(|member| self.last_renewal(ways, Duration::ZERO, lasts, Some((member, into)))),
            MemberFault::Elect => {
                let isolates = |world: &mut Self, member| world.isolates(member, true);
                self.each(MemberTarget::EtcdLeader, ELECTED_WITHIN, isolates, MemberTurn::Rejoins)
            }
            MemberFault::Compact => {
                self.store.cluster.operate(self.now, OperatorAction::Compact(self.store.cluster.revision()))
            }
            MemberFault::NoSpace { lasts } => {
                self.store.cluster.fill(self.now);
                self.turns_later(lasts, MemberTurn::SpaceIsBack);
                true
            }
            MemberFault::Wipe { down, restart_after, to_backup } => self.wipes(down, restart_after, to_backup),
            MemberFault::Restore { age, down, restart_after } => self.restores(age, down, restart_after),
        }
    }

    fn each(
        &mut self,
        which: MemberTarget,
        lasts: Duration,
        strike: impl Fn(&mut Self, usize),
        turn: impl Fn(usize) -> MemberTurn,
    ) -> bool {
        for member in self.each_member(which) {
            strike(self, member);
            self.turns_later(lasts, turn(member));
        }
        true
    }

    pub(super) fn turns_later(&mut self, later: Duration, turn: MemberTurn) {
        let well_again = self.now + nanos(later + WELL_WITHIN);
        self.store.members_struck_until = self.store.members_struck_until.max(well_again);
        self.after(nanos(later), EtcdWorldEvent::MemberTurns(turn));
    }

    pub(super) fn kills_member(&mut self, member: usize) {
        self.store.cluster.kill(self.now, member);
        for node in 0..self.nodes.len() {
            self.reset_connection(node, member);
        }
    }

    fn stops_member(&mut self, member: usize) {
        self.store.cluster.stop(self.now, member);
        for node in 0..self.nodes.len() {
            self.pings_begin_to_fail(node, member);
        }
    }

    /// A disk stalls at a write, so this makes one.
    fn stalls_member(&mut self, member: usize) {
        self.store.cluster.stall(self.now, member);
        self.store.cluster.operate(self.now, OperatorAction::PutElsewhere);
    }

    fn isolates(&mut self, member: usize, cut: bool) {
        self.store.cluster.isolate(self.now, member, cut);
    }

    fn serves_stale_reads(&mut self, lasts: Duration) -> bool {
        let Some(former) = self.store.cluster.leader() else { return false };
        let leading = self.one_node(CandidateTarget::Leader);
        for node in 0..self.nodes.len() {
            for member in (0..self.store.setup.cluster.members).filter(|it| (*it == former) != (node == leading)) {
                self.cut_links(
                    CandidateTarget::Candidate(node),
                    MemberTarget::Member(member),
                    Ways::Both,
                    false,
                    lasts,
                );
            }
        }
        self.store.cluster.isolate_with_stale_reads(self.now, former);
        self.turns_later(lasts, MemberTurn::Rejoins(former));
        true
    }

    fn replaces(&mut self, member: usize, rest: Duration) -> bool {
        // etcd refuses to remove a member while another one is unhealthy: data that only these two have could be lost.
        if self.store.setup.cluster.members == 1 || self.now < self.store.members_struck_until {
            return false;
        }
        self.store.cluster.remove(self.now, member);
        for node in 0..self.nodes.len() {
            self.reset_connection(node, member);
        }
        self.turns_later(rest, MemberTurn::Joins(member));
        true
    }

    // ---- how they end

    pub(crate) fn member_turns(&mut self, turn: MemberTurn) {
        let everything_is_repaired = self.healed && self.now > self.store.outage_until;
        match turn {
            MemberTurn::LockIsCleared => self.clears_lock_without_lease(),
            MemberTurn::OtherLayoutGoes => self.stops_other_layout(),
            MemberTurn::OperatorCleansUp => self.cleans_up_for_ever(),
            MemberTurn::SpaceIsBack => {
                if !self.store.cluster.make_room(self.now) {
                    self.turns_later(Duration::from_millis(100), turn);
                }
            }
            MemberTurn::AlarmIsChecked => {
                if self.store.cluster.has_space_alarm() {
                    self.member_turns(MemberTurn::SpaceIsBack);
                }
            }
            MemberTurn::StoreGoes { down, restart_after } => self.store_goes(down, restart_after),
            MemberTurn::StoreIsBack { with } => self.store_is_back(with),
            MemberTurn::Starts(_)
            | MemberTurn::GoesOn(_)
            | MemberTurn::Stalls(_)
            | MemberTurn::DiskWrites(_)
            | MemberTurn::Rejoins(_)
            | MemberTurn::Mends { .. }
            | MemberTurn::KeepsUp(_)
            | MemberTurn::Joins(_)
                if everything_is_repaired => {}
            MemberTurn::Starts(member) => self.member_starts(member),
            MemberTurn::GoesOn(member) => self.ends_standstill(member),
            MemberTurn::Stalls(member) => self.stalls_member(member),
            MemberTurn::DiskWrites(member) => self.ends_standstill(member),
            MemberTurn::Rejoins(member) => self.isolates(member, false),
            MemberTurn::Mends { from, to } => self.store.cluster.reconnect(self.now, from, to),
            MemberTurn::KeepsUp(member) => self.store.cluster.lag(self.now, member, 0),
            MemberTurn::Joins(member) => self.store.cluster.add(self.now, member),
        }
    }

    fn member_starts(&mut self, member: usize) {
        if !self.store.store_is_away {
            self.store.cluster.restart(self.now, member);
        }
    }

    /// A stalled or stopped server continues. It may then revoke leases that have expired by its clock.
    fn ends_standstill(&mut self, member: usize) {
        self.store.cluster.end_stall(self.now, member);
        self.store.cluster.continue_process(self.now, member);
    }

    /// Repairs everything in etcd.
    pub(crate) fn cluster_heals(&mut self) {
        for member in 0..self.store.setup.cluster.members {
            self.store.cluster.add(self.now, member);
            self.isolates(member, false);
            self.store.cluster.lag(self.now, member, 0);
            self.ends_standstill(member);
            self.store.cluster.restart(self.now, member);
        }
        self.store.last_renewal = None;
        self.store.resign_at_confirm = None;
        self.member_turns(MemberTurn::SpaceIsBack);
        self.after(nanos(Duration::from_secs(3)), EtcdWorldEvent::MemberTurns(MemberTurn::AlarmIsChecked));
        if self.store.profile == FaultProfile::Operators {
            self.member_turns(MemberTurn::OperatorCleansUp);
        }
        for node in 0..self.nodes.len() {
            let epoch = self.store.epoch;
            self.after(0, EtcdWorldEvent::RestartsWithEpoch { node, epoch });
        }
    }
}
