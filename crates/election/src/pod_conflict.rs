//! Why a candidate waits for another pod.

use std::sync::Arc;

use bellwether_types::ids::{Epoch, Term};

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
    /// The pod's store has none of this candidate's addresses, or the pod has led at the same time as this candidate.
    OtherStore,
    /// The pod runs the command without `bellwether exec`.
    Unwrapped,
    /// The pod's revision leads with this epoch, so this candidate's fencing tokens would be lower.
    HigherEpoch(Epoch),
    /// The pod has reached this term, and this candidate's store would issue a lower one. The pod may have gone.
    HigherTerm(Term),
}

impl From<&str> for PodConflict {
    fn from(pod: &str) -> Self {
        Self { pod: pod.into(), cause: ConflictCause::OtherLock }
    }
}

impl PodConflict {
    /// Whether the end of the rollout would not end the wait.
    #[must_use]
    pub const fn needs_a_person(&self) -> bool {
        matches!(self.cause, ConflictCause::HigherEpoch(_) | ConflictCause::HigherTerm(_))
    }

    /// The cause and the fix, for people.
    #[must_use]
    pub fn sentence(&self) -> String {
        let (cause, fix) = match self.cause {
            ConflictCause::OtherLock => (
                "uses another lock, and may lead with it",
                "give all pods the same settings for the election and its lock",
            ),
            ConflictCause::OtherStore => (
                "seems to use another store, and may lead with it",
                "give all pods an address of the same etcd cluster or database",
            ),
            ConflictCause::Unwrapped => ("runs its program without bellwether exec", "delete them"),
            ConflictCause::HigherEpoch(epoch) => {
                return format!(
                    "the pod {} has the epoch {epoch}, which is higher than this sidecar's, so the fencing token would \
                     fall; give the new pods --epoch {epoch} (election.epoch in the charts)",
                    self.pod
                );
            }
            ConflictCause::HigherTerm(Term { epoch, token }) => {
                return format!(
                    "the pod {} has reached the term {epoch}/{token}, and this sidecar's store would issue a lower one, so \
                     the fencing token would fall; give the new pods --epoch {} (election.epoch in the charts)",
                    self.pod,
                    epoch.0.saturating_add(1)
                );
            }
        };
        format!(
            "the pod {} {cause}; this sidecar waits until no such pod runs. If no rollout is replacing them, {fix}",
            self.pod
        )
    }
}
