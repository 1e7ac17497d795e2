//! Why a candidate changes its state.

use strum::{IntoStaticStr, VariantArray};

/// Why a transition happened: the `reason` label of `bellwether_transitions_total`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Reason {
    /// The start is over, and the candidate waits for the lock.
    Registered,
    /// The start is over, but it does not wait for the lock: it never leads, or may not lead yet.
    #[strum(serialize = "looks_on")]
    NotEligible,
    /// It resumed the term of an earlier process.
    Inherited,
    /// It claimed the lock. In etcd, the claim also confirmed the last keep-alive.
    Claimed,
    /// It already held the lock from an earlier claim, and now a renewal is confirmed.
    Adopted,
    /// After jeopardy, a confirmed renewal showed that it had held the lock all the time, or the deputy promised again.
    Resumed,
    /// `until` passed.
    UntilPassed,
    /// The deputy's promise ended before the leader could dismiss it.
    PromiseEnded,
    /// The wall clock has gained more than the safety margin on the boot clock.
    ClockJumped,
    /// The keep-alive stream ended, and no renewal was confirmed within the reconnect window.
    StreamEnded,
    /// The lease has expired or was revoked.
    LeaseLost,
    /// The lock key was deleted, or the record has no holder any more.
    LockDeleted,
    /// Another program wrote the lock.
    LockOverwritten,
    /// It was told to resign.
    Resigned,
    /// A candidate with a higher priority has been ready for `--prefer-after`.
    Outranked,
    /// It was told to stop.
    Stopped,
    /// The command ended by itself.
    WorkFinished,
    /// A hook failed.
    WorkFailed,
    /// The application is not healthy.
    AppUnhealthy,
    /// Its pod is not ready because the kubelet is silent, and a standby is ready.
    KubeletSilent,
    /// Its pod has served in this term but is no longer ready, and a standby is ready.
    PodNotReady,
    /// It has never been able to read its pod, and a standby is ready.
    PodUnread,
    /// Its pod is a Job's, and another pod can lead.
    JobPod,
    /// No process of its application does the leader's work, and a standby has one that waits. Or its command
    /// keeps failing, and a standby is ready.
    NoWorker,
    /// The deadline of its pod's deletion has passed.
    PodDeleted,
    /// Another pod may act without this lock, and goes first.
    OtherLock,
    /// Another process of this candidate has taken over its lease.
    Superseded,
    /// The store was wiped or restored.
    StoreReset,
    /// The endpoints lead to more than one store.
    SeveralClusters,
    /// The lock key is used both as a single key and as a queue.
    OtherLayout,
}

impl Reason {
    /// Whether a leader that stands down for this reason has a safe lock, and work that is worth finishing.
    #[must_use]
    pub const fn is_planned(self) -> bool {
        matches!(
            self,
            Self::Stopped
                | Self::Resigned
                | Self::Outranked
                | Self::KubeletSilent
                | Self::PodNotReady
                | Self::PodUnread
                | Self::JobPod
                | Self::NoWorker
        )
    }
}
