//! A leader dies or freezes.

use anyhow::{Result, ensure};
use support::sidecar::LockStore;

use crate::fixture::{BINARY, Client, Replica};

#[test]
fn after_kill_9_open_connections_end_and_new_ones_wait_for_the_next_leader() -> Result<()> {
    let store = LockStore::file()?;
    let (mut leader, _standby) = Replica::pair(&store, &[])?;
    let observer = Replica::without_application(store.sidecar(BINARY, "observer").with(&["--never-lead"]))?;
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
