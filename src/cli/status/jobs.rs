//! The last run of each scheduled job.

use std::time::Duration;

use bellwether_process::input::{HumanDuration, printable};
use bellwether_store::NamedRecord;
use bellwether_types::time::WallTime;
use hyper::{Method, StatusCode};
use jiff::Timestamp;
use serde::Deserialize;

use super::page::{Style, Table};
use crate::cli::ask::{AskError, ask};
use crate::jobs::{RunJson, readable};
use crate::settings::ApiAddress;

#[derive(Deserialize)]
struct SidecarJobs {
    jobs: Vec<RunJson>,
}

/// The jobs that a sidecar knows. After a refusal the list is empty: the sidecar may have no right to read jobs, or be
/// of a version without jobs, and most elections have none.
pub async fn of_sidecar(address: &ApiAddress, timeout: Duration) -> Result<Vec<RunJson>, AskError> {
    let answer = ask(address, Method::GET, "/once", timeout).await?;
    let body = serde_json::from_str::<SidecarJobs>(&answer.body).ok().filter(|_| answer.status == StatusCode::OK);
    Ok(body.map_or_else(Vec::new, |body| body.jobs))
}

/// The jobs among the records of an election.
pub fn of_records(records: Vec<NamedRecord>, now: WallTime) -> Vec<RunJson> {
    readable(records).iter().map(|(job, record)| RunJson::listed(job, record, now)).collect()
}

/// The jobs as a table for people.
pub fn table(jobs: &[RunJson], style: Style) -> Table {
    Table::new(["JOB", "LAST RUN", "BY", "RESULT"], jobs.iter().map(|run| row(run, style)))
}

/// The job, its last run, who has had that, and the result.
pub fn row(run: &RunJson, style: Style) -> [String; 4] {
    let overdue = if run.overdue_since.is_some() { "overdue; last run: " } else { "" };
    [printable(&run.job), style.time(&run.taken_at), printable(&run.by), format!("{overdue}{}", result(run))]
}

fn result(run: &RunJson) -> String {
    let took = run.ended_at.as_deref().and_then(|ended| took(&run.taken_at, ended));
    let took = took.map_or_default(|took| format!(" after {}", HumanDuration(took)));
    match (run.exit_code, run.trouble.as_deref(), &run.renewed_at) {
        (Some(code), _, _) => format!("exit code {code}{took}"),
        (None, Some("lost"), Some(renewed)) => format!("lost: not renewed since {}", printable(renewed)),
        (None, Some("hangs"), _) => "hangs: later runs are left out".to_owned(),
        (None, _, _) => format!("{}{took}", printable(&run.state)),
    }
}

fn took(began: &str, ended: &str) -> Option<Duration> {
    let second = |text: &str| text.parse::<Timestamp>().ok().map(Timestamp::as_second);
    u64::try_from(second(ended)? - second(began)?).ok().map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(job: &str, state: &str, exit_code: Option<u8>) -> RunJson {
        RunJson {
            job: job.into(),
            by: "web-0".into(),
            taken_at: "2026-11-22T07:00:00Z".into(),
            state: state.into(),
            ended_at: exit_code.map(|_| "2026-11-22T07:00:42Z".into()),
            exit_code,
            ..RunJson::default()
        }
    }

    #[test]
    fn each_job_has_a_line_with_its_result() {
        let now = WallTime::from_unix_nanos(1_795_330_860_000_000_000);
        let jobs = [run("backup", "running", None), run("nightly-report", "ended", Some(3))];
        assert_eq!(
            table(&jobs, Style::full(now)).to_string(),
            "\n\
             JOB             LAST RUN                       BY     RESULT\n\
             backup          2026-11-22T07:00:00Z (1m ago)  web-0  running\n\
             nightly-report  2026-11-22T07:00:00Z (1m ago)  web-0  exit code 3 after 42s\n"
        );
        assert_eq!(table(&[], Style::full(now)).to_string(), "");
    }
}
