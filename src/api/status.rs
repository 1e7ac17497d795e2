//! The bodies of `/status` and `/status/store`, which the sidecar writes and `bellwether status` reads.
//!
//! The command may be of another version than the sidecar. So it requires few fields, keeps the names of states as
//! strings, and skips the fields that it does not use.

use bellwether_election::{
    CandidateView, DeputyState, DeputyView, EndpointHealth, EndpointView, NotLeading, Participation, Readiness,
    RecentTerm,
};
use bellwether_process::timestamps::{millis, seconds};
use bellwether_store::{LockHolder, LockState};
use bellwether_types::named::Named as _;
use bellwether_types::timings::Timings;
use serde::{Deserialize, Serialize};

use super::snapshot::{LeaderBody, ViewSnapshot};
use crate::survey::{LockWait, StoreReading};

/// The body of `/status`.
#[derive(Debug, Deserialize, Serialize)]
pub struct StatusBody {
    #[serde(flatten)]
    pub summary: LeaderBody,
    /// This and `record` are left out if the lock is in etcd or is a Lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<String>,
    pub part: Option<String>,
    pub not_leading: Option<String>,
    pub not_leading_reason: Option<String>,
    /// Left out unless a person must act before this sidecar can lead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked: Option<String>,
    #[serde(default)]
    pub candidates: Vec<CandidateBody>,
    /// Left out if the candidates are not counted. Then `candidates` has only the leader and the candidates that claim
    /// first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidates_total: Option<u64>,
    /// The newest term comes first.
    #[serde(default)]
    pub recent_terms: Vec<TermBody>,
    #[serde(skip_deserializing)]
    jeopardy_episodes: u64,
    #[serde(default)]
    pub timings: TimingsBody,
    #[serde(default)]
    pub endpoints: Vec<EndpointBody>,
    /// Whether it was asked for a named lock or for shards since its start. Left out if it was not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_locks: bool,
    /// Missing until an owner has shown that the application has workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<String>,
    /// Left out unless this sidecar leads, and no Service sends requests to its pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_fault: Option<String>,
    /// Left out if the leader wants no deputy. Only the leader says that there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deputy: Option<DeputyBody>,
    /// Left out unless this sidecar would have a deputy by default, and runs without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why_no_deputy: Option<String>,
}

impl StatusBody {
    pub(super) fn of(snapshot: &ViewSnapshot<'_>, uses_locks: bool) -> Self {
        let ViewSnapshot { view, info, .. } = snapshot;
        Self {
            summary: LeaderBody::of(snapshot, true),
            uses_locks,
            deputy: (view.deputy.is_some() || (view.lead.is_some() && info.timings.promise().is_some()))
                .then(|| DeputyBody::of(view.deputy.as_ref())),
            why_no_deputy: info.why_no_deputy.clone(),
            worker: view.worker.name().map(str::to_owned),
            pod_fault: view.pod_fault.map(|fault| fault.as_str().to_owned()),
            blocked: view.ability.blocked().map(NotLeading::sentence),
            lock: info.record.as_ref().map(|&(lock, _)| lock.to_owned()),
            record: info.record.as_ref().map(|(_, place)| place.clone()),
            part: Some(match info.part {
                Participation::Candidate => "candidate".to_owned(),
                Participation::Observer => "observer".to_owned(),
            }),
            not_leading: snapshot.not_leading().map(NotLeading::sentence),
            not_leading_reason: snapshot.not_leading().map(|why| why.as_str().to_owned()),
            candidates: view.candidates.iter().map(CandidateBody::of).collect(),
            candidates_total: view.candidates_total,
            recent_terms: view.recent_terms.iter().map(TermBody::of).collect(),
            jeopardy_episodes: view.jeopardy_episodes,
            timings: TimingsBody::of(&info.timings),
            endpoints: info
                .endpoints
                .iter()
                .enumerate()
                .map(|(index, url)| EndpointBody::of(url, view.endpoints.get(index)))
                .collect(),
        }
    }
}

/// The body of `/status/store`.
#[derive(Debug, Deserialize, Serialize)]
pub struct StoredStatusBody {
    pub wait: Option<LockWait>,
    /// Left out without a wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_flags: Option<String>,
    pub candidates: Vec<CandidateBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidates_total: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deputy: Option<DeputyBody>,
    pub warnings: Vec<String>,
}

impl StoredStatusBody {
    pub(super) fn of(reading: &StoreReading, lock_flags: &str) -> Self {
        Self {
            lock_flags: reading.wait.as_ref().map(|_| lock_flags.to_owned()),
            wait: reading.wait.clone(),
            candidates: reading.lock.candidates().iter().map(CandidateBody::of).collect(),
            candidates_total: if let LockState::Keys(keys) = &reading.lock {
                Some(keys.candidates_total)
            } else {
                None
            },
            deputy: reading.holder.as_ref().and_then(DeputyBody::stored),
            warnings: reading.warnings.clone(),
        }
    }
}

/// The leader's deputy, in `/status` and in `bellwether status`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct DeputyBody {
    /// `None` while it is missing.
    pub identity: Option<String>,
    /// The name of a [`DeputyState`].
    pub state: String,
}

impl DeputyBody {
    /// The deputy as the lock shows it. `None` if the holder wants none.
    #[must_use]
    pub fn stored(holder: &LockHolder) -> Option<Self> {
        let peer = holder.peer.as_ref()?;
        Some(Self::of(holder.deputy.as_ref().map(|deputy| DeputyView::named(deputy, peer)).as_ref()))
    }

    /// `None` if the leader has a deputy.
    #[must_use]
    pub fn why_missing(&self) -> Option<&'static str> {
        self.identity.is_none().then_some(
            "there is no other replica, none reaches the leader's heartbeat port, or the store refuses writes",
        )
    }

    /// For a leader that wants a deputy.
    #[must_use]
    pub fn of(deputy: Option<&DeputyView>) -> Self {
        Self { identity: deputy.map(|it| it.identity.to_string()), state: DeputyState::of(deputy).as_str().to_owned() }
    }
}

/// A registered candidate. The other fields are unknown if another version of Bellwether wrote them.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct CandidateBody {
    pub identity: String,
    #[serde(skip_deserializing)]
    pub epoch: Option<u64>,
    pub registered_at: Option<String>,
    pub leading_since: Option<String>,
    pub pod_revision: Option<String>,
    /// The priority that counts for it now. Left out if that is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub job: bool,
    /// It is a standby, and says that it has a worker.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worker: bool,
}

impl CandidateBody {
    pub fn of(candidate: &CandidateView) -> Self {
        let record = candidate.record.as_ref();
        Self {
            identity: candidate.identity.to_string(),
            epoch: record.map(|record| record.epoch.0),
            registered_at: record.map(|record| seconds(record.registered_at)),
            leading_since: candidate.leading_since.map(seconds),
            pod_revision: record.and_then(|record| record.pod_revision.as_ref()).map(|it| it.as_str().to_owned()),
            priority: Some(candidate.priority.0).filter(|priority| *priority > 0),
            ready: candidate.readiness.field(),
            job: candidate.readiness.is_of_job(),
            worker: candidate.has_worker,
        }
    }

    pub const fn readiness(&self) -> Readiness {
        Readiness::from_fields(self.ready, self.job)
    }
}

/// A term that the sidecar has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct TermBody {
    pub name: String,
    epoch: u64,
    pub term: i64,
    pub seen_at: String,
    pub ended: Option<String>,
    pub leaderless_min_ms: Option<u64>,
    pub leaderless_max_ms: Option<u64>,
}

impl TermBody {
    fn of(recent: &RecentTerm) -> Self {
        Self {
            name: recent.leader.identity.to_string(),
            epoch: recent.leader.term.epoch.0,
            term: recent.leader.term.token.0,
            seen_at: seconds(recent.seen_at),
            ended: recent.ended.map(|how| how.as_str().to_owned()),
            leaderless_min_ms: recent.leaderless.map(|time| millis(time.min)),
            leaderless_max_ms: recent.leaderless.and_then(|time| time.max).map(millis),
        }
    }
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
#[expect(clippy::struct_field_names, reason = "every name in the JSON carries its unit")]
pub struct TimingsBody {
    pub lease_ttl_ms: u64,
    keepalive_interval_ms: u64,
    attempt_timeout_ms: u64,
    safety_margin_ms: u64,
    reconnect_window_ms: u64,
    answer_validity_ms: u64,
    drain_timeout_ms: u64,
    session_ttl_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    failover_time_ms: Option<u64>,
}

impl TimingsBody {
    fn of(timings: &Timings) -> Self {
        Self {
            lease_ttl_ms: millis(timings.lease_ttl()),
            keepalive_interval_ms: millis(timings.keepalive_interval()),
            attempt_timeout_ms: millis(timings.attempt_timeout()),
            safety_margin_ms: millis(timings.safety_margin()),
            reconnect_window_ms: millis(timings.reconnect_window()),
            answer_validity_ms: millis(timings.answer_validity()),
            drain_timeout_ms: millis(timings.drain_timeout()),
            session_ttl_ms: millis(timings.of_sessions().lease_ttl()),
            failover_time_ms: timings.promise().map(|promise| millis(promise.failover_time)),
        }
    }
}

/// An etcd endpoint, with its last failure if it is failing.
#[derive(Debug, Deserialize, Serialize)]
pub struct EndpointBody {
    pub url: String,
    #[serde(default)]
    pub health: String,
    pub failed_operation: Option<String>,
    pub failure: Option<String>,
    #[serde(skip_deserializing)]
    version: Option<String>,
}

impl EndpointBody {
    fn of(url: &str, endpoint: Option<&EndpointView>) -> Self {
        let (health, failed_operation, failure) = match endpoint.map_or(&EndpointHealth::Unknown, |it| &it.health) {
            EndpointHealth::Unknown => ("unknown", None, None),
            EndpointHealth::Answering => ("answering", None, None),
            EndpointHealth::Failing { operation, kind } => ("failing", Some(operation.as_str()), Some(kind.as_str())),
            EndpointHealth::Refused => ("refused", None, None),
            EndpointHealth::Unsupported(what) => ("unsupported", None, Some(what.as_str())),
        };
        Self {
            url: url.to_owned(),
            health: health.to_owned(),
            failed_operation: failed_operation.map(str::to_owned),
            failure: failure.map(str::to_owned),
            version: endpoint.and_then(|endpoint| endpoint.version.as_deref()).map(str::to_owned),
        }
    }
}
