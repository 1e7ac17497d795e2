//! The servers of these tests do what the tests rely on.

use anyhow::Result;
use support::certificates::Authority;
use support::postgres::{DATABASE, PASSWORD, PgBouncer, PoolMode, Postgres, PostgresOptions};

#[test]
fn a_server_demands_passwords_offers_tls_and_loses_what_its_replica_has_not_received() -> Result<()> {
    let certificate = Authority::new("test")?.server(&["127.0.0.1"])?;
    let mut first = Postgres::start_with(&PostgresOptions { tls: Some(&certificate), ..PostgresOptions::default() })?;
    let pooler = PgBouncer::start(&first, PoolMode::Transaction)?;
    for url in [first.url() + "?sslmode=require", pooler.url()] {
        for password in [PASSWORD, "wrong"] {
            let ended = first.psql(DATABASE).args(["-c", "SELECT 1", &url]).env("PGPASSWORD", password).output()?;
            assert_eq!(ended.status.success(), password == PASSWORD, "{url}: {ended:?}");
        }
    }

    let mut second = first.replica()?;
    first.sql("CREATE TABLE numbers AS SELECT 1 AS n")?;
    second.catch_up_with(&first)?;
    second.cut_replication()?;
    first.sql("INSERT INTO numbers VALUES (2)")?;
    first.kill9()?;
    first.restart()?;
    assert_eq!(first.sql("SELECT n FROM numbers")?, "1\n2");
    first.kill9()?;
    second.promote()?;
    second.sql("INSERT INTO numbers VALUES (3)")?;
    first.follow(&second)?;
    first.catch_up_with(&second)?;
    assert_eq!(first.sql("SELECT n FROM numbers")?, "1\n3");
    Ok(())
}
