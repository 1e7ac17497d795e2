//! Converts the Lease object from and to JSON.

use std::time::Duration;

use bellwether_election::{
    Holder, NotedStandby, NotedTerm, RecordNote, RecordSpec, RecordWrite, STANDBYS_MAX, SharedRecord,
};
use bellwether_kubernetes_client::{ApiCode, ApiFault, wall_time_of};
use bellwether_process::timestamps::timestamp;
use bellwether_store::formats::note::{LeaderJson, RankJson, SuccessorJson};
use bellwether_types::ids::{Epoch, Identity, PodRevision, Revision, Server, Uid};
use bellwether_types::time::WallTime;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{OPERATION, lease_resource};

/// The annotation with the note, as JSON.
pub(super) const NOTE_KEY: &str = "bellwether.dev/election";
/// The field manager of a standby's writes. The API server keeps one time for each manager, and the holder's must remain
/// the time of its last renewal.
pub(super) const STANDBY_MANAGER: &str = "bellwether-standby";
/// The version of the annotation's format. Raise it when older programs would misread the new format.
const VERSION: u32 = 1;

/// The part of the spec that is read.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct SpecJson {
    holder_identity: Option<String>,
    lease_duration_seconds: Option<u32>,
    acquire_time: Option<Timestamp>,
    renew_time: Option<Timestamp>,
    lease_transitions: Option<u32>,
    strategy: Option<String>,
}

/// The annotation.
#[derive(Deserialize, Serialize)]
struct NoteJson {
    version: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    term: Option<TermJson>,
    #[serde(default)]
    standbys: Vec<StandbyJson>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    successor: Option<SuccessorJson>,
}

#[derive(Deserialize, Serialize)]
struct TermJson {
    holder: String,
    epoch: u64,
    term: i64,
    #[serde(flatten)]
    leader: LeaderJson,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct StandbyJson {
    identity: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pod_revision: Option<String>,
    #[serde(flatten)]
    rank: RankJson,
}

/// An object without a holder. No field is null, because the C# client never takes over a Lease that has a null field.
pub(super) fn blank(name: &str) -> DynamicObject {
    let now = format!("{:.6}", Timestamp::now());
    let spec = json!({
        "holderIdentity": "", "leaseDurationSeconds": 1, "acquireTime": now, "renewTime": now, "leaseTransitions": 0,
    });
    DynamicObject::new(name, &lease_resource()).data(json!({ "spec": spec }))
}

/// A version as a number. Terms are made from versions, and must be comparable.
pub(super) fn version(text: Option<&str>) -> Result<Revision, ApiFault> {
    let number = text.and_then(|text| text.parse().ok()).filter(|number| *number > 0);
    number.map(Revision).ok_or_else(|| {
        let text = text.unwrap_or_default();
        refused(format!("the API server's resourceVersion {text:?} is not a number, so terms cannot be compared"))
    })
}

fn refused(message: String) -> ApiFault {
    ApiFault::new(OPERATION, ApiCode::Rejected, message)
}

/// Reads what the election needs from an object.
pub fn read(object: &DynamicObject) -> Result<SharedRecord, ApiFault> {
    let unreadable = |error: serde_json::Error| refused(format!("the Lease cannot be read: {error}"));
    let spec = object.data.get("spec").filter(|spec| !spec.is_null()).cloned().unwrap_or_else(|| json!({}));
    let spec: SpecJson = serde_json::from_value(spec).map_err(unreadable)?;
    let note = object.metadata.annotations.as_ref().and_then(|all| all.get(NOTE_KEY));
    Ok(SharedRecord {
        uid: Uid(object.metadata.uid.as_deref().unwrap_or_default().into()),
        version: version(object.metadata.resource_version.as_deref())?,
        written_on: Server::ONLY,
        spec: RecordSpec {
            holder: spec.holder_identity.filter(|holder| !holder.is_empty()).map(|holder| Holder::new(&holder)),
            duration: spec.lease_duration_seconds.map(|seconds| Duration::from_secs(seconds.into())),
            acquired: spec.acquire_time.map(wall_time),
            renewed: spec.renew_time.map(wall_time),
            transitions: spec.lease_transitions.unwrap_or_default(),
            is_coordinated: spec.strategy.is_some_and(|strategy| !strategy.is_empty()),
        },
        note: note.map_or_else(RecordNote::default, |text| read_note(text)),
    })
}

/// The API server notes by its own clock when each writer has last changed its fields. Other tools change other fields.
pub(super) fn renewed_at(object: &DynamicObject) -> Option<Timestamp> {
    let renewals = object.managed_fields().iter().filter(|entry| {
        entry.fields_v1.as_ref().is_some_and(|fields| fields.0.pointer("/f:spec/f:renewTime").is_some())
    });
    renewals.filter_map(|entry| wall_time_of(entry.time.as_ref()?)).max().map(timestamp)
}

/// Reads the annotation. Text that cannot be read comes from another program and counts as empty.
fn read_note(text: &str) -> RecordNote {
    let Ok(note) = serde_json::from_str::<NoteJson>(text) else { return RecordNote::default() };
    if note.version != VERSION {
        return RecordNote::default();
    }
    let standbys = note.standbys.into_iter().take(STANDBYS_MAX).map(|standby| {
        standby.rank.add_to(NotedStandby::new(
            Identity::new(&standby.identity),
            standby.pod_revision.as_deref().map(PodRevision::new),
        ))
    });
    let term = note.term.filter(|term| term.term > 0).map(|term| {
        term.leader.add_to(NotedTerm::new(Holder::new(&term.holder), Epoch(term.epoch), Revision(term.term)))
    });
    RecordNote { term, standbys: standbys.collect(), successor: note.successor.map(Into::into), lease_change: None }
}

fn write_note(note: &RecordNote) -> String {
    let standby = |standby: &NotedStandby| StandbyJson {
        identity: standby.identity.as_str().to_owned(),
        pod_revision: standby.pod_revision.as_ref().map(|revision| revision.as_str().to_owned()),
        rank: RankJson::of(standby),
    };
    let term = note.term.as_ref().map(|term| TermJson {
        holder: term.holder.as_str().to_owned(),
        epoch: term.epoch.0,
        term: term.token.0,
        leader: LeaderJson::of(term),
    });
    let note = NoteJson {
        version: VERSION,
        term,
        standbys: note.standbys.iter().map(standby).collect(),
        successor: note.successor.as_ref().map(Into::into),
    };
    serde_json::to_string(&note).expect("numbers and texts can be written")
}

/// The object with the new values. All other fields stay as they are. `None` when this is not the version to replace.
pub(super) fn with(mut object: DynamicObject, write: &RecordWrite) -> Option<DynamicObject> {
    let is_same = object.metadata.uid.as_deref() == Some(&write.uid.0)
        && version(object.metadata.resource_version.as_deref()).ok() == Some(write.version);
    if !is_same {
        return None;
    }
    let annotations = object.metadata.annotations.get_or_insert_default();
    annotations.insert(NOTE_KEY.to_owned(), write_note(&write.note));
    let RecordSpec { holder, duration, acquired, renewed, transitions, is_coordinated: _ } = &write.spec;
    let spec = object.data.as_object_mut()?.entry("spec").or_insert_with(|| json!({}));
    if spec.is_null() {
        *spec = json!({});
    }
    // Not null: the C# client waits forever if the holder is null.
    spec["holderIdentity"] = json!(holder.as_ref().map_or("", Holder::as_str));
    spec["leaseDurationSeconds"] = json!(duration.map(|duration| duration.as_secs()));
    spec["acquireTime"] = time(*acquired);
    spec["renewTime"] = time(*renewed);
    spec["leaseTransitions"] = json!(transitions);
    Some(object)
}

fn wall_time(at: Timestamp) -> WallTime {
    // An i64 of nanoseconds reaches to 2262.
    WallTime::from_unix_nanos(i64::try_from(at.as_nanosecond()).unwrap_or(i64::MAX))
}

/// With six decimals, the format of Kubernetes' `MicroTime`.
pub(super) fn time(at: Option<WallTime>) -> Value {
    at.map_or(Value::Null, |at| json!(format!("{:.6}", timestamp(at))))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As client-go writes it, with a label and a field that this program does not know.
    fn object() -> DynamicObject {
        serde_json::from_value(json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": "web", "namespace": "shop", "uid": "7a", "resourceVersion": "48213", "labels": {"app": "web"}},
            "spec": {
                "holderIdentity": "web-0_3f29b1a2-44c8-4cbd-9f7e-0c1d2e3f4a5b",
                "leaseDurationSeconds": 15,
                "acquireTime": "2026-12-20T05:00:00.000000Z",
                "renewTime": "2026-12-20T05:00:10.123456Z",
                "leaseTransitions": 3,
                "soonToCome": true,
            },
        }))
        .expect("the JSON is a valid Lease")
    }

    fn write_of(read: &SharedRecord) -> RecordWrite {
        RecordWrite::over(read, Server::ONLY)
    }

    #[test]
    fn a_write_can_be_read_back_and_keeps_unknown_fields() {
        let before = read(&object()).expect("the Lease can be read");
        assert_eq!(before.spec.duration, Some(Duration::from_secs(15)));
        assert_eq!(before.spec.renewed.map(|at| at.unix_nanos() % 1_000_000_000), Some(123_456_000));
        let holder = Holder::new("web-1_00000000000000ab");
        let note = concat!(
            r#"{"version":1,"term":{"holder":"web-1_00000000000000ab","epoch":2,"term":48213,"#,
            r#""since":"2026-12-20T05:00:00.000001Z","ttl_ms":15000,"priority":0,"workers":true,"#,
            r#""address":"10.0.0.7:4042"},"standbys":[{"identity":"web-2","podRevision":"6c5b9d4f8d","priority":5,"#,
            r#""nonce":"00000000000000cd"},{"identity":"web-3"}],"successor":{"identity":"web-2","accepted":true}}"#
        );
        assert_eq!(write_note(&read_note(note)), note);
        let write = RecordWrite {
            spec: RecordSpec { holder: Some(holder), transitions: 4, ..before.spec.clone() },
            note: read_note(note),
            ..write_of(&before)
        };
        let written = with(object(), &write).expect("the version has not changed");
        let after = read(&written).expect("the Lease can be read");
        assert_eq!((after.spec, after.note), (write.spec, write.note));
        assert_eq!(written.data["spec"]["soonToCome"], true);
        assert_eq!(written.metadata.labels, object().metadata.labels);
    }

    #[test]
    fn a_released_object_has_an_empty_holder_and_not_none() {
        let before = read(&object()).expect("the Lease can be read");
        let write = RecordWrite { spec: RecordSpec { holder: None, ..before.spec.clone() }, ..write_of(&before) };
        let written = with(object(), &write).expect("the version has not changed");
        assert_eq!(written.data["spec"]["holderIdentity"], "");
        assert_eq!(read(&written).expect("the Lease can be read").spec.holder, None);
    }

    #[test]
    fn another_version_or_object_is_not_replaced() {
        let before = read(&object()).expect("the Lease can be read");
        assert!(with(object(), &RecordWrite { version: Revision(48_212), ..write_of(&before) }).is_none());
        assert!(with(object(), &RecordWrite { uid: Uid("8b".into()), ..write_of(&before) }).is_none());
    }

    #[test]
    fn an_object_without_a_spec_is_free_and_can_be_taken() {
        for spec in [Value::Null, json!({}), json!({"holderIdentity": ""})] {
            let mut free = object();
            free.data["spec"] = spec;
            let read = read(&free).expect("the Lease can be read");
            assert_eq!(read.spec.holder, None);
            assert!(with(free, &write_of(&read)).is_some());
        }
    }

    #[test]
    fn a_version_that_is_no_number_is_refused() {
        let mut odd = object();
        odd.metadata.resource_version = Some("a7".into());
        assert!(read(&odd).is_err_and(|fault| fault.message.contains("\"a7\" is not a number")));
    }

    #[test]
    fn an_unreadable_note_counts_as_empty() {
        for text in
            ["", "web-0", r#"{"version": 2, "standbys": [{"identity": "web-1"}]}"#, r#"{"version": 1, "term": 3}"#]
        {
            assert_eq!(read_note(text), RecordNote::default(), "{text}");
        }
    }
}
