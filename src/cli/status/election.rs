//! The page of one election.

use std::fmt::Write as _;
use std::time::Duration;

use bellwether_election::DeputyState;
use bellwether_process::input::{HumanDuration, printable};
use bellwether_types::named::Named as _;

use super::page::{Page, Style, Table, Unlisted};
use super::report::{ReportSource, StatusReport};
use super::{jobs, locks, shards, terms};
use crate::api::DeputyBody;

/// The part of a sidecar that was started with `--never-lead`. It has a state too, but that means nothing for an
/// observer.
const OBSERVER: &str = "observer";

impl StatusReport {
    pub fn page(&self, style: Style) -> Page {
        let mut facts = vec![(
            "Election",
            printable(&self.election) + if self.missing { " has no entry in the store" } else { "" },
        )];
        facts.extend(self.record.as_deref().filter(|_| !style.is_brief).map(|record| ("Record", printable(record))));
        facts.push(("Leader", self.leader_line()));
        facts.extend(self.deputy.as_ref().map(|deputy| ("Deputy", deputy_line(deputy))));
        facts.extend(self.since.as_deref().map(|since| {
            if self.wait.is_some() {
                ("Silent", format!("since {}", style.time(since)))
            } else {
                ("Since", style.time(since))
            }
        }));
        let lease = self.leader.as_ref().and_then(|leader| leader.lease_remaining_s);
        facts.extend(lease.map(|left| {
            let left = HumanDuration(Duration::from_secs(left));
            ("Lease", format!("ends in {left} unless renewed"))
        }));
        facts.push(("Source", self.told_by_line()));
        facts.extend(self.not_leading_line().map(|line| ("", line)));
        let is_counted = self.candidates_total.is_some() && self.leader.is_none() && !self.leader_is_unknown;
        let when = if is_counted { "are registered" } else { "are known" };
        let held = self.leader.as_ref().map(|leader| leader.term).or_else(|| self.term());
        let is_newest_held = self.recent_terms.first().is_some_and(|newest| Some(newest.term) == held);
        Page {
            facts,
            notes: self.notes.iter().chain(&self.warnings).map(|note| printable(note)).collect(),
            nothing: (!self.missing && self.candidates.is_empty()).then(|| format!("No candidates {when}.")),
            tables: vec![
                self.candidates_table(style),
                terms::table(&self.recent_terms, is_newest_held, style),
                jobs::table(&self.jobs, style),
                locks::table(&self.locks, self.locks_are_cut, style),
                shards::table(&self.shards),
            ],
        }
    }

    fn leader_line(&self) -> String {
        let term = self.term().map(|term| format!(", term {term}"));
        let epoch = term.as_ref().and_then(|_| self.leader.as_ref()?.epoch).map(|epoch| format!(", epoch {epoch}"));
        [Some(printable(&self.leader_name())), term, epoch].into_iter().flatten().collect()
    }

    fn told_by_line(&self) -> String {
        match &self.told_by {
            ReportSource::Sidecar { address, identity, part, state, etcd, store, .. } => {
                let contact = match (etcd, store) {
                    (Some(etcd), _) => format!("etcd {}", printable(etcd)),
                    (None, Some(store)) if self.lock.is_some() => format!("store {}", printable(store)),
                    (None, Some(store)) => format!("API server {}", printable(store)),
                    (None, None) => "contact with the lock unknown".into(),
                };
                let identity = printable(identity);
                if part.as_deref() == Some(OBSERVER) {
                    format!("observer {identity} at {address} ({contact})")
                } else {
                    format!("sidecar {identity} at {address} ({}, {contact})", printable(state).replace('_', " "))
                }
            }
            ReportSource::Etcd { lock_key, revision } => {
                format!("etcd, key {} at revision {revision}", printable(lock_key))
            }
            ReportSource::Store { lock, .. } if self.record.is_some() => format!("the store (--lock {lock})"),
            ReportSource::Store { place, .. } => format!("the API server, Lease {}", printable(place)),
        }
    }

    fn not_leading_line(&self) -> Option<String> {
        match &self.told_by {
            ReportSource::Sidecar { identity, not_leading, .. } => {
                not_leading.as_ref().map(|why| format!("{} does not lead: {}", printable(identity), printable(why)))
            }
            ReportSource::Etcd { .. } | ReportSource::Store { .. } => None,
        }
    }

    fn candidates_table(&self, style: Style) -> Table {
        let rows = self.candidates.iter().map(|candidate| {
            let registered = candidate.registered_at.as_deref().map_or_else(|| "-".into(), |at| style.time(at));
            let mut role = candidate.role.as_str().to_owned();
            if let Some(priority) = candidate.priority {
                let _infallible = write!(role, ", priority {priority}");
            }
            if candidate.job {
                role.push_str(", a Job's pod");
            } else if candidate.ready == Some(false) {
                role.push_str(", not ready");
            }
            if candidate.worker {
                role.push_str(", has a worker");
            }
            [printable(&candidate.identity), role, registered]
        });
        let unlisted = match self.candidates_total.map(|total| usize::try_from(total).unwrap_or(usize::MAX)) {
            Some(total) => Unlisted::Counted(total.saturating_sub(self.candidates.len())),
            None => Unlisted::Others("This store lists at most three standbys, and can list one that has died."),
        };
        Table { unlisted, ..Table::new(["CANDIDATE", "ROLE", "REGISTERED"], rows) }
    }
}

fn deputy_line(deputy @ DeputyBody { identity, state }: &DeputyBody) -> String {
    let Some(identity) = identity else {
        return format!("none, so a lost leader costs its whole lease: {}", deputy.why_missing().unwrap_or_default());
    };
    let remarks = [
        (DeputyState::SameMachine, ", on the leader's machine"),
        (DeputyState::Unfit, ", which does not reach the store or whose pod ends soon"),
    ];
    printable(identity) + remarks.iter().find(|(it, _)| it.as_str() == state).map_or("", |(_, remark)| remark)
}

#[cfg(test)]
mod tests {
    use bellwether_election::WorkStatus;
    use bellwether_types::time::WallTime;

    use super::*;
    use crate::api::CandidateBody;
    use crate::cli::status::json;
    use crate::cli::status::report::ReportedLeader;
    use crate::cli::status::roles::{ListState, with_roles};

    fn report() -> StatusReport {
        let at = Some("2026-11-22T07:00:00Z".to_owned());
        let queue = ["web-0", "web-1", "web-22"].map(|name| CandidateBody {
            identity: name.into(),
            registered_at: at.clone(),
            ..CandidateBody::default()
        });
        let told_by = ReportSource::Sidecar {
            address: "http://127.0.0.1:4040".into(),
            identity: "web-1".into(),
            part: Some("candidate".into()),
            state: "standby".into(),
            etcd: Some("connected".into()),
            store: None,
            not_leading: Some("web-0 holds the lock".into()),
        };
        StatusReport {
            leader: Some(ReportedLeader {
                identity: "web-0".into(),
                epoch: Some(0),
                term: 48_213,
                lease_remaining_s: Some(12),
            }),
            work: WorkStatus::Running,
            since: Some("2026-11-22T07:00:05Z".into()),
            candidates: with_roles(&queue, Some("web-0"), ListState::Current),
            candidates_total: Some(3),
            ..StatusReport::empty("default/web".into(), told_by)
        }
    }

    /// 2026-11-22T07:01:05Z
    const NOW: Style = Style::full(WallTime::from_unix_nanos(1_795_330_865_999_000_000));

    #[test]
    fn a_table_is_aligned_and_tells_ages() {
        assert_eq!(
            report().page(NOW).in_full(),
            "Election  default/web\n\
             Leader    web-0, term 48213, epoch 0\n\
             Since     2026-11-22T07:00:05Z (1m ago)\n\
             Lease     ends in 12s unless renewed\n\
             Source    sidecar web-1 at http://127.0.0.1:4040 (standby, etcd connected)\n          \
                       web-1 does not lead: web-0 holds the lock\n\
             \n\
             CANDIDATE  ROLE     REGISTERED\n\
             web-0      leader   2026-11-22T07:00:00Z (1m5s ago)\n\
             web-1      heir     2026-11-22T07:00:00Z (1m5s ago)\n\
             web-22     standby  2026-11-22T07:00:00Z (1m5s ago)\n"
        );
    }

    #[test]
    fn a_table_says_that_there_is_no_leader_and_no_candidate() {
        let nobody = StatusReport { leader: None, since: None, candidates: Vec::new(), ..report() };
        let table = nobody.page(NOW).in_full();
        assert!(table.contains("Leader    none\n") && table.ends_with("\nNo candidates are registered.\n"), "{table}");
    }

    #[test]
    fn a_truncated_list_shows_how_many_are_missing() {
        let cut = StatusReport { candidates_total: Some(40), ..report() };
        assert!(cut.page(NOW).in_full().ends_with("and 37 more\n"));
    }

    #[test]
    fn an_observer_is_shown_as_an_observer() {
        let mut told = report();
        let ReportSource::Sidecar { part, .. } = &mut told.told_by else {
            unreachable!("the report comes from a sidecar")
        };
        *part = Some("observer".into());
        let table = told.page(NOW).in_full();
        assert!(table.contains("Source    observer web-1 at http://127.0.0.1:4040 (etcd connected)\n"), "{table}");
    }

    #[test]
    fn control_characters_in_names_are_escaped() {
        let mut hostile = report();
        let name = "\u{1b}[2J\u{9b}2J\u{7f}\u{202e}\u{2066}\u{2028}\u{e0041}web";
        hostile.candidates[2].identity = name.into();
        let (text, json) = (hostile.page(NOW).in_full(), json(&hostile));
        assert!(text.chars().chain(json.chars()).all(|c| c == '\n' || matches!(c, ' '..='~')), "{text}{json}");
        let read: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
        assert_eq!(read["candidates"][2]["identity"], name);
    }

    #[test]
    fn a_time_ahead_of_this_clock_has_no_age() {
        assert_eq!(NOW.time("2030-01-01T00:00:00Z"), "2030-01-01T00:00:00Z");
        assert_eq!(NOW.time("soon"), "soon");
    }
}
