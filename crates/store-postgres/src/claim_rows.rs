//! The rows of named locks, and their notifications. Every later version must be able to read them.
//!
//! No election has a slash in its name, and no job has. So these rows are taken for neither.

use std::time::Duration;

use bellwether_locks::FailoverOperation::{ReadServer, WriteServer};
use bellwether_locks::PeerOperation::{ListSessions, ReadSession};
use bellwether_locks::{
    Answer, Claim, Failure, GroupName, LockName, Operation, Raise, ServerRecord, SessionId, SessionRecord, Slot, Space,
    WatchReport,
};
use bellwether_process::input::printable;
use bellwether_process::timestamps::{millis, timestamp};
use bellwether_store::claim_access::WithFailovers;
use bellwether_store::foreign_records;
use bellwether_store::formats::claim::{Unreadable, read, read_claim, read_session, slot_of};
use bellwether_types::ids::{Epoch, Revision, Server};
use bellwether_types::records::{Lookup, Stored, Version};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::answer::{server, unreadable};
use super::rows::Row;

/// The column `job` of the server row. No claim has it, because no name is empty.
pub(super) const SERVER_JOB: &str = "/";
/// The first word of the notification about a new member.
const JOINED: &str = "joined";

#[derive(Deserialize, Serialize)]
struct ServerJson {
    version: u32,
    timeline: u32,
    started: Timestamp,
    longest_lease_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    raise: Option<RaiseJson>,
    /// The statements add these two, by the server's clock. Only the first is stored.
    #[serde(default, skip_serializing)]
    written_ms: u64,
    #[serde(default, skip_serializing)]
    read_ms: u64,
}

#[derive(Deserialize, Serialize)]
struct RaiseJson {
    from_ms: u64,
    /// It counts from `written_ms`.
    remaining_ms: u64,
}

pub(super) fn server_json(record: &ServerRecord) -> String {
    let json = ServerJson {
        version: 1,
        timeline: record.open_on.timeline,
        started: timestamp(record.open_on.started),
        longest_lease_ms: millis(record.longest_lease),
        raise: record.raise.map(|it| RaiseJson { from_ms: millis(it.from), remaining_ms: millis(it.remaining) }),
        written_ms: 0,
        read_ms: 0,
    };
    serde_json::to_string(&json).expect("numbers and timestamps can be written")
}

/// What stands between the last slash of `job` and the index.
const fn index_prefix(space: Space) -> &'static str {
    match space {
        Space::Locks => "",
        Space::Members => "member-",
        Space::Shards => "shard-",
        Space::Waiters => "waiter-",
    }
}

/// The column `job` of a name's slots, without the index.
pub(super) fn job_prefix(name: &LockName) -> String {
    format!("{name}/{}", index_prefix(name.space()))
}

pub(super) fn slot_job(slot: &Slot) -> String {
    format!("{}{}", job_prefix(&slot.name), slot.index)
}

fn slot_in(job: &str) -> Option<Slot> {
    let (name, end) = job.rsplit_once('/')?;
    let in_space = |space| slot_of(space, name, end.strip_prefix(index_prefix(space))?.parse().ok()?);
    Space::ALL.into_iter().find_map(in_space).filter(|slot| slot_job(slot) == job)
}

pub(super) fn session_job(id: SessionId) -> String {
    format!("/{id}")
}

fn session_in(job: &str) -> Option<SessionId> {
    SessionId::parse(job.strip_prefix('/')?).filter(|id| session_job(*id) == job)
}

pub(super) fn release_payload(holder: &str, slot: &Slot) -> String {
    format!("{holder} {}", slot_job(slot))
}

pub(super) fn join_payload(group: &GroupName) -> String {
    format!("{JOINED} {group}")
}

/// After a payload that cannot be read, waiters read again.
pub(super) fn read_payload(payload: &str) -> WatchReport {
    let report = |(first, rest)| match first {
        JOINED => GroupName::parse(rest).ok().map(WatchReport::Joined),
        holder => Some(WatchReport::Released(slot_in(rest)?, SessionId::parse(holder))),
    };
    payload.split_once(' ').and_then(report).unwrap_or(WatchReport::Began)
}

/// What the rows of an operation's statement mean.
pub(super) fn answer(operation: &WithFailovers, server: Server, found: &[Value]) -> Result<Answer, Failure> {
    let mut rows = found
        .iter()
        .filter(|row| !is_foreign(operation, row))
        .map(|row| Row::deserialize(row).map_err(|error| Failure::Refused(unreadable(&error).message.into())));
    Ok(match (operation, found.first()) {
        (Operation::Read { .. }, _) => Answer::Claims(rows.map(|row| claim(&row?)).collect::<Result<_, _>>()?),
        // A row that cannot be read blocks only its own name.
        (Operation::ListClaims(_) | Operation::ListSpace(_), _) => {
            Answer::Claims(rows.filter_map(|row| claim(&row.ok()?).ok()).collect())
        }
        (Operation::ListOwn(_), jobs) => {
            let jobs = jobs.and_then(Value::as_array).into_iter().flatten();
            Answer::Slots(jobs.filter_map(|job| slot_in(job.as_str()?)).collect())
        }
        // No session is left out, because a missing one counts as ended.
        (Operation::Peer(ReadSession(_) | ListSessions), _) => {
            Answer::Sessions(rows.map(|row| session(&row?)).collect::<Result<_, _>>()?)
        }
        (Operation::RaiseEpoch(own), highest) => Answer::Epoch(highest.and_then(Value::as_u64).map_or(*own, Epoch)),
        (Operation::Failover(ReadServer), _) => {
            Answer::Server(Lookup { server, stored: rows.next().map(|row| server_record(&row?)).transpose()? })
        }
        (Operation::Release(slot, _), Some(holder)) => {
            Answer::Deleted { was_wanted: holder.is_string() && slot.name.space() == Space::Locks }
        }
        (Operation::EndSession(..), Some(_)) => Answer::Deleted { was_wanted: false },
        // The core then reads the server row again, and creates it.
        (Operation::Claim(..), Some(Value::Bool(false))) => return Err(Failure::OtherServer),
        (Operation::Claim(..), Some(Value::Bool(true))) => Answer::NoSession,
        (Operation::Claim(..), Some(Value::Number(_))) => Answer::OthersWait,
        _ => match (operation, rows.next().transpose()?) {
            (_, None) => Answer::Conflict,
            (Operation::Claim(..), Some(row)) => Answer::Claimed(row.version(), Revision(row.version)),
            (Operation::Failover(WriteServer(..)), Some(row)) => Answer::Written(server_version(&row)),
            (_, Some(row)) => Answer::Written(row.version()),
        },
    })
}

/// Whether a read has found a row with the name of no slot or session. This also warns of it.
fn is_foreign(operation: &WithFailovers, row: &Value) -> bool {
    let (Some(election), Some(job)) = (row["election"].as_str(), row["job"].as_str()) else { return false };
    let is_foreign = if matches!(operation, Operation::Peer(ListSessions)) {
        session_in(job).is_none()
    } else {
        let is_read = matches!(operation, Operation::Read { .. } | Operation::ListClaims(_) | Operation::ListSpace(_));
        is_read && slot_in(job).is_none()
    };
    if is_foreign {
        foreign_records::skip(&place(election, job));
    }
    is_foreign
}

fn claim(row: &Row) -> Result<(Slot, Stored<Claim>), Failure> {
    content(row, |text| {
        let (slot, by) = read_claim(text)?;
        let token = row.term.filter(|_| slot_job(&slot) == row.job).map(Revision).ok_or(Unreadable::Foreign)?;
        Ok((slot, Stored { version: row.version(), content: Claim { by, token } }))
    })
}

fn session(row: &Row) -> Result<(SessionId, Stored<SessionRecord>), Failure> {
    content(row, |text| {
        let id = session_in(&row.job).ok_or(Unreadable::Foreign)?;
        let age = row.record.get("age_ms").and_then(Value::as_u64).map(Duration::from_millis);
        Ok((id, Stored { version: row.version(), content: SessionRecord { age, ..read_session(text)? } }))
    })
}

/// Decodes the row that notes the primary server.
pub fn server_record(row: &Row) -> Result<Stored<ServerRecord>, Failure> {
    let convert = |json: ServerJson| {
        let longest_lease = Duration::from_millis(json.longest_lease_ms);
        let raise = json.raise.and_then(|raise| {
            let remaining = raise.remaining_ms.checked_sub(json.read_ms.saturating_sub(json.written_ms))?;
            Some(Raise { from: Duration::from_millis(raise.from_ms), remaining: Duration::from_millis(remaining) })
        });
        Some(ServerRecord { open_on: server(json.timeline, json.started), longest_lease, raise })
    };
    Ok(Stored { version: server_version(row), content: content(row, |text| read(text, convert))? })
}

/// Of the columns only the uid, because each claim writes the others.
fn server_version(row: &Row) -> Version {
    let created = row.record.get("created_ms").and_then(Value::as_i64).unwrap_or(0);
    Version { uid: row.version().uid, ..Version::numbered(Revision(created)) }
}

fn content<T>(row: &Row, read: impl FnOnce(&[u8]) -> Result<T, Unreadable>) -> Result<T, Failure> {
    read(row.record.to_string().as_bytes())
        .map_err(|why| Failure::Refused(format!("{} {why}", place(&row.election, &row.job)).into()))
}

fn place(election: &str, job: &str) -> String {
    printable(&format!("in PostgreSQL's table bellwether, the row with election '{election}' and job '{job}'"))
}
