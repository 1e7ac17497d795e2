//! Requests of both versions of HTTP when the leader changes.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::ports::free_loopback_address;
use support::sidecar::LockStore;
use support::{Moment, Sidecar, SidecarOptions, each, skip};

use crate::fixture::{CONNECTION_WAITS, HTTP, Replica, etcd, http_pair};
use crate::party::{GET, OK, Party, Server, VERSIONS, Version, field};

const ACCEPT: &str = "204; bellwether-step: accept | end";

#[test]
fn the_release_waits_for_a_request_but_not_for_its_connection_which_then_reaches_the_next_leader() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (first, second) =
            http_pair(&store, &["--answer-validity", "100s", "--lease-ttl", "300s", "--drain-timeout", "100s"])?;
        let servers = [Server::at(version, first.application)?, Server::at(version, second.application)?];
        let clients = [Party::sending(version, first.port, GET)?, Party::sending(version, second.port, GET)?];
        let open = [servers[0].request()?, servers[0].request()?];
        let term_of = |head: &str| anyhow::Ok(field(head, "bellwether-term").context("it has a term")?.parse::<u64>()?);
        let terms = [term_of(&open[0].1)?, term_of(&open[1].1)?];
        first.resign()?;
        for (mut worker, _) in open {
            ensure!(first.is("standing_down")?);
            worker.send(OK)?;
        }
        let term = second.sidecar.wait_until_leading()?;
        for mut client in clients {
            client.message("200")?;
            client.send(GET)?;
            ensure!(term_of(&servers[1].answer()?)? == term);
            ensure!(field(&client.message("200")?, "connection").is_none());
        }
        ensure!(terms[0] == terms[1] && terms[0] < term);
        Ok(())
    })
}

#[test]
fn a_large_body_waits_for_the_next_leader() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, standby) = http_pair(&store, &["--answer-validity", "3s"])?;
        let (first, second) = (Server::at(version, leader.application)?, Server::at(version, standby.application)?);
        let mut client = Party::sending(version, standby.port, GET)?;
        first.answer()?;
        client.message("200")?;
        leader.sidecar.leader()?;
        leader.resign()?;
        thread::scope(|scope| {
            scope.spawn(|| client.send("PUT /; content-length: 1000000 | 1000000 bytes | end"));
            let (mut worker, _) = second.request()?;
            ensure!(worker.rest()? == "1000000 bytes | end");
            worker.send(OK)
        })?;
        client.message("200")?;
        ensure!(first.is_idle());
        Ok(())
    })
}

/// A leader and a standby, and a server that takes the place of the leader's sidecar.
fn with_a_played_leader(store: &LockStore, version: Version) -> Result<(Replica, Replica, Server)> {
    let address = free_loopback_address()?;
    let (leader, standby) = Replica::bare_pair(|name| {
        let options = store.sidecar(name).with(&HTTP);
        if name == "web-0" { options.with(&["--advertise", &address.to_string()]) } else { options }
    })?;
    Ok((leader, standby, Server::at(version, address)?))
}

#[test]
fn a_standby_asks_the_leader_on_a_new_connection_and_before_a_body_that_may_be_large() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (_leader, standby, server) = with_a_played_leader(&store, version)?;
        let (mut leader, mut client) = (server.worker(), Party::client(version, standby.port)?);
        for (head, body) in [(GET, ""), ("PUT /", "'a' | end"), ("PUT /; content-length: 200000", "200000 bytes | end")]
        {
            client.send(head)?;
            leader.message("OPTIONS /.well-known/bellwether")?;
            leader.send(ACCEPT)?;
            thread::scope(|scope| {
                scope.spawn(|| body.is_empty() || client.send(body).is_ok());
                leader.message(&head[..3])
            })?;
            leader.send(OK)?;
            client.message("200")?;
        }
        Ok(())
    })
}

#[test]
fn a_body_that_arrives_before_and_after_a_refusal_goes_whole_to_the_next_attempt() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (_leader, standby, server) = with_a_played_leader(&store, version)?;
        let attempt = || {
            let (mut leader, head) = server.request()?;
            if head.starts_with("options") {
                leader.rest()?;
                leader.send(ACCEPT)?;
                leader.head("POST")?;
            }
            anyhow::Ok(leader)
        };
        let mut client = Party::sending(version, standby.port, "POST /; content-length: 5 | 'w'")?;
        let mut first = attempt()?;
        ensure!(first.next()?.to_string() == "'w'");
        first.send("421; bellwether-step: not-leading | end")?;
        first.expect_cut()?;
        client.send("'hole' | end")?;
        let mut second = attempt()?;
        ensure!(second.rest()? == "'whole' | end");
        second.send(OK)?;
        client.message("200").map(drop)
    })
}

/// HAProxy turns the leader's reset into this, although the request has run.
#[test]
fn a_post_is_not_sent_again_if_a_proxy_before_the_leader_refuses_its_stream() -> Result<()> {
    let store = LockStore::file()?;
    let (_leader, standby, server) = with_a_played_leader(&store, Version::Http2)?;
    let mut proxy = server.worker();
    let mut client = Party::sending(Version::Http2, standby.port, "POST / | 'a' | end")?;
    proxy.message("OPTIONS /.well-known/bellwether")?;
    proxy.send(ACCEPT)?;
    proxy.message("POST")?;
    proxy.send("reset 7")?;
    client.message("502")?;
    ensure!(server.is_idle());
    Ok(())
}

/// etcd keeps the lock of a dead leader for its lease, so the standby still sends requests to that address.
#[test]
fn no_other_server_at_the_address_of_a_dead_leader_gets_a_request() -> Result<()> {
    each(VERSIONS, |version| {
        let store = etcd()?;
        let (mut dead, standby) = http_pair(&store, &["--lease-ttl", "300s"])?;
        let server = Server::at(version, dead.application)?;
        dead.sidecar.kill9()?;
        let (port, forward) = (dead.port.to_string(), dead.application.port().to_string());
        let flags = ["--leader-port", &port, "--forward", &forward, "--advertise", "127.0.0.1"];
        let other = SidecarOptions { election: "other".into(), ..store.sidecar("web-0") };
        let (other, _) = Sidecar::start_leader(&other.with(&flags).with(&HTTP))?;
        let began = Moment::now();
        ensure!(field(&Party::sending(version, standby.port, GET)?.message("503")?, "retry-after") == Some("1"));
        ensure!(began.after(CONNECTION_WAITS).passed() && server.is_idle());
        standby.sidecar.wait_for_log("a sidecar of another election")?;

        drop(other);
        let (stranger, _client) = (Server::at(version, dead.port)?, Party::sending(version, standby.port, GET)?);
        for _ in 0..2 {
            ensure!(stranger.answer()?.starts_with("options /.well-known/bellwether"));
        }
        Ok(())
    })
}

#[test]
fn requests_go_to_the_last_leader_while_the_store_is_down() -> Result<()> {
    let mut store = etcd()?;
    let (leader, standby) = http_pair(&store, &["--lease-ttl", "300s"])?;
    store.kill()?;
    for version in VERSIONS {
        let server = Server::at(version, leader.application)?;
        let mut client = Party::sending(version, standby.port, GET)?;
        server.answer()?;
        client.message("200")?;
    }
    Ok(())
}

#[test]
fn a_stopping_sidecar_takes_new_requests_and_answers_502_to_those_that_are_open_at_its_exit() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, mut standby) = http_pair(&store, &[])?;
        let (server, port) = (Server::at(version, leader.application)?, standby.port);
        let open = |request| anyhow::Ok((Party::sending(version, port, request)?, server.request()?.0));
        let (mut unanswered, mut uploading, mut begun) = (open(GET)?, open("PUT / | 'a'")?, open(GET)?);
        begun.1.send("200 | 'a'")?;
        begun.0.head("200")?;
        let closes = Moment::now().after(Duration::from_secs(3));
        standby.sidecar.signal(Signal::SIGTERM)?;
        standby.sidecar.wait_for_log("the leader port stays open")?;
        thread::sleep(CONNECTION_WAITS / 10);
        let late = Party::sending(version, port, GET);
        if closes.passed() {
            return skip("the machine is too busy: the port had closed before the last request");
        }
        let (mut late, (mut worker, _)) = (late?, server.request()?);
        worker.send(OK)?;
        let head = late.message("200")?;
        ensure!(version == Version::Http2 || (field(&head, "connection") == Some("close") && late.rest()? == "close"));

        unanswered.0.message("502")?;
        uploading.0.message("502")?;
        begun.0.expect_cut()?;
        uploading.1.expect_cut()?;
        ensure!(standby.sidecar.wait_exit()?.success());
        Ok(())
    })
}
