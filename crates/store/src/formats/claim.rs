//! The claims and sessions of named locks as JSON. Every later version must be able to read them.

use std::fmt::Write as _;
use std::time::Duration;

use bellwether_locks::{
    Claimant, Failing, LockName, Mark, MemberState, Note, Process, Purpose, SHARDS_MAX, SLOTS_MAX, SessionId,
    SessionRecord, Slot, Space,
};
use bellwether_process::timestamps::{millis, timestamp, wall_time};
use bellwether_types::ids::{Epoch, Identity};
use bellwether_types::timings::{LEASE_TTL_MAX, LEASE_TTL_MIN};
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::version::format_version;

/// It is raised whenever an older program would misread what a newer one writes.
const VERSION: u32 = 1;

/// Why a record cannot be read, as a phrase that follows its place. Such a record is never overwritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// It has this version of the format.
    #[error("has the format {0} of a newer Bellwether; update this one")]
    Newer(u32),
    /// It has no format of Bellwether.
    #[error("was not written by Bellwether, or was edited; remove it when nobody holds that lock")]
    Foreign,
}

/// The term is not in it, because the store chooses that when it writes the record.
#[derive(Deserialize, Serialize)]
struct ClaimJson {
    version: u32,
    name: String,
    index: u16,
    session: String,
    identity: String,
    epoch: u64,
    /// Older programs do not write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lease_ms: Option<u64>,
    since: Timestamp,
    /// A lock has both if its owner has named its process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pid: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    program: Option<String>,
    /// Only a membership and a note have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    of: Option<u16>,
    /// Only a shard has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    member: Option<u16>,
    /// A membership of a newer program has it, and so has a note. It is hexadecimal, because not all readers of JSON keep 64 bits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    process: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    crashes: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<NoteJson>,
    /// Only a place in a line has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    waiters: Option<u16>,
}

#[derive(Deserialize, Serialize)]
struct NoteJson {
    member: Option<u16>,
    state: String,
    failing: Vec<u16>,
    failing_count: u16,
}

impl NoteJson {
    fn of(Note { member, state, failing }: Note) -> Self {
        Self {
            member,
            state: <&str>::from(state).into(),
            failing: failing.named().collect(),
            failing_count: failing.count,
        }
    }

    /// A state of a later version counts as `working`. Its member still loses the shards that it does not claim.
    fn read(self) -> Note {
        let mut failing: Failing = self.failing.into_iter().collect();
        failing.count = self.failing_count;
        Note { member: self.member, state: self.state.parse().unwrap_or(MemberState::Working), failing }
    }
}

#[derive(Deserialize, Serialize)]
struct SessionJson {
    version: u32,
    identity: String,
    lease_ms: u64,
    renewed_at: Timestamp,
}

/// Encodes the record of a held lock.
pub fn claim_json(slot: &Slot, by: &Claimant) -> String {
    let json = ClaimJson {
        version: VERSION,
        name: slot.name.to_string(),
        index: slot.index,
        session: by.session.to_string(),
        identity: by.identity.to_string(),
        epoch: by.epoch.0,
        lease_ms: by.lease.map(millis),
        since: timestamp(by.since),
        pid: by.process.as_ref().map(Process::pid),
        program: by.process.as_ref().map(|process| process.program().into()),
        of: by.purpose.of(),
        member: by.purpose.member(),
        process: by.purpose.mark().map(|mark| format!("{:x}", mark.process)),
        crashes: by.purpose.mark().map(|mark| mark.crashes).filter(|crashes| *crashes > 0),
        note: by.purpose.note().map(NoteJson::of),
        waiters: by.purpose.requests(),
    };
    serde_json::to_string(&json).expect("numbers, texts and timestamps can be written")
}

/// Decodes the record of a held lock.
pub fn read_claim(text: &[u8]) -> Result<(Slot, Claimant), Unreadable> {
    read(text, |json: ClaimJson| {
        let process = json.process.map(|text| u64::from_str_radix(&text, 16)).transpose().ok()?;
        let mark = process.map(|process| Mark { process, crashes: json.crashes.unwrap_or(0) });
        let purpose = match (json.of, json.member) {
            (None, None) => json.waiters.map_or(Purpose::Lock, |requests| Purpose::Waiter { requests }),
            (Some(of @ 1..=SHARDS_MAX), None) => match json.note {
                None => Purpose::Member { of, mark },
                Some(note) => Purpose::Note { of, mark: mark?, note: Box::new(note.read()) },
            },
            (None, Some(member @ ..SLOTS_MAX)) => Purpose::Shard { member },
            _ => return None,
        };
        let (session, since) = (SessionId::parse(&json.session)?, wall_time(json.since)?);
        let (identity, lease) = (Identity::new(&json.identity), json.lease_ms.and_then(lease_of));
        let process = json.pid.zip(json.program).map(|(pid, program)| Process::new(pid, &program));
        let by =
            Claimant { session, identity, epoch: Epoch(json.epoch), lease, since, purpose, process, from_line: false };
        Some((slot_of(by.purpose.space(), &json.name, json.index)?, by))
    })
}

/// Checks the parts of a stored slot.
pub fn slot_of(space: Space, name: &str, index: u16) -> Option<Slot> {
    (index < space.slots_max()).then_some(Slot { name: LockName::parse(name).ok()?.in_space(space), index })
}

/// Reads `<hash>.<index>`, as a Lease and a file have it in their names. Each slot has only one spelling.
pub fn hash_and_index(name: &str) -> Option<(&str, u16)> {
    let (hash, digits) = name.split_once('.').filter(|(hash, _)| hash.len() == 32)?;
    Some((hash, digits.parse().ok().filter(|index: &u16| *index < SHARDS_MAX && index.to_string() == digits)?))
}

/// The [`short_hash`] of a name. No lock has a line break in its name, so none gets the hash of a group or a line.
pub fn name_hash(name: &LockName) -> String {
    match name.space() {
        Space::Locks => short_hash(name.as_str()),
        Space::Members => short_hash(&format!("members\n{name}")),
        Space::Shards => short_hash(&format!("shards\n{name}")),
        Space::Waiters => short_hash(&format!("waiters\n{name}")),
    }
}

/// Encodes the record of a session.
pub fn session_json(session: &SessionRecord) -> String {
    let json = SessionJson {
        version: VERSION,
        identity: session.identity.to_string(),
        lease_ms: millis(session.lease),
        renewed_at: timestamp(session.renewed),
    };
    serde_json::to_string(&json).expect("numbers, texts and timestamps can be written")
}

/// Decodes the record of a session.
pub fn read_session(text: &[u8]) -> Result<SessionRecord, Unreadable> {
    read(text, |json: SessionJson| {
        let lease = lease_of(json.lease_ms)?;
        let (identity, renewed) = (Identity::new(&json.identity), wall_time(json.renewed_at)?);
        Some(SessionRecord { identity, lease, renewed, age: None, has_gone: false })
    })
}

fn lease_of(millis: u64) -> Option<Duration> {
    Some(Duration::from_millis(millis)).filter(|it| (LEASE_TTL_MIN..=LEASE_TTL_MAX).contains(it))
}

/// Checks the format's version, and then converts the JSON.
pub fn read<Json: DeserializeOwned, T>(text: &[u8], convert: impl FnOnce(Json) -> Option<T>) -> Result<T, Unreadable> {
    match format_version(text) {
        Ok(VERSION) => serde_json::from_slice(text).ok().and_then(convert).ok_or(Unreadable::Foreign),
        Ok(version) if version > VERSION => Err(Unreadable::Newer(version)),
        Ok(_) | Err(_) => Err(Unreadable::Foreign),
    }
}

/// 32 hexadecimal digits that stand for a text where a store allows only short or simple names. All versions must agree
/// on them.
pub fn short_hash(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    hash.as_ref()[..16].iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a text can be written to");
        text
    })
}
