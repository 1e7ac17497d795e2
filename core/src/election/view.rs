//! The public state of a candidate. It is published before any effect of the same event is carried out.

use std::time::Duration;

use strum::{IntoStaticStr, VariantArray};

use super::diagnosis::{Ability, LeaderEvidence, WorkStatus};
use super::etcd::{Alarms, CallErrorKind, CandidateKey, CandidateRecord, Operation, Unsupported};
use super::heartbeat::{NamedDeputy, Peer};
use super::not_leading::NotLeading;
use super::readiness::Readiness;
use super::record::SharedRecord;
use super::succession::HandoverAnswer;
use super::term_end::{Leaderless, TermEnd};
use crate::ids::{Address, Epoch, Identity, Priority, Term};
use crate::protections::Protection;
use crate::time::{ClockReading, Instant, Until, WallTime};
use crate::workers::Worker;

/// A snapshot of the candidate, with everything that is needed to answer a request at any later instant.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct View {
    /// Grows with every published change.
    pub version: u64,
    /// Grows when the answer of `/leader` changes. A renewal does not count, because it only moves `until`.
    pub answer_version: u64,
    /// The state of the candidate.
    pub state: PublicState,
    /// The term that this candidate leads, and its end. Present only while it leads.
    pub lead: Option<Lead>,
    /// While it stands down: until when no other candidate leads. A drain can outlast the right with which it began.
    pub draining: Option<Lead>,
    /// Present while a planned stop would wait for the acting owner.
    pub owner_drain: Option<OwnerDrain>,
    /// While its pod is being deleted: when the grace period ends. No answer outlasts that.
    pub ends_by: Option<Instant>,
    /// Its pod is a Job's.
    pub is_of_job: bool,
    /// The known leader, which can be this candidate. `None` if there is none, or if it cannot be known.
    pub leader: Option<KnownLeader>,
    /// The address of that leader's leader port. `None` if it has none, or if it is not known yet.
    pub leader_address: Option<Address>,
    /// The deputy of that leader. In etcd a standby learns of a change some seconds late.
    pub deputy: Option<DeputyView>,
    /// `--epoch`.
    pub epoch: Epoch,
    /// When this sidecar last saw `leader` change.
    pub since: WallTime,
    /// Whether this replica has a worker.
    pub worker: Worker,
    /// Whether the lock's store answers.
    pub contact: StoreContact,
    /// Why this candidate does not lead; `None` while it does.
    pub not_leading: Option<NotLeading>,
    /// The verdict on all reasons not to lead. `not_leading` is only the nearest of them.
    pub ability: Ability,
    /// Why other replicas may be using another store or lock. In `not_leading`, the state or the application can hide it.
    pub second_lock: Option<NotLeading>,
    /// The oldest candidates, as of the last observation. With a Lease: the leader and the listed standbys.
    pub candidates: Vec<CandidateView>,
    /// The number of all candidates at the last observation. `None` with a Lease, which does not list them all.
    pub candidates_total: Option<u64>,
    /// The last terms this sidecar saw, newest first, at most `RECENT_TERMS_MAX`.
    pub recent_terms: Vec<RecentTerm>,
    /// Health of each endpoint, in the order of `--etcd-endpoints`.
    pub endpoints: Vec<EndpointView>,
    /// How often this candidate entered jeopardy.
    pub jeopardy_episodes: u64,
    /// The alarms that etcd has raised.
    pub alarms: Alarms,
    /// The answer to the last request for a handover.
    pub handover: Option<HandoverAnswer>,
}

/// How many terms `/status` shows. That is enough for a day with many failovers, and it limits the memory.
pub const RECENT_TERMS_MAX: usize = 16;

/// The right to answer 200 on `/leader`, with its end.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub struct Lead {
    /// The term that the answers name.
    pub term: Term,
    /// The instant from which this candidate must not act as leader.
    pub until: Until,
}

/// The time that a planned stop can give an owner to finish its work.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub struct OwnerDrain {
    /// When the step-down began.
    pub began: Instant,
    /// The end of the drain, or of the right if that is earlier.
    pub until: Until,
}

impl OwnerDrain {
    /// How much of it is left for an owner that has asked for `stop_within`.
    #[must_use]
    pub fn left(&self, now: ClockReading, stop_within: Duration) -> Duration {
        self.until.at_most(self.began.after(stop_within)).remaining(now)
    }
}

impl View {
    /// The view of a candidate that knows nothing yet.
    #[must_use]
    pub fn starting(epoch: Epoch, since: WallTime) -> Self {
        Self {
            version: 0,
            answer_version: 0,
            state: PublicState::Starting,
            lead: None,
            draining: None,
            owner_drain: None,
            ends_by: None,
            is_of_job: false,
            leader: None,
            leader_address: None,
            deputy: None,
            epoch,
            since,
            worker: Worker::Unknown,
            contact: StoreContact::Connecting,
            not_leading: Some(NotLeading::Starting),
            ability: Ability::Waits(NotLeading::Starting),
            second_lock: None,
            candidates: Vec::new(),
            candidates_total: None,
            recent_terms: Vec::new(),
            endpoints: Vec::new(),
            jeopardy_episodes: 0,
            alarms: Alarms::default(),
            handover: None,
        }
    }

    /// Whether this candidate leads at `now`. Every request checks the clock, so the answer is right even if a timer
    /// was late or the process was frozen.
    #[must_use]
    pub fn leads(&self, now: ClockReading) -> bool {
        self.lead.is_some_and(|lead| Protection::NoRequestCheck.is_off() || !lead.until.passed(now))
    }

    /// Whether the election's work is being done, as far as this candidate knows without a request.
    #[must_use]
    pub fn work(&self) -> WorkStatus {
        // The view never names another leader with this candidate's identity.
        let may_miss_leader = self.contact != StoreContact::Connected
            || self.second_lock.is_some()
            || self.not_leading == Some(NotLeading::IdentityTaken);
        WorkStatus::of(match (&self.lead, &self.leader) {
            (Some(_), _) => LeaderEvidence::Itself(self.worker),
            (None, Some(_)) => LeaderEvidence::Unchecked,
            (None, None) if self.draining.is_some() => LeaderEvidence::Draining,
            (None, None) if may_miss_leader => LeaderEvidence::Unseen,
            (None, None) => LeaderEvidence::Nobody,
        })
    }

    /// Whether `/leader` gives the same answer for both views, apart from the time left.
    #[must_use]
    pub fn has_same_answer(&self, other: &Self) -> bool {
        // The pattern names every field, so that a new one must be put on one side.
        let Self {
            state,
            lead,
            leader,
            epoch,
            since,
            contact,
            not_leading,
            version: _,
            answer_version: _,
            leader_address: _,
            deputy: _,
            draining: _,
            owner_drain: _,
            ends_by: _,
            is_of_job: _,
            worker: _,
            ability: _,
            second_lock: _,
            candidates: _,
            candidates_total: _,
            recent_terms: _,
            endpoints: _,
            jeopardy_episodes: _,
            alarms: _,
            handover: _,
        } = self;
        (state, leader, epoch, since) == (&other.state, &other.leader, &other.epoch, &other.since)
            && (contact, not_leading) == (&other.contact, &other.not_leading)
            && lead.map(|lead| lead.term) == other.lead.map(|lead| lead.term)
    }

    /// How long clients may rely on an answer given at `now`: `min(until − now, validity)`. Zero if it does not lead.
    #[must_use]
    pub fn valid_for(&self, now: ClockReading, validity: Duration) -> Duration {
        let validity = self.ends_by.map_or(validity, |end| validity.min(end.since(now.boot)));
        match self.lead {
            Some(lead) if self.leads(now) => lead.until.remaining(now).min(validity),
            Some(_) | None => Duration::ZERO,
        }
    }
}

/// The state of a candidate, as the API, the log and the metrics show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum PublicState {
    /// Not ready yet: the lock's store was not reached, or the identity is taken.
    Starting,
    /// Does not lead: it waits for the lock, or only observes.
    Standby,
    /// The leader, as long as the view's `until` has not passed.
    Leading,
    /// It held the lock, but `until` has passed. It is not known yet whether it still holds the lock. Not a leader.
    Jeopardy,
    /// It answers 503 already, but may still hold the lock.
    StandingDown,
    /// It has released everything.
    Stopped,
}

/// The leader as this candidate knows it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KnownLeader {
    /// Its name, as the lock shows it.
    pub identity: Identity,
    /// Its term, with the epoch of this sidecar.
    pub term: Term,
}

/// The standby that releases the lock if the leader falls silent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeputyView {
    /// Its name.
    pub identity: Identity,
    /// It runs on the leader's machine, so it would be lost with it.
    pub shares_machine: bool,
    /// It does not reach the store, or its pod is deleted or a Job's. Only the leader knows of the pod.
    pub is_unfit: bool,
}

impl DeputyView {
    /// What the lock says about it.
    #[must_use]
    pub fn named(deputy: &NamedDeputy, leader: &Peer) -> Self {
        Self {
            identity: deputy.identity.clone(),
            shares_machine: deputy.machine == leader.machine,
            is_unfit: deputy.lacks_store,
        }
    }
}

/// What a leader's deputy is worth: the `state` label of `bellwether_deputy_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum DeputyState {
    /// The lock names none.
    Missing,
    /// It may not be able to release the lock.
    Unfit,
    /// It would be lost with the leader's machine.
    SameMachine,
    /// It would release the lock.
    Ready,
}

impl DeputyState {
    /// The worst that applies.
    #[must_use]
    pub const fn of(deputy: Option<&DeputyView>) -> Self {
        match deputy {
            None => Self::Missing,
            Some(DeputyView { is_unfit: true, .. }) => Self::Unfit,
            Some(DeputyView { shares_machine: true, .. }) => Self::SameMachine,
            Some(_) => Self::Ready,
        }
    }
}

/// Whether the store of the lock answers: etcd, or the API server of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum StoreContact {
    /// No answer yet since the start.
    Connecting,
    /// The last attempts were answered.
    Connected,
    /// There was no answer for longer than the attempt timeout.
    Unreachable,
}

/// A candidate of the election, as of the last observation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CandidateView {
    /// Its identity.
    pub identity: Identity,
    /// The priority that counts for it now.
    pub priority: Priority,
    /// What it says about its pod.
    pub readiness: Readiness,
    /// It is a standby, and says that it has a worker.
    pub has_worker: bool,
    /// When its term began, by its own clock. So all candidates know the same time. `None` unless it holds the lock.
    pub leading_since: Option<WallTime>,
    /// What it registered in etcd. `None` in other stores, or if another version wrote it.
    pub record: Option<CandidateRecord>,
}

impl CandidateView {
    /// The candidate that owns this key in etcd.
    #[must_use]
    pub fn of_key(key: &CandidateKey) -> Self {
        Self {
            identity: key.owner().clone(),
            priority: key.priority(),
            readiness: key.readiness(),
            has_worker: key.has_worker(),
            leading_since: key.record.as_ref().and_then(|record| record.leading_since),
            record: key.record.clone(),
        }
    }

    /// The candidates that a record names: its holder if that is wanted, and then the standbys.
    #[must_use]
    pub fn in_record(record: &SharedRecord, with_holder: bool) -> Vec<Self> {
        let leader = record.term().filter(|_| with_holder).map(|term| Self {
            identity: term.holder.identity(),
            priority: term.priority.unwrap_or_default(),
            readiness: term.readiness,
            has_worker: false,
            leading_since: record.spec.acquired,
            record: None,
        });
        let standbys = record.note.standbys.iter().map(|standby| Self {
            identity: standby.identity.clone(),
            priority: standby.priority,
            readiness: standby.readiness,
            has_worker: standby.has_worker,
            leading_since: None,
            record: None,
        });
        leader.into_iter().chain(standbys).collect()
    }
}

/// A term that this sidecar has seen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RecentTerm {
    /// The leader and its term.
    pub leader: KnownLeader,
    /// When this sidecar first saw it.
    pub seen_at: WallTime,
    /// How it ended. `None` until this sidecar has seen and judged its end.
    pub ended: Option<TermEnd>,
    /// For how long nobody led after it. `None` until the next term begins, or if that is unknown.
    pub leaderless: Option<Leaderless>,
}

/// A candidate's wait for a record that it may not claim yet. It changes with each renewal, so it is not in the [`View`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordWait {
    /// When this candidate first saw the last renewal.
    pub unchanged_since: Instant,
    /// When it may claim, unless the record changes.
    pub ends: Instant,
    /// A restart, a failover or a restore of the store may have lost later writes.
    pub is_old: bool,
}

/// An endpoint's health, as the candidate judges it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndpointView {
    /// The result of the last request to it.
    pub health: EndpointHealth,
    /// The server's version, when it has reported it.
    pub version: Option<String>,
}

/// The health of an endpoint, by the last request to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum EndpointHealth {
    /// It has neither answered nor failed yet.
    Unknown,
    /// It answered.
    Answering,
    /// It failed.
    Failing {
        /// What failed.
        operation: Operation,
        /// The kind of failure.
        kind: CallErrorKind,
    },
    /// It leads to another store and is not used.
    Refused,
    /// The server there cannot hold a lock.
    Unsupported(Unsupported),
}
