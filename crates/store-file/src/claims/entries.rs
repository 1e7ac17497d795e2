//! The names in the folder of an election's locks. A name that has `+` is a draft.

use bellwether_locks::{SessionId, Slot};
pub(super) use bellwether_store::formats::claim::hash_and_index as claim_in;
use bellwether_store::formats::claim::name_hash;
use bellwether_types::ids::{Revision, Uid};
use bellwether_types::records::Version;
use bellwether_types::time::WallTime;

/// The record whose file is named after the last token.
pub(super) const COUNTER: &str = "term";
/// The folder with the places of all lines. Each claim lists it, so it is apart from the claims, which can be many.
pub(super) const LINES: &str = "waiters";
/// An empty file. Without it the folder could be empty, and a second process that creates it would replace it.
pub(super) const KEEP: &str = "keep";

/// A name of a lock can be too long for a file, and can differ from another only in case.
pub(super) fn claim(slot: &Slot) -> String {
    of_hash(&name_hash(&slot.name), slot.index)
}

pub(super) fn of_hash(hash: &str, index: u16) -> String {
    format!("{hash}.{index}")
}

pub(super) fn session(id: SessionId) -> String {
    format!("{id}.session")
}

pub(super) fn session_in(entry: &str) -> Option<SessionId> {
    SessionId::parse(entry.strip_suffix(".session")?)
}

pub(super) fn sign_of_life(process: u64) -> String {
    format!("{process:016x}.alive")
}

pub(super) fn is_sign_of_life(entry: &str) -> bool {
    entry.rsplit_once('.').is_some_and(|(_, end)| end == "alive")
}

/// Whether a process of the election gives an entry this name.
pub(super) fn is_known(entry: &str) -> bool {
    let is_record = claim_in(entry).is_some() || session_in(entry).is_some();
    is_record || is_sign_of_life(entry) || [COUNTER, LINES, KEEP].contains(&entry)
}

/// The file of a claim or a session.
pub(super) fn file(version: &Version) -> String {
    format!("{}.{}", version.uid.0, version.number.0)
}

pub(super) fn version_in(file: &str) -> Option<Version> {
    let (uid, number) = file.split_once('.')?;
    Some(version(uid, Revision(number.parse().ok()?))).filter(|version| self::file(version) == file)
}

pub(super) fn version(uid: &str, number: Revision) -> Version {
    Version { uid: Uid(uid.into()), ..Version::numbered(number) }
}

/// It has the time, so that a renewal is one rename. The number counts the renewals.
pub(super) fn session_version(process: u64, renewed: WallTime, number: Revision) -> Version {
    version(&format!("{process:016x}_{}", renewed.unix_nanos()), number)
}

/// The process of a session, and its last renewal.
pub(super) fn renewal_in(version: &Version) -> Option<(u64, WallTime)> {
    let (process, renewed) = version.uid.0.split_once('_')?;
    Some((u64::from_str_radix(process, 16).ok()?, WallTime::from_unix_nanos(renewed.parse().ok()?)))
}
