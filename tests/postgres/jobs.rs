//! `bellwether once` with its records in PostgreSQL.

use std::fs;
use std::process::{Command, Stdio};

use anyhow::Result;
use support::postgres::{PASSWORD, Postgres, url_of};
use support::{Sidecar, wait_for};

use crate::harness::{WAIT_TIMEOUT, bellwether, sidecar};

fn once(url: &str, identity: &str, more: &[&str]) -> Command {
    let mut command = bellwether();
    command.args(["once", "report", "--lock", "postgres", "--election", "test", "--postgres-url", url]);
    command.args(["--identity", identity]).args(more).env("PGPASSWORD", PASSWORD).stderr(Stdio::piped());
    command
}

#[test]
fn one_of_many_starts_runs_the_job_although_all_must_create_the_table() -> Result<()> {
    let (server, folder) = (Postgres::start()?, tempfile::tempdir()?);
    let run = ["--every", "24h", "--", "sh", "-c", "echo >> runs"];
    let start = |identity| once(&server.url(), identity, &run).current_dir(folder.path()).spawn();
    let runs = || fs::read(folder.path().join("runs")).map(|runs| runs.len());
    for start in ["a", "b", "c", "d", "e", "f"].map(start) {
        let ended = start?.wait_with_output()?;
        assert!(ended.status.success(), "{ended:?}");
    }
    assert_eq!(runs()?, 1);
    assert_eq!(server.sql("SELECT job, record->>'state' FROM bellwether")?, "report|ended");

    assert!(once(&server.url(), "a", &["--forget"]).output()?.status.success());
    assert!(start("b")?.wait()?.success());
    assert_eq!(runs()?, 2);
    Ok(())
}

/// The control is the sidecar that has not seen the run.
#[test]
fn a_sidecar_that_has_seen_a_run_does_not_give_it_out_again_after_a_failover_has_lost_it() -> Result<()> {
    let mut primary = Postgres::start()?;
    let mut replica = primary.replica()?;
    let url = url_of(&[primary.address(), replica.address()]);
    let ask = |sidecar: &Sidecar, slot: &str| -> Result<u16> {
        let path =
            format!("/once/report?every=24h&slot={slot}T02:00:00Z&run=00000000-0000-0000-0000-{:012x}", sidecar.pid());
        let mut status = 0;
        wait_for("the store answers", WAIT_TIMEOUT, || {
            status = sidecar.request("POST", &path, &[])?.status;
            Ok(status != 503)
        })?;
        Ok(status)
    };
    let [a, b, c] = ["a", "b", "c"].map(|identity| Sidecar::start(&sidecar(identity, &url)));
    let (a, b, c) = (a?, b?, c?);
    assert_eq!(ask(&a, "2020-01-01")?, 200);
    replica.catch_up_with(&primary)?;
    replica.cut_replication()?;
    assert_eq!((ask(&a, "2020-01-02")?, ask(&b, "2020-01-02")?), (200, 409));
    primary.kill9()?;
    replica.promote()?;
    assert_eq!((ask(&b, "2020-01-02")?, ask(&c, "2020-01-02")?), (409, 200));
    Ok(())
}
