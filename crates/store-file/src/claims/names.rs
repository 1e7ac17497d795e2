//! The calls about claims.

use std::collections::BTreeSet;
use std::ops::Range;

use bellwether_locks::{Answer, Claim, Claimant, LISTED_MAX, LockName, Purpose, SessionId, Slot, Space};
use bellwether_process::clock;
use bellwether_process::random::random;
use bellwether_store::formats::claim::{Unreadable, claim_json, name_hash, read_claim};
use bellwether_types::ids::{Epoch, Identity, Revision};
use bellwether_types::records::{Stored, Version};
use bellwether_types::time::WallTime;

use super::entries::{self, COUNTER, version_in};
use super::record_folders::{Fault, RecordFolders, TRIES_MAX};
use super::{Reader, unless_foreign};
use crate::record::is_blank;

/// The token of a claim that has none yet. Its process has no answer, but the slot is taken.
const NO_TOKEN: Revision = Revision(0);
/// A claim that a power cut has left blank names this session, which never exists.
const NO_SESSION: SessionId = SessionId(0);

/// A blank file has no content.
type ClaimFile = Stored<Option<(Slot, Claimant)>>;

/// The token is drawn while the slot is taken. So it is above those of earlier claims, however long a step takes.
pub(super) fn claim(records: &RecordFolders<'_>, slot: &Slot, by: &Claimant) -> Result<Answer, Fault> {
    let Some(pending) = take(records, slot, by)? else { return Ok(Answer::Conflict) };
    let answer = next_token(records).and_then(|token| give_token(records, slot, &pending, token));
    answer.inspect_err(|_| _ = release(records, slot, &pending))
}

pub(super) fn take(records: &RecordFolders<'_>, slot: &Slot, by: &Claimant) -> Result<Option<Version>, Fault> {
    let pending = entries::version(&format!("{:016x}", random()), NO_TOKEN);
    let is_taken = records.create(&entries::claim(slot), &entries::file(&pending), claim_json(slot, by).as_bytes())?;
    Ok(is_taken.then_some(pending))
}

/// Raises the counter. It follows the clock, so tokens also grow after a power cut or the removal of the folder.
/// Microseconds stay below 2^53 until the year 2255.
pub(super) fn next_token(records: &RecordFolders<'_>) -> Result<Revision, Fault> {
    let number_in = |file: &str| file.parse::<i64>().ok()?.checked_add(1);
    for _ in 0..TRIES_MAX {
        // A number is renamed in the open folder, because a new counter could have the same one.
        if let Some(counter) = records.open(COUNTER)?
            && let Some((next, last)) =
                counter.list(|_| true)?.into_iter().filter_map(|file| Some((number_in(&file)?, file))).max()
        {
            let token = next.max(clock::now().wall.unix_nanos() / 1000);
            if counter.rename(&last, &token.to_string())? {
                return Ok(Revision(token));
            }
        } else if !records.create(COUNTER, "0", b"")? {
            // This names a foreign file that is in the way.
            records.read(COUNTER, |file| file.parse::<i64>().is_ok(), false)?;
        }
    }
    Err(Fault::Disturbed)
}

pub(super) fn give_token(
    records: &RecordFolders<'_>,
    slot: &Slot,
    pending: &Version,
    token: Revision,
) -> Result<Answer, Fault> {
    let version = Version { number: token, ..pending.clone() };
    let is_own = records.change(&entries::claim(slot), &entries::file(pending), &entries::file(&version))?;
    Ok(if is_own { Answer::Claimed(version, token) } else { Answer::Conflict })
}

pub(super) fn release(records: &RecordFolders<'_>, slot: &Slot, version: &Version) -> Result<Answer, Fault> {
    let is_deleted = records.delete(&entries::claim(slot), &entries::file(version))?;
    Ok(if is_deleted { Answer::Deleted { was_wanted: false } } else { Answer::Conflict })
}

impl Reader<'_> {
    pub(super) fn read(&self, name: &LockName, slots: Range<u16>) -> Result<Answer, Fault> {
        let mut claims = Vec::new();
        let hash = name_hash(name);
        let mut indexes: Vec<_> = slots.clone().collect();
        // A group has few of its possible members, and a line few places. So one list costs less than a look at each slot.
        if matches!(name.space(), Space::Members | Space::Waiters) && slots.len() > 1 {
            let index_in =
                |entry: &str| entries::claim_in(entry).filter(|(its, _)| *its == hash).map(|(_, index)| index);
            let listed = self.records.0.list(|entry| index_in(entry).is_some())?;
            let listed: BTreeSet<_> = listed.iter().filter_map(|entry| index_in(entry)).collect();
            indexes.retain(|index| listed.contains(index));
        }
        for slot in indexes.into_iter().map(|index| name.slot(index)) {
            if let Some(found) = self.read_claim(&entries::of_hash(&hash, slot.index))? {
                let by = found.content.map_or_else(nobody, |(_, by)| by);
                claims.push((slot, stored(found.version, by)));
            }
        }
        Ok(Answer::Claims(claims))
    }

    /// Up to [`LISTED_MAX`] claims that `is_wanted` accepts.
    pub(super) fn list_claims(
        &self,
        is_wanted: impl Fn(&Claimant) -> bool,
    ) -> Result<Vec<(Slot, Stored<Claim>)>, Fault> {
        let mut claims = Vec::new();
        for entry in self.list(|entry| entries::claim_in(entry).is_some())? {
            match unless_foreign(self.read_claim(&entry))? {
                Some(Stored { version, content: Some((slot, by)) }) if is_wanted(&by) => {
                    claims.push((slot, stored(version, by)));
                }
                // Its name is lost, so the core cannot release it.
                Some(Stored { version, content: None }) if self.tidies => {
                    self.records.delete(&entry, &entries::file(&version))?;
                }
                Some(_) | None => {}
            }
            if claims.len() == LISTED_MAX {
                break;
            }
        }
        Ok(claims)
    }

    /// The slot of this entry, if its claim names this session.
    pub(super) fn slot_of_session(&self, entry: &str, id: SessionId) -> Result<Option<Slot>, Fault> {
        let found = unless_foreign(self.read_claim(entry))?.and_then(|it| it.content);
        Ok(found.filter(|(_, by)| by.session == id).map(|(slot, _)| slot))
    }

    fn read_claim(&self, entry: &str) -> Result<Option<ClaimFile>, Fault> {
        let Some(found) = self.records.read(entry, |file| version_in(file).is_some(), self.tidies)? else {
            return Ok(None);
        };
        let is_in_place = |claim: &(Slot, Claimant)| entries::claim(&claim.0) == entry;
        let parse = || Some(read_claim(&found.content)?).filter(is_in_place).ok_or(Unreadable::Foreign);
        let content = (!is_blank(&found.content)).then(parse).transpose().map_err(|why| self.unreadable(entry, why))?;
        Ok(version_in(&found.file).map(|version| Stored { version, content }))
    }
}

fn stored(version: Version, by: Claimant) -> Stored<Claim> {
    Stored { content: Claim { by, token: version.number }, version }
}

fn nobody() -> Claimant {
    let (identity, since) = (Identity::new(""), WallTime::from_unix_nanos(0));
    Claimant {
        session: NO_SESSION,
        identity,
        epoch: Epoch(0),
        lease: None,
        since,
        purpose: Purpose::Lock,
        process: None,
        from_line: false,
    }
}
