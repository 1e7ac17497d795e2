//! Carries out the faults of networks and labels, and passes the others on.

use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind, EtcdEvent};

use super::{CandidateTarget, MemberFault, MemberTarget, SimulatedFault, WatchTrouble};
use crate::clock::nanos;
use crate::etcd_lock::network::{Condition, Ways};
use crate::etcd_lock::wire::unavailable;
use crate::etcd_lock::{EtcdWorld, EtcdWorldEvent};
use crate::world::{Outage, StoreFault};

impl EtcdWorld {
    /// Returns whether there was a target.
    pub(crate) fn carry_out_fault(&mut self, fault: SimulatedFault) -> bool {
        match fault {
            SimulatedFault::Cut { who, which, ways, hold, lasts } => self.cut_links(who, which, ways, hold, lasts),
            SimulatedFault::Refuse { who, which, lasts } => {
                self.add_condition(who, which, lasts, Condition::Refused);
                self.reset_connections(who, which)
            }
            SimulatedFault::Reset { who, which } => self.reset_connections(who, which),
            SimulatedFault::Slow { who, which, ways, most, lasts } => {
                self.add_condition(who, which, lasts, Condition::Slow { ways, most })
            }
            SimulatedFault::Lossy { who, which, one_in, lasts } => {
                self.add_condition(who, which, lasts, Condition::Lossy { one_in })
            }
            SimulatedFault::Repeat { who, which, lasts } => self.add_condition(who, which, lasts, Condition::Repeating),
            SimulatedFault::Fade { ways, slow, gone } => self.last_renewal(ways, slow, gone, None),
            SimulatedFault::Watch { who, trouble, nth } => self.inject_watch_fault(who, trouble, nth),
            SimulatedFault::LateEvents { most, lasts } => {
                self.store.network.delay_events(most, self.now + nanos(lasts));
                true
            }
            SimulatedFault::Machine(who, fault) => {
                let hit: Vec<bool> = self.each_node(who).into_iter().map(|node| self.strike(node, fault)).collect();
                hit.contains(&true)
            }
            SimulatedFault::CopyFolder { back } => self.copies_folder(back),
            SimulatedFault::Update => self.update_is_due(),
            SimulatedFault::ResignUnderConfirm { cooldown, late } => self.schedule_resign_at_confirm(cooldown, late),
            SimulatedFault::RenewCredentials { who } => {
                for node in self.each_node(who) {
                    self.notify_process(node, EtcdEvent::CredentialsRenewed);
                }
                true
            }
            SimulatedFault::Member(fault) => self.member_fault(fault),
            SimulatedFault::Operator(fault) => self.operator_fault(fault),
            SimulatedFault::ApiServerAway { lasts } => {
                self.store.labels.api_server_goes_away(self.now + nanos(lasts));
                true
            }
        }
    }

    pub(crate) fn carry_out_store_fault(&mut self, node: usize, fault: StoreFault) {
        let (who, which) = (CandidateTarget::Candidate(node), MemberTarget::All);
        match fault {
            StoreFault::Cut { loses_requests, lasts } => {
                let (ways, hold) = (if loses_requests { Ways::Both } else { Ways::OnlyBack }, self.random.coin());
                self.cut_links(who, which, ways, hold, lasts)
            }
            StoreFault::Slow { most, lasts } => {
                self.add_condition(who, which, lasts, Condition::Slow { ways: Ways::Both, most })
            }
            StoreFault::Late { by, lasts } => self.add_condition(who, which, lasts, Condition::Queued { delay: by }),
            StoreFault::Outage { kind: Outage::CutOff, lasts } => {
                self.cut_links(CandidateTarget::Everybody, which, Ways::Both, true, lasts)
            }
            StoreFault::Outage { kind, lasts } => {
                self.store.outage_until = self.now + nanos(lasts);
                let is_frozen = matches!(kind, Outage::Frozen);
                self.member_fault(if is_frozen {
                    MemberFault::Stop { which, lasts }
                } else {
                    MemberFault::Kill { which, rest: lasts }
                })
            }
            StoreFault::FailsOver { .. } | StoreFault::LosesNextClaim { .. } => self.member_fault(MemberFault::Elect),
        };
    }

    // ---- targets

    pub(super) fn one_node(&self, who: CandidateTarget) -> usize {
        match who {
            CandidateTarget::Leader => self.store.judge.answering().first().map_or(0, |one| one.node),
            CandidateTarget::Candidate(node) => node,
            CandidateTarget::Everybody => 0,
        }
    }

    pub(super) fn each_node(&self, who: CandidateTarget) -> Vec<usize> {
        match who {
            CandidateTarget::Everybody => (0..self.nodes.len()).collect(),
            CandidateTarget::Leader | CandidateTarget::Candidate(_) => vec![self.one_node(who)],
        }
    }

    pub(super) fn each_member(&self, which: MemberTarget) -> Vec<usize> {
        match which {
            MemberTarget::All => (0..self.store.setup.cluster.members).collect(),
            MemberTarget::EtcdLeader => vec![self.store.cluster.leader().unwrap_or(0)],
            MemberTarget::Member(member) => vec![member],
        }
    }

    fn each_link(&self, who: CandidateTarget, which: MemberTarget) -> Vec<(usize, usize)> {
        let members = self.each_member(which);
        self.each_node(who).into_iter().flat_map(|node| members.iter().map(move |member| (node, *member))).collect()
    }

    // ---- links

    fn add_condition(
        &mut self,
        who: CandidateTarget,
        which: MemberTarget,
        lasts: Duration,
        condition: Condition,
    ) -> bool {
        for (node, member) in self.each_link(who, which) {
            self.add_link_condition(node, member, 0, nanos(lasts), condition);
        }
        true
    }

    /// Puts a condition on one link, which begins `later` and lasts for `lasts`.
    pub(super) fn add_link_condition(
        &mut self,
        node: usize,
        member: usize,
        later: u64,
        lasts: u64,
        condition: Condition,
    ) {
        self.store.network.add_condition(self.now + later, node, member, lasts, condition);
        self.after(later + lasts, EtcdWorldEvent::LinkTurns { node, member });
    }

    fn reset_connections(&mut self, who: CandidateTarget, which: MemberTarget) -> bool {
        for (node, member) in self.each_link(who, which) {
            self.reset_connection(node, member);
        }
        true
    }

    pub(super) fn cut_links(
        &mut self,
        who: CandidateTarget,
        which: MemberTarget,
        ways: Ways,
        hold: bool,
        lasts: Duration,
    ) -> bool {
        self.add_condition(who, which, lasts, Condition::Cut { ways, hold });
        for (node, member) in self.each_link(who, which) {
            self.pings_begin_to_fail(node, member);
        }
        true
    }

    /// Ends each watch that is silent or will lose a change. Such a fault shows only when the watched key changes, however
    /// late that is.
    pub(crate) fn end_faulty_watches(&mut self) {
        for node in 0..self.nodes.len() {
            let faulty = self.store.adapters[node].watches.iter().filter(|(_, open)| open.silent || open.loses_next);
            for (watch, ticket) in faulty.map(|(watch, open)| (*watch, open.ticket)).collect::<Vec<_>>() {
                self.store.cluster.forget(ticket);
                self.notify_process(
                    node,
                    EtcdEvent::WatchEnded { watch, error: unavailable("the watch was cancelled") },
                );
            }
        }
    }

    fn inject_watch_fault(&mut self, who: CandidateTarget, trouble: WatchTrouble, nth: usize) -> bool {
        let node = self.one_node(who);
        let watches = &mut self.store.adapters[node].watches;
        let count = watches.len();
        if count == 0 {
            return false;
        }
        let (watch, open) = watches.iter_mut().nth(nth % count).expect("the index is less than the number of watches");
        let watch = *watch;
        let error = match trouble {
            WatchTrouble::Compacted => CallError { kind: CallErrorKind::Compacted, message: String::new() },
            WatchTrouble::Ends => unavailable("the watch was cancelled"),
            WatchTrouble::LosesNext => {
                open.loses_next = true;
                return true;
            }
            WatchTrouble::Silent => {
                open.silent = true;
                return true;
            }
        };
        let ticket = open.ticket;
        self.store.cluster.forget(ticket);
        self.notify_process(node, EtcdEvent::WatchEnded { watch, error })
    }
}
