//! What can go wrong: every kind of fault, with its parameters.

mod execute;
mod last_renewal;
mod late_changes;
mod members;
mod operators;
mod plan;
mod resign_at_confirm;
mod restarts;
mod restores;

use std::time::Duration;

use crate::etcd_lock::network::Ways;
use crate::world::MachineFault;

pub(crate) use last_renewal::LastRenewal;
pub(crate) use members::MemberTurn;
pub(crate) use plan::plan;
pub(crate) use resign_at_confirm::ResignAtConfirm;

type PlannedFault = crate::world::PlannedFault<SimulatedFault>;

/// The candidates that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CandidateTarget {
    /// The candidate that answers 200 at that moment, else the first candidate.
    Leader,
    Candidate(usize),
    Everybody,
}

/// The etcd members that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberTarget {
    /// The member that leads the others with a majority, else the first member.
    EtcdLeader,
    Member(usize),
    All,
}

/// What happens to a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchTrouble {
    Compacted,
    Ends,
    LosesNext,
    Silent,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SimulatedFault {
    // ---- the network
    Cut {
        who: CandidateTarget,
        which: MemberTarget,
        ways: Ways,
        hold: bool,
        lasts: Duration,
    },
    Refuse {
        who: CandidateTarget,
        which: MemberTarget,
        lasts: Duration,
    },
    Reset {
        who: CandidateTarget,
        which: MemberTarget,
    },
    Slow {
        who: CandidateTarget,
        which: MemberTarget,
        ways: Ways,
        most: Duration,
        lasts: Duration,
    },
    Lossy {
        who: CandidateTarget,
        which: MemberTarget,
        one_in: u64,
        lasts: Duration,
    },
    Repeat {
        who: CandidateTarget,
        which: MemberTarget,
        lasts: Duration,
    },
    /// The leader's network is slow at first, then cut.
    Fade {
        ways: Ways,
        slow: Duration,
        gone: Duration,
    },
    Watch {
        who: CandidateTarget,
        trouble: WatchTrouble,
        nth: usize,
    },
    /// The events of all watches are late by up to this duration. Responses are not.
    LateEvents {
        most: Duration,
        lasts: Duration,
    },
    // ---- processes and machines
    Machine(CandidateTarget, MachineFault),
    /// The leader is asked to resign when its next confirm leaves. The answer to that confirm waits for `late` in a
    /// queue.
    ResignUnderConfirm {
        cooldown: Duration,
        late: Duration,
    },
    RenewCredentials {
        who: CandidateTarget,
    },
    /// Every pod is replaced by one of the next revision.
    Update,
    /// A second process of the first candidate starts on a copy of the first one's saved state. `back`: the other way
    /// round.
    CopyFolder {
        back: bool,
    },
    // ---- etcd
    Member(MemberFault),
    // ---- operators
    Operator(OperatorFault),
    // ---- labels
    ApiServerAway {
        lasts: Duration,
    },
}

/// One fault of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberFault {
    Kill {
        which: MemberTarget,
        rest: Duration,
    },
    Stop {
        which: MemberTarget,
        lasts: Duration,
    },
    StallDisk {
        which: MemberTarget,
        lasts: Duration,
    },
    /// The member is cut off from the other members. Clients still reach it.
    Isolate {
        which: MemberTarget,
        lasts: Duration,
    },
    /// etcd's leader and the leading candidate are cut off together from all others, and that member serves stale reads.
    StaleReads {
        lasts: Duration,
    },
    /// No messages from one member to another, in one direction.
    CutOneWay {
        from: usize,
        to: usize,
        lasts: Duration,
    },
    /// The member applies committed entries later than the others.
    Lag {
        which: MemberTarget,
        lag: Duration,
        lasts: Duration,
    },
    /// The member is removed, and a new one takes its place.
    Replace {
        member: usize,
        rest: Duration,
    },
    /// The leading candidate's network is slow. `into` after the start of its next renewal, the disk of etcd's leader
    /// stalls. When the attempt is over, the candidate gets no answers for `lasts`.
    StallUnderLoad {
        ways: Ways,
        into: Duration,
        lasts: Duration,
    },
    Elect,
    Compact,
    NoSpace {
        lasts: Duration,
    },
    /// The store comes back empty or with an early backup. A candidate that knows later revisions may not lead before
    /// it is restarted with a higher epoch.
    Wipe {
        down: Duration,
        restart_after: Duration,
        to_backup: bool,
    },
    /// The same, but in less time than a lease lasts, and with a backup of this age from the current term. So there is
    /// a leader when the store is back.
    Restore {
        age: Duration,
        down: Duration,
        restart_after: Duration,
    },
}

/// What a store comes back with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoreSource {
    Nothing,
    EarlyBackup,
    /// A backup with exactly the lock key that existed last.
    BackupWithCurrentLock,
}

/// One action of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OperatorFault {
    DeleteLock,
    DeleteHeld,
    DeletePrefix,
    /// Overwrites the lock key, with the same lease or with another one that expires soon.
    PutOverLock {
        keep_lease: bool,
    },
    /// A lock key without a lease. It blocks all candidates until it is deleted.
    PutWithoutLease {
        clear_after: Duration,
    },
    RevokeLease,
    /// A candidate with the other layout uses the same lock key.
    OtherLayout {
        lasts: Duration,
    },
    DeleteCandidate {
        who: CandidateTarget,
    },
}

impl SimulatedFault {
    /// The name of its kind, in the tally.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Cut { ways: Ways::Both, hold: true, .. } => "link cut, held back",
            Self::Cut { ways: Ways::Both, hold: false, .. } => "link cut, lost",
            Self::Cut { ways: Ways::OnlyTo, .. } => "requests cut",
            Self::Cut { ways: Ways::OnlyBack, .. } => "answers cut",
            Self::Refuse { .. } => "refused",
            Self::Reset { .. } => "reset",
            Self::Slow { ways: Ways::Both, .. } => "slow link",
            Self::Slow { ways: Ways::OnlyTo, .. } => "slow requests",
            Self::Slow { ways: Ways::OnlyBack, .. } => "slow answers",
            Self::Lossy { .. } => "calls lost",
            Self::Repeat { .. } => "requests repeated",
            Self::Fade { .. } => "network fades",
            Self::Watch { trouble: WatchTrouble::Compacted, .. } => "watch compacted",
            Self::Watch { trouble: WatchTrouble::Ends, .. } => "watch ended",
            Self::Watch { trouble: WatchTrouble::LosesNext, .. } => "watch loses a change",
            Self::Watch { trouble: WatchTrouble::Silent, .. } => "watch silently dead",
            Self::LateEvents { .. } => "watch events late",
            Self::Machine(_, fault) => fault.kind(),
            Self::ResignUnderConfirm { .. } => "resign under a confirm",
            Self::RenewCredentials { .. } => "credentials renewed",
            Self::CopyFolder { .. } => "second process on a copy",
            Self::Update => "rolling update",
            Self::Member(fault) => fault.kind(),
            Self::Operator(fault) => fault.kind(),
            Self::ApiServerAway { .. } => "API server away",
        }
    }
}

impl MemberFault {
    /// If the fault restores the store: how long after its start the store is back.
    fn store_is_back_after(self) -> Option<Duration> {
        match self {
            Self::Wipe { down, .. } => Some(down),
            Self::Restore { age, down, .. } => Some(age + down),
            _ => None,
        }
    }

    const fn kind(self) -> &'static str {
        match self {
            Self::Kill { .. } => "member killed",
            Self::Stop { .. } => "member stopped",
            Self::StallDisk { .. } => "member's disk stalled",
            Self::Isolate { .. } => "member cut from the others",
            Self::StaleReads { .. } => "former etcd leader serves reads",
            Self::CutOneWay { .. } => "members cut one way",
            Self::Lag { .. } => "member lags",
            Self::Replace { .. } => "member replaced",
            Self::StallUnderLoad { .. } => "etcd leader's disk stalled in a slow renewal",
            Self::Elect => "etcd leader changed",
            Self::Compact => "store compacted",
            Self::NoSpace { .. } => "out of space",
            Self::Wipe { to_backup: false, .. } => "store wiped",
            Self::Wipe { to_backup: true, .. } => "store restored",
            Self::Restore { .. } => "store restored under a leader",
        }
    }
}

impl OperatorFault {
    const fn kind(self) -> &'static str {
        match self {
            Self::DeleteLock => "operator deletes the lock",
            Self::DeleteHeld => "operator deletes the key held",
            Self::DeletePrefix => "operator deletes the prefix",
            Self::PutOverLock { .. } => "operator puts over the lock",
            Self::PutWithoutLease { .. } => "operator puts a lock without a lease",
            Self::OtherLayout { .. } => "operator starts the other layout",
            Self::RevokeLease => "operator revokes the lease",
            Self::DeleteCandidate { .. } => "operator deletes a candidate",
        }
    }
}
