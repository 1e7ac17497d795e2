//! A run that a sidecar has taken, but whose start has not learnt of it in time.

use std::io::Write as _;
use std::net::TcpStream;

use anyhow::Result;
use support::finish;
use support::sidecar::{Lock, LockStore};

use crate::fixture::{IDS, once, sidecar};

/// The commit of a job's record waits while the table `slow` has a row.
const SLOW_COMMITS: &str = "CREATE TABLE slow (); GRANT SELECT ON slow TO PUBLIC;
    CREATE FUNCTION wait() RETURNS trigger LANGUAGE plpgsql AS
      'BEGIN WHILE EXISTS (SELECT FROM slow) LOOP PERFORM pg_sleep(0.01); END LOOP; RETURN NEW; END';
    CREATE CONSTRAINT TRIGGER wait AFTER INSERT ON bellwether INITIALLY DEFERRED
      FOR EACH ROW WHEN (NEW.job <> '') EXECUTE FUNCTION wait()";

#[tokio::test]
async fn the_next_start_runs_a_job_whose_client_has_given_up_or_gone_during_a_slow_commit() -> Result<()> {
    let store = LockStore::start(Lock::Postgres).await?;
    let (sidecar, server) = (sidecar(&store, "a", &[])?, store.postgres()?);
    let api = format!("http://{}", sidecar.http());
    server.sql(SLOW_COMMITS)?;
    for job in ["refused", "gone", "cancelled"] {
        let path = format!("/once/{job}?every=24h&ttl=10m&run={}", IDS[0]);
        server.sql("INSERT INTO slow DEFAULT VALUES")?;
        if job == "refused" {
            assert_eq!(sidecar.request("POST", &path, &[])?.status, 503);
        } else {
            let mut client = TcpStream::connect(sidecar.http())?;
            write!(client, "POST {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
            server.wait_until("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")?;
        }
        // The sidecar sees the closed connection before a later request.
        sidecar.leader()?;
        server.sql("DELETE FROM slow")?;
        server.wait_until(&format!("SELECT count(*) = 1 FROM bellwether WHERE job = '{job}'"))?;
        if job == "cancelled" {
            // A client library reports the end of a run that it may have got.
            assert_eq!(sidecar.request("POST", &format!("/once/{job}/end?run={}", IDS[0]), &[])?.status, 200);
        }
        for output in ["ran\n", ""] {
            let ended = finish(once(&[job, "--every", "24h", "--api", &api, "--", "echo", "ran"]))?;
            assert_eq!(ended, (0, output.to_owned(), String::new()), "{job}");
        }
        assert_eq!(sidecar.request("POST", &path, &[])?.status, 409, "{job}");
    }
    Ok(())
}
