//! How a sidecar reaches its server and its table.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::{fs, thread};

use anyhow::Result;
use nix::sys::signal::Signal;
use support::certificates::Authority;
use support::postgres::{DATABASE, PASSWORD, PgBouncer, PoolMode, Postgres, PostgresOptions, USER, url_of};
use support::sidecar::on_postgres::{bare_sidecar, sidecar};
use support::{Sidecar, SidecarOptions};

use crate::harness::{leading, refused, run_logged_sql};

/// Writes a file with the permissions of a Secret in Kubernetes, and returns its path.
fn write(folder: &Path, name: &str, text: &str) -> Result<String> {
    let path = folder.join(name);
    fs::write(&path, text)?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644))?;
    Ok(path.display().to_string())
}

#[test]
fn each_tls_mode_checks_what_it_checks_in_psql() -> Result<()> {
    let (authority, folder) = (Authority::new("ours")?, tempfile::tempdir()?);
    let server = Postgres::start_with(&PostgresOptions {
        tls: Some(&authority.server(&["127.0.0.1"])?),
        client_authority: Some(&authority.cert_pem),
        access: &["hostnossl all all all reject", "hostssl all certified all cert"],
        ..PostgresOptions::default()
    })?;
    let ours = write(folder.path(), "ours", &authority.cert_pem)?;
    let other = write(folder.path(), "other", &Authority::new("other")?.cert_pem)?;
    let by_address = |name, query: &str| sidecar(name, &format!("{}?{query}", server.url()));
    let by_name = |name, query: &str| by_address(name, &format!("host=localhost&sslrootcert={ours}&{query}"));

    leading(by_address("full", &format!("sslmode=verify-full&sslrootcert={ours}&channel_binding=require")))?;
    leading(by_address("system", "sslrootcert=system").with_env("SSL_CERT_FILE", &ours))?;
    leading(by_name("ca", "sslmode=verify-ca"))?;
    leading(by_address("prefer", ""))?;
    leading(by_address("allow", "sslmode=allow"))?;
    refused(&by_name("a", "sslmode=verify-full"), "subjectAltName")?;
    refused(&by_address("a", &format!("sslmode=require&sslrootcert={other}")), "set sslrootcert to the authority")?;
    refused(&by_address("a", "sslmode=disable"), "pg_hba.conf")?;

    server.sql(&format!("CREATE USER certified IN ROLE {USER}"))?;
    let client = authority.client("certified")?;
    let certified = by_address("certified", "user=certified&sslmode=require");
    refused(&certified, "sslcert")?;
    let certified = certified.with_env("PGSSLCERT", &write(folder.path(), "cert", &client.cert_pem)?);
    leading(certified.with_env("PGSSLKEY", &write(folder.path(), "key", &client.key_pem)?)).map(drop)
}

/// The server accepts plain text too, so a sidecar that falls back to it would lead.
#[test]
fn certificates_made_as_in_the_manual_work_in_each_mode_with_tls_1_2_and_1_3() -> Result<()> {
    let (root, folder) = (Authority::new("localhost")?, tempfile::tempdir()?);
    let middle = root.intermediate("localhost")?;
    let mut chain = middle.version_1("localhost")?;
    chain.cert_pem += &middle.cert_pem;
    let trusted = format!("sslrootcert={}", write(folder.path(), "root", &root.cert_pem)?);
    for (issued, version) in
        [(&chain, "TLSv1.2"), (&root.version_1("localhost")?, "TLSv1.3"), (&root.itself(), "TLSv1.2")]
    {
        let settings = &[&*format!("ssl_max_protocol_version = '{version}'")];
        let server = Postgres::start_with(&PostgresOptions { tls: Some(issued), settings, ..Default::default() })?;
        for (name, query) in [
            ("prefer", "sslmode=prefer"),
            ("require", "sslmode=require&channel_binding=require"),
            ("checked", &trusted),
            ("ca", &format!("sslmode=verify-ca&{trusted}")),
            ("full", &format!("sslmode=verify-full&host=localhost&{trusted}")),
        ] {
            let _sidecar = leading(sidecar(name, &format!("{}?application_name={name}&{query}", server.url())))?;
            let used = "SELECT DISTINCT version FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)";
            assert_eq!(server.sql(&format!("{used} WHERE application_name = '{name}'"))?, version, "{name}");
        }
    }
    Ok(())
}

#[test]
fn a_fall_back_to_plain_text_is_logged_once_with_its_cause() -> Result<()> {
    let (ours, folder) = (Authority::new("ours")?, tempfile::tempdir()?);
    let other = format!("?sslrootcert={}", write(folder.path(), "other", &Authority::new("other")?.cert_pem)?);
    let (tls, access) = (Some(&ours.server(&["127.0.0.1"])?), &["hostssl all all all reject"]);
    let (offers, lacks) =
        (Postgres::start_with(&PostgresOptions { tls, access, ..Default::default() })?, Postgres::start()?);
    for (name, server, query, level, cause) in [
        ("a", &offers, other.as_str(), "warn", "set sslrootcert to the authority"),
        ("b", &offers, "", "warn", "pg_hba.conf"),
        ("c", &lacks, &other, "warn", "offers no TLS"),
        ("d", &lacks, "", "info", "offers no TLS"),
    ] {
        let url = format!("{}{query}", server.url());
        let mut sidecar = leading(sidecar(name, &url).with_env("PGAPPNAME", name))?;
        let listens = format!("application_name = '{name}' AND query ^@ 'LISTEN'");
        server.wait_until(&format!("SELECT count(*) > 0 FROM pg_stat_activity WHERE {listens}"))?;
        sidecar.signal(Signal::SIGTERM)?;
        sidecar.wait_exit()?;
        let lines: Vec<_> = sidecar.log().into_iter().filter(|line| line.contains("is not encrypted")).collect();
        let is_right = |line: &str| line.contains(cause) && line.to_lowercase().contains(level);
        assert!(matches!(&lines[..], [line] if is_right(line)), "{name}: {lines:?}");
    }
    Ok(())
}

#[test]
fn a_password_comes_from_any_source_and_is_never_shown() -> Result<()> {
    let options = PostgresOptions { access: &["local all all scram-sha-256"], ..PostgresOptions::default() };
    let (server, folder) = (Postgres::start_with(&options)?, tempfile::tempdir()?);
    let (url, port) = (server.url(), server.address().port().to_string());
    let without = |name| bare_sidecar(name).with(&["--postgres-url", &url]);
    refused(&without("a"), "it asks for a password, but none is set")?;
    refused(&sidecar("a", &format!("{url}?sslmode=require")), "it offers no TLS")?;
    refused(&sidecar("a", &format!("{url}?channel_binding=require")), "needs TLS and a SCRAM password")?;

    let in_user = bare_sidecar("a").with_env("BELLWETHER_POSTGRES_URL", &url.replace('@', &format!("%3A{PASSWORD}@")));
    let in_user = refused(&in_user.with_env("PGPASSWORD", "wrong"), "check the user and the password")?;
    assert!(!in_user.log().concat().contains(PASSWORD));

    let file = write(folder.path(), "password", "wrong\n")?;
    let rotated = refused(&without("a").with(&["--postgres-password-file", &file]), "check the user and the password")?;
    write(folder.path(), "password", &format!("{PASSWORD}\n"))?;
    rotated.wait_until_leading()?;

    let file = write(folder.path(), ".pgpass", &format!("*:1:*:*:wrong\n*:{port}:{DATABASE}:{USER}:{PASSWORD}\n"))?;
    refused(&without("b").with_env("HOME", &folder.path().to_string_lossy()), "chmod 600")?;
    let by_socket = bare_sidecar("socket").with_env("PGHOST", &server.socket_folder().to_string_lossy());
    let by_socket = by_socket.with_env("PGPORT", &port).with_env("PGUSER", USER).with_env("PGDATABASE", DATABASE);
    leading(by_socket.with_env("PGPASSFILE", &file))?;

    let in_url = bare_sidecar("url").with_env("BELLWETHER_POSTGRES_URL", &url.replace('@', &format!(":{PASSWORD}@")));
    let in_url = leading(in_url.with(&["--log-level", "debug"]))?;
    in_url.wait_for_log("public.bellwether")?;
    let shown =
        [in_url.log().concat(), in_url.stdout().concat(), in_url.status()?.to_string(), in_url.metrics()?].concat();
    assert!(!shown.contains(PASSWORD), "{shown}");
    Ok(())
}

#[test]
fn the_primary_is_found_behind_a_replica_a_frozen_and_a_read_only_server() -> Result<()> {
    let primary = Postgres::start()?;
    let mut replica = primary.replica()?;
    let url = url_of(&[replica.address(), primary.address()]);
    leading(sidecar("replica", &url))?;
    refused(&sidecar("a", &replica.url()), "only a primary is used")?;
    refused(&sidecar("a", &format!("{url}?options=-cdefault_transaction_read_only=on")), "only a primary is used")?;
    replica.freeze()?;
    let unanswered = sidecar("a", &replica.url()).with(&["--log-level", "debug"]);
    refused(&unanswered, &format!("{}: no answer within", replica.address()))?;
    leading(sidecar("frozen", &format!("{url}?connect_timeout=600"))).map(drop)
}

#[test]
fn handovers_work_through_a_pooler_and_only_transaction_mode_loses_notifications() -> Result<()> {
    let server = Postgres::start()?;
    server.sql(&format!("CREATE SCHEMA shop AUTHORIZATION {USER}"))?;
    for (mode, name) in [(PoolMode::Session, "session"), (PoolMode::Transaction, "transaction")] {
        let pooler = PgBouncer::start(&server, mode)?;
        let url = format!("{}?schema=shop", pooler.url());
        let mut first = leading(sidecar(name, &url))?;
        let second = Sidecar::start(&SidecarOptions { election: name.into(), ..sidecar("second", &url) })?;
        match mode {
            PoolMode::Session => {
                server.wait_until("SELECT count(*) = 2 FROM pg_stat_activity WHERE query ^@ 'LISTEN bellwether_'")?;
            }
            PoolMode::Transaction => drop(second.wait_for_log("notifications do not arrive")?),
        }
        first.signal(Signal::SIGTERM)?;
        second.wait_until_leading()?;
        refused(&sidecar("a", &format!("{url}&options=-cjit=off")), "leave out options")?;
    }
    assert_eq!(server.sql("SELECT schemaname FROM pg_tables WHERE tablename = 'bellwether'")?, "shop");
    Ok(())
}

/// Passes one connection on, and adds a notification of the channel `orders` to the answer of each `LISTEN`.
fn add_notifications(mut client: TcpStream, pooler: SocketAddr) -> io::Result<()> {
    let mut server = TcpStream::connect(pooler)?;
    let (mut from, mut to) = (client.try_clone()?, server.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Both)));
    loop {
        let mut head = [0; 5];
        server.read_exact(&mut head)?;
        let [_kind, length @ ..] = head;
        let mut body = vec![0; u32::from_be_bytes(length) as usize - length.len()];
        server.read_exact(&mut body)?;
        let added: &[u8] = if body == b"LISTEN\0" { b"A\0\0\0\x10\0\0\0\x01orders\0\0" } else { b"" };
        client.write_all(&[&head, &body[..], added].concat())?;
    }
}

/// A pooler hands an application's notifications to whoever uses its connection at that moment. The relay makes that
/// happen each time.
#[test]
fn the_notifications_of_others_do_not_pass_the_test_behind_a_pooler() -> Result<()> {
    let server = Postgres::start()?;
    let pooler = PgBouncer::start(&server, PoolMode::Transaction)?;
    let (relay, address) = (TcpListener::bind("127.0.0.1:0")?, pooler.address());
    let url = format!("{}?sslmode=disable", url_of(&[relay.local_addr()?]));
    thread::spawn(move || {
        for client in relay.incoming().flatten() {
            thread::spawn(move || add_notifications(client, address));
        }
    });
    let observer = Sidecar::start(&sidecar("a", &url).with(&["--never-lead"]))?;
    observer.wait_for_log("notifications do not arrive").map(drop)
}

#[test]
fn each_fault_of_the_table_is_logged_with_the_sql_that_corrects_it() -> Result<()> {
    let server = Postgres::start()?;
    server.sql(&format!("REVOKE CREATE ON SCHEMA public FROM {USER}; CREATE TABLE bellwether (id int)"))?;
    let start = |why| refused(&sidecar("a", &server.url()), why);
    start("public.bellwether is not Bellwether's table")?;
    for (fault, before) in [
        ("DROP TABLE bellwether", "let an administrator run: "),
        ("ALTER TABLE bellwether SET UNLOGGED", "would free the lock; run: "),
        ("ALTER TABLE bellwether DROP CONSTRAINT bellwether_namespace_election_job_epoch_term_key", "needs; run: "),
        (&format!("REVOKE UPDATE ON bellwether FROM {USER}"), "let its owner run: "),
    ] {
        server.sql(&format!("TRUNCATE bellwether; {fault}"))?;
        let sidecar = start(before)?;
        run_logged_sql(&server, &sidecar, before)?;
        sidecar.wait_until_leading()?;
    }
    Ok(())
}

#[test]
fn writes_are_durable_and_the_table_may_be_locked_or_dropped() -> Result<()> {
    let settings = &["synchronous_commit = off", "default_transaction_isolation = serializable"];
    let server = Postgres::start_with(&PostgresOptions { settings, ..PostgresOptions::default() })?;
    let short = |options: SidecarOptions| options.with(&["--lease-ttl", "6s"]);
    let sidecar = leading(short(sidecar("a", &server.url())))?;
    server.sql(
        "ALTER TABLE bellwether ADD seen text;
         CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
           NEW.seen = current_setting('synchronous_commit') || ', ' || current_setting('transaction_isolation');
           RETURN NEW;
         END $$;
         CREATE TRIGGER note BEFORE UPDATE ON bellwether FOR EACH ROW EXECUTE FUNCTION note()",
    )?;
    server.wait_until("SELECT seen = 'on, read committed' FROM bellwether")?;
    server.sql("ALTER SYSTEM SET synchronous_commit = remote_apply; SELECT pg_reload_conf()")?;
    server.wait_until("SELECT seen = 'remote_apply, read committed' FROM bellwether")?;

    let mut psql = server.psql(DATABASE);
    psql.args(["-c", "LOCK bellwether; SELECT pg_sleep(600)"]).env("PGAPPNAME", "locker");
    let _locker = support::Process::spawn(psql)?;
    support::wait_for("the server gives up a blocked statement", || Ok(server.log().contains("lock timeout")))?;
    server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'locker'")?;

    let before = sidecar.wait_until_leading()?;
    server.sql("DROP TABLE bellwether")?;
    sidecar.wait_for(|status, body| status == 200 && body["term"].as_u64() > Some(before)).map(drop)
}
