//! A fault that passes by itself ends no waiter.

use std::fs;
use std::time::Duration;

use anyhow::Result;
use support::postgres::{PASSWORD, Postgres, PostgresOptions, USER, url_of};
use support::sidecar::on_postgres::{bellwether, sidecar};
use support::{Moment, Sidecar, wait_for, wait_until};

use crate::harness::{LockRun, leading, lock};

#[test]
fn waiters_outlast_a_synchronous_replica_server_that_is_away_and_say_why() -> Result<()> {
    let primary = Postgres::start()?;
    let mut replica = primary.slow_replica(Duration::ZERO)?;
    let sidecar = leading(sidecar("test", &primary.url()))?;
    let mut holder = LockRun::hold(&primary.url())?;
    let mut through_sidecar = bellwether();
    through_sidecar.args(["lock", "migrate", "--api", &format!("http://{}", sidecar.http()), "--", "true"]);
    let waiters = [LockRun::start(lock(&primary.url(), "true"))?, LockRun::start(through_sidecar)?];
    primary.wait_until("SELECT count(*) = 3 FROM bellwether WHERE election = 'test/sessions'")?;

    replica.stop()?;
    let back = Moment::now().after(Duration::from_secs(8));
    // The first claim then waits for its commit, and keeps the rows locked that all later ones need.
    holder.release()?;
    for waiter in &waiters {
        wait_for("the waiter says something", || Ok(!waiter.said()?.is_empty()))?;
    }
    wait_until(back);
    replica.restart()?;
    for waiter in waiters {
        let (code, said) = waiter.end()?;
        assert!(code == Some(0) && said.contains("synchronous replica server"), "{code:?}: {said}");
    }
    Ok(())
}

#[test]
fn a_waiter_that_starts_while_that_server_is_away_does_not_use_up_the_connections() -> Result<()> {
    let server = Postgres::start()?;
    assert_eq!(LockRun::start(lock(&server.url(), "true"))?.end()?.0, Some(0));
    server.sql("ALTER SYSTEM SET synchronous_standby_names = 'away'; SELECT pg_reload_conf()")?;
    let waiter = LockRun::start(lock(&server.url(), "true"))?;
    wait_until(Moment::now().after(Duration::from_secs(12)));
    // One for its claim, and one for a renewal.
    let hanging: u32 = server.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")?.parse()?;
    assert!(hanging <= 2, "{hanging}");
    server.sql("ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()")?;
    assert_eq!(waiter.end()?.0, Some(0));
    Ok(())
}

#[test]
fn a_password_that_changes_before_its_file_is_no_final_refusal_but_a_wrong_one_is() -> Result<()> {
    let (server, folder) = (Postgres::start()?, tempfile::tempdir()?);
    let file = folder.path().join("password");
    fs::write(&file, PASSWORD)?;
    let sidecar = leading(sidecar("test", &server.url()).with(&["--postgres-password-file", &file.to_string_lossy()]))?;
    server.sql(&format!("ALTER ROLE {USER} PASSWORD 'the-next-one'"))?;
    let take = |sidecar: &Sidecar| sidecar.request("POST", "/locks/migrate?owner=a", &[]);
    wait_for("the sidecar says why", || {
        let answer = take(&sidecar)?;
        assert_eq!(answer.status, 503, "{answer:?}");
        Ok(answer.text().contains("check the user and the password"))
    })?;
    assert_eq!(LockRun::start(lock(&server.url(), "true"))?.end()?.0, Some(64));
    fs::write(&file, "the-next-one")?;
    wait_for("it gets the lock", || Ok(take(&sidecar)?.status == 200))
}

#[test]
fn the_refusal_of_another_host_is_not_final_while_the_primary_restarts() -> Result<()> {
    let closed =
        Postgres::start_with(&PostgresOptions { access: &["host all all all reject"], ..PostgresOptions::default() })?;
    let mut primary = Postgres::start()?;
    primary.stop()?;
    let waiter = LockRun::start(lock(&url_of(&[primary.address(), closed.address()]), "true"))?;
    wait_for("the waiter says why", || Ok(waiter.said()?.contains("pg_hba.conf")))?;
    primary.restart()?;
    assert_eq!(waiter.end()?.0, Some(0));
    assert_eq!(LockRun::start(lock(&closed.url(), "true"))?.end()?.0, Some(64));
    Ok(())
}
