//! The record of a job as JSON. Every later version must be able to read it.

use std::time::Duration;

use bellwether_jobs::{CommandHash, JobInterval, JobRecord, KeepAlive, Neighbours, Report, RunId, RunState, Trouble};
use bellwether_process::timestamps::{millis, timestamp, wall_time};
use bellwether_types::ids::{Identity, shortened};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::version::format_version;

/// It is raised whenever an older program would misread what a newer one writes.
const VERSION: u32 = 1;

/// Why the record of a job cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableJob {
    /// It names this version of the format.
    #[error("its record has the format {0} of a newer Bellwether; update this one")]
    Newer(u32),
    /// It is no record of a job.
    #[error("its record cannot be read, so another program wrote it; remove it with bellwether once --forget")]
    Foreign,
}

#[derive(Deserialize, Serialize)]
struct RecordJson {
    version: u32,
    run: String,
    by: String,
    every_ms: u64,
    slot: Timestamp,
    taken_at: Timestamp,
    starts: u8,
    #[serde(flatten)]
    state: StateJson,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_success: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    previous_slot: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next_slot: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    program: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    command_hash: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    report: Option<ReportJson>,
}

#[derive(Deserialize, Serialize)]
struct ReportJson {
    to: String,
    at: Timestamp,
    slot: Timestamp,
    by: String,
    trouble: Option<TroubleJson>,
    missed_after: Option<Timestamp>,
    up_to: Timestamp,
}

#[derive(Deserialize, Serialize)]
struct TroubleJson(#[serde(with = "TroubleNames")] Trouble);

#[derive(Deserialize, Serialize)]
#[serde(remote = "Trouble", rename_all = "snake_case")]
enum TroubleNames {
    Failed(u8),
    Lost,
    Hangs,
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
enum StateJson {
    Taken,
    Running { ttl_ms: u64, take_over: bool, renewed_at: Timestamp },
    Ended { exit_code: u8, ended_at: Timestamp },
    Lost { take_over: bool, ended_at: Timestamp },
}

/// The JSON of a record.
pub fn record_json(record: &JobRecord) -> String {
    let json = RecordJson {
        version: VERSION,
        run: record.run.to_string(),
        by: record.by.as_str().to_owned(),
        every_ms: millis(record.every.interval()),
        slot: timestamp(record.slot),
        taken_at: timestamp(record.taken_at),
        starts: record.starts,
        state: match record.state {
            RunState::Taken => StateJson::Taken,
            RunState::Running { keep_alive, renewed_at } => StateJson::Running {
                ttl_ms: millis(keep_alive.ttl()),
                take_over: keep_alive.take_over,
                renewed_at: timestamp(renewed_at),
            },
            RunState::Ended { exit_code, at } => StateJson::Ended { exit_code, ended_at: timestamp(at) },
            RunState::Lost { at, take_over } => StateJson::Lost { take_over, ended_at: timestamp(at) },
        },
        last_success: record.last_success.map(timestamp),
        previous_slot: record.neighbours.map(|it| timestamp(it.previous)),
        next_slot: record.neighbours.map(|it| timestamp(it.next)),
        program: record.program.as_deref().map(str::to_owned),
        command_hash: record.command_hash.map(|hash| hash.to_string()),
        report: record.report.as_ref().map(|report| ReportJson {
            to: report.to.to_string(),
            at: timestamp(report.at),
            slot: timestamp(report.slot),
            by: report.by.as_str().to_owned(),
            trouble: report.trouble.map(TroubleJson),
            missed_after: report.missed_after.map(timestamp),
            up_to: timestamp(report.up_to),
        }),
    };
    serde_json::to_string(&json).expect("numbers, texts and timestamps can be written")
}

/// Reads a record. One that cannot be read is never overwritten: a newer sidecar may have written it, and may have the
/// run.
///
/// # Errors
/// When it has another format.
pub fn read_record(text: &[u8]) -> Result<JobRecord, UnreadableJob> {
    if let Some(version) = format_version(text).ok().filter(|version| *version > VERSION) {
        return Err(UnreadableJob::Newer(version));
    }
    serde_json::from_slice::<RecordJson>(text).ok().and_then(|json| from_json(&json)).ok_or(UnreadableJob::Foreign)
}

fn from_json(json: &RecordJson) -> Option<JobRecord> {
    let state = match json.state {
        StateJson::Taken => RunState::Taken,
        StateJson::Running { ttl_ms, take_over, renewed_at } => RunState::Running {
            keep_alive: KeepAlive::new(Duration::from_millis(ttl_ms), take_over).ok()?,
            renewed_at: wall_time(renewed_at)?,
        },
        StateJson::Ended { exit_code, ended_at } => RunState::Ended { exit_code, at: wall_time(ended_at)? },
        StateJson::Lost { take_over, ended_at } => RunState::Lost { at: wall_time(ended_at)?, take_over },
    };
    let neighbours = json.previous_slot.and_then(wall_time).zip(json.next_slot.and_then(wall_time));
    Some(JobRecord {
        run: RunId::parse(&json.run).ok()?,
        by: Identity::new(&json.by),
        every: JobInterval::new(Duration::from_millis(json.every_ms)).ok()?,
        slot: wall_time(json.slot)?,
        taken_at: wall_time(json.taken_at)?,
        starts: json.starts,
        state,
        last_success: match json.last_success {
            Some(at) => Some(wall_time(at)?),
            None => None,
        },
        neighbours: neighbours.map(|(previous, next)| Neighbours { previous, next }),
        program: json.program.as_deref().map(|program| shortened(program).into()),
        command_hash: json.command_hash.as_deref().and_then(|text| CommandHash::parse(text).ok()),
        report: json.report.as_ref().and_then(report_from_json),
    })
}

fn report_from_json(json: &ReportJson) -> Option<Report> {
    Some(Report {
        to: RunId::parse(&json.to).ok()?,
        at: wall_time(json.at)?,
        slot: wall_time(json.slot)?,
        by: Identity::new(&json.by),
        trouble: json.trouble.as_ref().map(|trouble| trouble.0),
        missed_after: json.missed_after.and_then(wall_time),
        up_to: wall_time(json.up_to)?,
    })
}

#[cfg(test)]
mod tests {
    use bellwether_types::time::WallTime;

    use super::*;

    fn record(state: RunState) -> JobRecord {
        JobRecord {
            run: RunId::parse("01890a5d-ac96-774b-bcce-b302099a8057").expect("the text is a UUID"),
            by: Identity::new("web-0"),
            every: JobInterval::new(Duration::from_hours(24)).expect("a day is a valid interval"),
            slot: at(0),
            taken_at: at(3),
            starts: 1,
            state,
            last_success: Some(at(-86_400)),
            neighbours: None,
            program: None,
            command_hash: None,
            report: None,
        }
    }

    fn at(seconds: i64) -> WallTime {
        WallTime::from_unix_nanos((1_800_000_000 + seconds) * 1_000_000_000)
    }

    fn states() -> [RunState; 4] {
        let keep_alive = KeepAlive::new(Duration::from_secs(15), true).expect("the TTL is valid");
        [
            RunState::Taken,
            RunState::Running { keep_alive, renewed_at: at(5) },
            RunState::Ended { exit_code: 3, at: at(60) },
            RunState::Lost { at: at(61), take_over: true },
        ]
    }

    #[test]
    fn a_record_can_be_read_back_from_json() {
        for record in states().map(record) {
            assert_eq!(read_record(record_json(&record).as_bytes()), Ok(record));
        }
    }

    #[test]
    fn the_json_format_is_stable() {
        assert_eq!(
            record_json(&record(states()[1])),
            concat!(
                r#"{"version":1,"run":"01890a5d-ac96-774b-bcce-b302099a8057","by":"web-0","every_ms":86400000,"#,
                r#""slot":"2027-01-15T08:00:00Z","taken_at":"2027-01-15T08:00:03Z","starts":1,"state":"running","#,
                r#""ttl_ms":15000,"take_over":true,"renewed_at":"2027-01-15T08:00:05Z","#,
                r#""last_success":"2027-01-14T08:00:00Z"}"#
            )
        );
    }

    #[test]
    fn the_optional_fields_are_stable() {
        let text = concat!(
            r#"{"version":1,"run":"01890a5d-ac96-774b-bcce-b302099a8057","by":"web-0","every_ms":86400000,"#,
            r#""slot":"2027-01-15T08:00:00Z","taken_at":"2027-01-15T08:00:03Z","starts":1,"state":"taken","#,
            r#""previous_slot":"2027-01-14T08:00:00Z","next_slot":"2027-01-18T08:00:00Z","program":"report","#,
            r#""report":{"to":"01890a5d-ac96-774b-bcce-b302099a8057","at":"2027-01-15T08:00:03Z","#,
            r#""slot":"2027-01-13T08:00:00Z","by":"web-1","trouble":{"failed":3},"#,
            r#""missed_after":"2027-01-13T08:00:00Z","up_to":"2027-01-15T08:00:00Z"}}"#
        );
        assert_eq!(read_record(text.as_bytes()).map(|record| record_json(&record)).as_deref(), Ok(text));
    }

    #[test]
    fn an_unreadable_record_is_an_error_with_advice() {
        let newer = record_json(&record(RunState::Taken)).replace(r#""version":1"#, r#""version":2"#);
        assert!(read_record(newer.as_bytes()).is_err_and(|fault| fault.to_string().contains("update this one")));
        for text in ["", "nightly", "{}", r#"{"version":1}"#] {
            assert!(read_record(text.as_bytes()).is_err_and(|fault| fault.to_string().contains("--forget")), "{text}");
        }
    }
}
