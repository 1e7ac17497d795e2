//! The address leads to a server that has had fewer failovers than the one before.

use std::time::{Duration, Instant};

use anyhow::Result;
use support::judged::{Trial, until_judged};
use support::postgres::{Postgres, url_of};
use support::sidecar::on_postgres::{once, sidecar};
use support::{Proxy, Sidecar, wait_for};

const SHORT: [&str; 2] = ["--lease-ttl", "5s"];
/// For how long a process waits for the other hosts after a primary has answered.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts a sidecar, and lets it claim the lock after a failover. Returns it and its term.
fn leader_after_failover(first: &mut Postgres, second: &mut Postgres, url: &str) -> Result<(Sidecar, u64)> {
    first.kill9()?;
    second.promote()?;
    let (leader, term) = Sidecar::start_leader(&sidecar("a", url).with(&SHORT))?;
    Ok((leader, term))
}

#[test]
fn a_sidecar_does_not_lead_on_a_former_primary_or_a_new_cluster_and_goes_on_with_the_primary() -> Result<()> {
    let mut first = Postgres::start()?;
    let mut second = first.replica()?;
    let way = Proxy::start(second.address())?;
    let (leader, mut term) = leader_after_failover(&mut first, &mut second, &url_of(&[way.address()]))?;
    let go_to = |server: &Postgres| {
        way.retarget(server.address());
        way.cut();
    };
    first.restart()?;
    for behind in [first, Postgres::start()?] {
        go_to(&behind);
        wait_for("it refuses", || Ok(leader.status()?.to_string().contains("store_reset")))?;
        assert_eq!((leader.leader()?.0, behind.sql("SELECT count(*) FROM bellwether")?.as_str()), (503, "0"));
        go_to(&second);
        let next = leader.wait_until_leading()?;
        assert!(next > term, "{next} after {term}");
        term = next;
    }
    leader.wait_for_log("former primary").map(drop)
}

#[tokio::test]
async fn with_several_hosts_the_latest_primary_is_used_and_a_former_one_is_left() -> Result<()> {
    let mut first = Postgres::start()?;
    let mut second = first.replica()?;
    let way = Proxy::start(second.address())?;
    let url = url_of(&[first.address(), way.address()]);
    let (leader, _) = leader_after_failover(&mut first, &mut second, &url)?;
    first.restart()?;
    until_judged(async || {
        let began = Instant::now();
        let job = once(&url, "b", &["--every", "24h", "--", "true"]).output()?;
        if String::from_utf8_lossy(&job.stderr).contains("accepts writes too") {
            return Ok(Trial::Shown);
        }
        let took = began.elapsed();
        first.sql("DO $$ BEGIN DELETE FROM bellwether; EXCEPTION WHEN undefined_table THEN END $$")?;
        Trial::out_of_order(&format!("the job has used only one server: {job:?}"), took, COMPARISON_TIMEOUT)
    })
    .await?;
    assert_eq!(second.sql("SELECT count(*) FROM bellwether WHERE job = 'report'")?, "1");

    // This one cannot know better.
    way.cut_and_refuse();
    let _newcomer = Sidecar::start_leader(&sidecar("c", &url).with(&SHORT))?;
    leader.wait_for_log("fewer failovers")?;
    way.heal();
    leader.wait_until_leading()?;
    assert_eq!(first.sql("SELECT job, holder ^@ 'c_' FROM bellwether")?, "|t");
    Ok(())
}
