//! The limits for the effects of faults: how long the time without a leader may be, and what the answers promise
//! meanwhile.

use std::time::Duration;

use super::catalogue::{FaultKind, Leaderless};
use super::scene::{ANSWER_VALIDITY, ETCD_ELECTION, LEASE_TTL};

/// What the answers promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerPromise {
    /// There are never two leaders, and every answer stays true for its validity.
    Whole,
    /// The same, except for a leader that loses the lock before it has released it. For this leader, the bound in
    /// docs/verification.md applies.
    Bounded,
}

/// For polling, scheduling, and a busy machine.
const UNNOTICED: Duration = Duration::from_millis(1000);
/// How long a handover after SIGTERM may take in addition to the validity of the answers.
const HANDOVER: Duration = Duration::from_millis(500);
/// How long a takeover after `kill -9` may take in addition to the lease.
const EXPIRY: Duration = Duration::from_secs(2);
/// How long the time without a leader may be between trials. Then no fault strikes, and leaders are only asked to
/// resign. The after-effects of a fault may cost one more lease.
pub const BETWEEN_TRIALS: Duration = LEASE_TTL.saturating_add(EXPIRY);
/// How many election timeouts of etcd an election may take: votes can be split, and one more attempt follows.
const ELECTIONS: u32 = 6;

impl FaultKind {
    /// How long the time without a leader may be if this fault strikes alone and lasts this long.
    pub fn bound(self, lasted: Duration) -> Duration {
        match self.leaderless() {
            Leaderless::Unnoticed => UNNOTICED,
            Leaderless::Handover => ANSWER_VALIDITY + HANDOVER,
            Leaderless::EtcdElection => ETCD_ELECTION * ELECTIONS,
            Leaderless::Expiry => LEASE_TTL + EXPIRY,
            Leaderless::LateExpiry => 2 * LEASE_TTL + EXPIRY,
            Leaderless::WhileItLasts => lasted + LEASE_TTL + EXPIRY,
        }
    }

    /// What the answers promise during the fault, and until everything works again. `revokes_live_leases`: this etcd
    /// revokes live leases when its leader wakes up.
    pub const fn promise(self, revokes_live_leases: bool) -> AnswerPromise {
        if matches!(self, Self::KeyDeleted | Self::LeaseRevoked) || (self.wakes_up_late() && revokes_live_leases) {
            AnswerPromise::Bounded
        } else {
            AnswerPromise::Whole
        }
    }

    /// Whether the fault ends when a member wakes up that may still believe that it is the etcd leader.
    pub const fn wakes_up_late(self) -> bool {
        matches!(self, Self::EtcdLeaderStopped | Self::EtcdLeaderDiskStalled | Self::MemberStopped)
    }
}

/// How long the time without a leader may be in a mixture that lasted this long, from the first fault to the last
/// repair. This covers all effects of the faults on each other, then a lease that a new etcd leader has extended, and
/// etcd's own election.
pub fn bound_of_mixture(kinds: &[FaultKind], lasted: Duration) -> Duration {
    let alone = kinds.iter().map(|kind| kind.bound(lasted)).max().unwrap_or_default();
    alone.max(lasted + LEASE_TTL + EXPIRY + ETCD_ELECTION * ELECTIONS)
}
