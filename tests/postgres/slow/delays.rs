//! A slow server costs time, but neither the connection nor the leader.

use std::time::Duration;

use anyhow::Result;
use support::certificates::Authority;
use support::postgres::{Postgres, PostgresOptions, USER, url_of};
use support::proxy::{Direction, Flow};
use support::sidecar::on_postgres::sidecar;
use support::{Proxy, Sidecar, wait_for};

use crate::harness::leading;

/// Each response is overdue, but a busy machine does not end the lease.
const TIMINGS: [&str; 6] = ["--lease-ttl", "30s", "--keepalive-interval", "3s", "--attempt-timeout", "1s"];
const LATE: Flow = Flow::Delay(Duration::from_millis(1300));
const LISTENS: &str = "SELECT count(*) = 1 FROM pg_stat_activity WHERE query ~ '^LISTEN .*UNLISTEN'";

fn wait_for_writes(server: &Postgres, count: usize) -> Result<()> {
    for _ in 0..count {
        let version = server.sql("SELECT version FROM bellwether WHERE job = ''")?;
        server.wait_until(&format!("SELECT version > {version} FROM bellwether WHERE job = ''"))?;
    }
    Ok(())
}

/// The server's process of the sidecar's first connection.
fn oldest_process(server: &Postgres) -> Result<String> {
    server.sql(&format!("SELECT pid FROM pg_stat_activity WHERE usename = '{USER}' ORDER BY backend_start LIMIT 1"))
}

#[test]
fn a_new_sidecar_leads_listens_and_locks_although_connecting_takes_longer_than_a_call() -> Result<()> {
    let certificate = Authority::new("test")?.server(&["127.0.0.1"])?;
    let server = Postgres::start_with(&PostgresOptions { tls: Some(&certificate), ..PostgresOptions::default() })?;
    let way = Proxy::start(server.address())?;
    way.set(Direction::ToClient, LATE);
    let url = format!("{}?sslmode=require", url_of(&[way.address()]));
    let impatient = Sidecar::start(&sidecar("b", &format!("{url}&connect_timeout=2")))?;
    let leader = leading(sidecar("a", &url).with(&TIMINGS))?;
    impatient.wait_for_log("no connection within connect_timeout, 2s")?;
    server.wait_until(LISTENS)?;
    wait_for("it gets a named lock", || Ok(leader.request("POST", "/locks/import?owner=a", &[])?.status == 200))
}

#[test]
fn a_leader_keeps_its_term_and_its_connection_while_all_responses_are_overdue() -> Result<()> {
    let server = Postgres::start()?;
    let way = Proxy::start(server.address())?;
    let (leader, term) = Sidecar::start_leader(&sidecar("a", &url_of(&[way.address()])).with(&TIMINGS))?;
    let process = oldest_process(&server)?;
    way.set(Direction::ToClient, LATE);
    wait_for_writes(&server, 4)?;
    assert_eq!((leader.wait_until_leading()?, oldest_process(&server)?), (term, process));
    Ok(())
}

#[test]
fn the_server_does_not_cancel_a_write_that_is_only_slow() -> Result<()> {
    let server = Postgres::start()?;
    let (leader, term) = Sidecar::start_leader(&sidecar("a", &server.url()).with(&TIMINGS))?;
    server.sql(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1.3); RETURN NEW; END';
         CREATE TRIGGER slow BEFORE UPDATE ON bellwether FOR EACH ROW EXECUTE FUNCTION slow()",
    )?;
    wait_for_writes(&server, 3)?;
    assert_eq!(leader.wait_until_leading()?, term);
    Ok(())
}

#[test]
fn neither_a_dead_connection_nor_a_login_that_hangs_blocks_a_newer_one() -> Result<()> {
    let server = Postgres::start()?;
    let lost = Proxy::start(server.address())?;
    let balancer = Proxy::start(lost.address())?;
    let url = format!("{}?connect_timeout=600", url_of(&[balancer.address()]));
    let (leader, term) = Sidecar::start_leader(&sidecar("a", &url).with(&TIMINGS))?;
    wait_for_writes(&server, 1)?;
    let before = lost.accepted();
    lost.black_hole();
    wait_for("a second try hangs", || Ok(lost.accepted() > before))?;
    balancer.balance_to(server.address());
    wait_for_writes(&server, 2)?;
    assert_eq!(leader.wait_until_leading()?, term);
    Ok(())
}

/// The primary needs over a second more for a connection than the former one.
#[test]
fn a_former_primary_is_not_chosen_because_it_is_a_little_less_slow() -> Result<()> {
    let former = Postgres::start()?;
    leading(sidecar("creator", &former.url()))?;
    let mut primary = former.replica()?;
    primary.promote()?;
    let ways = [Proxy::start(former.address())?, Proxy::start(primary.address())?];
    ways[0].set(Direction::ToClient, Flow::Delay(Duration::from_secs(2)));
    ways[1].set(Direction::ToClient, Flow::Delay(Duration::from_millis(2300)));
    let newcomer = Sidecar::start(&sidecar("a", &url_of(&[ways[0].address(), ways[1].address()])))?;
    let line = newcomer.wait_for_log("connected to PostgreSQL")?;
    assert!(line.contains(&ways[1].address().to_string()), "{line}");
    Ok(())
}

/// These depend on what fits into the default lease.
mod soak {
    use std::thread;

    use support::Process;
    use support::sidecar::on_postgres::bellwether;

    use super::*;

    /// The proxy counts as a pooler, so the connection of jobs carries only one transaction a second.
    #[test]
    fn jobs_behind_a_slow_pooler_do_not_wait_for_each_other() -> Result<()> {
        let server = Postgres::start()?;
        let way = Proxy::start(server.address())?;
        let sidecar = leading(sidecar("a", &url_of(&[way.address()])))?;
        let start = |job| {
            let mut once = bellwether();
            once.args([
                "once",
                &format!("job-{job}"),
                "--every=1h",
                "--take-over",
                &format!("--api={}", sidecar.http()),
            ]);
            once.args(["--", "sh", "-c", "test $BELLWETHER_START = 1 && sleep 45"]);
            Process::spawn(once)
        };
        let mut jobs: Vec<_> = (0..12).map(start).collect::<Result<_>>()?;
        server.wait_until("SELECT count(*) = 12 FROM bellwether WHERE job <> ''")?;
        way.set(Direction::ToClient, Flow::Delay(Duration::from_secs(1)));
        // These start all at once, while the others run.
        for job in 12..30 {
            jobs.push(start(job)?);
        }
        for mut job in jobs {
            assert!(job.wait_exit()?.success());
        }
        Ok(())
    }

    #[test]
    fn a_leader_whose_commit_waits_finds_a_server_that_is_promoted_meanwhile() -> Result<()> {
        let primary = Postgres::start()?;
        let mut replica = primary.slow_replica(Duration::ZERO)?;
        let (leader, term) = Sidecar::start_leader(&sidecar("a", &url_of(&[primary.address(), replica.address()])))?;
        wait_for_writes(&primary, 1)?;
        replica.cut_replication()?;
        primary.wait_until("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'")?;
        // The second try has then seen the old primary at work.
        thread::sleep(Duration::from_secs(3));
        replica.promote()?;
        wait_for_writes(&replica, 2)?;
        assert_eq!(leader.wait_until_leading()?, term);
        Ok(())
    }
}
