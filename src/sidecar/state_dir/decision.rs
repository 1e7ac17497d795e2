//! Decides what a process does with the state that an earlier process saved.

use std::time::Duration;

use bellwether_election::{Held, Participation, SavedState};
use bellwether_process::input::HumanDuration;
use bellwether_types::time::Instant;
use bellwether_types::timings::LEASE_TTL_DEFAULT;
use thiserror::Error;

use super::record::{Damage, SavedTerm, StateOrigin};

/// The process that now begins.
#[derive(Clone, Debug)]
pub struct CurrentProcess {
    /// Which sidecar it is, in which boot and in which folder.
    pub origin: StateOrigin,
    /// When it began.
    pub began: Instant,
    /// `--lease-ttl`
    pub lease_ttl: Duration,
    /// `--answer-validity`
    pub answer_validity: Duration,
    /// Whether it is a candidate or an observer.
    pub part: Participation,
    /// Whether it has `--failover-time`.
    pub wants_deputy: bool,
}

/// What to do with the saved state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResumeDecision {
    /// Resume the term with the same lease.
    Resume,
    /// Release the lock, for this reason.
    Release(ReleaseReason),
    /// Ignore the state, for this reason.
    Ignore(IgnoreReason),
}

/// Why the lock is released and the term is not resumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ReleaseReason {
    /// The earlier process died too soon. A sidecar that dies again and again cannot lead, and would keep others from
    /// leading.
    #[error("it ran for less than one lease, {}", HumanDuration(*.0))]
    CrashLoop(Duration),
    /// Either of two leases may have the lock.
    #[error("it ended while it moved its keys to a new lease")]
    Move,
    /// See [`SavedState::is_for_release`].
    #[error("it ended before the store had confirmed its claim or its release")]
    Unconfirmed,
    /// A lease begins again when etcd restarts, and for each new reader of a record. With a deputy that costs minutes.
    #[error("its lease is over, but the store may still have it")]
    Stale,
    /// The timings would not fit a shorter lease. In etcd a longer one would stay for the whole term.
    #[error("it led with a lease of {}, and --lease-ttl is {}", HumanDuration(*.recorded), HumanDuration(*.wanted))]
    OtherTtl {
        /// How long the saved lease lasts.
        recorded: Duration,
        /// `--lease-ttl`
        wanted: Duration,
    },
    /// This sidecar is an observer.
    #[error("with --never-lead this sidecar does not lead")]
    NeverLeads,
}

/// Why the saved state is not used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum IgnoreReason {
    /// It cannot be read, or its values are impossible.
    #[error("it is damaged: {0}")]
    Damaged(Damage),
    /// It is from another sidecar, folder or boot.
    #[error("it is foreign: {0}")]
    Foreign(Difference),
    /// The lease has expired.
    #[error("it is stale: the lease was last renewed {} ago, and lasts {}", HumanDuration(*.age), HumanDuration(*.ttl))]
    Stale {
        /// The time since the last renewal.
        age: Duration,
        /// How long the lease lasts.
        ttl: Duration,
    },
}

/// What is different between the saved state and this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Difference {
    /// The machine was restarted, and the boot clock with it.
    #[error("the machine was restarted since")]
    Boot,
    /// The folder was copied, for example with `cp -a`, or the lock file was replaced.
    #[error("the folder is a copy, or its lock file was replaced")]
    LockFile,
    /// `--election` or `--namespace`
    #[error("it belongs to another election")]
    Election,
    /// `--lock`
    #[error("it belongs to another kind of store")]
    Store,
    /// `--lock-key`
    #[error("it belongs to another lock key")]
    LockKey,
    /// `--identity`
    #[error("it belongs to another identity")]
    Identity,
    /// `--epoch`
    #[error("it belongs to another epoch")]
    Epoch,
}

impl CurrentProcess {
    /// Decides what to do with the saved state. Call this when the process begins.
    ///
    /// The order of the checks matters. Foreign and damaged states come first, because nothing else in them can be
    /// trusted.
    pub fn judge(&self, saved: &SavedTerm) -> ResumeDecision {
        let state = &saved.state;
        if let Some(difference) = self.origin.difference(&saved.origin) {
            return ResumeDecision::Ignore(IgnoreReason::Foreign(difference));
        }
        if state.sent > self.began || saved.began > self.began {
            return ResumeDecision::Ignore(IgnoreReason::Damaged(Damage::InFuture));
        }
        let age = self.began.since(state.sent);
        // After the lease was raised in PostgreSQL, a leader counts with the old one, but the row is held for the new one.
        if age >= state.ttl.max(self.lease_ttl) {
            return if self.wants_deputy {
                ResumeDecision::Release(ReleaseReason::Stale)
            } else {
                ResumeDecision::Ignore(IgnoreReason::Stale { age, ttl: state.ttl })
            };
        }
        match self.part {
            Participation::Observer => return ResumeDecision::Release(ReleaseReason::NeverLeads),
            Participation::Candidate => {}
        }
        if state.was_moving_lease() {
            return ResumeDecision::Release(ReleaseReason::Move);
        }
        if state.is_for_release {
            return ResumeDecision::Release(ReleaseReason::Unconfirmed);
        }
        // etcd raises a short lease to its own minimum, so that one says nothing about the flag.
        let was_lowered = state.ttl > self.lease_ttl.max(LEASE_TTL_DEFAULT);
        if state.ttl < self.lease_ttl || (was_lowered && matches!(state.held, Held::EtcdLease { .. })) {
            return ResumeDecision::Release(ReleaseReason::OtherTtl { recorded: state.ttl, wanted: self.lease_ttl });
        }
        // If the earlier process renewed nothing, `sent` is before `began`, and the difference counts as zero.
        if state.sent.since(saved.began) < state.ttl {
            return ResumeDecision::Release(ReleaseReason::CrashLoop(state.ttl));
        }
        ResumeDecision::Resume
    }

    /// The state to save before anything is sent. It now belongs to this process. So if this process dies before its
    /// first renewal, it counts as one that died too soon, and not as one that began when the earlier process began.
    pub fn taken_over(&self, saved: &SavedTerm) -> SavedTerm {
        SavedTerm {
            origin: self.origin.clone(),
            began: self.began,
            // Answers of the earlier process may still be valid, and for longer than those of this process.
            state: SavedState { validity: self.answer_validity.max(saved.state.validity), ..saved.state.clone() },
        }
    }
}

impl StateOrigin {
    fn difference(&self, other: &Self) -> Option<Difference> {
        let Self { boot, lock, election, store, lock_key, identity, epoch } = other;
        let differs = [
            (self.boot != *boot, Difference::Boot),
            (self.lock != *lock, Difference::LockFile),
            (self.election != *election, Difference::Election),
            (self.store != *store, Difference::Store),
            (self.lock_key != *lock_key, Difference::LockKey),
            (self.identity != *identity, Difference::Identity),
            (self.epoch != *epoch, Difference::Epoch),
        ];
        differs.into_iter().find_map(|(differs, difference)| differs.then_some(difference))
    }
}
