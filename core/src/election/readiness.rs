//! Whether a candidate's pod can serve. Ready pods claim the lock before all others. None of this affects safety.

use std::time::Duration;

use crate::protections::Protection;

/// How much longer than a ready pod a pod that is not ready waits before it claims. In this time the ready ones have had
/// their turns, also if the first of them has died. It is shorter than the time after which a leader that has resigned
/// claims the lock again.
const NOT_READY_DELAY: Duration = Duration::from_millis(400);

/// What a candidate says about its pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Readiness {
    /// Nothing: it has no pod, cannot read it, or is of an older version.
    #[default]
    Unknown,
    /// The pod's condition `Ready` is true.
    Ready,
    /// That condition is not true.
    NotReady,
}

impl Readiness {
    /// Reads the optional field `ready` of the stored formats.
    #[must_use]
    pub const fn from_field(ready: Option<bool>) -> Self {
        match ready {
            None => Self::Unknown,
            Some(true) => Self::Ready,
            Some(false) => Self::NotReady,
        }
    }

    /// The value of that field.
    #[must_use]
    pub const fn field(self) -> Option<bool> {
        match self {
            Self::Unknown => None,
            Self::Ready => Some(true),
            Self::NotReady => Some(false),
        }
    }

    /// A candidate that says nothing counts as ready, so that it keeps its turn.
    pub(super) fn counts_as_ready(self) -> bool {
        self != Self::NotReady || Protection::NoReadyOrder.is_off()
    }

    /// How much longer this candidate waits if another one may claim before it.
    pub(super) fn claim_delay(self) -> Duration {
        if self.counts_as_ready() { Duration::ZERO } else { NOT_READY_DELAY }
    }
}
