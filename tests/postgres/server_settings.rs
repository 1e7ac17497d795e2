//! No setting of the server, the database or the role changes what Bellwether does.

use std::fs;

use anyhow::Result;
use nix::sys::signal::Signal;
use support::postgres::{PASSWORD, PgBouncer, PoolMode, Postgres, USER};
use support::sidecar::on_postgres::{bellwether, once, sidecar};
use support::{Sidecar, wait_for};

use crate::harness::{LockRun, lock};

const SETTINGS: [&str; 21] = [
    "quote_all_identifiers = on",
    "DateStyle = 'German, DMY'",
    // PostgreSQL allows offsets that no clock has.
    "TimeZone = 'FAR-100:17'",
    "timezone_abbreviations = 'Australia'",
    "IntervalStyle = 'sql_standard'",
    "search_path = shadow, pg_catalog",
    "extra_float_digits = -15",
    "bytea_output = 'escape'",
    "standard_conforming_strings = off",
    "backslash_quote = off",
    "client_encoding = 'LATIN1'",
    "client_min_messages = 'debug1'",
    "transform_null_equals = on",
    "array_nulls = off",
    "default_transaction_isolation = 'serializable'",
    "default_transaction_deferrable = on",
    "row_security = off",
    "xmloption = 'document'",
    "check_function_bodies = off",
    "plpgsql.extra_errors = 'all'",
    "plan_cache_mode = 'force_custom_plan'",
];

/// A function and an operator that hide those of the server.
const SHADOWS: &str = "CREATE SCHEMA shadow AUTHORIZATION app; CREATE TABLE shadow.orders ();
  CREATE FUNCTION shadow.clock_timestamp() RETURNS timestamptz LANGUAGE sql AS 'SELECT NULL::timestamptz';
  CREATE FUNCTION shadow.never(text, text) RETURNS boolean LANGUAGE sql AS 'SELECT false';
  CREATE OPERATOR shadow.= (LEFTARG = text, RIGHTARG = text, FUNCTION = shadow.never)";

#[test]
fn elections_jobs_locks_shards_and_status_work_with_unusual_settings_also_behind_a_pooler() -> Result<()> {
    let (server, folder) = (Postgres::start()?, tempfile::tempdir()?);
    server.sql(&format!(
        "{SHADOWS}; LOAD 'plpgsql'; {}",
        SETTINGS.map(|it| format!("ALTER ROLE {USER} SET {it};")).concat()
    ))?;
    let pooler = PgBouncer::start(&server, PoolMode::Transaction)?;
    let urls = [server.url(), pooler.url()];
    let runs = folder.path().join("runs");
    let note_run = format!("echo >>{}", runs.display());
    for url in &urls {
        let job = once(url, "é\\'", &["--every", "24h", "--", "sh", "-c", &note_run]).output()?;
        assert!(job.status.success() && job.stderr.is_empty(), "{job:?}");
        assert_eq!(LockRun::start(lock(url, "true"))?.end()?, (Some(0), String::new()));
    }
    assert_eq!(fs::read(runs)?.len(), 1);
    server.sql("ALTER TABLE shadow.bellwether ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; CREATE POLICY every ON shadow.bellwether USING (true)")?;

    let (mut first, term) = Sidecar::start_leader(&sidecar("first-é", &urls[0]))?;
    let second = Sidecar::start_standby(&sidecar("second", &urls[1]), "first-é")?;
    let post = |sidecar: &Sidecar, path: &str, status: u16, part: &str| {
        wait_for(path, || sidecar.request("POST", path, &[]).map(|it| it.status == status && it.text().contains(part)))
    };
    // The name has a backslash, a quotation mark and a letter outside ASCII.
    post(&first, "/locks/a%5C%27%C3%A9?owner=a&valid_for=10s", 200, "term")?;
    post(&first, "/shards/tenants?owner=a&of=1", 200, "\"term\"")?;
    post(&second, "/locks/b%5C%27%C3%A9?owner=b&valid_for=10s", 200, "term")?;
    for url in &urls {
        wait_for("status shows everything", || {
            second.request("POST", "/locks/b%5C%27%C3%A9?owner=b&valid_for=10s", &[])?;
            first.request("POST", "/shards/tenants?owner=a&of=1", &[])?;
            let mut status = bellwether();
            status.args(["status", "--election", "test", "--postgres-url", url]).env("PGPASSWORD", PASSWORD);
            let shown = String::from_utf8(status.output()?.stdout)?;
            Ok(["first-é", "report", "'é", "tenants"].iter().all(|part| shown.contains(part)))
        })?;
    }
    first.signal(Signal::SIGTERM)?;
    assert!(second.wait_until_leading()? > term);
    post(&second, "/shards/tenants?owner=b&of=1", 200, "\"term\"")
}

#[test]
fn a_claim_waits_for_the_disk_although_the_role_does_not_and_a_release_does_not_wait() -> Result<()> {
    let server = Postgres::start()?;
    let pooler = PgBouncer::start(&server, PoolMode::Transaction)?;
    assert_eq!(LockRun::start(lock(&server.url(), "true"))?.end()?.0, Some(0));
    server.sql(&format!(
        "ALTER ROLE {USER} SET synchronous_commit = off; CREATE TABLE commits (how text); GRANT ALL ON commits TO {USER};
         CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
           INSERT INTO commits SELECT TG_OP || ' ' || current_setting('synchronous_commit')
             WHERE coalesce(NEW.job, OLD.job) = 'migrate/0';
           RETURN NULL;
         END $$;
         CREATE CONSTRAINT TRIGGER note AFTER INSERT OR DELETE ON bellwether INITIALLY DEFERRED
           FOR EACH ROW EXECUTE FUNCTION note()"
    ))?;
    for url in [server.url(), pooler.url()] {
        assert_eq!(LockRun::start(lock(&url, "true"))?.end()?.0, Some(0));
    }
    assert_eq!(server.sql("SELECT DISTINCT how FROM commits ORDER BY how")?, "DELETE off\nINSERT on");
    Ok(())
}
