//! Too many connections, and addresses that would send a connection round in a loop.

use anyhow::{Result, ensure};
use support::ports::free_loopback_address;
use support::process::write_program;
use support::sidecar::LockStore;
use support::{Sidecar, wait_for};
use tempfile::TempDir;

use crate::fixture::{BINARY, Client, PATIENCE, Replica, start_application};

#[test]
fn connections_over_the_limit_are_closed_and_leave_files_for_the_election() -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let with_few_files = folder.path().join("bellwether");
    write_program(&with_few_files, &format!("#!/bin/sh\nulimit -n 128\nexec '{BINARY}' \"$@\"\n"))?;
    let leader = Replica::without_application(store.sidecar(&with_few_files, "web-0"))?;
    start_application("web-0", leader.application)?;
    leader.sidecar.wait_for_log("takes only 16 connections", PATIENCE)?;
    leader.wait_until("leading")?;
    let mut admitted = (0..16).map(|_| Ok(leader.open()?.0)).collect::<Result<Vec<_>>>()?;
    for mut client in (0..200).map(|_| Client::connect(leader.port)).collect::<Vec<_>>() {
        ensure!(client.as_mut().is_ok_and(Client::is_closed));
    }
    leader.wait_for_metric("connections_total{result=\"over_limit\"}", 200)?;
    leader.sidecar.wait_for_log("the limit of 16 connections", PATIENCE)?;
    ensure!(leader.sidecar.log().iter().filter(|line| line.contains("the limit of 16")).count() == 1);
    ensure!(leader.sidecar.leader()?.0 == 200 && admitted[0].ask()? == "web-0");
    admitted.pop();
    leader.wait_for_metric("open_connections", 15)?;
    ensure!(leader.ask()? == "web-0");
    Ok(())
}

#[test]
fn a_sidecar_does_not_connect_to_itself_if_the_leader_advertises_its_address() -> Result<()> {
    let store = LockStore::file()?;
    let observer = Replica::without_application(store.sidecar(BINARY, "observer").with(&["--never-lead"]))?;
    let (port, forward) = (free_loopback_address()?.to_string(), free_loopback_address()?.port().to_string());
    let flags = ["--leader-port", &port, "--forward", &forward, "--advertise", &observer.port.to_string()];
    let _leader = Sidecar::start(&store.sidecar(BINARY, "web-0").with(&flags))?;
    wait_for("a known leader", PATIENCE, || Ok(observer.sidecar.leader()?.1["name"] == "web-0"))?;
    observer.closes_after_the_wait("which leads to this sidecar")?;
    observer.wait_for_metric("connections_total{result=\"timeout\"}", 1)?;
    observer.wait_for_metric("connections_total{result=\"leader\"}", 0)
}
