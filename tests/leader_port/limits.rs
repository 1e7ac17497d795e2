//! Too many connections and streams, and addresses that would send a connection round in a loop.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use hyper::body::Bytes;
use hyper::{Method, Version};
use support::ports::free_loopback_address;
use support::process::write_program;
use support::sidecar::LockStore;
use support::{Moment, PATIENCE, Sidecar, wait_for};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::fixture::{CONNECTION_WAITS, Client, HTTP, Replica, TCP, start_application};
use crate::kept::{self, Answer, Kept, VERSIONS};
use crate::script::{Application, End, GET, OK, header};
use crate::web::{self, Seen};

/// The program, with so few open files that the port takes only 16 connections.
pub fn with_16_places(folder: &TempDir) -> Result<PathBuf> {
    let program = folder.path().join("bellwether");
    let tested = support::program();
    write_program(&program, &format!("#!/bin/sh\nulimit -n 128\nexec '{tested}' \"$@\"\n"))?;
    Ok(program)
}

#[test]
fn connections_over_the_limit_wait_and_are_closed_if_no_place_becomes_free() -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let leader = Replica::without_application(store.sidecar_of(with_16_places(&folder)?, "web-0"))?;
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
        let (leader, standby) = Replica::bare_pair(|name| store.sidecar_of(&program, name).with(&protocol))?;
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
    let leader = Replica::without_application(store.sidecar_of(with_16_places(&folder)?, "web-0").with(&HTTP))?;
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

fn download(client: &mut End, server: &mut End) -> Result<()> {
    let file = "a".repeat(300_000);
    server.0.get_ref().set_write_timeout(Some(PATIENCE))?;
    std::thread::scope(|scope| {
        scope.spawn(|| server.send(&file));
        client.text(file.len()).map(drop)
    })
}

/// Only 16 sockets have a large buffer, so the last four take theirs from the first.
#[test]
fn a_connection_that_has_lost_its_large_buffer_does_not_stall() -> Result<()> {
    let store = LockStore::file()?;
    let leader = Replica::without_application(store.sidecar("web-0").with(&TCP))?;
    let (application, mut pairs) = (Application::of(&leader)?, Vec::new());
    leader.wait_until("leading")?;
    for earlier in 0..20 {
        if earlier >= 16 {
            // The port reviews its large buffers every 100 ms.
            std::thread::sleep(Duration::from_millis(150));
        }
        let mut client = End::sending(leader.port, GET)?;
        let (mut server, _) = application.request()?;
        download(&mut client, &mut server)?;
        pairs.push((client, server));
    }
    pairs.truncate(4);
    leader.wait_for_metric("open_connections", 4)?;
    pairs.iter_mut().try_for_each(|(client, server)| download(client, server))
}

/// A stream that has a place, until its sender is dropped.
type Held = (oneshot::Sender<()>, JoinHandle<Result<Answer>>);

fn hold(client: &mut Kept) -> Held {
    let (end, ended) = oneshot::channel();
    let answer = client.begin(Method::POST, "/", kept::later(Bytes::new(), async { ended.await.unwrap_or(()) }));
    (end, tokio::spawn(answer))
}

async fn finish((end, answer): Held) -> Result<u16> {
    drop(end);
    Ok(answer.await??.status)
}

/// The leader and a standby with 16 places each.
async fn small_pair(store: &LockStore, folder: &TempDir) -> Result<[Replica; 2]> {
    let program = with_16_places(folder)?;
    let (leader, standby) = Replica::bare_pair(|name| store.sidecar_of(&program, name).with(&HTTP))?;
    web::start(leader.application, &Seen::default()).await?;
    Ok([leader, standby])
}

/// The arguments are 0 for the leader, and 1 for the standby.
async fn idle_connections_give_way(idle_at: usize, streams_at: usize) -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let (replicas, mut idle) = (small_pair(&store, &folder).await?, Vec::new());
    let mut client = Kept::connect(replicas[streams_at].port, Version::HTTP_2).await?;
    let mut held = vec![hold(&mut client)];
    replicas[0].wait_for_metric("open_connections", 1)?;
    for version in VERSIONS.into_iter().cycle().take(15) {
        let mut connection = Kept::connect(replicas[idle_at].port, version).await?;
        ensure!(connection.get().await?.status == 200);
        idle.push(connection);
    }
    for mut oldest in idle.drain(..4) {
        let mut stream = hold(&mut client);
        tokio::select! {
            closed = oldest.closed() => closed?,
            answer = &mut stream.1 => bail!("the oldest connection is still open: {:?}", answer?),
        }
        held.push(stream);
    }
    for stream in held.into_iter().rev() {
        ensure!(finish(stream).await? == 200);
    }
    for connection in &mut idle {
        ensure!(connection.get().await.context("no stream has needed this place")?.status == 200);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_oldest_idle_connections_give_way_to_streams_and_the_others_stay() -> Result<()> {
    idle_connections_give_way(0, 0).await
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_of_a_standby_give_way_to_its_streams() -> Result<()> {
    idle_connections_give_way(1, 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_of_the_leader_give_way_to_the_streams_of_a_standby() -> Result<()> {
    idle_connections_give_way(0, 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_without_a_place_waits_for_one_and_then_gets_503() -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let [leader, standby] = small_pair(&store, &folder).await?;
    let mut direct = Kept::connect(leader.port, Version::HTTP_2).await?;
    let mut indirect = Kept::connect(standby.port, Version::HTTP_2).await?;
    let mut held = vec![hold(&mut indirect), hold(&mut direct)];
    leader.wait_for_metric("open_connections", 2)?;
    held.extend((0..14).map(|_| hold(&mut direct)));
    leader.wait_for_metric("open_connections", 16)?;
    let began = Moment::now();
    let in_vain = async |client: &mut Kept| {
        let status = client.get().await?.status;
        ensure!(
            status == 503 && began.after(CONNECTION_WAITS).passed(),
            "{status} after {:?}",
            Moment::now().since(began)
        );
        Ok(())
    };
    tokio::try_join!(in_vain(&mut direct), in_vain(&mut indirect))?;
    let one_ends = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        finish(held.pop().context("there are 16")?).await
    };
    let (first, second, _) = tokio::try_join!(direct.get(), indirect.get(), one_ends)?;
    ensure!([first.status, second.status] == [200; 2], "{first:?} and {second:?}");
    Ok(())
}

#[test]
fn a_sidecar_does_not_connect_to_itself_if_the_leader_advertises_its_address() -> Result<()> {
    let store = LockStore::file()?;
    let observer = Replica::without_application(store.sidecar("observer").with(&["--never-lead"]))?;
    let (port, forward) = (free_loopback_address()?.to_string(), free_loopback_address()?.port().to_string());
    let flags = ["--leader-port", &port, "--forward", &forward, "--advertise", &observer.port.to_string()];
    let _leader = Sidecar::start(&store.sidecar("web-0").with(&flags))?;
    wait_for("a known leader", || Ok(observer.sidecar.leader()?.1["name"] == "web-0"))?;
    observer.closes_after_the_wait("which leads to this sidecar")?;
    observer.wait_for_metric("connections_total{result=\"timeout\"}", 1)?;
    observer.wait_for_metric("connections_total{result=\"leader\"}", 0)
}
