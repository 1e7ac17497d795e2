//! The responses of `/` and `/leader`. Each is built from one view and one reading of the clock.

use std::time::Duration;

use bellwether_election::{KnownLeader, NotLeading, PublicState, View};
use bellwether_process::timestamps::{millis, seconds};
use bellwether_types::ids::Term;
use bellwether_types::named::Named as _;
use bellwether_types::time::{ClockReading, Instant, WallTime};
use serde::{Deserialize, Serialize};

use super::config::Compat;
use super::info::SidecarInfo;
use super::validity::AskedValidity;
use super::version::{ProcessNonce, ResponseVersion};

/// The view at one moment. Everything that a response says about leading comes from here, so that status line, headers
/// and body cannot contradict each other.
#[derive(Debug)]
pub(super) struct ViewSnapshot<'a> {
    pub(super) view: &'a View,
    pub(super) info: &'a SidecarInfo,
    now: ClockReading,
    version: ResponseVersion,
    /// Present only while this candidate leads, and its leadership deadline has not passed.
    leading: Option<Leading>,
    /// The known leader. It is this candidate only while this candidate leads.
    leader: Option<&'a KnownLeader>,
}

/// The validity of a response which says that this candidate leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Leading {
    /// How long clients may rely on the response.
    pub(super) valid_for: Duration,
    /// When `valid_for` ends. A release of the lock waits for this instant.
    pub(super) expiry: Instant,
    /// The term in the response. When this candidate no longer leads that term, the response must not be sent.
    pub(super) term: Term,
}

impl<'a> ViewSnapshot<'a> {
    pub(super) fn new(view: &'a View, info: &'a SidecarInfo, nonce: ProcessNonce, now: ClockReading) -> Self {
        let leading = view.lead.filter(|_| view.leads(now)).map(|lead| {
            let valid_for = view.valid_for(now, info.timings.answer_validity());
            Leading { valid_for, expiry: now.boot.after(valid_for), term: lead.term }
        });
        // Clients of `/` compare the leader's name with their own. So it must not be this candidate's name when the
        // status says that this candidate does not lead.
        let names_itself = |leader: &&KnownLeader| leader.identity == info.identity;
        let leader = view.leader.as_ref().filter(|leader| leading.is_some() || !names_itself(leader));
        let version = ResponseVersion::of(nonce, view, now);
        Self { view, info, now, version, leading, leader }
    }

    /// Limits the validity to what the client has asked for, both in `valid_for_ms` and for the wait before a release.
    pub(super) fn limited_to(self, asked: AskedValidity) -> Self {
        let leading = self.leading.map(|leading| {
            let valid_for = leading.valid_for.min(asked.0);
            Leading { valid_for, expiry: self.now.boot.after(valid_for), ..leading }
        });
        Self { leading, ..self }
    }

    /// Adapts the version to one owner, whose response also changes when it `is_refused` because another owner acts.
    pub(super) fn for_owner(self, is_refused: bool) -> Self {
        Self { version: self.version.for_owner(is_refused), ..self }
    }

    pub(super) fn version(&self) -> ResponseVersion {
        self.version
    }

    pub(super) fn leading(&self) -> Option<Leading> {
        self.leading
    }

    /// For how long a step-down can wait for an owner, without another request.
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

    fn names_itself(&self) -> bool {
        self.leader.is_some_and(|leader| leader.identity == self.info.identity)
    }

    /// The validity of a response of `/`: an application that reads its own name there acts as the leader.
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

    /// Whether the view still says that this candidate leads, although its leadership deadline has passed.
    fn has_expired(&self) -> bool {
        self.view.lead.is_some() && self.leading.is_none()
    }

    fn state(&self) -> PublicState {
        if self.has_expired() { PublicState::Jeopardy } else { self.view.state }
    }

    fn since(&self) -> WallTime {
        match self.view.lead {
            // There has been no leader since the deadline passed. The view does not show that yet.
            Some(lead) if self.leading.is_none() => self.now.wall.before(self.now.boot.since(lead.until.boot())),
            Some(_) | None => self.view.since,
        }
    }
}

/// The body of `/`.
#[derive(Debug, Serialize)]
pub(super) struct LeaderNameBody<'a> {
    name: &'a str,
    /// Only with `--compat nais`.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_update: Option<String>,
}

impl<'a> LeaderNameBody<'a> {
    pub(super) fn of(snapshot: &ViewSnapshot<'a>) -> Self {
        let last_update = (snapshot.info.compat == Some(Compat::Nais)).then(|| seconds(snapshot.since()));
        Self { name: snapshot.leader().map_or("", |leader| leader.identity.as_str()), last_update }
    }
}

/// The body of `/leader`, and the first fields of `/status`, as which `bellwether status` also reads it.
#[derive(Debug, Deserialize, Serialize)]
pub struct LeaderBody {
    #[serde(default)]
    pub name: String,
    pub identity: String,
    pub election: String,
    #[serde(skip_deserializing)]
    leading: bool,
    pub state: String,
    pub epoch: Option<u64>,
    #[serde(default)]
    pub term: i64,
    #[serde(skip_deserializing)]
    valid_for_ms: u64,
    pub since: Option<String>,
    /// For a lock in etcd. For all other stores, `store` has the same value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    #[serde(skip_deserializing)]
    version: String,
}

impl LeaderBody {
    /// Unless the request `is_addressed` to this sidecar, the body says that this sidecar does not lead.
    pub(super) fn of(snapshot: &ViewSnapshot<'_>, is_addressed: bool) -> Self {
        let leading = snapshot.leading().filter(|_| is_addressed);
        let leader = snapshot.leader();
        let (contact, is_in_etcd) = (snapshot.view.contact.as_str(), !snapshot.info.endpoints.is_empty());
        Self {
            name: leader.map_or_default(|leader| leader.identity.to_string()),
            identity: snapshot.info.identity.to_string(),
            election: snapshot.info.election.clone(),
            leading: leading.is_some(),
            state: snapshot.state().as_str().to_owned(),
            epoch: Some(snapshot.view.epoch.0),
            term: leader.map_or(0, |leader| leader.term.token.0),
            valid_for_ms: millis(leading.map_or(Duration::ZERO, |leading| leading.valid_for)),
            since: Some(seconds(snapshot.since())),
            etcd: is_in_etcd.then(|| contact.to_owned()),
            store: (!is_in_etcd).then(|| contact.to_owned()),
            version: snapshot.version.to_string(),
        }
    }

    /// The same body for an event. A client can read it at any later time, so it is valid for 0 ms.
    pub(super) fn into_event_body(self) -> Self {
        Self { valid_for_ms: 0, ..self }
    }

    pub fn contact(&self) -> Option<&str> {
        self.etcd.as_deref().or(self.store.as_deref())
    }
}
