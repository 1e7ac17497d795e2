//! Finds the claims of this process, without reading those of all others again and again.

use std::collections::BTreeSet;

use bellwether_locks::{SessionId, Slot, Space};
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use nix::fcntl::AtFlags;
use nix::sys::stat::{FileStat, fstat, fstatat};

use super::record_folders::Fault;
use super::{Reader, entries};

/// The times of files come from a coarser clock, and some file systems keep only every other second.
const TIME_SLACK_SECONDS: i64 = 2;

#[derive(Default)]
pub(super) struct OwnClaims {
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The slots that this process may have. A list forgets those that it does not find.
    slots: BTreeSet<Slot>,
    /// The second in which the last list began, or the first claim.
    looked_at: Option<i64>,
}

impl OwnClaims {
    pub(super) fn add(&self, slots: impl IntoIterator<Item = Slot>) {
        let mut known = self.known.lock();
        known.slots.extend(slots.into_iter().filter(|slot| slot.name.space() != Space::Waiters));
        known.looked_at.get_or_insert_with(second);
    }

    pub(super) fn list(&self, reader: &Reader<'_>, id: SessionId) -> Result<BTreeSet<Slot>, Fault> {
        let began = second();
        let (slots, looked_at) = {
            let mut known = self.known.lock();
            (std::mem::take(&mut known.slots), known.looked_at)
        };
        // The clock may have been set back.
        let since = looked_at.map(|last| last.min(began) - TIME_SLACK_SECONDS);
        let found = find(reader, id, &slots, since).inspect_err(|_| self.add(slots))?;
        self.add(found.iter().cloned());
        self.known.lock().looked_at = Some(began);
        Ok(found)
    }

    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.known.lock().slots.len()
    }
}

/// A restore can bring back a claim that this process has forgotten. So it also reads each record that is new since then.
fn find(
    reader: &Reader<'_>,
    id: SessionId,
    known: &BTreeSet<Slot>,
    since: Option<i64>,
) -> Result<BTreeSet<Slot>, Fault> {
    let folder = &reader.records.0;
    let is_new = |about: nix::Result<FileStat>| about.is_ok_and(|it| since.is_some_and(|since| it.st_ctime >= since));
    let mut candidates: BTreeSet<_> = known.iter().map(entries::claim).collect();
    if is_new(fstat(folder.as_file())) {
        candidates.extend(folder.list(|entry| {
            entries::claim_in(entry).is_some() && is_new(fstatat(folder.as_file(), entry, AtFlags::AT_SYMLINK_NOFOLLOW))
        })?);
    }
    candidates.iter().filter_map(|entry| reader.slot_of_session(entry, id).transpose()).collect()
}

fn second() -> i64 {
    clock::now().wall.unix_nanos() / 1_000_000_000
}
