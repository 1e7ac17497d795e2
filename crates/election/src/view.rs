//! The public state of a candidate. It is published before any effect of the same event is carried out.

use std::time::Duration;

use bellwether_types::ids::{Address, Epoch, Identity, Priority, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, Until, WallTime};
use strum::{IntoStaticStr, VariantArray};

use super::diagnosis::{Ability, LeaderEvidence, PodFault, WorkStatus};
use super::etcd::{Alarms, CallErrorKind, CandidateKey, CandidateRecord, Operation, Unsupported};
use super::heartbeat::{NamedDeputy, Peer};
use super::not_leading::NotLeading;
use super::readiness::Readiness;
use super::record::SharedRecord;
use super::succession::HandoverAnswer;
use super::term_end::{Leaderless, TermEnd};
use crate::workers::Worker;

/// A snapshot of the candidate, with everything that is needed to respond to a request at any later instant.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct View {
    /// A counter that grows with every published change of the view.
    pub version: u64,
    /// A counter that grows when the response of `/leader` changes, apart from the deadline that a renewal moves.
    pub response_version: u64,
    /// The state of the candidate.
    pub state: PublicState,
    /// The term that this candidate leads, and the leadership deadline. Present only while the candidate leads.
    pub lead: Option<Lead>,
    /// In a step-down: the term, and until when no other candidate leads. Renewals in a drain still move that deadline.
    pub draining: Option<Lead>,
    /// Present while a step-down would wait for the acting owner (an application process) to finish its work.
    pub owner_drain: Option<OwnerDrain>,
    /// When the pod's grace period ends, if the pod is being deleted. No 200 response is valid beyond that.
    pub ends_by: Option<Instant>,
    /// Whether this candidate's pod belongs to a Kubernetes Job.
    pub is_of_job: bool,
    /// The known leader, which can be this candidate. `None` if there is none, or if it cannot be known.
    pub leader: Option<KnownLeader>,
    /// The address of the known leader's leader port. `None` if it has none, or if the address is not known yet.
    pub leader_address: Option<Address>,
    /// The deputy of the known leader. In etcd a standby learns of a change some seconds late.
    pub deputy: Option<DeputyView>,
    /// The value of `--epoch`.
    pub epoch: Epoch,
    /// When this sidecar last saw `leader` change.
    pub since: WallTime,
    /// Whether this replica has a worker.
    pub worker: Worker,
    /// Why no Service sends requests to this candidate's pod. Present only while the candidate leads.
    pub pod_fault: Option<PodFault>,
    /// Whether the lock's store responds.
    pub contact: StoreContact,
    /// Why this candidate does not lead; `None` while it does.
    pub not_leading: Option<NotLeading>,
    /// Whether this candidate can lead, judged by all reasons against it. `not_leading` has only the most direct one.
    pub ability: Ability,
    /// Why other replicas may be using another store or lock. `not_leading` may show a more direct reason instead.
    pub second_lock: Option<NotLeading>,
    /// Whether this candidate's pod does not show its lock yet, so that a pod with another lock would not wait for it.
    pub is_lock_check_deferred: bool,
    /// The oldest candidates at the last read of etcd. In the other stores: the leader and the listed standbys.
    pub candidates: Vec<CandidateView>,
    /// The number of all candidates at the last read of etcd. `None` in the other stores, which do not list them all.
    pub candidates_total: Option<u64>,
    /// The last terms this sidecar saw, newest first, at most `RECENT_TERMS_MAX`.
    pub recent_terms: Vec<RecentTerm>,
    /// Health of each endpoint, in the order of `--etcd-endpoints`.
    pub endpoints: Vec<EndpointView>,
    /// How often this candidate entered jeopardy.
    pub jeopardy_episodes: u64,
    /// The alarms that etcd has raised.
    pub alarms: Alarms,
    /// The result of the last request for a switchover to a named candidate.
    pub handover: Option<HandoverAnswer>,
}

/// How many terms `/status` shows. That is enough for a day with many failovers, and it limits the memory.
pub const RECENT_TERMS_MAX: usize = 16;

/// A term of this candidate, with its leadership deadline.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub struct Lead {
    /// The term that the responses of `/leader` name.
    pub term: Term,
    /// The instant from which this candidate must not act as leader.
    pub until: Until,
}

/// The time that a step-down can give an owner to finish its work.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub struct OwnerDrain {
    /// When the step-down began.
    pub began: Instant,
    /// When the owner's time ends, or the leadership deadline if that is earlier.
    pub until: Until,
}

impl OwnerDrain {
    /// How much time is left for an owner that has asked for `stop_within` to finish its work.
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
            response_version: 0,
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
            pod_fault: None,
            contact: StoreContact::Connecting,
            not_leading: Some(NotLeading::Starting),
            ability: Ability::Waits(NotLeading::Starting),
            second_lock: None,
            is_lock_check_deferred: false,
            candidates: Vec::new(),
            candidates_total: None,
            recent_terms: Vec::new(),
            endpoints: Vec::new(),
            jeopardy_episodes: 0,
            alarms: Alarms::default(),
            handover: None,
        }
    }

    /// Whether this candidate leads at `now`. Every request checks the clock, so the result is correct even if a timer
    /// was late or the process was frozen.
    #[must_use]
    pub fn leads(&self, now: ClockReading) -> bool {
        self.lead.is_some_and(|lead| Sabotage::NoRequestCheck.is_on() || !lead.until.passed(now))
    }

    /// Whether the election's work is being done, as far as this candidate knows without a request.
    #[must_use]
    pub fn work(&self) -> WorkStatus {
        // The view never names another leader with this candidate's identity.
        let may_miss_leader = self.contact != StoreContact::Connected
            || self.second_lock.is_some()
            || self.not_leading == Some(NotLeading::IdentityTaken);
        WorkStatus::of(match (&self.lead, &self.leader) {
            (Some(_), _) => LeaderEvidence::Itself(self.worker, self.pod_fault),
            (None, Some(_)) => LeaderEvidence::Unchecked,
            (None, None) if self.draining.is_some() => LeaderEvidence::Draining,
            (None, None) if may_miss_leader => LeaderEvidence::Unseen,
            (None, None) => LeaderEvidence::Nobody,
        })
    }

    /// Whether `/leader` gives the same response for both views, apart from the time left.
    #[must_use]
    pub fn has_same_response(&self, other: &Self) -> bool {
        // The pattern names every field, so that whoever adds a field must decide whether it changes the response.
        let Self {
            state,
            lead,
            leader,
            epoch,
            since,
            contact,
            not_leading,
            version: _,
            response_version: _,
            leader_address: _,
            deputy: _,
            draining: _,
            owner_drain: _,
            ends_by: _,
            is_of_job: _,
            worker: _,
            pod_fault: _,
            ability: _,
            second_lock: _,
            is_lock_check_deferred: _,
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

    /// How long a 200 response that is given at `now` is valid: at most `validity`, and never beyond the leadership
    /// deadline or the pod's grace period. Zero if this candidate does not lead.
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
    /// The candidate is not ready yet: the lock's store was not reached, or the identity is taken.
    Starting,
    /// The candidate does not lead: it waits for the lock, or only observes.
    Standby,
    /// The candidate leads, as long as the leadership deadline in the view has not passed.
    Leading,
    /// The leadership deadline has passed, so the candidate does not lead. Whether it still holds the lock is unknown.
    Jeopardy,
    /// The candidate steps down: `/leader` already responds with 503, but the lock may still be held.
    StandingDown,
    /// The candidate has released its lock or left it to expire, and its process ends.
    Stopped,
}

/// The leader as this candidate knows it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KnownLeader {
    /// The leader's identity, as the lock shows it.
    pub identity: Identity,
    /// The leader's term, with the epoch of this sidecar.
    pub term: Term,
}

/// The standby that releases the lock if the leader falls silent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeputyView {
    /// The deputy's identity.
    pub identity: Identity,
    /// Whether the deputy runs on the leader's machine, so that a failure of the machine would take both.
    pub shares_machine: bool,
    /// Whether the deputy cannot reach the store, or (as only the leader knows) its pod is being deleted or is a Job's.
    pub is_unfit: bool,
}

impl DeputyView {
    /// The view of a deputy that the lock names. `leader` is the heartbeat port of the deputy's leader.
    #[must_use]
    pub fn named(deputy: &NamedDeputy, leader: &Peer) -> Self {
        Self {
            identity: deputy.identity.clone(),
            shares_machine: deputy.machine == leader.machine,
            is_unfit: deputy.lacks_store,
        }
    }
}

/// Whether the deputy could release the lock of a failed leader: the `state` label of `bellwether_deputy_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum DeputyState {
    /// The lock names no deputy.
    Missing,
    /// The deputy may not be able to release the lock.
    Unfit,
    /// The deputy runs on the leader's machine, and would fail together with it.
    SameMachine,
    /// The deputy would release the lock if the leader went silent.
    Ready,
}

impl DeputyState {
    /// The worst state that applies to this deputy.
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

/// Whether the store of the lock responds to this candidate's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum StoreContact {
    /// The store has not responded yet since this process started.
    Connecting,
    /// The store has responded to the last requests.
    Connected,
    /// The store has not responded for longer than the attempt timeout.
    Unreachable,
}

/// A candidate of the election, as this sidecar last saw it in the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CandidateView {
    /// The candidate's identity.
    pub identity: Identity,
    /// The priority that the candidate currently shows, which can be 0 in place of its `--priority`.
    pub priority: Priority,
    /// What the candidate says about its pod.
    pub readiness: Readiness,
    /// Whether the candidate is a standby and says that it has a worker.
    pub has_worker: bool,
    /// When the holder's term began, by the holder's clock, so that all sidecars show one time. `None` for a standby.
    pub leading_since: Option<WallTime>,
    /// The value of the candidate key in etcd. `None` in other stores, or if this version cannot read the value.
    pub record: Option<CandidateRecord>,
}

impl CandidateView {
    /// The candidate that owns this key in etcd.
    #[must_use]
    pub fn from_key(key: &CandidateKey) -> Self {
        Self {
            identity: key.owner().clone(),
            priority: key.priority(),
            readiness: key.readiness(),
            has_worker: key.has_worker(),
            leading_since: key.record.as_ref().and_then(|record| record.leading_since),
            record: key.record.clone(),
        }
    }

    /// The candidates that a record names: first its holder, if `with_holder` is set, and then the standbys.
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
    /// When this sidecar first saw the term.
    pub seen_at: WallTime,
    /// How the term ended. `None` until this sidecar has seen and judged its end.
    pub ended: Option<TermEnd>,
    /// For how long nobody led after the term. `None` until the next term begins, or if the time is unknown.
    pub leaderless: Option<Leaderless>,
    /// Whether this sidecar has ended the term as the deputy.
    pub is_released_here: bool,
}

/// The wait for a record that may not be claimed yet. It changes with each renewal, so it is not in the [`View`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordWait {
    /// When this candidate first saw the last renewal.
    pub unchanged_since: Instant,
    /// When this candidate may claim the lock, unless the record changes.
    pub ends: Instant,
    /// Whether a restart, a failover or a restore of the store may have lost later writes of the record.
    pub is_old: bool,
}

/// The health of one etcd endpoint, as the candidate judges it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndpointView {
    /// The result of the last request to the endpoint.
    pub health: EndpointHealth,
    /// The version of the etcd server at this endpoint, once a probe has shown it.
    pub version: Option<String>,
}

/// The health of an endpoint, by the last request to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum EndpointHealth {
    /// The endpoint has neither responded nor failed yet.
    Unknown,
    /// The endpoint responded to the last request.
    Answering,
    /// The last request to the endpoint failed.
    Failing {
        /// The operation that failed.
        operation: Operation,
        /// The kind of failure.
        kind: CallErrorKind,
    },
    /// The endpoint reaches another store than the election's, so it is not used.
    Refused,
    /// The server at the endpoint cannot hold a lock.
    Unsupported(Unsupported),
}
