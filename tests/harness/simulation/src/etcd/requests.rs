//! Unary calls: writes, which go through the log, reads, and calls that a member answers at once.

use bellwether_election::etcd::{Body, Call, CallError, CallErrorKind, Header, Response};
use bellwether_locks::ExpiryOperation::Confirm;
use bellwether_locks::Operation;
use bellwether_types::ids::RaftTerm;
use bellwether_types::protections::Sabotage;
use models::{Behaviour, CandidateCall, StoreRefusal};

use super::agenda::ClusterStep;
use super::log::{Applied, LogCommand, Origin, Proposal};
use super::members::{PendingRead, RaftRole, ReadTarget};
use super::{ClientRequest, ClusterOutput, ModelledCluster, SECOND, Ticket, error, nanos};

/// After this time without an answer, a member requests the read index again.
const READ_RETRY_DELAY: u64 = SECOND / 2;

impl ModelledCluster {
    /// A request reaches a running process.
    pub(super) fn handle_request(&mut self, member: usize, ticket: Ticket, asked: ClientRequest) {
        match asked {
            ClientRequest::KeepAlive { lease } => self.handle_keep_alive(member, ticket, lease),
            ClientRequest::WatchClaims => self.watch_claims(member, ticket),
            // Every request says that it requires a leader.
            ClientRequest::Call { .. } | ClientRequest::Claims(_) | ClientRequest::ReadClaims(_)
                if self.members[member].lead.is_none() =>
            {
                self.answer(ticket, Err(error(CallErrorKind::Unavailable, "etcdserver: no leader")));
            }
            ClientRequest::Call { identity, queued, call } => {
                self.handle_call(member, ticket, CandidateCall { identity, queued, call });
            }
            ClientRequest::ReadClaims(call) => self.read(member, ticket, ReadTarget::Claims(call)),
            ClientRequest::Claims(call) if self.only_reads(&call.operation) => {
                self.read(member, ticket, ReadTarget::Claims(call));
            }
            ClientRequest::Claims(call) => self.write(member, ticket, LogCommand::Claims(ticket, call)),
        }
    }

    fn handle_call(&mut self, member: usize, ticket: Ticket, call: CandidateCall) {
        match call.call {
            // It answers with what this member knows, even if it is cut off from the majority.
            Call::Probe => self.answer_read(member, ticket, &ReadTarget::Call(call)),
            Call::Confirm if self.confirms_by_read() => self.read(member, ticket, ReadTarget::Call(call)),
            Call::Observe { .. } | Call::ReadOwnKeys => self.read(member, ticket, ReadTarget::Call(call)),
            Call::Revoke { lease } => self.write(member, ticket, LogCommand::Revoke { lease, stale: false }),
            _ => self.write(member, ticket, LogCommand::Call(call)),
        }
    }

    /// The adapter sends a confirm through the log, unless it knows that no member serves stale reads.
    fn confirms_by_read(&self) -> bool {
        self.options.behaviour == Behaviour::Current || Sabotage::ConfirmByRead.is_on()
    }

    fn only_reads(&self, operation: &Operation) -> bool {
        match operation {
            Operation::Expiry(Confirm(_)) | Operation::Read { holds: true, .. } => self.confirms_by_read(),
            Operation::Read { .. } | Operation::ListOwn(_) | Operation::ListClaims(_) | Operation::ListSpace(_) => true,
            _ => false,
        }
    }

    pub(super) fn header(&self, member: usize) -> Header {
        let me = &self.members[member];
        Header { cluster: self.id, member: me.id, revision: me.store.revision, raft_term: RaftTerm(me.applied_term) }
    }

    pub(super) fn answer(&mut self, ticket: Ticket, result: Result<Response, CallError>) {
        self.outputs.push_back(ClusterOutput::Answered { ticket, result });
    }

    fn answer_with(&mut self, member: usize, ticket: Ticket, applied: Applied) {
        let header = self.header(member);
        match applied {
            Applied::Election(body) => self.answer(ticket, Ok(Response { header, body })),
            Applied::Claims(answer) => self.outputs.push_back(ClusterOutput::ClaimsAnswered { ticket, header, answer }),
        }
    }

    /// How long a server waits for the others before it gives up.
    pub(super) fn request_timeout(&self) -> u64 {
        5 * SECOND + 2 * nanos(self.options.election_timeout)
    }

    fn write(&mut self, member: usize, ticket: Ticket, command: LogCommand) {
        let mut over_quota = false;
        if self.is_full && matches!(&command, LogCommand::Call(call) if call.takes_space()) {
            let alarm = LogCommand::Alarm { raised: true };
            let knows = self.members[member].store.alarms.no_space;
            over_quota = !knows && self.random.once_in(4);
            if !knows {
                self.propose(member, Proposal { command: alarm, origin: None, over_quota: false });
            }
            if !over_quota {
                self.answer(ticket, Err(no_space()));
                return;
            }
        }
        let id = self.next_id();
        self.members[member].waiting.insert(id, ticket);
        self.agenda.add(self.now + self.request_timeout(), ClusterStep::ProposalTimedOut { member, id });
        let proposal = Proposal { command, origin: Some(Origin { member, id }), over_quota };
        // If the request was accepted although the store is full, the alarm still comes before it in the log.
        self.propose(member, proposal);
    }

    /// The answer of the member that received the request, once it has applied the entry.
    pub(super) fn answer_applied(
        &mut self,
        member: usize,
        ticket: Ticket,
        command: &LogCommand,
        result: Result<Applied, StoreRefusal>,
    ) {
        match (result, command) {
            (Ok(applied), _) => self.answer_with(member, ticket, applied),
            (
                Err(StoreRefusal::LeaseExists),
                LogCommand::Call(CandidateCall { call: Call::Grant { lease, .. }, .. }),
            ) => {
                self.read(member, ticket, ReadTarget::Lifetime(*lease));
            }
            (Err(StoreRefusal::LeaseNotFound), LogCommand::Revoke { .. }) => {
                self.read(member, ticket, ReadTarget::Nothing);
            }
            (Err(StoreRefusal::LeaseNotFound), _) => {
                self.answer(ticket, Err(error(CallErrorKind::LeaseNotFound, "etcdserver: requested lease not found")));
            }
            (Err(StoreRefusal::NoSpace), _) => self.answer(ticket, Err(no_space())),
            (Err(StoreRefusal::LeaseExists | StoreRefusal::NotToCompact), _) => {
                self.answer(ticket, Err(error(CallErrorKind::Other, "refused")));
            }
        }
    }

    pub(super) fn proposal_timed_out(&mut self, member: usize, id: u64) {
        let me = &mut self.members[member];
        if !me.is_waiting_for_disk() {
            me.blocked.retain(|proposal| proposal.origin.is_none_or(|origin| origin.id != id));
        }
        if let Some(ticket) = me.waiting.remove(&id) {
            self.answer(ticket, Err(timed_out()));
        }
    }

    fn read(&mut self, member: usize, ticket: Ticket, what: ReadTarget) {
        let id = self.next_id();
        self.members[member].reads.insert(id, PendingRead { ticket, what, index: None });
        self.agenda.add(self.now + self.request_timeout(), ClusterStep::ReadTimedOut { member, read: id });
        self.agenda.add(self.now + READ_RETRY_DELAY, ClusterStep::ReadRetried { member, read: id });
        self.request_read_index(member, id);
    }

    /// Requests from the leader the index up to which the log is committed.
    fn request_read_index(&mut self, asker: usize, read: u64) {
        let me = &self.members[asker];
        if me.role == RaftRole::Leader {
            self.read_asked(asker, asker, read);
        } else if let Some(leader) = me.lead
            && self.reaches(asker, leader)
        {
            let at = self.now + self.message_delay();
            self.agenda.add(at, ClusterStep::ReadAsked { leader, asker, read });
        }
    }

    /// A leader knows what is committed only once its own first entry is committed.
    pub(super) fn read_asked(&mut self, leader: usize, asker: usize, read: u64) {
        let me = &self.members[leader];
        let knows = me.role == RaftRole::Leader && me.applied_term == me.term && me.is_raft_active();
        if knows && self.can_deliver(asker, leader) {
            let (term, index) = (me.term, me.applied);
            let at = self.now + self.message_delay();
            self.agenda.add(at, ClusterStep::ReadConfirmed { leader, term, index, asker, read });
        }
    }

    pub(super) fn read_confirmed(&mut self, (leader, term): (usize, u64), asker: usize, read: u64, index: u64) {
        let me = &self.members[leader];
        if me.term != term || !(me.hears_old_heartbeats || self.leads_a_majority(leader)) {
            return;
        }
        if asker == leader {
            self.read_indexed(asker, read, index);
        } else {
            let at = self.now + self.message_delay();
            self.agenda.add(at, ClusterStep::ReadIndexed { asker, read, index });
        }
    }

    pub(super) fn read_indexed(&mut self, asker: usize, read: u64, index: u64) {
        if !self.members[asker].is_raft_active() {
            return;
        }
        if let Some(read) = self.members[asker].reads.get_mut(&read) {
            read.index = Some(index);
        }
        self.answer_reads(asker);
    }

    pub(super) fn read_retried(&mut self, member: usize, read: u64) {
        if self.members[member].reads.get(&read).is_some_and(|read| read.index.is_none()) {
            self.agenda.add(self.now + READ_RETRY_DELAY, ClusterStep::ReadRetried { member, read });
            self.request_read_index(member, read);
        }
    }

    pub(super) fn read_timed_out(&mut self, member: usize, read: u64) {
        if let Some(read) = self.members[member].reads.remove(&read) {
            self.answer(read.ticket, Err(timed_out()));
        }
    }

    /// Answers the reads whose index this member has applied.
    pub(super) fn answer_reads(&mut self, member: usize) {
        let me = &mut self.members[member];
        let applied = me.applied;
        let ready: Vec<u64> =
            me.reads.iter().filter(|(_, it)| it.index.is_some_and(|at| at <= applied)).map(|(id, _)| *id).collect();
        for id in ready {
            if let Some(read) = self.members[member].reads.remove(&id) {
                self.answer_read(member, read.ticket, &read.what);
            }
        }
    }

    fn answer_read(&mut self, member: usize, ticket: Ticket, what: &ReadTarget) {
        let store = &mut self.members[member].store;
        let found = match what {
            ReadTarget::Call(call) => Ok(Applied::Election(store.call(call).expect("the store refuses no read"))),
            ReadTarget::Claims(call) => {
                Ok(Applied::Claims(store.call_for_locks(call).expect("the store refuses no read")))
            }
            ReadTarget::Nothing => Ok(Applied::Election(Body::Gone)),
            ReadTarget::Lifetime(lease) => match store.leases.get(lease) {
                Some(ttl) => Ok(Applied::Election(Body::Granted { ttl: *ttl })),
                None => Err(error(CallErrorKind::LeaseNotFound, "the lease expired while it was granted again")),
            },
        };
        match found {
            Ok(found) => self.answer_with(member, ticket, found),
            Err(error) => self.answer(ticket, Err(error)),
        }
    }
}

fn no_space() -> CallError {
    error(CallErrorKind::NoSpace, "etcdserver: mvcc: database space exceeded")
}

fn timed_out() -> CallError {
    error(CallErrorKind::Unavailable, "etcdserver: request timed out")
}
