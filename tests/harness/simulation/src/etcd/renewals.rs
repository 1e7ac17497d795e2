//! Keep-alives. A member that leads, or believes to lead, answers them. The others forward them. They are not in the
//! log.

use bellwether_election::etcd::{CallError, CallErrorKind, Header};
use bellwether_types::ids::LeaseId;

use super::agenda::ClusterStep;
use super::leases::RenewalResult;
use super::members::{RaftRole, Renewal};
use super::{Behaviour, ClusterOutput, MILLISECOND, ModelledCluster, Ticket, error, nanos};

/// How long a server waits before it tries again to forward or to answer a keep-alive.
const RENEWAL_RETRY_DELAY: u64 = 50 * MILLISECOND;

impl ModelledCluster {
    /// For each lease one keep-alive at a time is in progress, as on a real stream.
    pub(super) fn handle_keep_alive(&mut self, member: usize, ticket: Ticket, lease: LeaseId) {
        // A member without a leader refuses new streams, but keeps open ones for a while. Chance decides which of the
        // two this is.
        if self.members[member].lead.is_none() && self.random.once_in(2) {
            self.end_stream(ticket, error(CallErrorKind::Unavailable, "etcdserver: no leader"));
            return;
        }
        let id = self.next_id();
        let line = self.members[member].renewals.entry(lease).or_default();
        line.push_back(Renewal { id, ticket, header: None });
        if line.len() == 1 {
            self.begin_renewal(member, lease);
        }
    }

    fn begin_renewal(&mut self, member: usize, lease: LeaseId) {
        let header = self.header(member);
        let line = self.members[member].renewals.get_mut(&lease);
        let Some(first) = line.and_then(|line| line.front_mut()) else {
            self.members[member].renewals.remove(&lease);
            return;
        };
        first.header = Some(header);
        let id = first.id;
        self.agenda.add(self.now + self.request_timeout(), ClusterStep::RenewalTimedOut { member, lease, id });
        self.try_renewal(member, lease, id);
    }

    fn in_progress(&self, member: usize, lease: LeaseId) -> Option<&Renewal> {
        self.members[member].renewals.get(&lease)?.front().filter(|first| first.header.is_some())
    }

    /// The lease was revoked at this member. A keep-alive that waits for this can be answered now.
    pub(super) fn answer_waiting_renewal(&mut self, member: usize, lease: LeaseId) {
        if let Some(id) = self.in_progress(member, lease).map(|first| first.id)
            && self.members[member].lessor.primary
        {
            self.try_renewal(member, lease, id);
        }
    }

    /// Answers the keep-alive in progress, passes it on, or tries again later.
    pub(super) fn try_renewal(&mut self, member: usize, lease: LeaseId, id: u64) {
        if self.in_progress(member, lease).is_none_or(|first| first.id != id) {
            return;
        }
        let me = &self.members[member];
        if me.role == RaftRole::Leader {
            self.renew_here(member, lease, id);
            return;
        }
        let again = ClusterStep::RenewalTried { member, lease, id };
        match me.lead {
            None => self.agenda.add(self.now + nanos(self.options.election_timeout), again),
            Some(to) if !self.members[to].is_running() => self.agenda.add(self.now + RENEWAL_RETRY_DELAY, again),
            Some(to) => {
                // If the link is cut, the keep-alive is lost, and the sender gets no error.
                if self.can_deliver(member, to) {
                    let at = self.now + self.message_delay();
                    self.agenda.add(at, ClusterStep::RenewalForwarded { to, asker: member, lease, id });
                }
            }
        }
    }

    fn renew_here(&mut self, member: usize, lease: LeaseId, id: u64) {
        if !self.may_answer_as_leader(member) {
            // It waits for a majority, until its own timeout.
            self.agenda.add(self.now + RENEWAL_RETRY_DELAY, ClusterStep::RenewalTried { member, lease, id });
            return;
        }
        match self.renew(member, lease) {
            RenewalResult::For(seconds) => self.finish_renewal(member, lease, seconds),
            RenewalResult::NotFound => self.finish_renewal(member, lease, 0),
            RenewalResult::Expired | RenewalResult::NotPrimary => {
                self.agenda.add(self.now + RENEWAL_RETRY_DELAY, ClusterStep::RenewalTried { member, lease, id });
            }
        }
    }

    /// Whether the member may answer as the leader. A current server must not if its raft is stuck. After a stop it
    /// checks with the majority first.
    fn may_answer_as_leader(&self, member: usize) -> bool {
        let me = &self.members[member];
        match self.options.behaviour {
            Behaviour::WithStaleLeases => true,
            Behaviour::Current => !me.is_waiting_for_disk() && (!me.must_check_quorum || self.leads_a_majority(member)),
        }
    }

    /// A forwarded keep-alive reaches the member that its sender takes for the leader. Servers of all versions answer
    /// it without a check with the majority.
    pub(super) fn renewal_forwarded(&mut self, to: usize, asker: usize, lease: LeaseId, id: u64) {
        let seconds = match self.renew(to, lease) {
            RenewalResult::For(seconds) => Some(seconds),
            RenewalResult::NotFound => Some(0),
            RenewalResult::Expired | RenewalResult::NotPrimary => None,
        };
        if self.can_deliver(to, asker) {
            let at = self.now + self.message_delay();
            self.agenda.add(at, ClusterStep::RenewalReturned { asker, from: to, lease, id, seconds });
        }
    }

    pub(super) fn renewal_returned(
        &mut self,
        (asker, from): (usize, usize),
        lease: LeaseId,
        id: u64,
        seconds: Option<i64>,
    ) {
        if self.in_progress(asker, lease).is_none_or(|first| first.id != id) || !self.can_deliver(from, asker) {
            return;
        }
        match seconds {
            Some(seconds) => self.finish_renewal(asker, lease, seconds),
            None => {
                self.agenda.add(self.now + RENEWAL_RETRY_DELAY, ClusterStep::RenewalTried { member: asker, lease, id });
            }
        }
    }

    pub(super) fn renewal_timed_out(&mut self, member: usize, lease: LeaseId, id: u64) {
        if self.in_progress(member, lease).is_none_or(|first| first.id != id) {
            return;
        }
        let me = &self.members[member];
        let why = match (me.role, me.lead) {
            (RaftRole::Leader, _) => not_primary(),
            (RaftRole::Follower, None) => error(CallErrorKind::Unavailable, "etcdserver: no leader"),
            (RaftRole::Follower, Some(_)) => error(CallErrorKind::Unavailable, "etcdserver: request timed out"),
        };
        self.give_up_renewal(member, lease, &why);
    }

    fn take_first(&mut self, member: usize, lease: LeaseId) -> Option<(Ticket, Header)> {
        let first = self.members[member].renewals.get_mut(&lease)?.pop_front()?;
        Some((first.ticket, first.header.expect("the header is set when a renewal becomes the first")))
    }

    fn finish_renewal(&mut self, member: usize, lease: LeaseId, ttl_seconds: i64) {
        if let Some((ticket, header)) = self.take_first(member, lease) {
            self.outputs.push_back(ClusterOutput::KeptAlive { ticket, header, ttl_seconds });
        }
        self.begin_renewal(member, lease);
    }

    /// Ends the stream, with all keep-alives that wait on it.
    fn give_up_renewal(&mut self, member: usize, lease: LeaseId, why: &CallError) {
        for renewal in self.members[member].renewals.remove(&lease).unwrap_or_default() {
            self.end_stream(renewal.ticket, why.clone());
        }
    }

    pub(super) fn end_stream(&mut self, ticket: Ticket, error: CallError) {
        self.outputs.push_back(ClusterOutput::StreamEnded { ticket, error });
    }

    /// Removes a keep-alive whose stream is gone.
    pub(super) fn forget_renewal(&mut self, member: usize, ticket: Ticket) {
        let lines = self.members[member].renewals.iter_mut();
        let mut headless = None;
        for (lease, line) in lines {
            let first = line.front().is_some_and(|first| first.ticket == ticket);
            line.retain(|renewal| renewal.ticket != ticket);
            if first {
                headless = Some(*lease);
            }
        }
        if let Some(lease) = headless {
            self.begin_renewal(member, lease);
        }
    }

    /// The member has had no leader for too long: its streams and watches end.
    pub(super) fn end_streams(&mut self, member: usize) {
        let no_leader = error(CallErrorKind::Unavailable, "etcdserver: no leader");
        let me = &mut self.members[member];
        for ticket in std::mem::take(&mut me.watches).into_keys().chain(std::mem::take(&mut me.claim_watches)) {
            self.outputs.push_back(ClusterOutput::WatchEnded { ticket, error: no_leader.clone() });
        }
        let leases: Vec<LeaseId> = self.members[member].renewals.keys().copied().collect();
        for lease in leases {
            self.give_up_renewal(member, lease, &no_leader);
        }
    }
}

/// The error of a server that does not lead any more, after its timeout.
fn not_primary() -> CallError {
    error(CallErrorKind::Unavailable, "not a primary lessor")
}
