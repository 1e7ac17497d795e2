//! The calls about sessions.

use bellwether_locks::{Answer, LISTED_MAX, SessionId, SessionRecord};
use bellwether_store::formats::claim::{read_session, session_json};
use bellwether_types::ids::{Identity, Revision};
use bellwether_types::records::{Stored, Version};
use bellwether_types::timings::LEASE_TTL_MIN;

use super::entries::{self, renewal_in, session_version, version_in};
use super::record_folders::{Fault, RecordFolders};
use super::{Reader, unless_foreign};
use crate::life;
use crate::record::is_blank;

pub(super) fn open(
    records: &RecordFolders<'_>,
    process: u64,
    id: SessionId,
    record: &SessionRecord,
) -> Result<Answer, Fault> {
    let version = session_version(process, record.renewed, Revision(1));
    let is_new = records.create(&entries::session(id), &entries::file(&version), session_json(record).as_bytes())?;
    Ok(if is_new { Answer::Written(version) } else { Answer::Conflict })
}

pub(super) fn renew(
    records: &RecordFolders<'_>,
    id: SessionId,
    last: &Version,
    record: &SessionRecord,
) -> Result<Answer, Fault> {
    let Some((process, _)) = renewal_in(last) else { return Ok(Answer::Conflict) };
    let next = session_version(process, record.renewed, Revision(last.number.0 + 1));
    let is_renewed = records.change(&entries::session(id), &entries::file(last), &entries::file(&next))?;
    Ok(if is_renewed { Answer::Written(next) } else { Answer::Conflict })
}

/// The sign of life goes too, so that a command leaves nothing behind. If its process opens another session and is then
/// killed, the others wait for the lease.
pub(super) fn end(records: &RecordFolders<'_>, id: SessionId, version: &Version) -> Result<Answer, Fault> {
    if !records.delete(&entries::session(id), &entries::file(version))? {
        return Ok(Answer::Conflict);
    }
    if let Some(sign) = sign_of(version) {
        records.0.remove(&sign).ok();
    }
    Ok(Answer::Deleted { was_wanted: false })
}

/// Only the process of a command has this file.
fn sign_of(version: &Version) -> Option<String> {
    renewal_in(version).map(|(process, _)| entries::sign_of_life(process))
}

impl Reader<'_> {
    pub(super) fn read_session(&self, id: SessionId) -> Result<Option<(SessionId, Stored<SessionRecord>)>, Fault> {
        let (entry, parse) =
            (entries::session(id), |file: &str| version_in(file).and_then(|it| Some((renewal_in(&it)?, it))));
        let is_ours = |file: &str| version_in(file).is_some_and(|version| renewal_in(&version).is_some());
        let Some(found) = self.records.read(&entry, is_ours, self.tidies)? else { return Ok(None) };
        let ((process, renewed), version) = parse(&found.file).expect("the name was accepted");
        let (identity, lease) = if is_blank(&found.content) {
            // A power cut has ended its process.
            (Identity::new(""), LEASE_TTL_MIN)
        } else {
            let opened = read_session(&found.content).map_err(|why| self.unreadable(&entry, why))?;
            (opened.identity, opened.lease)
        };
        let has_gone = life::proves_end(&self.records.0, &entries::sign_of_life(process));
        Ok(Some((id, Stored { version, content: SessionRecord { identity, lease, renewed, age: None, has_gone } })))
    }

    /// It also removes the signs of life that no session needs.
    pub(super) fn list_sessions(&self) -> Result<Answer, Fault> {
        let list = || self.list(|entry| entries::is_sign_of_life(entry) || entries::session_in(entry).is_some());
        let mut listed = list()?;
        let is_dead = |entry: &&String| entries::is_sign_of_life(entry) && life::is_dead(&self.records.0, entry);
        let dead: Vec<_> = listed.iter().filter(|entry| self.tidies && is_dead(entry)).cloned().collect();
        // Their processes may have opened a session since that list. Now they cannot open one any more.
        if !dead.is_empty() {
            listed = list()?;
        }
        let mut sessions = Vec::new();
        for id in listed.iter().filter_map(|entry| entries::session_in(entry)).take(LISTED_MAX) {
            sessions.extend(unless_foreign(self.read_session(id))?);
        }
        let needed: Vec<_> = sessions.iter().filter_map(|(_, session)| sign_of(&session.version)).collect();
        for sign in dead.iter().filter(|sign| !needed.contains(sign)) {
            self.records.0.remove(sign).ok();
        }
        Ok(Answer::Sessions(sessions))
    }
}
