//! The answers of `/`, `/leader` and `/status`. Each is built from one view and one reading of the clock.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::config::Compat;
use super::info::SidecarInfo;
use super::validity::AskedValidity;
use super::version::{AnswerVersion, ProcessNonce};
use crate::election::{
    CandidateView, DeputyState, DeputyView, EndpointHealth, EndpointView, KnownLeader, NotLeading, Participation,
    PublicState, RecentTerm, View,
};
use crate::ids::{PodRevision, Term};
use crate::named::Named as _;
use crate::stores::contract::{LockHolder, LockState};
use crate::survey::{LockWait, StoreReading};
use crate::time::{ClockReading, Instant, WallTime};
use crate::timestamps::{millis, seconds};
use crate::timings::Timings;

/// The view at one moment. Everything that an answer says about leading comes from here, so that status line, headers
/// and body cannot contradict each other.
#[derive(Debug)]
pub(super) struct ViewSnapshot<'a> {
    view: &'a View,
    info: &'a SidecarInfo,
    now: ClockReading,
    version: AnswerVersion,
    /// How long the answer is valid. Present only while this candidate leads.
    leading: Option<Leading>,
    /// The known leader. It is this candidate only while this candidate leads.
    leader: Option<&'a KnownLeader>,
}

/// The promise of an answer that says "I lead".
#[derive(Clone, Copy, Debug)]
pub(super) struct Leading {
    /// How long clients may rely on the answer.
    pub(super) valid_for: Duration,
    /// When that time ends.
    pub(super) promised: Instant,
    /// The term in the answer. When this candidate no longer leads it, the answer must not be sent.
    pub(super) term: Term,
}

impl<'a> ViewSnapshot<'a> {
    pub(super) fn new(view: &'a View, info: &'a SidecarInfo, nonce: ProcessNonce, now: ClockReading) -> Self {
        let leading = view.lead.filter(|_| view.leads(now)).map(|lead| {
            let valid_for = view.valid_for(now, info.timings.answer_validity());
            Leading { valid_for, promised: now.boot.after(valid_for), term: lead.term }
        });
        // Clients of `/` compare the leader's name with their own. So it must not be this candidate's name when the
        // status says that this candidate does not lead.
        let names_itself = |leader: &&KnownLeader| leader.identity == info.identity;
        let leader = view.leader.as_ref().filter(|leader| leading.is_some() || !names_itself(leader));
        let version = AnswerVersion::of(nonce, view, now);
        Self { view, info, now, version, leading, leader }
    }

    /// The same moment for a client that wants a shorter promise. The promise and `valid_for_ms` change together.
    pub(super) fn limited_to(self, asked: AskedValidity) -> Self {
        let leading = self.leading.map(|leading| {
            let valid_for = leading.valid_for.min(asked.0);
            Leading { valid_for, promised: self.now.boot.after(valid_for), ..leading }
        });
        Self { leading, ..self }
    }

    /// The same moment for an owner. `is_refused`: whether another owner acts.
    pub(super) fn for_owner(self, is_refused: bool) -> Self {
        Self { version: self.version.for_owner(is_refused), ..self }
    }

    pub(super) fn version(&self) -> AnswerVersion {
        self.version
    }

    pub(super) fn leading(&self) -> Option<Leading> {
        self.leading
    }

    /// For how long a planned stop can wait for an owner, without another request.
    pub(super) fn stopping_for(&self, stop_within: Duration, asked: AskedValidity) -> Option<Duration> {
        let left = self.view.owner_drain?.left(self.now, stop_within);
        Some(left.min(self.info.timings.answer_validity()).min(asked.0)).filter(|time| millis(*time) > 0)
    }

    pub(super) fn boot(&self) -> Instant {
        self.now.boot
    }

    pub(super) fn wall(&self) -> WallTime {
        self.now.wall
    }

    pub(super) fn leader(&self) -> Option<&'a KnownLeader> {
        self.leader
    }

    /// Whether the answer names this candidate as the leader.
    fn names_itself(&self) -> bool {
        self.leader.is_some_and(|leader| leader.identity == self.info.identity)
    }

    /// The promise of `/`: an application that reads its own name there acts as the leader.
    pub(super) fn leading_by_name(&self) -> Option<Leading> {
        self.leading.filter(|_| self.names_itself())
    }

    /// Why this candidate does not lead. `None` while it leads.
    pub(super) fn not_leading(&self) -> Option<&'a NotLeading> {
        if self.leading.is_some() {
            None
        } else if self.has_expired() {
            Some(&NotLeading::Jeopardy)
        } else {
            self.view.not_leading.as_ref()
        }
    }

    /// Whether the view still says that this candidate leads, although `until` has passed.
    fn has_expired(&self) -> bool {
        self.view.lead.is_some() && self.leading.is_none()
    }

    fn state(&self) -> PublicState {
        if self.has_expired() { PublicState::Jeopardy } else { self.view.state }
    }

    fn since(&self) -> WallTime {
        match self.view.lead {
            // There has been no leader since `until` passed. The view does not show that yet.
            Some(lead) if self.leading.is_none() => ago(self.now, self.now.boot.since(lead.until.boot())),
            Some(_) | None => self.view.since,
        }
    }
}

fn ago(now: ClockReading, by: Duration) -> WallTime {
    let by = i64::try_from(by.as_nanos()).unwrap_or(i64::MAX);
    WallTime::from_unix_nanos(now.wall.unix_nanos().saturating_sub(by))
}

/// The body of `/`.
#[derive(Debug, Serialize)]
pub(super) struct NameBody<'a> {
    name: &'a str,
    /// Only with `--compat nais`.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_update: Option<String>,
}

impl<'a> NameBody<'a> {
    pub(super) fn of(snapshot: &ViewSnapshot<'a>) -> Self {
        let last_update = (snapshot.info.compat == Some(Compat::Nais)).then(|| seconds(snapshot.since()));
        Self { name: snapshot.leader().map_or("", |leader| leader.identity.as_str()), last_update }
    }
}

/// The body of `/leader`.
#[derive(Debug, Serialize)]
pub(super) struct LeaderBody<'a> {
    name: &'a str,
    identity: &'a str,
    election: &'a str,
    leading: bool,
    state: &'static str,
    epoch: u64,
    term: i64,
    valid_for_ms: u64,
    since: String,
    /// For a lock in etcd. For all other stores, `store` has the same value.
    #[serde(skip_serializing_if = "Option::is_none")]
    etcd: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    store: Option<&'static str>,
    version: String,
}

impl<'a> LeaderBody<'a> {
    /// `is_addressed`: whether the client means this sidecar. If not, the answer says that this sidecar does not lead.
    pub(super) fn of(snapshot: &ViewSnapshot<'a>, is_addressed: bool) -> Self {
        let leading = snapshot.leading().filter(|_| is_addressed);
        let leader = snapshot.leader();
        let (contact, is_in_etcd) = (snapshot.view.contact.as_str(), !snapshot.info.endpoints.is_empty());
        Self {
            name: leader.map_or("", |leader| leader.identity.as_str()),
            identity: snapshot.info.identity.as_str(),
            election: &snapshot.info.election,
            leading: leading.is_some(),
            state: snapshot.state().as_str(),
            epoch: snapshot.view.epoch.0,
            term: leader.map_or(0, |leader| leader.term.token.0),
            valid_for_ms: millis(leading.map_or(Duration::ZERO, |leading| leading.valid_for)),
            since: seconds(snapshot.since()),
            etcd: is_in_etcd.then_some(contact),
            store: (!is_in_etcd).then_some(contact),
            version: snapshot.version.to_string(),
        }
    }

    /// The same body for an event. A client can read it at any later time, so it is valid for 0 ms.
    pub(super) fn into_event_body(self) -> Self {
        Self { valid_for_ms: 0, ..self }
    }
}

/// The body of `/status`.
#[derive(Debug, Serialize)]
pub(super) struct StatusBody<'a> {
    #[serde(flatten)]
    leader: LeaderBody<'a>,
    /// This and `record` are left out if the lock is in etcd or is a Lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    lock: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<&'a str>,
    part: &'static str,
    not_leading: Option<String>,
    not_leading_reason: Option<&'static str>,
    /// Left out unless a person must act before this sidecar can lead.
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked: Option<String>,
    candidates: Vec<CandidateBody<'a>>,
    /// Left out if the candidates are not counted. Then `candidates` has only the leader and the candidates that claim
    /// first.
    #[serde(skip_serializing_if = "Option::is_none")]
    candidates_total: Option<u64>,
    recent_terms: Vec<TermBody<'a>>,
    jeopardy_episodes: u64,
    timings: TimingsBody,
    endpoints: Vec<EndpointBody<'a>>,
    /// Whether it was asked for a named lock or for shards since its start. Left out if it was not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    uses_locks: bool,
    /// Missing until an owner has shown that the application has workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    worker: Option<&'static str>,
    /// Left out without `--failover-time`. Only the leader says that there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    deputy: Option<DeputyBody>,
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

    /// For a leader that wants a deputy.
    #[must_use]
    pub fn of(deputy: Option<&DeputyView>) -> Self {
        Self { identity: deputy.map(|it| it.identity.to_string()), state: DeputyState::of(deputy).as_str().to_owned() }
    }
}

impl<'a> StatusBody<'a> {
    pub(super) fn of(snapshot: &ViewSnapshot<'a>, uses_locks: bool) -> Self {
        let ViewSnapshot { view, info, .. } = snapshot;
        Self {
            leader: LeaderBody::of(snapshot, true),
            uses_locks,
            deputy: (view.deputy.is_some() || (view.lead.is_some() && info.timings.promise().is_some()))
                .then(|| DeputyBody::of(view.deputy.as_ref())),
            worker: view.worker.name(),
            blocked: view.ability.blocked().map(NotLeading::sentence),
            lock: info.record.as_ref().map(|(lock, _)| *lock),
            record: info.record.as_ref().map(|(_, place)| place.as_str()),
            part: match info.part {
                Participation::Candidate => "candidate",
                Participation::Observer => "observer",
            },
            not_leading: snapshot.not_leading().map(NotLeading::sentence),
            not_leading_reason: snapshot.not_leading().map(NotLeading::as_str),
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
#[derive(Debug, Serialize)]
pub(super) struct StoredStatusBody<'a> {
    wait: Option<&'a LockWait>,
    /// Left out without a wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    lock_flags: Option<&'a str>,
    candidates: Vec<CandidateBody<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    candidates_total: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deputy: Option<DeputyBody>,
    warnings: &'a [String],
}

impl<'a> StoredStatusBody<'a> {
    pub(super) fn of(reading: &'a StoreReading, candidates: &'a [CandidateView], lock_flags: &'a str) -> Self {
        Self {
            lock_flags: reading.wait.as_ref().map(|_| lock_flags),
            wait: reading.wait.as_ref(),
            candidates: candidates.iter().map(CandidateBody::of).collect(),
            candidates_total: if let LockState::Keys(keys) = &reading.lock {
                Some(keys.candidates_total)
            } else {
                None
            },
            deputy: reading.holder.as_ref().and_then(DeputyBody::stored),
            warnings: &reading.warnings,
        }
    }
}

/// A registered candidate. The other fields are unknown if another version of Bellwether wrote them.
#[derive(Debug, Serialize)]
struct CandidateBody<'a> {
    identity: &'a str,
    epoch: Option<u64>,
    registered_at: Option<String>,
    leading_since: Option<String>,
    pod_revision: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ready: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    job: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    worker: bool,
}

impl<'a> CandidateBody<'a> {
    fn of(candidate: &'a CandidateView) -> Self {
        let record = candidate.record.as_ref();
        Self {
            identity: candidate.identity.as_str(),
            epoch: record.map(|record| record.epoch.0),
            registered_at: record.map(|record| seconds(record.registered_at)),
            leading_since: candidate.leading_since.map(seconds),
            pod_revision: record.and_then(|record| record.pod_revision.as_ref()).map(PodRevision::as_str),
            priority: Some(candidate.priority.0).filter(|priority| *priority > 0),
            ready: candidate.readiness.field(),
            job: candidate.readiness.is_of_job(),
            worker: candidate.has_worker,
        }
    }
}

/// A term this sidecar saw.
#[derive(Debug, Serialize)]
struct TermBody<'a> {
    name: &'a str,
    epoch: u64,
    term: i64,
    seen_at: String,
    ended: Option<&'static str>,
    leaderless_min_ms: Option<u64>,
    leaderless_max_ms: Option<u64>,
}

impl<'a> TermBody<'a> {
    fn of(recent: &'a RecentTerm) -> Self {
        Self {
            name: recent.leader.identity.as_str(),
            epoch: recent.leader.term.epoch.0,
            term: recent.leader.term.token.0,
            seen_at: seconds(recent.seen_at),
            ended: recent.ended.map(|how| how.as_str()),
            leaderless_min_ms: recent.leaderless.map(|time| millis(time.min)),
            leaderless_max_ms: recent.leaderless.and_then(|time| time.max).map(millis),
        }
    }
}

#[derive(Debug, Serialize)]
#[expect(clippy::struct_field_names, reason = "every name in the JSON carries its unit")]
struct TimingsBody {
    lease_ttl_ms: u64,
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
#[derive(Debug, Serialize)]
struct EndpointBody<'a> {
    url: &'a str,
    health: &'static str,
    failed_operation: Option<&'static str>,
    failure: Option<&'static str>,
    version: Option<&'a str>,
}

impl<'a> EndpointBody<'a> {
    fn of(url: &'a str, endpoint: Option<&'a EndpointView>) -> Self {
        let (health, failed_operation, failure) = match endpoint.map_or(&EndpointHealth::Unknown, |it| &it.health) {
            EndpointHealth::Unknown => ("unknown", None, None),
            EndpointHealth::Answering => ("answering", None, None),
            EndpointHealth::Failing { operation, kind } => ("failing", Some(operation.as_str()), Some(kind.as_str())),
            EndpointHealth::Refused => ("refused", None, None),
            EndpointHealth::Unsupported(what) => ("unsupported", None, Some(what.as_str())),
        };
        let version = endpoint.and_then(|endpoint| endpoint.version.as_deref());
        Self { url, health, failed_operation, failure, version }
    }
}
