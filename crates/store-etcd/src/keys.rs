//! The keys of an election and their values.

use std::time::Duration;

use bellwether_election::Readiness;
use bellwether_election::etcd::{
    CallError, CandidateKey, CandidateRecord, Header, Layout, LockKey, Unsupported, WatchTarget,
};
use bellwether_process::timestamps::{millis, timestamp, wall_time};
use bellwether_store::formats::deputy::HeartbeatJson;
use bellwether_store::formats::note::AddressJson;
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::{
    ClusterId, Epoch, Identity, LeaseId, MemberId, Nonce, PodRevision, Priority, RaftTerm, Revision,
};
use etcd_client::{GetOptions, KeyValue, ResponseHeader, SortOrder, SortTarget, TxnOp};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::blockers::BlockerKeys;
use super::error::{missing_in_response, unsupported};
use super::held::HeldAccess;

/// The version of the record and of the announcement.
const RECORD_VERSION: u32 = 1;
/// The version of the announcement of a lock key that was moved to another lease.
const MOVED_ANNOUNCEMENT_VERSION: u32 = 2;

/// The keys of one election, as seen by one candidate.
#[derive(Debug)]
pub(super) struct ElectionKeys {
    lock: LockKeyName,
    /// This candidate's identity.
    pub(super) identity: Identity,
    pub(super) blockers: BlockerKeys,
    pub(super) held: HeldAccess,
}

impl ElectionKeys {
    pub(super) fn new(lock: &LockKeyName, me: &Identity) -> Self {
        Self { lock: lock.clone(), identity: me.clone(), blockers: BlockerKeys::new(lock), held: HeldAccess::new(lock) }
    }

    /// The lock key. In a queue, no key has this name: see [`Self::read_lock`].
    pub(super) fn lock(&self) -> &str {
        self.lock.as_str()
    }

    pub(super) const fn layout(&self) -> Layout {
        self.lock.layout()
    }

    /// Reads the lock key.
    pub(super) fn read_lock(&self) -> TxnOp {
        match self.lock.layout() {
            Layout::Key => TxnOp::get(self.lock(), None),
            Layout::Queue => TxnOp::get(self.candidates_prefix(), Some(oldest(1))),
        }
    }

    /// The name of the lock key if this candidate holds it. In a queue, the key is named after `lease`.
    pub(super) fn lock_held_by(&self, lease: LeaseId) -> String {
        match self.lock.layout() {
            Layout::Key => self.lock().to_owned(),
            Layout::Queue => self.my_candidate(Some(lease)),
        }
    }

    /// The name of the lock key. In a queue, this is the oldest candidate key.
    pub(super) fn lock_name(&self, candidates: &[CandidateKey]) -> String {
        let first = candidates.first().filter(|_| self.lock.layout() == Layout::Queue);
        first.map_or_else(|| self.lock().to_owned(), |first| self.lock.candidate(&first.identity))
    }

    pub(super) fn candidates_prefix(&self) -> String {
        self.lock.candidates_prefix()
    }

    /// The name of this candidate's key. In a queue, the key is named after `lease`.
    pub(super) fn my_candidate(&self, lease: Option<LeaseId>) -> String {
        match self.lock.layout() {
            Layout::Key => self.lock.candidate(&self.identity),
            Layout::Queue => format!("{}{:x}", self.candidates_prefix(), lease.map_or(0, |lease| lease.0)),
        }
    }

    /// In a queue: the key that a move to `lease` has created, if the first one is named after another lease.
    pub(super) fn second_key(&self, queued: Option<LeaseId>, lease: LeaseId) -> Option<String> {
        queued.filter(|queued| *queued != lease).map(|_| self.my_candidate(Some(lease)))
    }

    /// The value of this candidate's key.
    pub(super) fn candidate_value(&self, record: &CandidateRecord) -> Vec<u8> {
        match self.lock.layout() {
            Layout::Key => candidate_record_json(record),
            Layout::Queue => self.identity.as_str().into(),
        }
    }

    pub(super) fn announcement(&self) -> String {
        self.lock.announcement()
    }

    pub(super) fn watch_key(&self, target: &WatchTarget) -> String {
        self.lock.of(target)
    }

    pub(super) fn candidate_key(&self, kv: &KeyValue) -> CandidateKey {
        let key = String::from_utf8_lossy(kv.key());
        let identity = key.strip_prefix(&self.candidates_prefix()).unwrap_or(&key);
        CandidateKey {
            identity: Identity::new(identity),
            name: (self.lock.layout() == Layout::Queue).then(|| self.lock_key(kv).holder),
            lease: lease_of(kv),
            create_revision: Revision(kv.create_revision()),
            mod_revision: Revision(kv.mod_revision()),
            record: parse_record(kv.value()),
        }
    }

    /// Reads a lock key. Programs that use the key as a mutex write no name, so the last part of the key is used
    /// instead.
    pub(super) fn lock_key(&self, kv: &KeyValue) -> LockKey {
        let (key, value) = (String::from_utf8_lossy(kv.key()), String::from_utf8_lossy(kv.value()));
        let name =
            if value.is_empty() { key.strip_prefix(&self.candidates_prefix()).unwrap_or(&value) } else { &value };
        LockKey {
            holder: Identity::new(name),
            lease: lease_of(kv),
            create_revision: Revision(kv.create_revision()),
            mod_revision: Revision(kv.mod_revision()),
        }
    }
}

/// Selects this many of the oldest keys with a prefix.
pub(super) fn oldest(limit: usize) -> GetOptions {
    let limit = i64::try_from(limit).expect("a small constant");
    GetOptions::new().with_prefix().with_sort(SortTarget::Create, SortOrder::Ascend).with_limit(limit)
}

pub(super) fn header(header: Option<&ResponseHeader>) -> Result<Header, CallError> {
    let header = header.ok_or_else(|| missing_in_response("its header"))?;
    if header.cluster_id() == 0 {
        // Only `etcd grpc-proxy` writes headers of its own. They have no cluster id and show nothing about etcd.
        return Err(unsupported(Unsupported::GrpcProxy));
    }
    Ok(Header {
        cluster: ClusterId(header.cluster_id()),
        member: MemberId(header.member_id()),
        revision: Revision(header.revision()),
        raft_term: RaftTerm(header.raft_term()),
    })
}

/// etcd writes 0 for "no lease".
fn lease_of(kv: &KeyValue) -> Option<LeaseId> {
    (kv.lease() != 0).then(|| LeaseId(kv.lease()))
}

#[derive(Deserialize, Serialize)]
struct AnnouncementJson {
    version: u32,
    identity: String,
    token: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    successor: Option<String>,
    /// The `mod_revision` of the lock key, after a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    moved_at: Option<i64>,
}

/// The value of the announcement. It needs no more than this, because its transaction is conditional: the lock key has
/// this version and the same lease.
pub(super) fn announcement_json(
    holder: &Identity,
    [token, version]: [Revision; 2],
    successor: Option<&Identity>,
) -> Vec<u8> {
    let moved_at = (version != token).then_some(version.0);
    let json = AnnouncementJson {
        version: if moved_at.is_some() { MOVED_ANNOUNCEMENT_VERSION } else { RECORD_VERSION },
        moved_at,
        identity: holder.to_string(),
        token: token.0,
        successor: successor.map(Identity::to_string),
    };
    serde_json::to_vec(&json).expect("numbers and strings always serialize")
}

/// The lock key that an announcement describes, and the successor that it names. `None` for another version and for invalid values.
pub(super) fn parse_announcement(kv: &KeyValue) -> Option<(LockKey, Option<Identity>)> {
    read_announcement(kv.value(), lease_of(kv))
}

/// Decodes the announcement: the lock key of its term, and the successor that it names.
pub fn read_announcement(value: &[u8], lease: Option<LeaseId>) -> Option<(LockKey, Option<Identity>)> {
    let json: AnnouncementJson = serde_json::from_slice(value).ok()?;
    ([RECORD_VERSION, MOVED_ANNOUNCEMENT_VERSION].contains(&json.version) && json.token > 0).then_some(())?;
    let token = Revision(json.token);
    let lock = LockKey {
        holder: Identity::new(&json.identity),
        lease,
        create_revision: token,
        mod_revision: json.moved_at.map_or(token, Revision),
    };
    Some((lock, json.successor.as_deref().map(Identity::new)))
}

#[derive(Deserialize, Serialize)]
struct CandidateRecordJson {
    version: u32,
    epoch: u64,
    registered_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leading_since: Option<Timestamp>,
    /// In hexadecimal, because not every JSON parser can read a number of 64 bits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    nonce: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pod_revision: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ready: Option<bool>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    job: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    worker: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keepalive_ms: Option<u64>,
    #[serde(flatten)]
    address: AddressJson,
    #[serde(flatten)]
    heartbeat: HeartbeatJson,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    invited: Option<bool>,
}

/// The value of a candidate key, as JSON.
pub(super) fn candidate_record_json(record: &CandidateRecord) -> Vec<u8> {
    let json = CandidateRecordJson {
        version: RECORD_VERSION,
        epoch: record.epoch.0,
        registered_at: timestamp(record.registered_at),
        leading_since: record.leading_since.map(timestamp),
        nonce: record.nonce.map(|nonce| format!("{:016x}", nonce.0)),
        pod_revision: record.pod_revision.as_ref().map(|revision| revision.as_str().to_owned()),
        priority: Some(record.priority.0).filter(|priority| *priority > 0),
        ready: record.readiness.field(),
        job: record.readiness.is_of_job(),
        worker: record.has_worker,
        address: AddressJson::of(record.address.as_ref()),
        heartbeat: HeartbeatJson::of(record.peer.as_ref(), record.deputy.as_ref()),
        keepalive_ms: record.keepalive_interval.map(millis),
        invited: record.invited,
    };
    serde_json::to_vec(&json).expect("numbers and timestamps always serialize")
}

/// `None` for another version and for invalid values: a value from another program must never stop an election.
pub fn parse_record(value: &[u8]) -> Option<CandidateRecord> {
    let json: CandidateRecordJson = serde_json::from_slice(value).ok()?;
    (json.version == RECORD_VERSION).then_some(())?;
    Some(CandidateRecord {
        epoch: Epoch(json.epoch),
        registered_at: wall_time(json.registered_at)?,
        leading_since: match json.leading_since {
            Some(since) => Some(wall_time(since)?),
            None => None,
        },
        nonce: match json.nonce {
            Some(nonce) => Some(Nonce(u64::from_str_radix(&nonce, 16).ok()?)),
            None => None,
        },
        pod_revision: json.pod_revision.as_deref().map(PodRevision::new),
        priority: Priority(json.priority.unwrap_or_default()),
        readiness: Readiness::from_fields(json.ready, json.job),
        has_worker: json.worker,
        address: json.address.read(),
        peer: json.heartbeat.peer(),
        deputy: json.heartbeat.deputy(),
        keepalive_interval: json.keepalive_ms.map(Duration::from_millis),
        invited: json.invited,
    })
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::{Address, Protocol};
    use bellwether_types::time::WallTime;

    use super::*;

    fn record(leading_since: Option<i64>) -> CandidateRecord {
        CandidateRecord {
            epoch: Epoch(3),
            registered_at: WallTime::from_unix_nanos(1_700_000_000_123_456_789),
            leading_since: leading_since.map(WallTime::from_unix_nanos),
            nonce: Some(Nonce(0xfedc_ba98_7654_3210)),
            pod_revision: Some(PodRevision::new("web-6c5b9d4f8d")),
            priority: Priority(0),
            readiness: Readiness::Unknown,
            has_worker: false,
            address: None,
            keepalive_interval: None,
            invited: None,
            peer: None,
            deputy: None,
        }
    }

    #[test]
    fn a_record_is_unchanged_after_a_json_round_trip() {
        for record in [record(None), record(Some(1_800_000_000_000_000_000))] {
            assert_eq!(parse_record(&candidate_record_json(&record)), Some(record));
        }
        let plain = CandidateRecord { nonce: None, pod_revision: None, ..record(None) };
        assert_eq!(parse_record(&candidate_record_json(&plain)), Some(plain));
    }

    #[test]
    fn a_record_is_readable_json() {
        assert_eq!(
            String::from_utf8(candidate_record_json(&record(Some(1_800_000_000_000_000_000)))).as_deref(),
            Ok(concat!(
                r#"{"version":1,"epoch":3,"registered_at":"2023-11-14T22:13:20.123456789Z","#,
                r#""leading_since":"2027-01-15T08:00:00Z","nonce":"fedcba9876543210","#,
                r#""pod_revision":"web-6c5b9d4f8d"}"#
            ))
        );
    }

    #[test]
    fn a_priority_a_readiness_a_worker_an_address_and_an_invitation_are_optional_fields() {
        let record = CandidateRecord {
            priority: Priority(7),
            readiness: Readiness::NotReady,
            has_worker: true,
            address: Some(Address::new("[::1]:4042", Protocol::Http)),
            invited: Some(false),
            ..record(None)
        };
        let json = candidate_record_json(&record);
        assert!(json.ends_with(
            br#","priority":7,"ready":false,"worker":true,"address":"[::1]:4042","protocol":"http","invited":false}"#
        ));
        assert_eq!(parse_record(&json), Some(record));
    }

    #[test]
    fn a_value_that_is_not_a_version_1_record_is_ignored() {
        for value in [
            "",
            "web-0",
            "{}",
            r#"{"version":2,"epoch":0,"registered_at":"2023-11-14T22:13:20Z"}"#,
            r#"{"version":1,"epoch":-1,"registered_at":"2023-11-14T22:13:20Z"}"#,
            r#"{"version":1,"epoch":0,"registered_at":"9999-01-01T00:00:00Z"}"#,
            "\u{0}\u{ff}",
        ] {
            assert_eq!(parse_record(value.as_bytes()), None, "{value}");
        }
    }

    #[test]
    fn a_record_with_unknown_fields_can_be_read() {
        let value = br#"{"version":1,"epoch":0,"registered_at":"2023-11-14T22:13:20Z","zone":"b"}"#;
        assert!(parse_record(value).is_some());
    }
}
