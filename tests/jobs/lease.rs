//! Scheduled jobs whose records are Lease objects.

use anyhow::{Result, ensure};
use serde_json::Value;
use support::replicas::Replicas;
use support::wait_for;

use crate::fixture::IDS;

/// The rights that docs/once.md lists for jobs, in addition to those for the lock.
const RULES: &str =
    "[{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update]}]";

fn ask(election: &mut Replicas, sidecar: &str, method: &str, target: &str) -> Result<(u16, Value)> {
    let answer = election.sidecar(sidecar)?.request(method, target, &[])?;
    Ok((answer.status, answer.json()))
}

#[test]
fn a_run_starts_once_and_a_missing_right_is_named() -> Result<()> {
    let mut election = Replicas::on_a_lease(&[])?;
    election.join_in_pod("web-0", &[])?;
    election.join_in_pod("web-1", &[])?;
    let [one, other, _] = IDS.map(|id| format!("/once/nightly?every=24h&run={id}"));
    let (status, body) = ask(&mut election, "web-0", "POST", &one)?;
    ensure!(
        status == 503 && body["error"].as_str().is_some_and(|why| why.contains("need to get, list, create and update")),
        "{body}"
    );
    election.grant(RULES)?;
    wait_for("the job is allowed", || Ok(ask(&mut election, "web-0", "POST", &one)?.0 == 200))?;
    ensure!(ask(&mut election, "web-0", "POST", &one)?.0 == 200, "a repeated request for the same run was refused");
    let (status, body) = ask(&mut election, "web-1", "POST", &other)?;
    ensure!(status == 409 && body["by"] == "web-0", "{status} {body}");
    ensure!(ask(&mut election, "web-0", "POST", &format!("/once/nightly/end?run={}&exit_code=0", IDS[0]))?.0 == 200);
    let (_, jobs) = ask(&mut election, "web-1", "GET", "/once")?;
    ensure!(jobs["jobs"][0]["job"] == "nightly" && jobs["jobs"][0]["exit_code"] == 0, "{jobs}");
    ensure!(ask(&mut election, "web-1", "DELETE", "/once/nightly")?.0 == 200);
    ensure!(ask(&mut election, "web-1", "DELETE", "/once/nightly")?.0 == 404);
    ensure!(ask(&mut election, "web-1", "POST", &other)?.0 == 200, "the next run was refused");
    ensure!(ask(&mut election, "web-1", "POST", &other.replace("nightly", "db_dump"))?.0 == 200);
    let (_, jobs) = ask(&mut election, "web-1", "GET", "/once")?;
    ensure!(jobs["jobs"][0]["job"] == "db_dump", "{jobs}");
    Ok(())
}
