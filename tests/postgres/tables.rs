//! Which table an election uses, and who may use it.

use anyhow::Result;
use support::Sidecar;
use support::postgres::{DATABASE, PASSWORD, PgBouncer, PoolMode, Postgres, USER};
use support::sidecar::on_postgres::{bellwether, once, sidecar};
use support::tools::run_command;

use crate::harness::{leading, refused, run_logged_sql};

const SCHEMAS: &str = "SELECT string_agg(schemaname, ' ' ORDER BY schemaname) FROM pg_tables WHERE tablename = 'bellwether' AND schemaname !~ '^pg_'";
const JOB: [&str; 5] = ["--every", "24h", "--", "echo", "ran"];

fn server_with_tenant() -> Result<Postgres> {
    let server = Postgres::start()?;
    server.sql(&format!("CREATE SCHEMA tenant AUTHORIZATION {USER}"))?;
    Ok(server)
}

fn runs_job(url: &str) -> Result<bool> {
    let ended = once(url, "a", &JOB).output()?;
    assert!(ended.status.success(), "{ended:?}");
    Ok(ended.stdout == b"ran\n")
}

/// Starts a sidecar, and returns the leader that it names first.
fn leader_for_newcomer(url: &str) -> Result<String> {
    let newcomer = Sidecar::start(&sidecar("newcomer", url))?;
    newcomer.wait_for(|_, body| body["name"].as_str().is_some_and(|name| !name.is_empty()))?;
    Ok(newcomer.leader()?.1["name"].as_str().unwrap_or_default().to_owned())
}

#[test]
fn the_settings_that_another_client_leaves_in_a_pooler_have_no_effect() -> Result<()> {
    let server = server_with_tenant()?;
    let pooler = PgBouncer::start(&server, PoolMode::Transaction)?;
    let other_client = |sql| {
        let mut psql = server.psql(DATABASE);
        psql.arg(pooler.url()).env("PGPASSWORD", PASSWORD);
        run_command(psql, sql)
    };
    server.sql(&format!("CREATE ROLE anon ROLE {USER}"))?;
    other_client(
        "CREATE TEMPORARY TABLE bellwether (); SET search_path = tenant; SET ROLE anon;
         SET default_transaction_read_only = on",
    )?;
    assert!(runs_job(&pooler.url())?);
    assert_eq!(other_client("SHOW search_path")?, "tenant\n", "the pooler has one connection, which keeps the setting");
    assert!(!runs_job(&server.url())?);
    assert_eq!(server.sql(SCHEMAS)?, "public");

    let on_purpose = once(&format!("{}?schema=tenant", server.url()), "a", &JOB).output()?;
    let warns = String::from_utf8_lossy(&on_purpose.stderr).contains("public.bellwether exists too");
    assert!(on_purpose.stdout == b"ran\n" && warns, "{on_purpose:?}");
    let _leader = leading(sidecar("test", &server.url()))?;
    assert_eq!(leader_for_newcomer(&pooler.url())?, "test");
    Ok(())
}

#[test]
fn a_role_with_another_search_path_keeps_its_table() -> Result<()> {
    let server = server_with_tenant()?;
    let url = server.url();
    let leader = leading(sidecar("test", &url))?;
    assert!(runs_job(&url)?);
    server.sql(&format!("ALTER ROLE {USER} SET search_path = tenant"))?;
    assert_eq!(leader_for_newcomer(&url)?, "test");
    let late = once(&url, "a", &JOB).output()?;
    assert!(late.stdout.is_empty() && late.stderr.is_empty(), "{late:?}");
    let said = support::terminal::stderr_of(once(&url, "a", &JOB))?;
    assert!(said.contains("the only one"), "{said}");
    assert_eq!(server.sql(SCHEMAS)?, "public");

    // Now the search_path finds a table, but not the one with this election.
    leading(sidecar("other", &format!("{url}?schema=tenant")))?;
    refused(&sidecar("newcomer", &url), "choose one with ?schema=")?;
    server.sql(&format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{USER}'"))?;
    let version = server.sql("SELECT version FROM public.bellwether WHERE job = ''")?;
    server.wait_until(&format!("SELECT version > {version} FROM public.bellwether WHERE job = ''"))?;
    leader.wait_until_leading()?;
    assert_eq!(server.sql("SELECT election FROM tenant.bellwether")?, "other");
    Ok(())
}

#[test]
fn starts_with_different_search_paths_create_one_table() -> Result<()> {
    let server = server_with_tenant()?;
    // Each creation is slow, so the others begin before it has ended.
    server.sql(
        "CREATE FUNCTION slow() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.3); END';
         CREATE EVENT TRIGGER slow ON ddl_command_end EXECUTE FUNCTION slow()",
    )?;
    let start = |schema| {
        let mut start = once(&server.url(), schema, &JOB);
        start.env("PGOPTIONS", format!("-csearch_path={schema}")).stdout(std::process::Stdio::piped()).spawn()
    };
    let mut output = Vec::new();
    for start in ["public", "tenant", "public", "tenant"].map(start) {
        let ended = start?.wait_with_output()?;
        assert!(ended.status.success(), "{ended:?}");
        output.extend(ended.stdout);
    }
    assert_eq!(output, b"ran\n");
    assert!(!server.sql(SCHEMAS)?.contains(' '));
    Ok(())
}

#[test]
fn roles_for_everybody_get_no_right_to_a_new_table_and_are_named_on_an_old_one() -> Result<()> {
    let server = Postgres::start()?;
    server.sql(&format!(
        "CREATE ROLE anon; CREATE ROLE reports;
         ALTER DEFAULT PRIVILEGES FOR ROLE {USER} IN SCHEMA public GRANT ALL ON TABLES TO anon, reports, PUBLIC"
    ))?;
    let may_delete = |role| server.sql(&format!("SELECT has_table_privilege('{role}', 'bellwether', 'DELETE')"));
    let first = leading(sidecar("first", &server.url()))?;
    assert_eq!((may_delete("anon")?.as_str(), may_delete("reports")?.as_str()), ("f", "t"));
    first.wait_for_log("REVOKE ALL ON public.bellwether FROM reports;")?;

    server.sql("GRANT ALL ON bellwether TO anon, PUBLIC")?;
    run_logged_sql(&server, &leading(sidecar("second", &server.url()))?, "otherwise run: ")?;
    assert_eq!((may_delete("anon")?.as_str(), may_delete("reports")?.as_str()), ("f", "t"));
    Ok(())
}

#[test]
fn each_missing_right_is_logged_with_the_sql_that_grants_it() -> Result<()> {
    let server = Postgres::start()?;
    leading(sidecar("creator", &server.url()))?;
    server.sql(&format!("ALTER TABLE bellwether OWNER TO postgres; GRANT ALL ON bellwether TO {USER}"))?;
    for (fault, before) in [
        ("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC", "let an administrator run: "),
        ("REVOKE USAGE ON SCHEMA public FROM PUBLIC", "let its owner run: "),
        ("REVOKE EXECUTE ON FUNCTION pg_walfile_name FROM PUBLIC", "let an administrator run: "),
        ("REVOKE EXECUTE ON FUNCTION gen_random_uuid FROM PUBLIC", "let an administrator run: "),
        (
            "ALTER TABLE bellwether ENABLE ROW LEVEL SECURITY; CREATE POLICY reads ON bellwether FOR SELECT USING (true)",
            "row level security keeps the user from public.bellwether; let its owner run: ",
        ),
    ] {
        server.sql(&format!("TRUNCATE bellwether; {fault}"))?;
        let sidecar = refused(&sidecar("a", &server.url()), before)?;
        run_logged_sql(&server, &sidecar, before)?;
        sidecar.wait_until_leading()?;
    }
    Ok(())
}

#[test]
fn a_write_that_is_dropped_without_an_error_is_named_and_followed_by_a_pause() -> Result<()> {
    let server = Postgres::start()?;
    leading(sidecar("creator", &server.url()))?;
    server.sql(
        "CREATE TABLE tries (at timestamptz); GRANT ALL ON tries TO PUBLIC;
         CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql
           AS 'BEGIN INSERT INTO tries VALUES (clock_timestamp()); RETURN NULL; END';
         CREATE TRIGGER skip BEFORE UPDATE ON bellwether FOR EACH ROW EXECUTE FUNCTION skip()",
    )?;
    let sidecar = refused(&sidecar("a", &server.url()), "a policy of row level security, a trigger or a rule")?;
    server.wait_until("SELECT count(*) >= 3 FROM tries")?;
    let pauses = "SELECT min(pause) > '1.9 s' FROM (SELECT at - lag(at) OVER (ORDER BY at) AS pause FROM tries) pauses";
    assert_eq!(server.sql(pauses)?, "t");
    server.sql("DROP TRIGGER skip ON bellwether")?;
    sidecar.wait_until_leading().map(drop)
}

#[test]
fn status_creates_no_table_and_asks_only_for_the_right_to_read() -> Result<()> {
    let server = Postgres::start()?;
    server.create_user("monitor", PASSWORD)?;
    let status = |url: &str| -> Result<(Option<i32>, String)> {
        let flags = ["status", "--election", "test", "--timeout", "1m", "--postgres-url", url];
        let ended = bellwether().args(flags).env("PGPASSWORD", PASSWORD).output()?;
        Ok((ended.status.code(), String::from_utf8([ended.stdout, ended.stderr].concat())?))
    };
    assert!(status(&server.url())?.1.contains("has no entry") && server.sql(SCHEMAS)?.is_empty());
    let _leader = leading(sidecar("test", &server.url()).with(&["--lease-ttl", "1h"]))?;
    server.sql(
        "ALTER ROLE monitor SET default_transaction_read_only = on; ALTER TABLE bellwether ENABLE ROW LEVEL SECURITY",
    )?;
    let url = server.url().replacen(&format!("//{USER}@"), "//monitor@", 1);
    for right in ["GRANT SELECT ON public.bellwether TO monitor;", "FOR SELECT TO monitor USING (true);"] {
        let (code, said) = status(&url)?;
        assert!(code == Some(2) && said.contains(right), "{said}");
        server.sql(said.rsplit("run: ").next().unwrap_or_default())?;
    }
    let (code, said) = status(&url)?;
    assert!(code == Some(0) && said.contains("Leader    test"), "{said}");
    Ok(())
}
