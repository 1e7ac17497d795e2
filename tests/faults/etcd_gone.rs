//! etcd stops while a sidecar leads, and comes back.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::etcd::EtcdServer;
use support::group::{LeadingAnswer, SidecarGroup};
use support::{HttpClient, Moment, PATIENCE, wait_until};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};

/// One leader whose answers are valid for as long as it may lead.
async fn a_leader(arguments: &[&str]) -> Result<(EtcdServer, SidecarGroup, LeadingAnswer)> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[arguments, &VALID_UNTIL_LEASE_END]);
    group.join("only")?;
    let lead = group.wait_for_lead_of("only", Moment::now())?;
    Ok((etcd, group, lead))
}

#[tokio::test]
async fn when_etcd_dies_the_leader_stops_when_the_reconnect_window_ends_and_resumes_its_term_later() -> Result<()> {
    let window = Duration::from_millis(1500);
    // With this lease, `until` cannot be what stops the leader.
    let (mut etcd, group, lead) = a_leader(&["--lease-ttl", "10m", "--reconnect-window", "1500ms"]).await?;
    let killed = Moment::now();
    etcd.kill();
    let no = group.wait_for_not_leading("only", killed)?;
    ensure!(no.received >= killed.after(window), "the leader stopped before the reconnect window had passed");
    // etcd comes back with its data and the lease.
    etcd.restart().await?;
    let resumed = group.wait_for_lead_of("only", no.received)?;
    ensure!(resumed.term == lead.term, "{resumed:?} after {lead:?}");
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn while_etcd_is_frozen_the_leader_stops_by_until_and_somebody_leads_after_the_thaw() -> Result<()> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&["--lease-ttl", "2s"], &VALID_UNTIL_LEASE_END]);
    group.join("one")?;
    group.join("two")?;
    let old = group.elect("one")?;
    let frozen = Moment::now();
    etcd.freeze()?;
    let until_at_most = Moment::now().after(Duration::from_millis(2000 - 500));
    group.wait_for_not_leading("one", frozen)?;
    let is_in_time = group.leading_answers("one")?.iter().all(|lead| lead.sample.sent < until_at_most);
    ensure!(is_in_time, "the leader answered 200 after `until`");
    wait_until(frozen.after(Duration::from_secs(3)));
    // The log names the cause, whatever error etcd gave shortly before.
    group.wait_for_log("one", "etcd does not respond")?;
    let thawed = Moment::now();
    etcd.thaw()?;
    let new = group.wait_for_lead_since(thawed)?;
    ensure!(new.term >= old.term);
    group.wait_for_log("one", "etcd responds again")?;
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn a_leader_that_is_told_to_stop_while_etcd_is_away_exits_0_and_says_that_the_lock_is_left_to_expire()
-> Result<()> {
    let (mut etcd, mut group, lead) = a_leader(&["--lease-ttl", "2s", "--reconnect-window", "60s"]).await?;
    etcd.kill();
    group.sidecar("only")?.signal(Signal::SIGTERM)?;
    let status = group.sidecar("only")?.wait_exit()?;
    ensure!(status.code() == Some(0), "{status}");
    group.wait_for_log("only", "could not release the lock")?;
    etcd.restart().await?;
    group.join("next")?;
    let next = group.wait_for_next_term(&lead)?;
    ensure!(next.name == "next");
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn a_sidecar_that_starts_before_etcd_is_ready_and_alive_and_leads_when_etcd_is_there() -> Result<()> {
    let mut etcd = one_member().await?;
    etcd.kill();
    let begin = Moment::now();
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&["--lease-ttl", "2s"]]);
    let options = group.options("early");
    group.join_as("early", &options)?;
    group.wait_for("early", |status, body| status == 503 && body["etcd"] == "unreachable")?;
    let telemetry = group.sidecar("early")?.telemetry();
    for path in ["/livez", "/readyz"] {
        let status = HttpClient::new(telemetry, PATIENCE).get(path)?.status;
        ensure!(status == 200, "{path} answers {status}: an etcd outage would take the application down");
    }
    group.nobody_led_since(begin)?;
    etcd.restart().await?;
    group.wait_for_lead_since(begin)?;
    group.end()?;
    Ok(())
}
