//! Why a candidate waits for another pod.

use std::sync::Arc;

use crate::ids::Epoch;

/// A pod beside which this candidate must not lead.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PodConflict {
    /// The name of the pod.
    pub pod: Arc<str>,
    /// What differs between the two.
    pub cause: ConflictCause,
}

/// What a rollout has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ConflictCause {
    /// The pod's lock has another name or kind.
    OtherLock,
    /// The pod's revision leads with a term that this candidate's lock does not show.
    OtherStore,
    /// The pod runs the command without `bellwether exec`.
    Unwrapped,
    /// The pod's revision leads with this epoch, so this candidate's fencing tokens would be lower.
    HigherEpoch(Epoch),
}

impl From<&str> for PodConflict {
    fn from(pod: &str) -> Self {
        Self { pod: pod.into(), cause: ConflictCause::OtherLock }
    }
}

impl PodConflict {
    /// The cause and the fix, for people.
    #[must_use]
    pub fn sentence(&self) -> String {
        let (cause, fix) = match self.cause {
            ConflictCause::OtherLock => (
                "uses another lock, and may lead with it",
                "give all pods the same settings for the election and its lock",
            ),
            ConflictCause::OtherStore => (
                "seems to use another store, because this sidecar's lock does not show the older pods' leader",
                "give all pods the same etcd cluster, database and schema, or folder",
            ),
            ConflictCause::Unwrapped => ("runs its program without bellwether exec", "delete them"),
            ConflictCause::HigherEpoch(epoch) => {
                return format!(
                    "the pod {} has the epoch {epoch}, which is higher than this sidecar's, so the fencing token would \
                     fall; give the new pods --epoch {epoch} (election.epoch in the charts)",
                    self.pod
                );
            }
        };
        format!(
            "the pod {} {cause}; this sidecar waits until no such pod runs. If no rollout is replacing them, {fix}",
            self.pod
        )
    }
}
