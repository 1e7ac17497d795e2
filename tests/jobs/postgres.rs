//! `bellwether once` with its records in PostgreSQL.

use std::fs;

use anyhow::Result;
use support::postgres::{Postgres, USER, url_of};
use support::sidecar::on_postgres::{once, sidecar};
use support::{Sidecar, wait_for};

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
        wait_for("the store answers", || {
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

/// LATIN1 has `é`, but not `東`. `SQL_ASCII` stores any bytes.
#[test]
fn text_that_the_database_cannot_encode_is_stored_and_read_back() -> Result<()> {
    let (server, folder) = (Postgres::start()?, tempfile::tempdir()?);
    let program = folder.path().join("報告");
    std::os::unix::fs::symlink("/bin/sh", &program)?;
    for (encoding, identity, stored) in
        [("LATIN1", "東京", "&#26481;&#20140;"), ("LATIN1", "é&#233;", "é&#38;#233;"), ("SQL_ASCII", "東京", "東京")]
    {
        server.sql("DROP DATABASE IF EXISTS shop WITH (FORCE)")?;
        server.sql(&format!("CREATE DATABASE shop OWNER {USER} TEMPLATE template0 ENCODING {encoding}"))?;
        let url = format!("{}?dbname=shop", server.url());
        let ran = once(&url, identity, &["--every", "24h", "--"]).arg(&program).args(["-c", "echo ran"]).output()?;
        assert_eq!((ran.status.code(), ran.stdout.as_slice()), (Some(0), b"ran\n".as_slice()), "{ran:?}");

        let _leader = Sidecar::start_leader(&sidecar(identity, &url))?;
        Sidecar::start(&sidecar("standby", &url))?.wait_for(|_, body| body["name"] == identity)?;
        let holder =
            server.sql_in("shop", "SET client_encoding = UTF8; SELECT holder FROM bellwether WHERE job = ''")?;
        assert!(holder.starts_with(stored), "{holder}");
    }
    Ok(())
}
