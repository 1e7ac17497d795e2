//! The settings of a candidate.

use std::time::Duration;

use bellwether_types::ids::{Address, ClusterId, Epoch, Identity, LeaseId, Nonce, PodRevision, Priority, Term, Uid};
use bellwether_types::time::{Instant, WallTime};
use bellwether_types::timings::Timings;

use super::etcd::EtcdKeys;
use super::event::LockCheck;
use super::heartbeat::Peer;
use super::record::{Holder, RecordKind};

/// The settings of a candidate. They do not change while it runs.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own, and all combinations occur")]
pub struct Settings {
    /// The candidate's name in the election.
    pub identity: Identity,
    /// The value of `--epoch`.
    pub epoch: Epoch,
    /// The value of `--pod-revision`. `None` if the pod's revision is unknown.
    pub pod_revision: Option<PodRevision>,
    /// Whether it is known from the start that the pod belongs to a Kubernetes Job.
    pub is_of_job: bool,
    /// The value of `--priority`.
    pub priority: Priority,
    /// The value of `--prefer-after`. With `None`, a leader never steps down for a standby with a higher priority.
    pub prefer_after: Option<Duration>,
    /// The address of this sidecar's leader port. A candidate that has one also finds out the leader's address.
    pub address: Option<Address>,
    /// This sidecar's heartbeat port. It is used only if the timings have a failover time.
    pub heartbeat: Option<Peer>,
    /// The lease TTL, and the intervals and limits that depend on it.
    pub timings: Timings,
    /// The kind of lock.
    pub lock: LockKind,
    /// The seed of the pseudo-random numbers. Each candidate needs a different seed, because lease ids come from it.
    pub seed: u64,
    /// Distinguishes this process from all others, even from one with the same identity and the same lease.
    pub nonce: Nonce,
    /// Whether the pod is labelled with the candidate's role. If not, the core sends no `Effect::SetLabel`.
    pub labels_pod: bool,
    /// Whether there is a command or hook to run as leader. If not, the core sends no `Effect::StartWork`.
    pub works: bool,
    /// Whether state is saved for the next process. If not, the core sends no `Effect::SaveState`.
    pub saves_state: bool,
    /// Whether this sidecar may lead, or only observes.
    pub part: Participation,
    /// Whether the application's health is checked.
    pub application: AppHealthCheck,
    /// The result of the search for pods with another lock that applies until the first `Event::LockChecked`.
    pub lock_check: LockCheck,
    /// The state that an earlier process of the same candidate saved, and what this process must do with it.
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

    /// This sidecar's heartbeat port, if it uses deputies: it has a failover time, and is not an observer.
    pub(super) fn peer(&self) -> Option<&Peer> {
        self.heartbeat.as_ref().filter(|_| self.timings.promise().is_some() && self.part == Participation::Candidate)
    }
}

/// The kinds of lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockKind {
    /// A key in etcd.
    Etcd(EtcdKeys),
    /// A record that is updated by compare-and-swap (a Kubernetes Lease, a row or a file), in a store of this kind.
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
    /// The sidecar claims the lock, and leads when it has acquired it.
    Candidate,
    /// The sidecar only reports the leader (`--never-lead`). It has no lease, and does not register as a candidate.
    Observer,
}

/// Whether the application's health is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppHealthCheck {
    /// The application is not checked, and counts as healthy.
    NotChecked,
    /// The application is starting until `Event::AppHealth` reports its health. A leader's stop awaits `AppExit`.
    Checked,
    /// `Event::AppHealth` reports the application's health, but a leader that stops does not wait for it to exit.
    Watched,
}

/// The state that an earlier process of the same candidate saved, and what this process must do with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// There is no saved state that can be used.
    Nothing,
    /// A term to resume. The caller must make sure that no other process uses the term any more.
    Resume(SavedState),
    /// A lock to release, so that the next leader does not have to wait until it expires.
    Release {
        /// What the earlier process held.
        saved: SavedState,
        /// When all 200 responses that the earlier process can have given have expired.
        not_before: Instant,
    },
}

impl Recovery {
    /// Turns `Resume` into `Release` if the saved term must not be resumed, whatever the caller has asked for.
    pub(crate) fn checked(self, now: Instant) -> Self {
        match self {
            Self::Resume(saved) if !saved.is_resumable() => {
                Self::Release { not_before: now.after(saved.validity.min(saved.ttl)), saved }
            }
            Self::Nothing | Self::Resume(_) | Self::Release { .. } => self,
        }
    }

    /// When the last 200 response of the earlier process expires, for a process that starts at `now`.
    pub(crate) fn responses_valid_until(&self, now: Instant) -> Instant {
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
    /// The etcd lease or the record that the process held.
    pub held: Held,
    /// How long the lock stays held after a renewal, in whole seconds.
    pub ttl: Duration,
    /// The term that the process led.
    pub term: Term,
    /// When the last known renewal was sent. The lock is held for at least `ttl` after it.
    pub sent: Instant,
    /// The longest time for which a 200 response of the saving process was valid: its `--answer-validity`.
    pub validity: Duration,
    /// Whether the next process may only release the lock. The saving process had not begun the term or had given it
    /// up, so a release may still reach the store.
    pub is_for_release: bool,
}

impl SavedState {
    /// Whether the process was moving its etcd keys to a new lease. Its term is then released, and never resumed.
    #[must_use]
    pub const fn was_moving_lease(&self) -> bool {
        matches!(self.held, Held::EtcdLease { other_lease: Some(_), .. })
    }

    /// Whether a later process may lead this term.
    #[must_use]
    pub const fn is_resumable(&self) -> bool {
        !self.is_for_release && !self.was_moving_lease()
    }
}

/// What a process holds in its store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Held {
    /// A lease in etcd, to which the lock key is attached.
    EtcdLease {
        /// The cluster that the lease is in.
        cluster: ClusterId,
        /// The lease's id, which the next process renews or revokes.
        lease: LeaseId,
        /// The second lease of an unfinished move of the keys. Either may have them, so the next process revokes both.
        other_lease: Option<LeaseId>,
    },
    /// A record that names the process as its holder: a Kubernetes Lease, a row or a file.
    Record {
        /// The record's uid.
        uid: Uid,
        /// The holder that the record names.
        holder: Holder,
        /// When the lock was claimed.
        acquired: WallTime,
        /// Earlier processes of this candidate whose unconfirmed claims may succeed instead of the claim of `holder`.
        claimants: Vec<Holder>,
    },
}
