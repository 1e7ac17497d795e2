//! Other users of the database do not suffer from Bellwether.

use anyhow::Result;
use support::Sidecar;
use support::postgres::{Postgres, PostgresOptions, USER};
use support::sidecar::on_postgres::{once, sidecar};

use crate::harness::{leading, refused, run_logged_sql};

const WAITS_FOR_REPLICA: &str = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

#[test]
fn no_table_is_created_that_a_subscriber_would_lack() -> Result<()> {
    let server = Postgres::start()?;
    let mut publications = vec!["ALL TABLES"];
    if server.sql("SELECT current_setting('server_version_num')::int >= 150000")? == "t" {
        publications.push("TABLES IN SCHEMA public");
    }
    for tables in publications {
        server.sql(&format!("DROP TABLE IF EXISTS bellwether; CREATE PUBLICATION everything FOR {tables}"))?;
        let sidecar = refused(&sidecar("a", &server.url()), "the publication everything")?;
        assert_eq!(server.sql("SELECT to_regclass('bellwether') IS NULL")?, "t");
        run_logged_sql(&server, &sidecar, "and then here: ")?;
        sidecar.wait_until_leading()?;
        server.sql("DROP PUBLICATION everything")?;
    }
    Ok(())
}

#[test]
fn a_sidecar_on_a_subscriber_warns_that_its_table_is_a_copy() -> Result<()> {
    let options = PostgresOptions { settings: &["wal_level = logical"], ..PostgresOptions::default() };
    let (publisher, subscriber) = (Postgres::start_with(&options)?, Postgres::start()?);
    leading(sidecar("a", &publisher.url()))?;
    leading(sidecar("b", &subscriber.url()))?;
    publisher.sql("CREATE PUBLICATION everything FOR ALL TABLES")?;
    let source = format!("host={} port={}", publisher.socket_folder().display(), publisher.address().port());
    subscriber.sql(&format!("CREATE SUBSCRIPTION copy CONNECTION '{source} user=postgres' PUBLICATION everything"))?;
    leading(sidecar("c", &subscriber.url()))?.wait_for_log("a subscription writes").map(drop)
}

fn server_without_its_replica() -> Result<Postgres> {
    let settings = &["synchronous_standby_names = 'gone'", "synchronous_commit = local"];
    Postgres::start_with(&PostgresOptions { settings, ..PostgresOptions::default() })
}

#[test]
fn an_election_waits_for_no_replica_server_if_the_application_does_not_and_a_job_names_it() -> Result<()> {
    let server = server_without_its_replica()?;
    let sidecar = leading(sidecar("a", &server.url()))?;
    sidecar.wait_for_log("no synchronous replica server is connected")?;
    assert_eq!(server.sql(WAITS_FOR_REPLICA)?, "f");

    let job = once(&server.url(), "a", &["--every", "24h", "--wait", "8s", "--", "echo", "ran"]).output()?;
    assert!(
        job.stdout.is_empty() && String::from_utf8_lossy(&job.stderr).contains("synchronous_standby_names"),
        "{job:?}"
    );
    Ok(())
}

#[test]
fn a_commit_that_waits_for_a_replica_server_blocks_no_notify_and_is_named() -> Result<()> {
    let server = server_without_its_replica()?;
    server.sql("ALTER SYSTEM SET synchronous_standby_names = ''; SELECT pg_reload_conf()")?;
    leading(sidecar("creator", &server.url()))?;
    server.sql(&format!("ALTER ROLE {USER} SET synchronous_commit = on"))?;
    server.sql("ALTER SYSTEM SET synchronous_standby_names = 'gone'; SELECT pg_reload_conf()")?;
    server.wait_until("SELECT current_setting('synchronous_standby_names') = 'gone'")?;

    let sidecar = Sidecar::start(&sidecar("a", &server.url()))?;
    server.wait_until(WAITS_FOR_REPLICA)?;
    server.sql_in("template1", "SET lock_timeout = '20s'; NOTIFY orders")?;
    sidecar.wait_for_log("waits for a synchronous replica server")?;
    assert!(!sidecar.log().concat().contains("FOR KEY SHARE"));
    server.sql("ALTER SYSTEM SET synchronous_standby_names = ''; SELECT pg_reload_conf()")?;
    sidecar.wait_until_leading().map(drop)
}
