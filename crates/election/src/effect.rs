//! Effects: what the core tells the driver to do.
//!
//! The driver first publishes the view. Then it takes the effects in order with
//! [`poll_effect`](super::Candidate::poll_effect). Each request has an id, and its result is reported as one
//! [`Event`](super::Event) with that id. The core ignores ids that it no longer awaits, so a late result does no harm.

use bellwether_types::ids::{Identity, OpId, Term};
use bellwether_types::time::{Instant, Until};

use super::etcd::EtcdEffect;
use super::heartbeat::HeartbeatEffect;
use super::notice::Notice;
use super::record::RecordEffect;
use super::settings::SavedState;

/// One thing that the driver must do.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum Effect {
    /// Communicate with etcd.
    Etcd(EtcdEffect),
    /// Read, write or watch the record that is the lock: a Kubernetes Lease, a row or a file.
    Record(RecordEffect),
    /// Communicate with the leader or with a standby over a heartbeat connection.
    Heartbeat(HeartbeatEffect),
    /// Report `Event::ResponsesExpired` when every 200 response that was computed from an older view has been sent, and
    /// the validity of the last one (`valid_for_ms`) has expired.
    AwaitResponseExpiry(OpId),
    /// Label the pod with this role, in place of any earlier role. Then report `Event::LabelSet`.
    SetLabel(LabelUpdate),
    /// Start the work: the command or hook that runs only while this candidate leads. No earlier work is still running.
    StartWork {
        /// The id by which events and later effects refer to this work.
        id: OpId,
        /// The term in which the work runs.
        term: Term,
        /// From this instant on the work must be stopped, even without `StopWork`.
        until: Until,
    },
    /// Move the work's deadline: later after a renewal, or earlier because the keep-alive stream has ended or a deputy
    /// was named. The watchdog must have the new deadline before a later effect is carried out.
    ExtendWork {
        /// The id of the work.
        id: OpId,
        /// From this instant on the work must be stopped.
        until: Until,
    },
    /// Ask this work to finish, in a planned stop. Report `Event::WorkStopped` when all of it has ended. `ExtendWork`
    /// still applies. `StopWork` or another `DrainWork` may follow, and can only shorten the time.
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
    /// Delete the saved state before carrying out the next effect, which may release the lock. Otherwise this process
    /// could die, the next process could resume the term, and the store could then apply the delayed release.
    DeleteState,
    /// Write this notice to the log and the metrics.
    Tell(Notice),
    /// The candidate has stopped, so the driver must end.
    Exit,
}

/// The role that a candidate's pod must show.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LabelUpdate {
    /// The id that `Event::LabelSet` must repeat.
    pub id: OpId,
    /// What the label and the annotation must say.
    pub role: Role,
}

/// The role that the pod's label shows, for clients that route by it. Only the view says whether a candidate may act.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// The candidate is neither leader nor follower: it is starting, in jeopardy, stepping down or an observer.
    Unknown,
    /// The candidate is a standby.
    Follower,
    /// The candidate leads.
    Leader {
        /// The term that the candidate leads. A pod that shows a lower term does not lead any more.
        term: Term,
        /// The previous leader, if this candidate saw one. That leader's pod may still have the leader's label.
        predecessor: Option<Identity>,
    },
}

impl Role {
    /// Whether both roles give the pod the same label and annotation, in which the predecessor does not appear.
    pub(super) fn has_same_label(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Leader { term, .. }, Self::Leader { term: others, .. }) => term == others,
            (Self::Leader { .. } | Self::Follower | Self::Unknown, _) => self == other,
        }
    }
}
