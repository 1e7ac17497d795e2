//! The column `record` of an election: all that has no column of its own. Every later version must be able to read it.

use std::time::Duration;

use bellwether_election::{Holder, LeaseChange, NotedTerm, RecordNote, RecordSpec, STANDBYS_MAX, SharedRecord};
use bellwether_process::timestamps::{millis, timestamp, wall_time};
use bellwether_store::formats::note::{LeaderJson, StandbyJson, SuccessorJson};
use bellwether_types::ids::{Epoch, Revision, Uid};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::answer::{TOO_LARGE, unreadable};
use super::failure::PostgresError;
use super::rows::Row;

/// It is raised whenever an older program would misread what a newer one writes.
const VERSION: u64 = 1;

#[derive(Deserialize, Serialize)]
struct RecordJson {
    version: u64,
    lease_ms: Option<u64>,
    acquired_at: Option<Timestamp>,
    renewed_at: Option<Timestamp>,
    transitions: u32,
    /// Whose term the columns `epoch` and `term` show.
    term_holder: Option<String>,
    #[serde(flatten)]
    leader: LeaderJson,
    standbys: Vec<StandbyJson>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    successor: Option<SuccessorJson>,
    lease_change: Option<LeaseChangeJson>,
}

#[derive(Deserialize, Serialize)]
#[expect(clippy::struct_field_names, reason = "the names in JSON have their unit")]
struct LeaseChangeJson {
    shortest_ms: u64,
    longest_ms: u64,
    remaining_ms: u64,
}

pub(super) fn record_json(spec: &RecordSpec, note: &RecordNote) -> String {
    let json = RecordJson {
        version: VERSION,
        lease_ms: spec.duration.map(millis),
        acquired_at: spec.acquired.map(timestamp),
        renewed_at: spec.renewed.map(timestamp),
        transitions: spec.transitions,
        term_holder: note.term.as_ref().map(|term| term.holder.as_str().to_owned()),
        leader: note.term.as_ref().map_or_default(LeaderJson::of),
        standbys: note.standbys.iter().map(Into::into).collect(),
        successor: note.successor.as_ref().map(Into::into),
        lease_change: note.lease_change.map(|change| LeaseChangeJson {
            shortest_ms: millis(change.shortest),
            longest_ms: millis(change.longest),
            // Rounded up, because each write would shorten it otherwise.
            remaining_ms: millis(change.remaining + Duration::from_nanos(999_999)),
        }),
    };
    serde_json::to_string(&json).expect("numbers, texts and timestamps can be written")
}

/// A row that cannot be read is never overwritten: its holder may lead.
pub fn read_record(row: &Row) -> Result<SharedRecord, PostgresError> {
    if let Some(version) = row.record["version"].as_u64().filter(|version| *version > VERSION) {
        let why = format!("the election's row has the format {version} of a newer Bellwether; update this one");
        return Err(PostgresError::refused(why));
    }
    if row.record == TOO_LARGE {
        return Err(PostgresError::refused(
            "the record in the election's row is larger than 64 KiB, so Bellwether did not write it; stop the program that \
             did, wait until no sidecar leads, then delete the row",
        ));
    }
    let json: RecordJson = serde_json::from_str(&row.record.to_string()).map_err(|error| unreadable(&error))?;
    let term = json.term_holder.zip(row.epoch).zip(row.term).map(|((holder, epoch), term)| {
        json.leader.add_to(NotedTerm::new(Holder::new(&holder), Epoch(epoch), Revision(term)))
    });
    let lease_change = json.lease_change.map(|change| LeaseChange {
        shortest: Duration::from_millis(change.shortest_ms),
        longest: Duration::from_millis(change.longest_ms),
        remaining: Duration::from_millis(change.remaining_ms),
    });
    Ok(SharedRecord {
        uid: Uid(row.uid.as_str().into()),
        version: Revision(row.version),
        written_on: row.written_on(),
        spec: RecordSpec {
            holder: row.holder.as_deref().filter(|holder| !holder.is_empty()).map(Holder::new),
            duration: json.lease_ms.map(Duration::from_millis),
            acquired: json.acquired_at.and_then(wall_time),
            renewed: json.renewed_at.and_then(wall_time),
            transitions: json.transitions,
            is_coordinated: false,
        },
        note: RecordNote {
            term,
            standbys: json.standbys.into_iter().take(STANDBYS_MAX).map(Into::into).collect(),
            successor: json.successor.map(Into::into),
            lease_change,
        },
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(record: &Value) -> Result<SharedRecord, PostgresError> {
        let row = json!({
            "namespace": "default", "election": "web", "job": "", "uid": "7a", "version": 9, "timeline": 2, "server_started": "2026-12-20T06:00:00.123456+01:00",
            "holder": "a_1", "epoch": 3, "term": 8, "record": record, "later": 1,
        });
        read_record(&serde_json::from_str(&row.to_string()).expect("the row has all columns"))
    }

    #[test]
    fn version_1_is_read_and_written_unchanged_and_a_higher_one_is_refused() {
        let mut row: Value =
            include_str!("../../../tests/formats/samples/row-4c098b9.json").parse().expect("the sample is JSON");
        let mut stored = row["record"].take();
        let record = read(&stored).expect("the record can be read");
        // The statement adds this field.
        stored.as_object_mut().expect("it is an object").remove("renewed_version");
        assert_eq!(record_json(&record.spec, &record.note).parse::<Value>().ok().as_ref(), Some(&stored));
        stored["later"] = json!(true);
        assert_eq!(read(&stored).ok(), Some(record));
        assert!(read(&json!({"version": 2})).is_err_and(|failure| failure.message.contains("a newer Bellwether")));
        assert!(read(&json!([])).is_err_and(|failure| failure.is_refused()));
    }
}
