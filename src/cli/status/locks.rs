//! The named locks that are held.

use std::time::Duration;

use bellwether_locks::Failure;
use bellwether_process::input::printable;
use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;

use super::page::{Style, Table, Unlisted};
use super::report::StatusReport;
use crate::cli::ask::ask;
use crate::locks::{HolderJson, HoldersJson};
use crate::settings::ApiAddress;

/// The table must leave the leader on the screen. The JSON has all.
const ROWS_MAX: usize = 20;

/// What a sidecar reads from its store. `what` is the path, `locks` or `shards`.
///
/// # Errors
/// Why there is no list. The sidecar may have no right to read locks, or be of a version without them.
pub async fn of_sidecar<T: DeserializeOwned>(address: &ApiAddress, what: &str, timeout: Duration) -> Result<T, String> {
    let answer = ask(address, Method::GET, &format!("/{what}"), timeout).await;
    let answer = answer.map_err(|error| format!("the {what} cannot be read: {error}"))?;
    let list = serde_json::from_str(&answer.body).ok().filter(|_| answer.status == StatusCode::OK);
    list.ok_or_else(|| answer.field("error").unwrap_or_else(|| format!("the {what} cannot be read")))
}

/// What was read from the store. Who may not read locks gets none: most elections have none, and need no such right.
///
/// # Errors
/// Why there is no list.
pub fn of_store<T: Default>(what: &str, read: Result<T, Failure>) -> Result<T, String> {
    read.or_else(|failure| match failure {
        Failure::Refused(_) => Ok(T::default()),
        Failure::OtherServer => Err(format!("the {what} cannot be read: PostgreSQL has just restarted or failed over")),
        Failure::Unavailable(why) => Err(format!("the {what} cannot be read: {why}")),
    })
}

impl StatusReport {
    /// Adds the locks, or the note that says why there is no list.
    pub fn add_locks(&mut self, holders: Result<HoldersJson, String>) {
        match holders {
            Ok(HoldersJson { locks, is_cut, warnings }) => {
                (self.locks, self.locks_are_cut) = (locks, is_cut);
                self.warnings.extend(warnings);
            }
            Err(note) => self.notes.push(note),
        }
    }
}

/// The first locks as a table for people.
pub fn table(locks: &[HolderJson], is_cut: bool, style: Style) -> Table {
    let row = |it: &HolderJson| {
        [
            printable(&it.name),
            it.index.to_string(),
            printable(&it.holder),
            it.term.to_string(),
            style.time(&it.since),
            it.pid.map_or_else(|| "-".into(), |pid| pid.to_string()),
            it.program.as_deref().map_or_else(|| "-".into(), printable),
        ]
    };
    let mut table = Table::new(["LOCK", "INDEX", "HOLDER", "TERM", "SINCE", "PID", "PROGRAM"], locks.iter().map(row));
    if style.is_brief {
        table.remove_column("TERM");
        if locks.iter().all(|it| it.index == 0) {
            table.remove_column("INDEX");
        }
    }
    Table { rows_max: ROWS_MAX, unlisted: if is_cut { Unlisted::Perhaps } else { Unlisted::Counted(0) }, ..table }
}

#[cfg(test)]
mod tests {
    use bellwether_types::time::WallTime;

    use super::*;

    #[test]
    fn the_table_has_the_first_locks_as_text_and_counts_the_others() {
        let now = Style::full(WallTime::from_unix_nanos(1_795_330_860_000_000_000));
        let (name, holder, since) = ("a\u{1b}[2J".into(), "web-0".into(), "2026-11-22T07:00:00Z".into());
        let old = HolderJson { name, index: 3, holder, term: 48_213, epoch: 0, since, pid: None, program: None };
        let mut locks = vec![old; 25];
        (locks[1].name, locks[1].pid, locks[1].program) = ("鍵".into(), Some(4242), Some("\u{202e}yp.exe".into()));
        assert_eq!(
            table(&locks[..2], false, now).to_string(),
            "\n\
             LOCK        INDEX  HOLDER  TERM   SINCE                          PID   PROGRAM\n\
             a\\u{1b}[2J  3      web-0   48213  2026-11-22T07:00:00Z (1m ago)  -     -\n\
             鍵          3      web-0   48213  2026-11-22T07:00:00Z (1m ago)  4242  \\u{202e}yp.exe\n"
        );
        assert_eq!(table(&locks, false, now).to_string().lines().skip(22).collect::<Vec<_>>(), ["and 5 more"]);
        assert!(table(&locks, true, now).to_string().ends_with("and at least 5 more\n"));
        assert_eq!(table(&[], false, now).to_string(), "");
    }
}
