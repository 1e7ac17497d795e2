//! The public state of a candidate. It is published before any effect of the same event is carried out.

use std::sync::Arc;
use std::time::Duration;

use super::etcd_lock::{Alarms, CallErrorKind, CandidateRecord, Operation, Unsupported};
use super::ids::{Epoch, Identity, Term};
use super::instant::{Reading, Until, WallTime};
use super::notice::Reason;
use crate::protections::Protection;

/// A snapshot of the candidate, with everything that is needed to answer a request at any later instant.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    /// Grows with every published change.
    pub version: u64,
    /// Grows when the answer of `/leader` changes. A renewal does not count, because it only moves `until`.
    pub answer_version: u64,
    /// The state of the candidate.
    pub state: PublicState,
    /// The term that this candidate leads, and its end. Present only while it leads.
    pub lead: Option<Lead>,
    /// The known leader, which can be this candidate. `None` if there is none, or if it cannot be known.
    pub leader: Option<KnownLeader>,
    /// `--epoch`.
    pub epoch: Epoch,
    /// When this sidecar last saw `leader` change.
    pub since: WallTime,
    /// Whether the lock's store answers.
    pub contact: StoreContact,
    /// Why this candidate does not lead; `None` while it does.
    pub not_leading: Option<NotLeading>,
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
}

/// How many terms `/status` shows. That is enough for a day with many failovers, and it limits the memory.
pub const RECENT_TERMS_MAX: usize = 16;

/// The right to answer 200 on `/leader`, with its end.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Lead {
    /// The term.
    pub term: Term,
    /// The instant from which this candidate must not act as leader.
    pub until: Until,
}

impl View {
    /// Whether this candidate leads at `now`. Every request checks the clock, so the answer is right even if a timer
    /// was late or the process was frozen.
    #[must_use]
    pub fn leads(&self, now: Reading) -> bool {
        self.lead.is_some_and(|lead| Protection::NO_REQUEST_CHECK.is_off() || !lead.until.passed(now))
    }

    /// Whether `/leader` gives the same answer for both views, apart from the time left.
    #[must_use]
    pub fn has_same_answer(&self, other: &Self) -> bool {
        let term = |view: &Self| view.lead.map(|lead| lead.term);
        (self.state, &self.leader, self.epoch, self.since, self.contact, &self.not_leading)
            == (other.state, &other.leader, other.epoch, other.since, other.contact, &other.not_leading)
            && term(self) == term(other)
    }

    /// How long clients may rely on an answer given at `now`: `min(until − now, validity)`. Zero if it does not lead.
    #[must_use]
    pub fn valid_for(&self, now: Reading, validity: Duration) -> Duration {
        match self.lead {
            Some(lead) if self.leads(now) => lead.until.remaining(now).min(validity),
            Some(_) | None => Duration::ZERO,
        }
    }
}

/// The state of a candidate, as the API, the log and the metrics show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PublicState {
    /// Not ready yet: the lock's store was not reached, or the identity is taken.
    Starting,
    /// Does not lead: it waits for the lock, or only looks on.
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

impl PublicState {
    /// Every state, for metrics that set one and clear the others.
    pub const ALL: [Self; 6] =
        [Self::Starting, Self::Standby, Self::Leading, Self::Jeopardy, Self::StandingDown, Self::Stopped];

    /// The name in JSON, logs and metric labels.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Standby => "standby",
            Self::Leading => "leading",
            Self::Jeopardy => "jeopardy",
            Self::StandingDown => "standing_down",
            Self::Stopped => "stopped",
        }
    }
}

/// The leader as this candidate knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownLeader {
    /// Its name, as the lock shows it.
    pub identity: Identity,
    /// Its term, with the epoch of this sidecar.
    pub term: Term,
}

/// Whether the store of the lock answers: etcd, or the API server of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreContact {
    /// No answer yet since the start.
    Connecting,
    /// The last attempts were answered.
    Connected,
    /// There was no answer for longer than the attempt timeout.
    Unreachable,
}

impl StoreContact {
    /// The name in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Connecting => "connecting",
            Self::Connected => "connected",
            Self::Unreachable => "unreachable",
        }
    }
}

/// Why a candidate does not lead, for `/status` and the table of `bellwether status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotLeading {
    /// It is starting.
    Starting,
    /// etcd has not answered for longer than the attempt timeout.
    EtcdUnreachable,
    /// Another live candidate has this identity.
    IdentityTaken,
    /// Another candidate holds the lock.
    LockHeld(Identity),
    /// The lock key has no lease: it blocks everyone until an operator deletes it.
    LockWithoutLease(Identity),
    /// The lock is free. This candidate is about to claim it, or lets the heir claim first.
    LockFree,
    /// This candidate holds the lock, but no renewal is confirmed yet.
    Unconfirmed,
    /// It resigned, or its lock was removed, for this reason. It lets other candidates claim first for a while.
    CoolingDown(Reason),
    /// `until` has passed.
    Jeopardy,
    /// It is standing down, or has stopped.
    StandingDown,
    /// The store was wiped or restored: restart with a higher `--epoch`.
    StoreReset,
    /// The endpoints lead to more than one store.
    SeveralClusters,
    /// The lock key is used both as a single key and as a queue.
    OtherLayout,
    /// No endpoint leads to an etcd that can hold a lock.
    UnsupportedServer(Unsupported),
    /// etcd's CORRUPT alarm is raised.
    EtcdCorrupt,
    /// etcd's NOSPACE alarm is raised, and the lock is free.
    EtcdNoSpace,
    /// `--never-lead`.
    NeverLeads,
    /// The application has not been healthy yet. The cause, if it is known.
    AppStarting(Option<Arc<str>>),
    /// The application is not healthy. The cause, if it is known.
    AppUnhealthy(Option<Arc<str>>),
    /// The work that it started as leader has not ended yet.
    WorkStopping,
    /// The API server has not answered for longer than the attempt timeout.
    ApiServerUnreachable,
    /// The API server refuses a request that the lock needs, with this message.
    ApiServerRefuses(Arc<str>),
    /// The API server chooses the holder of the Lease.
    Coordinated,
    /// The Lease was deleted while it had a holder, which may not know that yet.
    LeaseDeleted {
        /// That holder.
        holder: Identity,
        /// How long this candidate waits, from when it learned of the deletion.
        wait: Duration,
    },
}

impl NotLeading {
    /// Every name, for metrics that set one and clear the others.
    pub const NAMES: [&'static str; 24] = [
        "starting",
        "etcd_unreachable",
        "identity_taken",
        "lock_held",
        "lock_without_lease",
        "lock_free",
        "unconfirmed",
        "cooling_down",
        "jeopardy",
        "standing_down",
        "store_reset",
        "several_clusters",
        "other_layout",
        "unsupported_server",
        "etcd_corrupt",
        "etcd_no_space",
        "never_leads",
        "app_starting",
        "app_unhealthy",
        "work_stopping",
        "api_server_unreachable",
        "api_server_refuses",
        "coordinated",
        "lease_deleted",
    ];

    /// The name in metric labels: one of [`NAMES`](Self::NAMES).
    #[must_use]
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::EtcdUnreachable => "etcd_unreachable",
            Self::IdentityTaken => "identity_taken",
            Self::LockHeld(_) => "lock_held",
            Self::LockWithoutLease(_) => "lock_without_lease",
            Self::LockFree => "lock_free",
            Self::Unconfirmed => "unconfirmed",
            Self::CoolingDown(_) => "cooling_down",
            Self::Jeopardy => "jeopardy",
            Self::StandingDown => "standing_down",
            Self::StoreReset => "store_reset",
            Self::SeveralClusters => "several_clusters",
            Self::OtherLayout => "other_layout",
            Self::UnsupportedServer(_) => "unsupported_server",
            Self::EtcdCorrupt => "etcd_corrupt",
            Self::EtcdNoSpace => "etcd_no_space",
            Self::NeverLeads => "never_leads",
            Self::AppStarting(_) => "app_starting",
            Self::AppUnhealthy(_) => "app_unhealthy",
            Self::WorkStopping => "work_stopping",
            Self::ApiServerUnreachable => "api_server_unreachable",
            Self::ApiServerRefuses(_) => "api_server_refuses",
            Self::Coordinated => "coordinated",
            Self::LeaseDeleted { .. } => "lease_deleted",
        }
    }

    /// One sentence for a person.
    #[must_use]
    pub fn sentence(&self) -> String {
        match self {
            Self::Starting => "it is starting: it has not read the lock yet, or is not in line for it".into(),
            Self::EtcdUnreachable => "etcd does not answer, or refuses; the holder of the lock is not known".into(),
            Self::IdentityTaken => {
                "another live candidate has the same identity; if two clusters or installations share this etcd, give each its \
                 own --namespace (election.namespace in the charts)"
                    .into()
            }
            Self::LockHeld(holder) => format!("{holder} holds the lock"),
            Self::LockWithoutLease(holder) => {
                format!("the lock key has no lease (value: {holder}), so no candidate can lead until it is deleted")
            }
            Self::LockFree => {
                "the lock is free; it claims the lock now, or after the candidate that has waited longest".into()
            }
            Self::Unconfirmed => "it holds the lock, but no renewal has been confirmed yet".into(),
            Self::CoolingDown(reason) => {
                format!("{}; for a while it claims the lock only if no other candidate does", cool_down_cause(*reason))
            }
            Self::Jeopardy => "it held the lock, but could not renew in time".into(),
            Self::StandingDown => "it is standing down".into(),
            Self::StoreReset => {
                "the store of the lock was wiped or restored; stop all sidecars, then start them with a higher --epoch".into()
            }
            Self::SeveralClusters => "--etcd-endpoints names more than one etcd cluster".into(),
            Self::OtherLayout => {
                "the lock key is used with both --lock etcd and --lock queue; give all replicas the same --lock".into()
            }
            Self::UnsupportedServer(server) => {
                format!("--etcd-endpoints leads to {}, which cannot hold a lock", server.name())
            }
            Self::EtcdCorrupt => {
                "etcd has raised its CORRUPT alarm: the lock of a leader that died stays until an operator has repaired etcd"
                    .into()
            }
            Self::EtcdNoSpace => "the lock is free, but etcd is out of space and refuses claims".into(),
            Self::NeverLeads => "it was started with --never-lead".into(),
            Self::AppStarting(cause) => {
                with_cause("its application has not been healthy yet (--app-health)", cause.as_deref())
            }
            Self::AppUnhealthy(cause) => with_cause("its application is not healthy (--app-health)", cause.as_deref()),
            Self::WorkStopping => "the work that it ran as leader has not ended yet".into(),
            Self::ApiServerUnreachable => "the API server does not answer; the holder of the lock is not known".into(),
            Self::ApiServerRefuses(words) => format!("the API server refuses a request that the lock needs: {words}"),
            Self::Coordinated => {
                "the Lease has a strategy, so the API server chooses its holder; use another --lease-name".into()
            }
            Self::LeaseDeleted { holder, wait } => format!(
                "the Lease was deleted while {holder} held it, and {holder} may still lead; it waits until {:.0} s after the deletion",
                wait.as_secs_f64().ceil()
            ),
        }
    }
}

fn with_cause(sentence: &str, cause: Option<&str>) -> String {
    cause.map_or_else(|| sentence.to_owned(), |cause| format!("{sentence}: {cause}"))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other reason is followed by a cool-down")]
const fn cool_down_cause(reason: Reason) -> &'static str {
    match reason {
        Reason::WorkFailed => "its --on-lead hook failed",
        Reason::LockDeleted | Reason::LockOverwritten => "another client deleted or overwrote its lock",
        Reason::SeveralClusters => "another candidate led in another etcd cluster",
        Reason::OtherLayout => "the lock key was used with both --lock etcd and --lock queue",
        Reason::StoreReset => "the store was marked as wiped or restored",
        _ => "it was asked to resign",
    }
}

/// A candidate of the election, as of the last observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CandidateView {
    /// Its identity.
    pub identity: Identity,
    /// What it registered. `None` with a Lease, or if another version wrote it.
    pub record: Option<CandidateRecord>,
}

/// A term that this sidecar has seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentTerm {
    /// The leader and its term.
    pub leader: KnownLeader,
    /// When this sidecar first saw it.
    pub seen_at: WallTime,
}

/// An endpoint's health, as the candidate judges it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointView {
    /// The result of the last request to it.
    pub health: EndpointHealth,
    /// The server's version, when it has reported it.
    pub version: Option<String>,
}

/// The health of an endpoint, by the last request to it.
#[derive(Clone, Debug, PartialEq, Eq)]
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
