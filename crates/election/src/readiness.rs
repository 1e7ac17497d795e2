//! Whether a candidate's pod can serve. Ready pods claim the lock first, and those of Jobs last. None of this
//! affects safety.

use std::time::Duration;

use bellwether_types::protections::Sabotage;

/// How much longer than a ready pod a pod that is not ready waits before it claims. In this time the ready ones have had
/// their turns, also if the first of them has died. It is shorter than the time after which a leader that has resigned
/// claims the lock again.
const NOT_READY_DELAY: Duration = Duration::from_millis(400);
/// How long a Job's pod leaves a free lock to the others. Each of them has claimed by then: also one that a record does not
/// list, and one that has just resigned.
const JOB_DELAY: Duration = Duration::from_secs(3);

/// What a candidate says about its pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Readiness {
    /// Nothing: it has no pod, or cannot read it.
    #[default]
    Unknown,
    /// The pod's condition `Ready` is true.
    Ready,
    /// That condition is not true.
    NotReady,
    /// The pod ends with its task, and does not serve as the replicas do.
    OfJob,
}

impl Readiness {
    /// Reads the optional fields `ready` and `job` of the stored formats.
    #[must_use]
    pub const fn from_fields(ready: Option<bool>, job: bool) -> Self {
        match ready {
            _ if job => Self::OfJob,
            None => Self::Unknown,
            Some(true) => Self::Ready,
            Some(false) => Self::NotReady,
        }
    }

    /// The value of `ready`.
    #[must_use]
    pub const fn field(self) -> Option<bool> {
        match self {
            Self::Unknown => None,
            Self::Ready => Some(true),
            Self::NotReady | Self::OfJob => Some(false),
        }
    }

    /// The value of `job`.
    #[must_use]
    pub const fn is_of_job(self) -> bool {
        matches!(self, Self::OfJob)
    }

    /// The lower number claims first. A candidate that says nothing counts as ready, so that it keeps its turn.
    pub(super) fn turn(self) -> u8 {
        match self {
            Self::NotReady if !Sabotage::NoReadyOrder.is_on() => 1,
            Self::Unknown | Self::Ready | Self::NotReady => 0,
            Self::OfJob => 2,
        }
    }

    /// A pod that its sidecar cannot read counts as not ready. So if no sidecar may read its pod, `--prefer-after` and a
    /// missing worker cause no handover.
    pub(super) fn counts_as_ready(self) -> bool {
        self.turn() == 0
    }

    /// For how long this candidate treats a free lock as held, unless it is the named successor.
    pub(super) const fn job_delay(self) -> Duration {
        if self.is_of_job() { JOB_DELAY } else { Duration::ZERO }
    }

    /// How much longer this candidate waits if another one may claim before it.
    pub(super) fn claim_delay(self) -> Duration {
        if self.counts_as_ready() { Duration::ZERO } else { NOT_READY_DELAY }
    }
}
