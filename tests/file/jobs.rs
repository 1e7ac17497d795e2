//! `bellwether once`, with and without a sidecar.

use std::{fs, thread};

use anyhow::Result;
use support::Sidecar;

use crate::fixture::{Election, LONG_LEASE, PROGRAM, run};

#[test]
fn one_of_many_racing_starts_runs_the_job() -> Result<()> {
    let election = Election::new()?;
    let (sidecar, _) = Sidecar::start_leader(&election.candidate("one").with(&LONG_LEASE))?;
    let (locks, runs, api) = (election.path("locks"), election.path("runs"), format!("http://{}", sidecar.http()));
    let direct = ["--lock", "file", "--lock-dir", &locks, "--namespace", "default", "--election", "test"];
    let job = ["once", "report", "--every", "1d", "--lease-ttl", "5m"];
    let start =
        |target: &[&str]| run(PROGRAM, &[&job, target, &["--", "/bin/sh", "-c", "echo >>\"$0\"", &runs]].concat());
    let through_api = ["--api", &api];
    let ends = thread::scope(|threads| {
        let targets = [&direct[..], &through_api].repeat(6);
        let starts: Vec<_> = targets.into_iter().map(|target| threads.spawn(|| start(target))).collect();
        starts.into_iter().map(|start| start.join().expect("a start does not panic")).collect::<Result<Vec<_>>>()
    })?;
    assert_eq!(ends, vec![(Some(0), String::new()); 12]);
    assert_eq!(fs::read_to_string(&runs)?, "\n");
    assert_eq!(sidecar.request("GET", "/once", &[])?.json()["jobs"][0]["state"], "ended");

    assert_eq!(run(PROGRAM, &[&["once", "report", "--forget"], &direct[..]].concat())?.0, Some(0));
    start(&direct)?;
    assert_eq!(fs::read_to_string(&runs)?, "\n\n");
    Ok(())
}
