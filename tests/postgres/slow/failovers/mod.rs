//! Failovers of a real pair of servers with asynchronous replication, and restarts of one server.

mod election;
mod former_primary;
mod series;

use std::time::Duration;

use anyhow::{Result, ensure};
use election::Election;
use nix::sys::signal::Signal;
use support::postgres::{Postgres, url_of};
use support::rig::stores::postgres::WRITTEN_HERE;
use support::sidecar::on_postgres::sidecar;
use support::{Audit, Moment, Proxy};

/// A lease that lasts longer than any test, and is renewed often.
const LONG: [&str; 4] = ["--lease-ttl", "600s", "--keepalive-interval", "200ms"];
/// How long a candidate gets for a claim that it must not make. A shorter time could only make the test pass wrongly.
const TIME_TO_CLAIM: Duration = Duration::from_millis(1500);

#[test]
fn the_leader_keeps_its_term_through_a_restart_and_a_crash_of_the_server() -> Result<()> {
    let mut server = Postgres::start()?;
    let mut election = Election::default();
    election.join(&sidecar("leader", &server.url()).with(&LONG))?;
    election.leader_after(0)?;
    let since = Moment::now();
    election.join(&sidecar("standby", &server.url()).with(&LONG))?;
    for end in [Postgres::stop, Postgres::kill9] {
        end(&mut server)?;
        server.restart()?;
        server.wait_until(WRITTEN_HERE)?;
    }
    let audit = election.audit_since(since)?;
    assert_eq!(audit.terms.len(), 1, "{audit}");
    let mut answers = election.pollers[0].samples_since(since).into_iter().map(|sample| sample.outcome);
    assert_eq!(answers.find(|it| matches!(it, support::PollOutcome::Answered(it) if it.status != 200)), None);

    election.sidecars[0].resign("60s")?;
    election.sidecars[1].wait_until_leading()?;
    Ok(())
}

/// The promoted server shows a free lock. The leader's claim was lost, and the leader cannot reach that server yet.
/// Another candidate can, for this long. Then the leader reaches the server too.
fn lose_a_claim(protection_off: &str, time_to_claim: Duration) -> Result<Audit> {
    let mut first = Postgres::start()?;
    let mut second = first.replica()?;
    let options =
        |name, host| sidecar(name, &url_of(&[host])).with(&LONG).with_env("BELLWETHER_SABOTAGE", protection_off);
    let (mut election, since) = (Election::default(), Moment::now());
    election.join(&options("earlier", first.address()))?;
    let (_, earlier_term) = election.leader_after(0)?;
    election.sidecars[0].signal(Signal::SIGTERM)?;
    first.wait_until("SELECT holder IS NULL FROM bellwether")?;
    second.catch_up_with(&first)?;
    second.cut_replication()?;

    let way = Proxy::start(first.address())?;
    election.join(&options("leader", way.address()))?;
    election.leader_after(earlier_term)?;
    first.kill9()?;
    second.promote()?;
    ensure!(second.sql("SELECT holder IS NULL FROM bellwether")? == "t", "the claim was not lost");

    election.join(&options("other", second.address()))?;
    election.sidecars[2].wait_until_in_line()?;
    election.pollers[2].wait_for(since, Moment::now().after(time_to_claim), |sample| sample.leading().is_some());
    election.pollers[1].catch_up(Moment::now())?;

    way.retarget(second.address());
    second.wait_until(WRITTEN_HERE)?;
    let audit = election.audit_since(since)?;
    let (_, last_term) = audit.terms.iter().map(|seen| seen.term).max().unwrap_or_default();
    ensure!(second.sql("SELECT term FROM bellwether")? == last_term.to_string(), "the row has another term: {audit}");
    Ok(audit)
}

#[test]
fn a_leader_whose_claim_was_lost_stays_the_only_one_and_keeps_its_term() -> Result<()> {
    let audit = lose_a_claim("", TIME_TO_CLAIM)?;
    assert!(audit.keeps_the_promise(), "{audit}");
    assert_eq!(audit.terms.iter().map(|seen| &seen.leader).collect::<Vec<_>>(), ["earlier", "leader"]);
    Ok(())
}

#[cfg(feature = "sabotage")]
#[test]
fn control_if_the_row_of_another_server_counts_as_it_is_two_lead() -> Result<()> {
    let audit = lose_a_claim("no-old-records", support::PATIENCE)?;
    assert!(!audit.overlaps.is_empty(), "{audit}");
    Ok(())
}
