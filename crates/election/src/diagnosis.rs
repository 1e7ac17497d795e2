//! The two questions that an operator has: can this replica lead, and is the election's work being done?
//!
//! `check`, `status`, the rollout gate, the Warning events and the metrics take their answers from here. Each adds only
//! its delay and its words, so that none of them says "fine" where another does not. The election never acts on this.

use strum::{IntoStaticStr, VariantArray};

use super::not_leading::NotLeading;
use crate::workers::{Worker, WorkerLoss};

/// Whether a replica can lead.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Ability {
    /// It leads, or would if the lock were free.
    Able,
    /// It cannot lead now, but this can end without a person.
    Waits(NotLeading),
    /// It is not meant to lead, which is no fault.
    NotMeant(NotLeading),
    /// It cannot lead until a person acts. The reason's sentence has the fix.
    Blocked(NotLeading),
}

impl Ability {
    /// Judges all reasons that hold. The worst decides, and among equally bad ones the first.
    #[must_use]
    pub fn of(reasons: impl IntoIterator<Item = NotLeading>) -> Self {
        let worse = |worst: Self, next: Self| if next.severity() > worst.severity() { next } else { worst };
        reasons.into_iter().map(Self::of_one).fold(Self::Able, worse)
    }

    /// Why it would not lead even if the lock were free.
    #[must_use]
    pub const fn obstacle(&self) -> Option<&NotLeading> {
        match self {
            Self::Able => None,
            Self::Waits(why) | Self::NotMeant(why) | Self::Blocked(why) => Some(why),
        }
    }

    fn of_one(why: NotLeading) -> Self {
        match why {
            NotLeading::LockHeld(_) | NotLeading::LockFree => Self::Able,
            NotLeading::OtherLock(ref conflict) if conflict.needs_a_person() => Self::Blocked(why),
            NotLeading::Starting
            | NotLeading::Unconfirmed
            | NotLeading::SilentHolder(_)
            | NotLeading::Jeopardy
            | NotLeading::StandingDown
            | NotLeading::WorkStopping
            | NotLeading::CoolingDown(_)
            | NotLeading::AppStarting(_)
            | NotLeading::AppUnhealthy(_)
            | NotLeading::EtcdUnreachable
            | NotLeading::ApiServerUnreachable
            | NotLeading::StoreUnreachable(_)
            | NotLeading::KeyDeleted { .. }
            | NotLeading::LeaseDeleted { .. }
            | NotLeading::RecordDeleted { .. }
            | NotLeading::ServerChanged { .. }
            // These two are normal for a while: after a crash of a pod with this name, and in a rollout to another lock.
            | NotLeading::IdentityTaken
            | NotLeading::OtherLock(_) => Self::Waits(why),
            NotLeading::NeverLeads | NotLeading::PodDeleted => Self::NotMeant(why),
            NotLeading::LockWithoutLease(_)
            | NotLeading::StoreReset { .. }
            | NotLeading::SeveralClusters
            | NotLeading::OtherLayout
            | NotLeading::UnsupportedServer(_)
            | NotLeading::EtcdCorrupt
            | NotLeading::EtcdNoSpace
            | NotLeading::ApiServerRefuses(_)
            | NotLeading::StoreRefuses(_)
            | NotLeading::Coordinated
            | NotLeading::LeaseRaised { .. } => Self::Blocked(why),
        }
    }

    const fn severity(&self) -> u8 {
        match self {
            Self::Able => 0,
            Self::Waits(_) => 1,
            Self::NotMeant(_) => 2,
            Self::Blocked(_) => 3,
        }
    }

    /// The reason, if a person must act.
    #[must_use]
    pub const fn blocked(&self) -> Option<&NotLeading> {
        if let Self::Blocked(why) = self { Some(why) } else { None }
    }
}

/// Why no Service sends requests to the leader's pod. Only the leader knows this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum PodFault {
    /// The pod is not ready.
    NotReady,
    /// The pod lacks the leader's label, for another cause than the two below.
    LabelMissing,
    /// The pod lacks the label, because the API server refuses a request.
    LabelRefused,
    /// The pod lacks the label, because its annotation has a higher term than the leader's.
    HigherTerm,
}

impl PodFault {
    /// The inverse of the name in `/status`. A name of a later version still means that no request reaches the pod.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self::VARIANTS.iter().copied().find(|fault| <&str>::from(fault) == name).unwrap_or(Self::NotReady)
    }

    const fn sentence(self) -> &'static str {
        match self {
            Self::NotReady => {
                "the leader's pod is not ready, so Services send it no requests; see kubectl describe pod. It hands over \
                 by itself only to a ready standby, and only if it was ready for a minute of its term. Otherwise, if the \
                 application hangs, move the lock with bellwether resign"
            }
            Self::LabelMissing => {
                "the leader's pod lacks the leader's label, so a Service that selects the label has no endpoint; the \
                 sidecar's log has the cause and the fix, such as an API server that it cannot reach"
            }
            Self::LabelRefused => {
                "the leader's pod lacks the leader's label, because the API server refuses a request; apply the Role and \
                 the admission policies that belong to this pod's settings"
            }
            Self::HigherTerm => {
                "the leader's pod lacks the leader's label, because its term annotation (epoch/term) is higher than the \
                 leader's term, as when pods are restored beside an empty store; give all pods an --epoch above the one in \
                 that annotation (election.epoch in the charts)"
            }
        }
    }
}

/// What a source knows about the leader. A source is a sidecar, or a read of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderEvidence {
    /// The source itself leads, so it also knows its worker and its pod.
    Itself(Worker, Option<PodFault>),
    /// The source stands down, and its work may still be finishing.
    Draining,
    /// A read of the store has shown that the holder renews its lock.
    Renewing,
    /// The lock names a holder, but nothing shows that it is alive.
    Unchecked,
    /// The holder has stopped renewing.
    Silent,
    /// The lock is free, or nobody leads with it.
    Nobody,
    /// The source cannot read the lock, or the other replicas may use another one.
    Unseen,
}

/// Whether the election's work is being done. The text is the reason, for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum WorkStatus {
    /// It is not.
    Stopped(&'static str),
    /// The source cannot tell.
    Unknown(&'static str),
    /// A leader is alive, and the source knows of no fault in its work.
    Running,
}

impl WorkStatus {
    /// Judges what a source knows.
    #[must_use]
    pub const fn of(leader: LeaderEvidence) -> Self {
        match leader {
            LeaderEvidence::Itself(Worker::Lost(loss), _) => Self::Stopped(match loss {
                WorkerLoss::Failed | WorkerLoss::Cancelled | WorkerLoss::Vanished => {
                    "nobody does the leader's work: the last worker has ended; see the application's log"
                }
                WorkerLoss::CommandFailing => {
                    "nobody does the leader's work: the command keeps failing; see its output and the sidecar's log"
                }
                WorkerLoss::HookFailing => {
                    "nobody does the leader's work: the on-lead hook has failed, and is being tried again; see its output"
                }
            }),
            LeaderEvidence::Itself(_, Some(fault)) => Self::Stopped(fault.sentence()),
            // Most applications name no owner. A worker that has returned may be a loop that sleeps between its runs.
            LeaderEvidence::Itself(Worker::Unknown | Worker::Present | Worker::Returned, None)
            | LeaderEvidence::Renewing => Self::Running,
            LeaderEvidence::Silent => Self::Stopped("the holder of the lock has stopped renewing it"),
            LeaderEvidence::Nobody => Self::Stopped("nobody leads"),
            LeaderEvidence::Draining => Self::Unknown("the leader is standing down"),
            LeaderEvidence::Unchecked => Self::Unknown("it is not known whether the holder of the lock is alive"),
            LeaderEvidence::Unseen => Self::Unknown("it is not known who leads"),
        }
    }

    /// `None` while the work is being done.
    #[must_use]
    pub const fn reason(self) -> Option<&'static str> {
        match self {
            Self::Stopped(why) | Self::Unknown(why) => Some(why),
            Self::Running => None,
        }
    }
}
