//! Too many connections, their memory, and addresses that would send a connection round in a loop.

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{setsockopt, sockopt};
use support::ports::free_loopback_address;
use support::process::write_program;
use support::sidecar::LockStore;
use support::{Moment, Sidecar, figure, skip, wait_for};
use tempfile::TempDir;

use crate::fixture::{BINARY, Client, HTTP, Replica, TCP, start_application};
use crate::script::{Application, End, GET, OK, header};

const CONNECTIONS_MAX: usize = 1024;
/// What the kernel needs for a socket besides its buffers, and what the static program needs without its connections.
const SOCKET_BYTES: u64 = 4 << 10;
const PROGRAM_BYTES: u64 = 10 << 20;

/// The program, with so few open files that the port takes only 16 connections.
pub fn with_16_places(folder: &TempDir) -> Result<PathBuf> {
    let program = folder.path().join("bellwether");
    write_program(&program, &format!("#!/bin/sh\nulimit -n 128\nexec '{BINARY}' \"$@\"\n"))?;
    Ok(program)
}

#[test]
fn connections_over_the_limit_wait_and_are_closed_if_no_place_becomes_free() -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let leader = Replica::without_application(store.sidecar(with_16_places(&folder)?, "web-0"))?;
    start_application("web-0", leader.application)?;
    leader.sidecar.wait_for_log("takes only 16 connections")?;
    leader.wait_until("leading")?;
    let mut admitted = (0..16).map(|_| Ok(leader.open()?.0)).collect::<Result<Vec<_>>>()?;
    for mut client in (0..200).map(|_| Client::connect(leader.port)).collect::<Vec<_>>() {
        ensure!(client.as_mut().map_or(true, Client::is_closed));
    }
    leader.wait_for_metric("connections_total{result=\"over_limit\"}", 200)?;
    leader.sidecar.wait_for_log("the limit of 16 connections")?;
    ensure!(leader.sidecar.log().iter().filter(|line| line.contains("the limit of 16")).count() == 1);
    ensure!(leader.sidecar.leader()?.0 == 200 && admitted[0].ask()? == "web-0");
    admitted.pop();
    leader.wait_for_metric("open_connections", 15)?;
    ensure!(leader.ask()? == "web-0");
    Ok(())
}

/// With TCP the first 16 run through the old leader, which passes them back to a sidecar that they have filled.
#[test]
fn more_connections_than_the_limit_arrive_in_a_handover_and_all_are_answered() -> Result<()> {
    let (folder, last) = (TempDir::new()?, "GET / HTTP/1.1\r\nhost: web\r\nconnection: close\r\n\r\n");
    let program = with_16_places(&folder)?;
    for protocol in [TCP, HTTP] {
        let store = LockStore::file()?;
        let (leader, standby) = Replica::bare_pair(|name| store.sidecar(&program, name).with(&protocol))?;
        let application = Application::of(&standby)?;
        leader.sidecar.leader()?;
        leader.resign()?;
        let client = || End::sending(standby.port, last)?.expect(200);
        std::thread::scope(|scope| {
            let clients: Vec<_> = (0..40).map(|_| scope.spawn(client)).collect();
            clients.iter().try_for_each(|_| application.answer().map(drop))?;
            clients.into_iter().try_for_each(|client| client.join().expect("it does not panic").map(drop))
        })?;
    }
    Ok(())
}

#[test]
fn idle_connections_of_http_give_way_to_new_ones() -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let leader = Replica::without_application(store.sidecar(with_16_places(&folder)?, "web-0").with(&HTTP))?;
    let (application, mut clients) = (Application::of(&leader)?, Vec::new());
    leader.wait_until("leading")?;
    for _ in 0..17 {
        let mut client = End::sending(leader.port, GET)?;
        application.request()?.0.send(OK)?;
        ensure!(header(&client.expect(200)?, "connection").is_none());
        clients.push(client);
    }
    ensure!(!clients[0].is_reset(), "it is closed in order");
    Ok(())
}

/// The bytes in the buffers of a process's sockets, and those of its heap.
fn memory(replica: &Replica) -> Result<(u64, u64)> {
    let pid = replica.sidecar.pid();
    let sockets = String::from_utf8(Command::new("ss").arg("-tmpHO").output()?.stdout)?;
    let own = sockets.lines().filter(|line| line.contains(&format!("pid={pid},")));
    let fields = own.filter_map(|line| line.split_once("skmem:(")).flat_map(|(_, fields)| fields.split(','));
    let buffers = fields.filter_map(|field| field.strip_prefix(['r', 'w', 'f'])?.parse::<u64>().ok()).sum();
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let heap = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).context("the kernel shows it")?;
    Ok((buffers, heap.trim_end_matches("kB").trim().parse::<u64>()? << 10))
}

fn stalled_connections_fit(protocol: [&str; 2], chart_limit: u64) -> Result<()> {
    let (_, files) = getrlimit(Resource::RLIMIT_NOFILE)?;
    if files < 4096 {
        return skip("too few open files are allowed: it needs 4,096");
    }
    if Command::new("ss").arg("-V").output().is_err() {
        return skip("not installed: ss");
    }
    setrlimit(Resource::RLIMIT_NOFILE, files, files)?;
    let store = LockStore::file()?;
    let (leader, standby) = Replica::bare_pair(|name| store.sidecar(BINARY, name).with(&protocol))?;
    let (application, mut ends, heap_before) = (Application::of(&leader)?, Vec::new(), memory(&leader)?.1);
    for _ in 0..CONNECTIONS_MAX {
        let client = End::sending(standby.port, "PUT / HTTP/1.1\r\nhost: web\r\ncontent-length: 999999999\r\n\r\n")?;
        let (mut end, _) = application.request()?;
        end.send("HTTP/1.1 200 OK\r\n\r\n")?;
        for end in [client, end].map(|end| end.0.into_inner()) {
            setsockopt(&end, sockopt::SndBuf, &32_768)?;
            end.set_nonblocking(true)?;
            ends.push(end);
        }
    }
    // Both sides write, and neither reads.
    let mut last_write = Moment::now();
    wait_for("all buffers are full", || {
        if ends.iter_mut().filter_map(|end| end.write(&[0; 16_000]).ok()).count() > 0 {
            last_write = Moment::now();
        }
        Ok(last_write.after(Duration::from_secs(1)).passed())
    })?;
    for replica in [&leader, &standby] {
        replica.wait_for_metric("open_connections", 1024)?;
        let (buffers, heap) = memory(replica)?;
        let all = buffers + heap - heap_before + 2 * 1024 * SOCKET_BYTES + PROGRAM_BYTES;
        figure(
            &format!("{protocol:?}, {}", replica.sidecar.identity()),
            format!("{} MiB, {} in buffers", all >> 20, buffers >> 20),
        );
        ensure!(buffers > 0 && all <= chart_limit, "{all} bytes, {buffers} of them in buffers");
    }
    Ok(())
}

#[test]
fn a_sidecar_does_not_connect_to_itself_if_the_leader_advertises_its_address() -> Result<()> {
    let store = LockStore::file()?;
    let observer = Replica::without_application(store.sidecar(BINARY, "observer").with(&["--never-lead"]))?;
    let (port, forward) = (free_loopback_address()?.to_string(), free_loopback_address()?.port().to_string());
    let flags = ["--leader-port", &port, "--forward", &forward, "--advertise", &observer.port.to_string()];
    let _leader = Sidecar::start(&store.sidecar(BINARY, "web-0").with(&flags))?;
    wait_for("a known leader", || Ok(observer.sidecar.leader()?.1["name"] == "web-0"))?;
    observer.closes_after_the_wait("which leads to this sidecar")?;
    observer.wait_for_metric("connections_total{result=\"timeout\"}", 1)?;
    observer.wait_for_metric("connections_total{result=\"leader\"}", 0)
}

mod soak {
    use super::*;

    #[test]
    fn all_connections_of_tcp_fit_into_the_charts_memory_limit_when_they_stall() -> Result<()> {
        stalled_connections_fit(TCP, 64 << 20)
    }

    #[test]
    fn all_connections_of_http_fit_into_the_charts_memory_limit_when_they_stall() -> Result<()> {
        stalled_connections_fit(HTTP, 384 << 20)
    }
}
