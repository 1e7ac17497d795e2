//! etcd: the modelled cluster, the requests that the adapter makes for each call, and the faults of members.

use std::time::Duration;

use bellwether_election::etcd::{self, CallErrorKind};
use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive, ReplaceSession};
use bellwether_locks::{Answer, Call, Operation, Subject, WatchReport};
use bellwether_types::ids::{LeaseId, Server};

use super::call::{CallStep, Sent, unavailable};
use super::event::Event;
use super::fault_kinds::MemberFault;
use super::phases::Phase;
use super::store::{Cluster, Store};
use super::{Verdict, World};
use crate::clock::nanos;
use crate::etcd::{ClaimsWrite, ClientRequest, ClusterOutput, OperatorAction, Ticket};
use crate::random::SeededRandom;

fn request_of(Sent { call, step, .. }: &Sent) -> ClientRequest {
    let read_key =
        |id| ClientRequest::ReadClaims(Call { operation: Operation::Expiry(Confirm(id)), ..Call::clone(call) });
    match (&call.operation, step) {
        (Operation::Expiry(KeepAlive(id)), _) => ClientRequest::KeepAlive { lease: LeaseId(id.0) },
        (Operation::OpenSession(id, _) | Operation::Expiry(ReplaceSession { former: id, .. }), CallStep::First) => {
            read_key(*id)
        }
        (
            Operation::OpenSession(id, record) | Operation::Expiry(ReplaceSession { id, record, .. }),
            CallStep::Grant(_),
        ) => {
            let call = etcd::Call::Grant { lease: LeaseId(id.0), ttl: record.lease };
            ClientRequest::Call { identity: record.identity.clone(), queued: None, call }
        }
        _ => ClientRequest::Claims(Call::clone(call)),
    }
}

impl World<'_> {
    /// 0 in the other stores.
    pub fn member_for(&mut self, at: usize, call: &Call) -> usize {
        let (Store::Cluster(cluster), machine) = (&self.store, &self.machines[at]) else { return 0 };
        if self.now < machine.misled_until && matches!(call.operation, Operation::Expiry(KeepAlive(_) | Confirm(_))) {
            cluster.former_leader
        } else if self.phase == Phase::Faults && self.network_random.chance(cluster.roaming) {
            self.network_random.below(cluster.options.members)
        } else {
            machine.member
        }
    }

    /// A call has failed, so the next one goes to another member. A write can still be carried out.
    pub fn leave_member(&mut self, sent: &Sent) {
        let (cluster, machine) = (self.store.cluster(), &mut self.machines[sent.machine]);
        if machine.member == sent.member {
            machine.member = (sent.member + 1) % cluster.options.members;
        }
        if let Operation::Expiry(KeepAlive(_)) = sent.call.operation {
            // Its stream is closed, so the next keep-alive does not wait for it.
            cluster.etcd.forget(Ticket(sent.number));
            machine.misled_until = Duration::ZERO;
        }
        cluster.asked.remove(&Ticket(sent.number));
    }

    pub fn ask_member(&mut self, sent: Sent) {
        let (ticket, is_open) = (Ticket(sent.number), self.is_open(sent.number));
        let cluster = self.store.cluster();
        if !cluster.etcd.is_running(sent.member) {
            return self.send_back(sent, unavailable("connection refused"));
        }
        cluster.etcd.ask(nanos(self.now), sent.member, ticket, request_of(&sent));
        if is_open {
            cluster.asked.insert(ticket, sent);
        } else if let Operation::Expiry(KeepAlive(_)) = sent.call.operation {
            cluster.etcd.forget(ticket);
        }
    }

    pub fn watch_member(&mut self, at: usize, member: usize, number: u64) {
        let etcd = &mut self.store.cluster().etcd;
        if etcd.is_running(member) {
            etcd.ask(nanos(self.now), member, Ticket(number), ClientRequest::WatchClaims);
        } else {
            self.send_report(at, WatchReport::Ended);
        }
    }

    /// An operator's request goes to the leader, and nobody reads its answer.
    pub fn ask_as_operator(&mut self, operation: Operation) {
        let (ticket, etcd) = (Ticket(self.number()), &mut self.store.cluster().etcd);
        let call = Call { subject: Subject::Upkeep, server: Server::ONLY, operation };
        let leader = etcd.leader().expect("nothing else fails in a run with operators");
        etcd.ask(nanos(self.now), leader, ticket, ClientRequest::Claims(call));
    }

    /// Judges what the cluster has committed, and sends the outputs of its members on their way.
    pub fn forward_outputs(&mut self) -> Verdict {
        while let Some(ClaimsWrite { ticket, call, answer }) = self.store.cluster().etcd.poll_claims_write() {
            self.judge_outcome(ticket.0, &call, &Ok(answer))?;
        }
        while let Some(output) = self.store.cluster().etcd.poll_output() {
            match output {
                ClusterOutput::WatchCreated { ticket, .. } => self.forward_report(ticket, WatchReport::Began),
                ClusterOutput::WatchEnded { ticket, .. } => self.forward_report(ticket, WatchReport::Ended),
                ClusterOutput::ClaimsChanged { ticket, report } => self.forward_report(ticket, report),
                output => {
                    if let Some(sent) = self.store.cluster().asked.remove(&output.ticket()) {
                        self.forward_answer(sent, output);
                    }
                }
            }
        }
        let Cluster { etcd, elections, stale_revokes, .. } = self.store.cluster();
        let (term, revoked) = (etcd.raft_term().0, etcd.stale_revokes()[*stale_revokes..].to_vec());
        *stale_revokes += revoked.len();
        if std::mem::replace(elections, etcd.elections()) != *elections {
            self.count("elections in etcd");
            self.note(format_args!("etcd: raft term {term} begins"));
        }
        for revoke in revoked {
            self.count("leases revoked by a former leader");
            self.note(format_args!("etcd: a former leader revokes {:x}", revoke.lease.0));
        }
        Ok(())
    }

    fn forward_report(&mut self, ticket: Ticket, report: WatchReport) {
        match (self.machines.iter().position(|it| it.watch.as_ref().is_some_and(|it| it.number == ticket.0)), report) {
            (None, _) => self.store.cluster().etcd.forget(ticket),
            (Some(at), report @ (WatchReport::Began | WatchReport::Ended)) => self.send_report(at, report),
            (Some(at), report) => self.send_change(at, report),
        }
    }

    fn forward_answer(&mut self, sent: Sent, output: ClusterOutput) {
        let outcome = match output {
            ClusterOutput::KeptAlive { ttl_seconds: 0, .. } => Ok(Answer::Conflict),
            ClusterOutput::KeptAlive { header, .. } => {
                if header.raft_term < self.store.cluster().etcd.raft_term() {
                    self.count("keep-alives answered in a former raft term");
                }
                Ok(Answer::Alive(header.raft_term))
            }
            ClusterOutput::ClaimsAnswered { header, answer, .. } => match (&sent.call.operation, sent.step, answer) {
                (Operation::Expiry(ReplaceSession { .. }), CallStep::First, Answer::Conflict) => Ok(Answer::NoSession),
                (Operation::OpenSession(..) | Operation::Expiry(ReplaceSession { .. }), CallStep::First, _) => {
                    return self.send_next(sent, CallStep::Grant(header.raft_term));
                }
                (_, CallStep::Key(raft_term), Answer::Granted(version, _)) => Ok(Answer::Granted(version, raft_term)),
                (_, _, Answer::Alive(_)) => Ok(Answer::Alive(header.raft_term)),
                (_, _, answer) => Ok(answer),
            },
            ClusterOutput::Answered { result: Ok(_), .. } => {
                let CallStep::Grant(raft_term) = sent.step else { unreachable!("only a grant is answered so") };
                return self.send_next(sent, CallStep::Key(raft_term));
            }
            ClusterOutput::Answered { result: Err(error), .. } if error.kind == CallErrorKind::LeaseNotFound => {
                Ok(Answer::Conflict)
            }
            ClusterOutput::Answered { result: Err(error), .. } | ClusterOutput::StreamEnded { error, .. } => {
                unavailable(&error.message)
            }
            output => unreachable!("{output:?} is no answer to a call"),
        };
        self.send_back(sent, outcome);
    }

    /// The answer goes to the process, which sends the next request of the same call. That one can be late, too.
    fn send_next(&mut self, sent: Sent, step: CallStep) {
        if !self.is_open(sent.number) || self.is_cut_off(sent.machine) {
            return;
        }
        let answered = self.now + self.latency();
        let leaves = self.machines[sent.machine].frozen_until.map_or(answered, |until| until.max(answered));
        let is_late = self.goes_wrong(self.loss_of(&sent.call) / 4);
        let way = if is_late { self.network_random.up_to(self.plan.longest_lease * 3) } else { self.latency() };
        self.schedule(leaves + way, Event::Arrives(Sent { step, ..sent }));
    }

    /// Most faults hit the leader. The process of this machine goes on sending its renewals there while they succeed.
    pub fn strike_member(&mut self, fault: MemberFault, at: usize, until: Duration, random: &mut SeededRandom) {
        let (now, Cluster { etcd, former_leader, .. }) = (nanos(self.now), self.store.cluster());
        let leader = etcd.leader().filter(|_| fault != MemberFault::Lags && random.chance(85));
        let member = leader.unwrap_or_else(|| random.below(etcd.members()));
        if leader.is_some() {
            (*former_leader, self.machines[at].misled_until) = (member, until);
        }
        match fault {
            MemberFault::Killed => etcd.kill(now, member),
            MemberFault::Stopped => etcd.stop(now, member),
            MemberFault::Stalls => {
                etcd.stall(now, member);
                // A stall begins with the next write.
                etcd.operate(now, OperatorAction::PutElsewhere);
            }
            MemberFault::CutOff => etcd.isolate_with_stale_reads(now, member),
            MemberFault::Lags => etcd.lag(now, member, nanos(random.millis(&[20, 300, 1500]))),
        }
        self.note(format_args!("etcd: that is member {member}"));
        self.schedule(until, Event::Repairs(member));
        for at in 0..self.machines.len() {
            let watch = self.machines[at].watch.as_ref();
            if fault == MemberFault::Killed && watch.is_some_and(|watch| watch.member == member) {
                self.send_report(at, WatchReport::Ended);
            }
        }
    }

    pub fn repair(&mut self, member: usize) {
        self.note(format_args!("etcd: member {member} is repaired"));
        let (now, etcd) = (nanos(self.now), &mut self.store.cluster().etcd);
        etcd.lag(now, member, 0);
        etcd.isolate(now, member, false);
        etcd.restart(now, member);
        etcd.end_stall(now, member);
        etcd.continue_process(now, member);
    }

    /// Returns whether etcd has a new leader.
    pub fn move_leader(&mut self) -> bool {
        self.store.cluster().etcd.move_leader(nanos(self.now))
    }

    /// A process begins to move its claims. Random faults would hardly ever put a second election there, or hold the move
    /// up until a former leader revokes the old lease.
    pub fn disturb_move(&mut self, at: usize) {
        if self.phase != Phase::Faults {
            return;
        }
        if self.network_random.chance(15) {
            let time = self.now + self.network_random.up_to(self.plan.latency * 8 + Duration::from_millis(10));
            self.schedule(time, Event::Elects);
        }
        if self.network_random.chance(15) {
            self.count("moves held up");
            self.machines[at].moves_lost_until = self.now + self.network_random.up_to(self.plan.longest_lease * 3);
        }
    }

    pub fn elect_during_move(&mut self) {
        if self.move_leader() {
            self.count("elections during a move");
        }
    }
}
