//! The record of an election as JSON. Every later version must be able to read it.

use std::time::Duration;

use bellwether_election::{Holder, NotedTerm, RecordNote, RecordSpec, STANDBYS_MAX, SharedRecord};
use bellwether_process::timestamps::{timestamp, wall_time};
use bellwether_store::formats::note::{LeaderJson, StandbyJson, SuccessorJson};
use bellwether_store::formats::version::format_version;
use bellwether_types::ids::{Epoch, Revision, Server, Uid};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// It is raised whenever an older program would misread what a newer one writes, or would write the file in another way.
const VERSION: u32 = 1;
/// Above this, JavaScript cannot tell two terms apart. The clock gets there in the year 287,000.
const REVISION_MAX: i64 = 1 << 53;

#[derive(Deserialize, Serialize)]
struct RecordJson {
    version: u32,
    uid: String,
    revision: i64,
    // A record that lacks this field is damaged, and must not count as free.
    #[serde(deserialize_with = "Option::deserialize")]
    holder: Option<String>,
    lease_ttl_ns: Option<u64>,
    acquired_at: Option<Timestamp>,
    renewed_at: Option<Timestamp>,
    transitions: u32,
    term: Option<TermJson>,
    standbys: Vec<StandbyJson>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    successor: Option<SuccessorJson>,
}

#[derive(Deserialize, Serialize)]
struct TermJson {
    holder: String,
    epoch: u64,
    term: i64,
    answer_validity_ns: Option<u64>,
    #[serde(flatten)]
    leader: LeaderJson,
}

pub(super) fn to_bytes(record: &SharedRecord) -> Vec<u8> {
    let SharedRecord { uid, version, written_on: _, spec, note } = record;
    let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
    let json = RecordJson {
        version: VERSION,
        uid: uid.0.as_ref().to_owned(),
        revision: version.0,
        holder: spec.holder.as_ref().map(Holder::to_string),
        lease_ttl_ns: spec.duration.map(nanos),
        acquired_at: spec.acquired.map(timestamp),
        renewed_at: spec.renewed.map(timestamp),
        transitions: spec.transitions,
        term: note.term.as_ref().map(|term| TermJson {
            holder: term.holder.to_string(),
            epoch: term.epoch.0,
            term: term.token.0,
            answer_validity_ns: term.answer_validity.map(nanos),
            leader: LeaderJson::of(term),
        }),
        standbys: note.standbys.iter().map(Into::into).collect(),
        successor: note.successor.as_ref().map(Into::into),
    };
    let mut bytes = serde_json::to_vec(&json).expect("numbers, texts and timestamps can be written");
    bytes.push(b'\n');
    bytes
}

/// Whether this is what a power cut leaves of a file whose content had not reached the disk.
pub(super) fn is_blank(content: &[u8]) -> bool {
    content.iter().all(|byte| *byte == 0)
}

const REMOVE: &str = "stop all replicas of the election, then remove the file";

/// Why a file cannot be read, as a phrase that follows its path. The parser's own message could quote the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableRecord {
    #[error("is damaged (at line {line}, column {column}); {REMOVE}")]
    NotJson { line: usize, column: usize },
    #[error("is damaged (a number is out of range); {REMOVE}")]
    OutOfRange,
    #[error("has the format {0} of a newer Bellwether; update this one")]
    Newer(u32),
}

/// Decodes the file of the leader lock.
pub fn parse(content: &[u8]) -> Result<SharedRecord, UnreadableRecord> {
    let not_json = |error: serde_json::Error| UnreadableRecord::NotJson { line: error.line(), column: error.column() };
    let version = format_version(content).map_err(not_json)?;
    if version > VERSION {
        return Err(UnreadableRecord::Newer(version));
    }
    let json: RecordJson = serde_json::from_slice(content).map_err(not_json)?;
    let is_revision = |number| (1..REVISION_MAX).contains(&number);
    if version == 0
        || !is_revision(json.revision)
        || json.term.as_ref().is_some_and(|term| !is_revision(term.term))
        || json.lease_ttl_ns == Some(0)
    {
        return Err(UnreadableRecord::OutOfRange);
    }
    Ok(SharedRecord {
        uid: Uid(json.uid.into()),
        version: Revision(json.revision),
        written_on: Server::ONLY,
        spec: RecordSpec {
            holder: json.holder.as_deref().filter(|holder| !holder.is_empty()).map(Holder::new),
            duration: json.lease_ttl_ns.map(Duration::from_nanos),
            acquired: json.acquired_at.and_then(wall_time),
            renewed: json.renewed_at.and_then(wall_time),
            transitions: json.transitions,
            is_coordinated: false,
        },
        note: RecordNote {
            term: json.term.map(|term| NotedTerm {
                answer_validity: term.answer_validity_ns.map(Duration::from_nanos),
                ..term.leader.add_to(NotedTerm::new(Holder::new(&term.holder), Epoch(term.epoch), Revision(term.term)))
            }),
            standbys: json.standbys.into_iter().take(STANDBYS_MAX).map(Into::into).collect(),
            successor: json.successor.map(Into::into),
            lease_change: None,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELD: &str = include_str!("../../../tests/formats/samples/file-4c098b9.json");

    #[test]
    fn the_format_is_stable_and_may_get_more_fields() {
        let record = parse(HELD.as_bytes()).expect("the record is valid");
        assert_eq!(String::from_utf8_lossy(&to_bytes(&record)), HELD);
        assert_eq!(parse(HELD.replace('{', r#"{"later":[1],"#).as_bytes()), Ok(record));
    }

    #[test]
    fn a_newer_or_damaged_record_is_refused_with_advice() {
        assert_eq!(parse(br#"{"version":2}"#), Err(UnreadableRecord::Newer(2)));
        let without_holder = HELD.replacen("holder", "bolder", 1);
        for text in [&HELD[..100], "{}", &without_holder, &HELD.replace("1800000005000", "9223372036854775807")] {
            assert!(
                parse(text.as_bytes()).is_err_and(|why| why.to_string().ends_with("then remove the file")),
                "{text}"
            );
        }
    }
}
