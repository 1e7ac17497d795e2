//! Messages and steps inside the cluster that are due later.

use bellwether_election::etcd::WatchTarget;
use bellwether_types::ids::{LeaseId, Revision};

use super::log::Proposal;
use super::{ClientRequest, Ticket};

/// A message between servers, or a server's own next step.
#[derive(Clone, Debug)]
pub(super) enum ClusterStep {
    /// A client's request. On the agenda only when it reached a stopped server.
    Ask { member: usize, ticket: Ticket, asked: ClientRequest },
    /// A client's watch. On the agenda only when it reached a stopped server.
    Watch { member: usize, ticket: Ticket, target: WatchTarget, from: Revision },
    /// A proposal reaches the member that its sender takes for the leader.
    Forwarded { to: usize, proposal: Proposal },
    /// A member has written the log up to here.
    Stored { member: usize, term: u64, upto: u64 },
    /// A member learns that the log is committed up to here.
    Learn { member: usize, upto: u64 },
    /// A member requests an index to read at from the member that it takes for the leader.
    ReadAsked { leader: usize, asker: usize, read: u64 },
    /// A majority has confirmed to the leader that it leads.
    ReadConfirmed { leader: usize, term: u64, index: u64, asker: usize, read: u64 },
    /// The member that requested the index receives it, and may read.
    ReadIndexed { asker: usize, read: u64, index: u64 },
    /// The member requests the index again.
    ReadRetried { member: usize, read: u64 },
    /// The server gives up the read.
    ReadTimedOut { member: usize, read: u64 },
    /// The server gives up the proposal.
    ProposalTimedOut { member: usize, id: u64 },
    /// A server tries again to answer the keep-alive in progress, or to forward it.
    RenewalTried { member: usize, lease: LeaseId, id: u64 },
    /// A keep-alive reaches the member that its sender takes for the leader.
    RenewalForwarded { to: usize, asker: usize, lease: LeaseId, id: u64 },
    /// The result of a forwarded keep-alive comes back.
    RenewalReturned { asker: usize, from: usize, lease: LeaseId, id: u64, seconds: Option<i64> },
    /// The server gives up the keep-alive.
    RenewalTimedOut { member: usize, lease: LeaseId, id: u64 },
    /// A watch that began at an old revision receives the changes that it has missed.
    WatchSynced { member: usize, ticket: Ticket },
}

impl ClusterStep {
    /// The member whose process performs the step.
    pub(super) const fn member(&self) -> usize {
        match self {
            Self::Ask { member, .. }
            | Self::Watch { member, .. }
            | Self::Stored { member, .. }
            | Self::Learn { member, .. }
            | Self::ReadRetried { member, .. }
            | Self::ReadTimedOut { member, .. }
            | Self::ProposalTimedOut { member, .. }
            | Self::RenewalTried { member, .. }
            | Self::RenewalTimedOut { member, .. }
            | Self::WatchSynced { member, .. } => *member,
            Self::Forwarded { to, .. } | Self::RenewalForwarded { to, .. } => *to,
            Self::ReadAsked { leader, .. } | Self::ReadConfirmed { leader, .. } => *leader,
            Self::ReadIndexed { asker, .. } | Self::RenewalReturned { asker, .. } => *asker,
        }
    }

    /// The ticket of the client's request, if the step has one.
    pub(super) const fn ticket(&self) -> Option<Ticket> {
        match self {
            Self::Ask { ticket, .. } | Self::Watch { ticket, .. } | Self::WatchSynced { ticket, .. } => Some(*ticket),
            Self::Forwarded { .. }
            | Self::Stored { .. }
            | Self::Learn { .. }
            | Self::ReadAsked { .. }
            | Self::ReadConfirmed { .. }
            | Self::ReadIndexed { .. }
            | Self::ReadRetried { .. }
            | Self::ReadTimedOut { .. }
            | Self::ProposalTimedOut { .. }
            | Self::RenewalTried { .. }
            | Self::RenewalForwarded { .. }
            | Self::RenewalReturned { .. }
            | Self::RenewalTimedOut { .. } => None,
        }
    }
}
