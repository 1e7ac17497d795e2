//! `--all`: the elections of a store, one line for each.

use std::fmt::Write as _;

use serde::Serialize;

use super::jobs;
use super::report::{ReportSource, StatusReport, columns, with_age};
use crate::input::printable;
use crate::time::WallTime;

/// The elections of a store.
#[derive(Debug, Serialize)]
pub struct ElectionList {
    /// `None`: all namespaces.
    pub namespace: Option<String>,
    /// Sorted by namespace and name.
    pub elections: Vec<StatusReport>,
    /// Why the list may be incomplete, one sentence each.
    pub notes: Vec<String>,
}

impl ElectionList {
    /// `false` if the list may be incomplete, and if it is empty: whoever checks for leaders expects some.
    pub fn has_all_leaders(&self) -> bool {
        self.notes.is_empty()
            && !self.elections.is_empty()
            && self.elections.iter().all(|election| election.leader.is_some())
    }

    /// The elections, their jobs, and all notes, with ages as of `now`.
    pub fn table(&self, now: WallTime) -> String {
        let election = |it: &StatusReport| {
            let dash = || "-".to_owned();
            [
                printable(&it.election),
                printable(&lock_of(it)),
                it.leader.as_ref().map_or_else(|| "none".into(), |leader| printable(&leader.identity)),
                it.leader.as_ref().map_or_else(dash, |leader| leader.term.to_string()),
                it.leader.as_ref().and(it.since.as_deref()).map_or_else(dash, |since| with_age(since, now)),
                it.jobs.len().to_string(),
            ]
        };
        let mut text = match (&self.namespace, self.elections.is_empty()) {
            (None, true) => "The store has no elections.\n".to_owned(),
            (Some(namespace), true) => format!("The store has no elections in the namespace {namespace}.\n"),
            (_, false) => {
                let titles = ["ELECTION", "LOCK", "LEADER", "TERM", "SINCE", "JOBS"];
                columns(titles, self.elections.iter().map(election)).trim_start().to_owned()
            }
        };
        let runs = self.elections.iter().flat_map(|it| it.jobs.iter().map(|run| (printable(&it.election), run)));
        let mut runs = runs.peekable();
        if runs.peek().is_some() {
            let row = |(election, run)| {
                let [job, began, by, result] = jobs::row(run, now);
                [election, job, began, by, result]
            };
            text += &columns(["ELECTION", "JOB", "LAST RUN", "BY", "RESULT"], runs.map(row));
        }
        let of_elections =
            self.elections.iter().flat_map(|it| it.notes.iter().map(|note| format!("{}: {note}", it.election)));
        for (index, note) in of_elections.chain(self.notes.iter().cloned()).enumerate() {
            let _infallible = writeln!(text, "{}Note  {}", if index == 0 { "\n" } else { "" }, printable(&note));
        }
        text
    }
}

/// `--lock`, and the name of a Lease if that is not the election's.
fn lock_of(election: &StatusReport) -> String {
    let lock = election.lock.clone().unwrap_or_default();
    match &election.told_by {
        ReportSource::Store { place, .. } if lock == "lease" && *place != election.election => {
            format!("{lock} {place}")
        }
        ReportSource::Store { .. } | ReportSource::Etcd { .. } | ReportSource::Sidecar { .. } => lock,
    }
}
