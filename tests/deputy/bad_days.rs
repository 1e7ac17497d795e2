//! A deputy must cost nothing where a leader without one would have gone on, and the default one must be quiet.

use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::heartbeat::{as_in_a_pod, deputy_of};
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::{Direction, Flow, Moment, Sidecar, wait_for, wait_until};

use super::{Election, FAILOVER_TIME};

#[tokio::test]
async fn a_deputy_that_stops_while_etcd_is_corrupt_costs_no_gap() -> Result<()> {
    let mut election = Election::on(Lock::Etcd, None).await?;
    ["a", "b"].into_iter().try_for_each(|name| election.join(name, |options| options))?;
    let (lead, deputy) = election.leader_and_deputy()?;
    election.store.etcd()?.set_corrupt(true).await?;
    election.group.sidecar(&deputy)?.signal(Signal::SIGTERM)?;
    election.group.sidecar(&deputy)?.wait_exit()?;
    wait_until(Moment::now().after(FAILOVER_TIME));
    election.group.has_led_since(&lead)?;
    election.store.etcd()?.set_corrupt(false).await?;
    election.group.come_back(&deputy)?;
    election.leader_and_deputy()?;
    election.group.has_led_since(&lead)
}

#[tokio::test]
async fn a_deputy_that_freezes_while_the_store_is_slow_costs_no_gap() -> Result<()> {
    let (mut election, to_store) = Election::of_three_with_a_proxy(Lock::Etcd).await?;
    let (lead, deputy) = election.leader_and_deputy()?;
    to_store.set(Direction::ToClient, Flow::Delay(Duration::from_secs(2)));
    election.group.wait_for_renewals(&lead.name, 2)?;
    election.group.sidecar(&deputy)?.freeze()?;
    let leader = &election.group.member(&lead.name)?.sidecar;
    wait_for("another standby is the deputy", || Ok(deputy_of(leader)?.is_some_and(|next| next != deputy)))?;
    election.group.has_led_since(&lead)
}

/// What `bellwether status` and `bellwether check` say about this sidecar.
fn status_and_check(sidecar: &Sidecar) -> Result<(String, String)> {
    let (options, http) = (sidecar.options(), sidecar.http().to_string());
    let status = Command::new(support::program()).args(["status", "--api", &format!("http://{http}")]).output()?;
    let mut check = Command::new(support::program());
    check.args(["check", "--election", &options.election, "--identity", &options.identity, "--http", &http]);
    let check = check.args(&options.arguments).envs(options.environment.iter().cloned()).output()?;
    Ok((String::from_utf8(status.stdout)?, String::from_utf8(check.stdout)?))
}

#[tokio::test]
async fn the_default_deputy_replaces_a_leader_and_its_lack_is_no_fault() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let (options, port) = as_in_a_pod(store.sidecar("a"))?;
    let (mut leader, _) = Sidecar::start_leader(&options)?;
    port.cut_and_refuse();
    let standby = Sidecar::start_standby(&as_in_a_pod(store.sidecar("b"))?.0, "a")?;
    for line in [leader.wait_for_log("has had no deputy")?, standby.wait_for_log("cannot reach its heartbeat port")?] {
        ensure!(line.contains("INFO"), "{line}");
    }
    ensure!(leader.metric("bellwether_deputy_state{state=\"missing\"}")? == Some(0.0));
    let (status, check) = status_and_check(&leader)?;
    ensure!(status.contains("there is no other replica"), "{status}");
    ensure!(check.contains("after 10s to 15s; there is no deputy, because there is no other replica"), "{check}");

    port.heal();
    wait_for("the leader has a deputy", || Ok(deputy_of(&leader)?.is_some()))?;
    leader.kill9()?;
    standby.wait_for_log("releases its lock")?;
    standby.wait_until_leading().map(drop)
}

#[tokio::test]
async fn the_default_gives_way_to_a_port_that_is_taken_but_a_given_failover_time_does_not() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let taken = TcpListener::bind("127.0.0.1:0")?;
    let options = store.sidecar("a").with(&["--heartbeat-port", &format!(":{}", taken.local_addr()?.port())]);
    let options = options.with_env("BELLWETHER_POD_IP", "127.0.0.1").with_env("BELLWETHER_NODE_IP", "192.0.2.1");
    let (leader, _) = Sidecar::start_leader(&options)?;
    ensure!(leader.wait_for_log("running without a deputy, because --heartbeat-port")?.contains("INFO"));
    ensure!(leader.status()?["timings"]["failover_time_ms"].is_null());
    let (status, check) = status_and_check(&leader)?;
    ensure!(status.contains("cannot be opened") && status.contains("up to 15s"), "{status}");
    ensure!(check.contains("after 10s to 15s; there is no deputy, because --heartbeat-port"), "{check}");

    let mut asked = Command::new(support::program());
    asked.args(["run", "--election=test", "--failover-time=4s", "--advertise=127.0.0.1", "--telemetry=127.0.0.1:0"]);
    let asked = asked.arg(format!("--http={}", free_loopback_address()?)).args(&options.arguments).output()?;
    ensure!(asked.status.code() == Some(75) && String::from_utf8(asked.stderr)?.contains("--heartbeat-port"));
    Ok(())
}
