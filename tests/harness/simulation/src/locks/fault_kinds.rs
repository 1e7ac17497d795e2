//! The faults that a plan can contain. `faults` carries them out.

use std::time::Duration;

use crate::Lock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    /// The process is killed, and so is each next one soon after its start.
    CrashLoop,
    /// `--app-health` fails.
    Unhealthy,
    Stop,
    Freeze,
    /// The hypervisor stops the machine with its boot clock, and corrects the wall clock afterwards.
    StopGuest,
    WallJumps {
        is_forward: bool,
    },
    Partition,
    BadCalls,
    WatchEnds,
    WatchFallsSilent,
    Outage,
    Member(MemberFault),
    /// etcd has a new leader at once.
    MoveLeader,
    Restart,
    Failover,
    /// A crash of the store loses its last release.
    ClaimReturns,
    DeleteClaim,
    DeleteSession,
    /// Somebody deletes the table, the folder or the prefix.
    Wipe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberFault {
    Killed,
    Stopped,
    /// Its disk stalls.
    Stalls,
    CutOff,
    Lags,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedLockFault {
    pub at: Duration,
    pub fault: Fault,
    pub machine: usize,
    pub lasts: Duration,
    /// Decides its details, so that they stay the same when other faults are left out.
    pub seed: u64,
}

impl Fault {
    /// Those of a storm.
    pub fn of(lock: Lock) -> Vec<Self> {
        use MemberFault::{CutOff, Killed, Lags, Stalls, Stopped};
        let mut all = match lock {
            Lock::Etcd | Lock::Queue => [Killed, Stopped, Stopped, Stalls, Stalls, CutOff, Lags]
                .map(Self::Member)
                .into_iter()
                .chain([Self::MoveLeader])
                .collect(),
            Lock::Postgres => vec![Self::Restart, Self::Failover, Self::Failover, Self::Failover, Self::ClaimReturns],
            Lock::Lease | Lock::File => vec![Self::Outage, Self::ClaimReturns],
        };
        all.extend([Self::Kill, Self::Stop, Self::Freeze, Self::Partition, Self::WatchEnds, Self::WatchFallsSilent]);
        all.extend([Self::StopGuest, Self::WallJumps { is_forward: true }, Self::WallJumps { is_forward: false }]);
        all
    }

    /// The name of its kind, in the tally.
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Kill => "process killed",
            Self::CrashLoop => "crash loop",
            Self::Unhealthy => "application unhealthy",
            Self::Stop => "SIGTERM",
            Self::Freeze => "process stopped",
            Self::StopGuest => "guest stopped with its clock",
            Self::WallJumps { is_forward: true } => "wall clock set forward",
            Self::WallJumps { is_forward: false } => "wall clock set back",
            Self::Partition => "machine cut off",
            Self::BadCalls => "calls lost and delayed",
            Self::WatchEnds => "watch ended",
            Self::WatchFallsSilent => "watch silent",
            Self::Outage => "outage of the store",
            Self::Member(MemberFault::Killed) => "member killed",
            Self::Member(MemberFault::Stopped) => "member stopped",
            Self::Member(MemberFault::Stalls) => "disk of a member stalled",
            Self::Member(MemberFault::CutOff) => "member cut off",
            Self::Member(MemberFault::Lags) => "member lags",
            Self::MoveLeader => "etcd's leader moved",
            Self::Restart => "restart of the store",
            Self::Failover => "failover",
            Self::ClaimReturns => "released claim back",
            Self::DeleteClaim => "claim deleted",
            Self::DeleteSession => "session deleted",
            Self::Wipe => "all records deleted",
        }
    }
}
