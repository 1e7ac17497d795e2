//! A leader dies or freezes.

use anyhow::{Result, ensure};
use support::heartbeat::{behind_proxy, deputy_of};
use support::sidecar::LockStore;
use support::wait_for;

use crate::fixture::{Client, Replica, etcd, start_application};

/// A leader with a deputy that releases the lock only after the test. The proxy is before the leader's heartbeat port.
fn pair_with_heartbeat(store: &LockStore) -> Result<(Replica, Replica, support::Proxy)> {
    let start = |name| {
        let (options, proxy) = behind_proxy(store.sidecar(name).with(&["--failover-time=5m", "--lease-ttl=10m"]))?;
        let replica = Replica::on_all_addresses(options)?;
        start_application(name, replica.application)?;
        anyhow::Ok((replica, proxy))
    };
    let (leader, proxy) = start("web-0")?;
    leader.wait_until("leading")?;
    let (standby, _) = start("web-1")?;
    wait_for("a deputy", || Ok(deputy_of(&leader.sidecar)?.is_some()))?;
    ensure!(standby.ask()? == "web-0");
    Ok((leader, standby, proxy))
}

#[test]
fn nothing_reaches_another_program_that_gets_the_address_of_a_dead_leader() -> Result<()> {
    let store = etcd()?;
    let (mut leader, standby, proxy) = pair_with_heartbeat(&store)?;
    leader.sidecar.kill9()?;
    // A new pod takes far longer to start than a standby takes to notice the end of a connection.
    proxy.cut_and_refuse();
    standby.sidecar.wait_for_log("cannot reach its heartbeat port")?;
    start_application("stranger", ([0, 0, 0, 0], leader.port.port()).into())?;
    standby.closes_after_the_wait("the heartbeat connection to the leader web-0 has broken")
}

#[test]
fn a_leader_that_answers_after_its_heartbeat_has_broken_gets_connections_again() -> Result<()> {
    let store = etcd()?;
    let (_leader, standby, proxy) = pair_with_heartbeat(&store)?;
    proxy.cut_and_refuse();
    standby.sidecar.wait_for_log("cannot reach its heartbeat port")?;
    ensure!(Client::connect(standby.port)?.ask().is_err());
    proxy.heal();
    ensure!(standby.ask()? == "web-0");
    Ok(())
}

#[test]
fn after_kill_9_open_connections_end_and_new_ones_wait_for_the_next_leader() -> Result<()> {
    let store = LockStore::file()?;
    let (mut leader, _standby) = Replica::pair(&store, &[])?;
    let observer = Replica::without_application(store.sidecar("observer").with(&["--never-lead"]))?;
    let (mut old, name) = observer.open()?;
    ensure!(name == "web-0");
    leader.sidecar.kill9()?;
    ensure!(observer.ask()? == "web-1");
    ensure!(old.is_closed());
    Ok(())
}

#[test]
fn no_connection_hangs_on_a_frozen_leader_and_none_reaches_its_application_after_the_thaw() -> Result<()> {
    let store = LockStore::file()?;
    let (mut leader, standby) = Replica::pair(&store, &["--lease-ttl", "8s"])?;
    let (mut direct, _) = leader.open()?;
    let (mut through_standby, _) = standby.open()?;
    leader.sidecar.freeze()?;
    let mut unaccepted = Client::connect(leader.port)?;
    standby.wait_until("leading")?;
    ensure!(standby.ask()? == "web-1");
    through_standby.send()?;
    ensure!(through_standby.is_closed());
    direct.send()?;
    unaccepted.send()?;
    leader.sidecar.thaw()?;
    ensure!(direct.is_closed());
    ensure!(unaccepted.receive().ok().is_none_or(|name| name == "web-1"));
    ensure!(leader.ask()? == "web-1");
    Ok(())
}
