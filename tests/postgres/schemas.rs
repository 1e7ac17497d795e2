//! A schema that `?schema=` names is created, but an election never begins in a second table that way.

use anyhow::{Context as _, Result};
use support::postgres::{DATABASE, PASSWORD, PgBouncer, PoolMode, Postgres, USER};
use support::sidecar::on_postgres::{bellwether, once, sidecar};
use support::{Process, wait_for};

use crate::harness::{LockRun, leading, lock, refused, run_logged_sql};

const HAS_SCHEMA: &str = "SELECT to_regnamespace('bellwether') IS NOT NULL";
const SECOND_TABLE: &str = "public.bellwether has rows of this election";

/// A server on which the user may create schemas, and its URL with the usual one.
fn server() -> Result<(Postgres, String)> {
    let server = Postgres::start()?;
    server.sql(&format!("GRANT CREATE ON DATABASE {DATABASE} TO {USER}"))?;
    let url = format!("{}?schema=bellwether", server.url());
    Ok((server, url))
}

/// The exit code of `bellwether lock`, and what it has said.
fn try_lock(url: &str) -> Result<(Option<i32>, String)> {
    LockRun::start(lock(url, "true"))?.end()
}

fn assert_refused(url: &str, why: &str) -> Result<String> {
    let (code, said) = try_lock(url)?;
    assert!(code == Some(64) && said.contains(why), "{code:?}: {said}");
    Ok(said)
}

fn sql_in(said: &str) -> Result<&str> {
    Ok(said.rsplit_once("run: ").context("there is no SQL")?.1)
}

#[test]
fn starters_that_race_through_a_pooler_create_the_schema_and_status_does_not() -> Result<()> {
    let (server, url) = server()?;
    let mut status = bellwether();
    status.args(["status", "--election", "test", "--timeout", "1m", "--postgres-url", &url]);
    let status = status.env("PGPASSWORD", PASSWORD).output()?;
    assert!(String::from_utf8_lossy(&status.stdout).contains("has no entry"), "{status:?}");
    assert!(String::from_utf8_lossy(&status.stdout).contains("the schema in the URL has no table"), "{status:?}");
    assert_eq!(server.sql(HAS_SCHEMA)?, "f");

    let pooler = PgBouncer::start(&server, PoolMode::Transaction)?;
    let behind_it = format!("{}?schema=bellwether", pooler.url());
    for run in [&url, &behind_it, &url, &behind_it].map(|url| LockRun::start(lock(url, "true"))) {
        assert_eq!(run?.end()?, (Some(0), String::new()));
    }
    assert_eq!(server.sql("SELECT schemaname FROM pg_tables WHERE tablename = 'bellwether'")?, "bellwether");
    Ok(())
}

#[test]
fn any_row_of_the_election_in_another_table_prevents_a_second_one() -> Result<()> {
    let (server, url) = server()?;
    assert_eq!(try_lock(&server.url())?.0, Some(0));
    let only_row = |election: &str, job: &str| {
        server.sql(&format!(
            "TRUNCATE public.bellwether;
             INSERT INTO public.bellwether VALUES ('default', '{election}', '{job}', gen_random_uuid(), 1, 1, now(), NULL, NULL, NULL, '{{}}')"
        ))
    };
    for (election, job) in
        [("test", ""), ("test", "report"), ("test/locks", "/"), ("test/sessions", "/1"), ("test/epoch", "/")]
    {
        only_row(election, job)?;
        assert_refused(&url, "ALTER TABLE public.bellwether SET SCHEMA bellwether")?;
    }
    assert_eq!(server.sql(HAS_SCHEMA)?, "f");

    // Another election creates the schema. That opens no second table for this one.
    leading(sidecar("test-2", &url))?;
    assert_refused(&url, SECOND_TABLE)?;
    only_row("other", "")?;
    assert_eq!(try_lock(&url)?, (Some(0), String::new()));
    assert_refused(&format!("{}?schema=public", server.url()), "bellwether.bellwether has rows of this election")?;

    // An older sidecar does not ask.
    only_row("test", "")?;
    let (code, said) = try_lock(&url)?;
    assert!(code == Some(0) && said.contains(SECOND_TABLE), "{said}");
    Ok(())
}

#[test]
fn the_usual_schema_opens_no_second_table_if_an_administrator_has_created_it() -> Result<()> {
    let (server, url) = server()?;
    assert_eq!(try_lock(&server.url())?.0, Some(0));
    server.sql(&format!("CREATE SCHEMA bellwether AUTHORIZATION {USER}"))?;
    let said = assert_refused(&url, SECOND_TABLE)?;
    server.sql(sql_in(&said)?)?;
    assert_eq!(try_lock(&url)?, (Some(0), String::new()));
    assert_eq!(server.sql("SELECT schemaname FROM pg_tables WHERE tablename = 'bellwether'")?, "bellwether");

    server.sql("COMMENT ON SCHEMA bellwether IS NULL")?;
    assert_refused(&format!("{}?schema=public", server.url()), "bellwether.bellwether has rows of this election")?;
    Ok(())
}

#[test]
fn an_election_that_begins_beside_a_table_that_it_cannot_read_says_so_once() -> Result<()> {
    let (server, url) = server()?;
    assert_eq!(try_lock(&server.url())?.0, Some(0));
    leading(sidecar("test-2", &url))?;
    server.sql("ALTER TABLE public.bellwether OWNER TO postgres")?;
    let (code, said) = try_lock(&url)?;
    assert!(code == Some(0) && said.contains("may not read all rows of public.bellwether"), "{code:?}: {said}");
    assert_eq!(try_lock(&url)?, (Some(0), String::new()));
    Ok(())
}

#[test]
fn a_tenant_is_told_how_to_begin_if_the_first_one_has_created_its_own_schema() -> Result<()> {
    let (server, _) = server()?;
    let [first, second] = ["first", "second"].map(|tenant| format!("{}?schema={tenant}", server.url()));
    assert_eq!(try_lock(&first)?.0, Some(0));
    server.sql(&format!("CREATE SCHEMA second AUTHORIZATION {USER}"))?;
    let said = assert_refused(&second, "first.bellwether has rows of this election")?;
    server.sql(sql_in(&said)?)?;
    assert_eq!(try_lock(&second)?.0, Some(0));
    Ok(())
}

#[test]
fn a_table_that_appears_while_a_starter_waits_for_its_turn_is_looked_into() -> Result<()> {
    let (server, url) = server()?;
    assert_eq!(try_lock(&server.url())?.0, Some(0));
    server.sql("ALTER TABLE bellwether RENAME TO hidden")?;
    // This is an older sidecar that creates its table. It ends when the starter waits behind it.
    let mut older = server.psql(DATABASE);
    older.arg("--command").arg(
        "DO $$ BEGIN PERFORM pg_advisory_xact_lock(x'62656c6c77657468'::bigint); ALTER TABLE hidden RENAME TO bellwether;
           WHILE NOT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND NOT granted) LOOP PERFORM pg_sleep(0.01); END LOOP;
         END $$",
    );
    let _older = Process::spawn(older)?;
    server.wait_until("SELECT count(*) = 1 FROM pg_locks WHERE locktype = 'advisory'")?;
    assert_refused(&url, SECOND_TABLE)?;
    assert_eq!(server.sql(HAS_SCHEMA)?, "f");
    Ok(())
}

#[test]
fn what_prevents_the_schema_is_named_with_sql_that_works() -> Result<()> {
    let (server, url) = server()?;
    assert_eq!(try_lock(&server.url())?.0, Some(0));
    server.sql("TRUNCATE bellwether; ALTER TABLE bellwether OWNER TO postgres")?;
    let unread = "may not read all rows of public.bellwether";
    for (fault, why, before) in [
        ("", unread, "run: "),
        (
            "GRANT SELECT ON public.bellwether TO PUBLIC; ALTER TABLE public.bellwether ENABLE ROW LEVEL SECURITY",
            unread,
            "run: ",
        ),
        (
            "DROP TABLE public.bellwether; CREATE PUBLICATION everything FOR ALL TABLES",
            "the publication everything",
            "then here: ",
        ),
        (
            "DROP PUBLICATION everything; REVOKE CREATE ON DATABASE postgres FROM app",
            "lacks the right CREATE on the database",
            "run: ",
        ),
    ] {
        server.sql(&format!("DROP SCHEMA IF EXISTS bellwether CASCADE; {fault}"))?;
        let said = assert_refused(&url, why)?;
        assert_eq!(server.sql(HAS_SCHEMA)?, "f");
        server.sql(said.rsplit_once(before).context("there is no SQL")?.1)?;
        assert_eq!(try_lock(&url)?, (Some(0), String::new()), "{why}");
    }
    Ok(())
}

#[test]
fn the_advice_moves_the_table_below_a_leader_and_a_holder() -> Result<()> {
    let (server, url) = server()?;
    let leader = leading(sidecar("test", &server.url()).with(&["--lease-ttl", "15s"]))?;
    let term = leader.wait_until_leading()?;
    // It has another role, which needs a right to the new schema.
    server.create_user("worker", PASSWORD)?;
    server.sql("GRANT ALL ON bellwether TO worker")?;
    let mut holder = LockRun::hold(&server.url().replacen(&format!("//{USER}@"), "//worker@", 1))?;
    // Its operator has ignored the advice to stop it.
    let forgotten = leading(sidecar("forgotten", &format!("{}?schema=public", server.url())))?;

    let newcomer = refused(&sidecar("newcomer", &url), SECOND_TABLE)?;
    run_logged_sql(&server, &newcomer, "Then run: ")?;
    newcomer.wait_for(|status, body| status == 503 && body["name"] == "test")?;
    forgotten.wait_for_log("bellwether.bellwether has rows of this election")?;
    let session = "FROM bellwether.bellwether WHERE election = 'test/sessions'";
    let version = server.sql(&format!("SELECT max(version) {session}"))?;
    server.wait_until(&format!("SELECT max(version) > {version} {session}"))?;
    assert_eq!(server.sql("SELECT to_regclass('public.bellwether') IS NULL")?, "t");

    let waiter = LockRun::start(lock(&url, &format!("test -e {}", holder.release_file().display())))?;
    server.wait_until(&format!("SELECT count(*) = 2 {session}"))?;
    assert_eq!(holder.release()?, Some(0));
    assert_eq!(waiter.end()?.0, Some(0));
    assert_eq!(leader.wait_until_leading()?, term);
    Ok(())
}

#[test]
fn the_process_that_puts_the_table_into_an_empty_schema_says_so() -> Result<()> {
    let (server, url) = server()?;
    let warning = "was created in the empty schema";
    // As Prisma names it. The view of an extension does not count.
    let prisma = format!("{}?schema=public", server.url());
    server.sql("DROP TABLE of_application; CREATE VIEW stats AS SELECT 1; ALTER EXTENSION plpgsql ADD VIEW stats")?;
    let runs = [&prisma, &server.url(), &prisma].map(|url| LockRun::start(lock(url, "true")));
    let said = runs.into_iter().map(|run| Ok(run?.end()?.1)).collect::<Result<String>>()?;
    assert_eq!(said.matches(warning).count(), 1, "{said}");
    assert_eq!(try_lock(&prisma)?, (Some(0), String::new()));
    server.sql(sql_in(&said)?)?;
    assert_eq!(try_lock(&url)?, (Some(0), String::new()));

    // The URL of an application can name a schema that its migration has not created yet.
    server.sql("DROP SCHEMA bellwether CASCADE")?;
    let job = once(&format!("{}?currentSchema=shop", server.url()), "a", &["--every", "24h", "--", "true"]).output()?;
    assert!(job.status.success() && String::from_utf8_lossy(&job.stderr).contains(warning), "{job:?}");
    Ok(())
}

#[test]
fn a_migration_that_drops_its_schema_can_create_it_again_and_no_lock_is_refused_for_good() -> Result<()> {
    let (server, _) = server()?;
    let sidecar = leading(sidecar("test", &format!("{}?schema=public", server.url())))?;
    server.sql("DROP SCHEMA public CASCADE")?;
    let take = || sidecar.request("POST", "/locks/migrate?owner=a", &[]);
    wait_for("the sidecar says why", || {
        let answer = take()?;
        assert_eq!(answer.status, 503, "{answer:?}");
        Ok(answer.text().contains("the schema public was dropped"))
    })?;
    server.sql(&format!("CREATE SCHEMA public AUTHORIZATION {USER}"))?;
    wait_for("it gets the lock", || Ok(take()?.status == 200))
}
