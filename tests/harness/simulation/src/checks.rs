//! The checks that follow the faults of an election. Each needs a certain situation, so a run can pass without it.
//! A batch counts them, because a check that is always skipped or excused proves nothing.

use strum::{IntoStaticStr, VariantArray};

/// Each variant says what is played or looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Check {
    /// The writes of a candidate while nothing happens.
    WritesAtRest,
    /// A handover to a candidate that can lead.
    NamedSuccessor,
    /// A handover to a candidate that has just died.
    DeadSuccessor,
    /// The leader's worker ends.
    LostWorker,
    /// The leader stops, and some standbys are not ready.
    UnreadyPods,
    /// The leader's kubelet stops.
    SilentKubelet,
    /// The leader's pod becomes unready, or was never read.
    UnreadyLeader,
    /// The leader's pod turns out to be a Job's.
    JobPods,
    /// The choice of the deputy.
    NamedDeputy,
    /// The requests that a deputy costs.
    RequestsAtRest,
    /// The store is down for almost the whole lease.
    Outage,
    /// The deputy dies.
    DeadDeputy,
    /// The leader is frozen, killed or lost, or receives nothing.
    SilentLeader,
    /// Only the former leader is left.
    FormerLeaderAlone,
    /// An operator releases the lock after all replicas were lost.
    ForcedRelease,
}

impl Check {
    /// Its name in the output.
    pub fn name(self) -> &'static str {
        self.into()
    }
}
