//! The parts of a record's note that all stores write alike as JSON. Every later version must be able to read them.
//! Older versions ignore the fields that they do not know, and drop them when they write.

use std::ops::Not;
use std::time::Duration;

use bellwether_election::{NotedStandby, NotedSuccessor, NotedTerm, Readiness};
use bellwether_process::timestamps::{millis, timestamp, wall_time};
use bellwether_types::ids::{Address, Identity, Nonce, PodRevision, Priority, Protocol};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::deputy::HeartbeatJson;

const HTTP: &str = "http";

/// The fields of a term that concern the other sidecars.
#[derive(Default, Deserialize, Serialize)]
pub struct LeaderJson {
    /// Not `acquired_at`, because a row has these fields beside that of its spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    since: Option<Timestamp>,
    /// Not `lease_ms`, for the same reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ready: Option<bool>,
    #[serde(default, skip_serializing_if = "Not::not")]
    job: bool,
    /// Without this, standbys of 0.6.0 do not say whether they have a worker.
    #[serde(default, skip_serializing_if = "Not::not")]
    workers: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keepalive_ms: Option<u64>,
    #[serde(flatten)]
    address: AddressJson,
    #[serde(flatten)]
    heartbeat: HeartbeatJson,
}

/// The address of a leader port. A candidate's key in etcd has the same fields.
#[derive(Default, Deserialize, Serialize)]
pub struct AddressJson {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    protocol: Option<String>,
}

impl AddressJson {
    /// Leaves out the protocol TCP, as the versions do that have no other.
    pub fn of(address: Option<&Address>) -> Self {
        let protocol = address.filter(|address| address.protocol == Protocol::Http).map(|_| HTTP.to_owned());
        Self { address: address.map(|address| address.as_str().to_owned()), protocol }
    }

    /// Each port takes what a client sends, so a protocol of a later version counts as TCP.
    pub fn read(&self) -> Option<Address> {
        let protocol = if self.protocol.as_deref() == Some(HTTP) { Protocol::Http } else { Protocol::Tcp };
        Some(Address::new(self.address.as_ref()?, protocol))
    }
}

impl LeaderJson {
    /// Takes the fields from a term.
    pub fn of(term: &NotedTerm) -> Self {
        let address = AddressJson::of(term.address.as_ref());
        let (since, ttl_ms) = (term.acquired.map(timestamp), term.lease.map(millis));
        Self {
            since,
            ttl_ms,
            priority: term.priority.map(|priority| priority.0),
            ready: term.readiness.field(),
            job: term.readiness.is_of_job(),
            keepalive_ms: term.keepalive_interval.map(millis),
            workers: true,
            address,
            heartbeat: HeartbeatJson::of(term.peer.as_ref(), term.deputy.as_ref()),
        }
    }

    /// Puts the fields into a term.
    pub fn add_to(&self, term: NotedTerm) -> NotedTerm {
        NotedTerm {
            acquired: self.since.and_then(wall_time),
            lease: self.ttl_ms.map(Duration::from_millis),
            priority: self.priority.map(Priority),
            readiness: Readiness::from_fields(self.ready, self.job),
            keepalive_interval: self.keepalive_ms.map(Duration::from_millis),
            address: self.address.read(),
            peer: self.heartbeat.peer(),
            deputy: self.heartbeat.deputy(),
            ..term
        }
    }
}

/// The fields of a standby that concern a handover.
#[derive(Deserialize, Serialize)]
pub struct RankJson {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ready: Option<bool>,
    #[serde(default, skip_serializing_if = "Not::not")]
    job: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    worker: bool,
    /// In hexadecimal, because not every JSON parser can read a number of 64 bits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    nonce: Option<String>,
}

impl RankJson {
    /// Takes the fields from a standby.
    pub fn of(standby: &NotedStandby) -> Self {
        let nonce = standby.nonce.map(|nonce| format!("{:016x}", nonce.0));
        Self {
            priority: Some(standby.priority.0).filter(|priority| *priority > 0),
            ready: standby.readiness.field(),
            job: standby.readiness.is_of_job(),
            worker: standby.has_worker,
            nonce,
        }
    }

    /// Puts the fields into a standby.
    pub fn add_to(&self, standby: NotedStandby) -> NotedStandby {
        let nonce = self.nonce.as_ref().and_then(|nonce| u64::from_str_radix(nonce, 16).ok()).map(Nonce);
        let readiness = Readiness::from_fields(self.ready, self.job);
        NotedStandby {
            priority: Priority(self.priority.unwrap_or_default()),
            readiness,
            has_worker: self.worker,
            nonce,
            ..standby
        }
    }
}

/// A standby in a file or a row. A Lease spells its fields in another way.
#[derive(Deserialize, Serialize)]
pub struct StandbyJson {
    identity: String,
    pod_revision: Option<String>,
    #[serde(flatten)]
    rank: RankJson,
}

impl From<&NotedStandby> for StandbyJson {
    fn from(standby: &NotedStandby) -> Self {
        let pod_revision = standby.pod_revision.as_ref().map(|revision| revision.as_str().to_owned());
        Self { identity: standby.identity.as_str().to_owned(), pod_revision, rank: RankJson::of(standby) }
    }
}

impl From<StandbyJson> for NotedStandby {
    fn from(json: StandbyJson) -> Self {
        json.rank.add_to(Self::new(Identity::new(&json.identity), json.pod_revision.as_deref().map(PodRevision::new)))
    }
}

/// A successor.
#[derive(Deserialize, Serialize)]
pub struct SuccessorJson {
    identity: String,
    accepted: bool,
}

impl From<&NotedSuccessor> for SuccessorJson {
    fn from(successor: &NotedSuccessor) -> Self {
        Self { identity: successor.identity.to_string(), accepted: successor.has_accepted }
    }
}

impl From<SuccessorJson> for NotedSuccessor {
    fn from(json: SuccessorJson) -> Self {
        Self { identity: Identity::new(&json.identity), has_accepted: json.accepted }
    }
}
