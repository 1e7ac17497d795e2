//! Effects: what the core tells the driver to do.
//!
//! The driver first publishes the view. Then it takes the effects in order with
//! [`poll_effect`](super::Candidate::poll_effect). Each request has an id, and its end is reported as one
//! [`Event`](super::Event) with the same id. The core ignores other ids, so a late answer does no harm.

use super::etcd::EtcdEffect;
use super::heartbeat::HeartbeatEffect;
use super::notice::Notice;
use super::record::RecordEffect;
use super::settings::SavedState;
use crate::ids::{Identity, OpId, Term};
use crate::time::{Instant, Until};

/// One thing that the driver must do.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum Effect {
    /// Communicate with etcd.
    Etcd(EtcdEffect),
    /// Read, write or watch the shared record.
    Record(RecordEffect),
    /// Communicate with the leader or with a standby.
    Heartbeat(HeartbeatEffect),
    /// Report `Event::ResponsesExpired` when every answer that was computed from an older view has been sent, and the
    /// validity of the last one (`valid_for_ms`) has expired.
    AwaitResponseExpiry(OpId),
    /// Make this role visible in the cluster, in place of every earlier one. Then report `Event::LabelSet`.
    SetLabel(LabelUpdate),
    /// Start the work: what runs only while this candidate leads. No other work is running at that moment.
    StartWork {
        /// The id of the work, for events and later effects.
        id: OpId,
        /// The term in which it runs.
        term: Term,
        /// From this instant on the work must be stopped, even without `StopWork`.
        until: Until,
    },
    /// The work must end at another instant: later after a renewal, earlier after the keep-alive stream has ended or with
    /// a deputy. The guardian must have the order before a later effect is carried out.
    ExtendWork {
        /// The id of the work.
        id: OpId,
        /// From this instant on the work must be stopped.
        until: Until,
    },
    /// Ask this work to end, in a planned stop. Report `Event::WorkStopped` when all of it has ended. `ExtendWork` still
    /// applies. `StopWork` or another `DrainWork` may follow, and can only shorten the time.
    DrainWork {
        /// The id of the work.
        id: OpId,
        /// From this instant on, everything that still runs must be killed.
        kill_at: Instant,
    },
    /// Stop this work now. Report `Event::WorkStopped` when all of it has ended.
    StopWork {
        /// The id of the work.
        id: OpId,
        /// From this instant on, everything that still runs must be killed.
        kill_at: Instant,
    },
    /// Save this state for the next process of this candidate, in place of the state saved before.
    SaveState(SavedState),
    /// Delete the saved state. This must be done before the next effect is carried out, which may release the lock. If
    /// this process dies then, the store may apply the release late, after the next process has resumed the term.
    DeleteState,
    /// Write this to the log and the metrics.
    Tell(Notice),
    /// The candidate has stopped, so the driver must end.
    Exit,
}

/// The role that a candidate's pod must show.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LabelUpdate {
    /// Comes back in `Event::LabelSet`.
    pub id: OpId,
    /// What the label and the annotation must say.
    pub role: Role,
}

/// The role of a candidate, for clients that route by it. It gives no right to lead: only the view's `until` does.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Neither leader nor follower: it is starting, in jeopardy, standing down or an observer.
    Unknown,
    /// A standby.
    Follower,
    /// Leads this term.
    Leader {
        /// The term. A pod that shows a lower one does not lead any more.
        term: Term,
        /// The leader before, if this candidate saw one. Its pod may still show the leader's role.
        predecessor: Option<Identity>,
    },
}

impl Role {
    /// Whether both roles look the same in the cluster.
    pub(super) fn looks_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Leader { term, .. }, Self::Leader { term: others, .. }) => term == others,
            (Self::Leader { .. } | Self::Follower | Self::Unknown, _) => self == other,
        }
    }
}
