//! `--all`: the elections of a store, one line for each.

use bellwether_election::WorkStatus;
use bellwether_process::input::printable;
use serde::Serialize;

use super::jobs;
use super::page::{Page, Style, Table, Unlisted};
use super::report::{ReportSource, StatusReport};

/// A sidecar that may not lead writes nothing, and etcd keeps no key of one that has ended.
const UNLISTED: &str = "An election without any entry in the store cannot be listed.";

/// The elections of a store.
#[derive(Debug, Serialize)]
pub struct ElectionList {
    /// `None`: all namespaces.
    pub namespace: Option<String>,
    /// Sorted by namespace and name.
    pub elections: Vec<StatusReport>,
    /// Why the list may be incomplete, one sentence each.
    pub notes: Vec<String>,
    /// Lasting conditions of the store. Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl ElectionList {
    /// `false` if the list may be incomplete, and if it is empty: whoever checks for leaders expects some.
    pub fn has_all_leaders(&self) -> bool {
        self.notes.is_empty()
            && !self.elections.is_empty()
            && self.elections.iter().all(|election| election.work == WorkStatus::Running)
    }

    /// The elections, their jobs, and all notes. Those without a leader come first, because a screen can cut the list.
    pub fn page(&self, style: Style) -> Page {
        let election = |it: &StatusReport| {
            let dash = || "-".to_owned();
            [
                printable(&it.election),
                printable(&lock_of(it)),
                printable(&it.leader_name()),
                it.term().map_or_else(dash, |term| term.to_string()),
                it.since
                    .as_deref()
                    .filter(|_| it.leader.is_some() || it.wait.is_some())
                    .map_or_else(dash, |since| style.time(since)),
                it.jobs.len().to_string(),
            ]
        };
        let run = |(election, run)| {
            let [job, began, by, result] = jobs::row(run, style);
            [election, job, began, by, result]
        };
        let mut elections: Vec<_> = self.elections.iter().collect();
        elections.sort_by_key(|it| it.work == WorkStatus::Running);
        let runs = self.elections.iter().flat_map(|it| it.jobs.iter().map(|run| (printable(&it.election), run)));
        let of_elections =
            elections.iter().flat_map(|it| it.notes.iter().map(|note| format!("{}: {note}", it.election)));
        let place = self.namespace.as_ref().map_or_default(|it| format!(" in the namespace {it}"));
        Page {
            facts: Vec::new(),
            notes: of_elections
                .chain(self.notes.iter().chain(&self.warnings).cloned())
                .map(|note| printable(&note))
                .collect(),
            nothing: self.elections.is_empty().then(|| format!("The store has no elections{place}. {UNLISTED}")),
            tables: vec![
                Table {
                    unlisted: Unlisted::Others(UNLISTED),
                    ..Table::new(
                        ["ELECTION", "LOCK", "LEADER", "TERM", "SINCE", "JOBS"],
                        elections.iter().copied().map(election),
                    )
                },
                Table::new(["ELECTION", "JOB", "LAST RUN", "BY", "RESULT"], runs.map(run)),
            ],
        }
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
