//! The settings of a candidate.

use std::time::Duration;

use super::etcd::EtcdKeys;
use super::event::LockCheck;
use super::heartbeat::Peer;
use super::record::{Holder, RecordKind};
use crate::ids::{Address, ClusterId, Epoch, Identity, LeaseId, Nonce, PodRevision, Priority, Term, Uid};
use crate::time::{Instant, WallTime};
use crate::timings::Timings;

/// The settings of a candidate. They do not change while it runs.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own, and all combinations occur")]
pub struct Settings {
    /// Its name in the election.
    pub identity: Identity,
    /// `--epoch`
    pub epoch: Epoch,
    /// `--pod-revision`; `None`: unknown.
    pub pod_revision: Option<PodRevision>,
    /// Its pod is known to be a Job's from the start.
    pub is_of_job: bool,
    /// `--priority`
    pub priority: Priority,
    /// `--prefer-after`; `None`: as leader it keeps the lock, whatever the priorities are.
    pub prefer_after: Option<Duration>,
    /// The address of its leader port. With one, it also finds out the address of the leader.
    pub address: Option<Address>,
    /// Its heartbeat port. It counts only if the timings have a failover time.
    pub heartbeat: Option<Peer>,
    /// The lease TTL, and the intervals and limits that depend on it.
    pub timings: Timings,
    /// The kind of lock.
    pub lock: LockKind,
    /// The seed of its pseudo-random numbers. Each candidate needs a different one, because lease ids come from it.
    pub seed: u64,
    /// Distinguishes this process from all others, even from one with the same identity and the same lease.
    pub nonce: Nonce,
    /// Whether the role is published. If not, the core sends no `Effect::SetLabel`.
    pub labels_pod: bool,
    /// Whether there is work to run as leader. If not, the core sends no `Effect::StartWork`.
    pub works: bool,
    /// Whether state is saved for the next process. If not, the core sends no `Effect::SaveState`.
    pub saves_state: bool,
    /// Whether it may lead.
    pub part: Participation,
    /// Whether the application's health is checked.
    pub application: AppHealthCheck,
    /// What holds until the first `Event::LockChecked`.
    pub lock_check: LockCheck,
    /// What an earlier process of the same candidate left.
    pub recovery: Recovery,
}

impl Settings {
    /// The settings of a candidate without a label, without work and without saved state.
    #[must_use]
    pub const fn bare(identity: Identity, timings: Timings, lock: LockKind, seed: u64) -> Self {
        Self {
            identity,
            epoch: Epoch(0),
            pod_revision: None,
            is_of_job: false,
            priority: Priority(0),
            prefer_after: None,
            address: None,
            heartbeat: None,
            timings,
            lock,
            seed,
            nonce: Nonce(seed),
            labels_pod: false,
            works: false,
            saves_state: false,
            part: Participation::Candidate,
            application: AppHealthCheck::NotChecked,
            lock_check: LockCheck::Passed,
            recovery: Recovery::Nothing,
        }
    }

    /// Its heartbeat port, if it has a deputy as leader and can be one as a standby.
    pub(super) fn peer(&self) -> Option<&Peer> {
        self.heartbeat.as_ref().filter(|_| self.timings.promise().is_some() && self.part == Participation::Candidate)
    }
}

/// The kinds of lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockKind {
    /// A key in etcd.
    Etcd(EtcdKeys),
    /// A shared record, in a store of this kind.
    Record(RecordKind),
}

impl LockKind {
    /// A key in etcd, with this number of endpoints.
    #[must_use]
    pub const fn etcd(endpoints: usize) -> Self {
        Self::Etcd(EtcdKeys::new(endpoints))
    }
}

/// Whether a sidecar may lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Participation {
    /// It claims the lock, and leads when it has got it.
    Candidate,
    /// It only reports the leader (`--never-lead`). It has no lease and no registration.
    Observer,
}

/// Whether the application's health is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppHealthCheck {
    /// Not checked: it counts as healthy.
    NotChecked,
    /// `Event::AppHealth` reports its health and `Event::AppExit` its end. Before the first `AppHealth` it is starting.
    Checked,
    /// `Event::AppHealth` reports its health. A leader that stops does not wait for its end.
    Watched,
}

/// What an earlier process of the same candidate left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// Nothing that can be used.
    Nothing,
    /// A term to resume. The caller must make sure that no other process uses it any more.
    Resume(SavedState),
    /// A lock to release, so that the next leader does not have to wait until it expires.
    Release {
        /// What the earlier process held.
        saved: SavedState,
        /// When all answers that the earlier process can have given have expired.
        not_before: Instant,
    },
}

impl Recovery {
    /// A term that must not be resumed is released, whatever the caller has asked for.
    pub(crate) fn checked(self, now: Instant) -> Self {
        match self {
            Self::Resume(saved) if !saved.is_resumable() => {
                Self::Release { not_before: now.after(saved.validity.min(saved.ttl)), saved }
            }
            Self::Nothing | Self::Resume(_) | Self::Release { .. } => self,
        }
    }

    /// When the last answer of the earlier process expires, for a process that starts now.
    pub(crate) fn answers_until(&self, now: Instant) -> Instant {
        match self {
            Self::Nothing => now,
            Self::Resume(saved) => now.after(saved.validity),
            Self::Release { not_before, .. } => *not_before,
        }
    }

    /// The state that the earlier process saved.
    #[must_use]
    pub const fn saved_state(&self) -> Option<&SavedState> {
        match self {
            Self::Nothing => None,
            Self::Resume(saved) | Self::Release { saved, .. } => Some(saved),
        }
    }
}

/// The saved state: what the next process needs to resume a term after this process has died.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SavedState {
    /// What the process held.
    pub held: Held,
    /// How long the lock stays held after a renewal, in whole seconds.
    pub ttl: Duration,
    /// The term that the process led.
    pub term: Term,
    /// When the last known renewal was sent. The lock is held for at least `ttl` after it.
    pub sent: Instant,
    /// The longest validity that an answer of that process had: `--answer-validity`.
    pub validity: Duration,
    /// The process had not begun this term, or had given it up. A release may still arrive, so the term is never resumed.
    pub is_for_release: bool,
}

impl SavedState {
    /// Whether the process was moving its keys to a new lease. Its term is then released, and never resumed.
    #[must_use]
    pub const fn is_of_move(&self) -> bool {
        matches!(self.held, Held::EtcdLease { other_lease: Some(_), .. })
    }

    /// Whether a later process may lead this term.
    #[must_use]
    pub const fn is_resumable(&self) -> bool {
        !self.is_for_release && !self.is_of_move()
    }
}

/// What a process holds in its store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Held {
    /// A lease in etcd, to which the lock key is attached.
    EtcdLease {
        /// The cluster that the lease is in.
        cluster: ClusterId,
        /// Its id, which the next process renews or revokes.
        lease: LeaseId,
        /// The second lease of a move that is not complete. Either may have the keys, so the next process revokes both.
        other_lease: Option<LeaseId>,
    },
    /// A shared record.
    Record {
        /// The record's uid.
        uid: Uid,
        /// The holder that it names.
        holder: Holder,
        /// When the lock was claimed.
        acquired: WallTime,
        /// Earlier processes whose claims may succeed instead of this one.
        claimants: Vec<Holder>,
    },
}
