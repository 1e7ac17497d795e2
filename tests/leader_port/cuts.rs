//! What both protocols do with connections at the end of a term.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::proxy::Proxy;
use support::sidecar::LockStore;
use support::{Moment, SidecarOptions, Wait, each, wait_for};
use tempfile::NamedTempFile;

use crate::fixture::{CONNECTION_WAITS, HTTP, Replica, TCP, etcd};
use crate::party::{GET, OK, Party, Server, Version};

/// A protocol of the port, and what its clients speak.
type Kind = ([&'static str; 2], Version);

const KINDS: [Kind; 3] = [(TCP, Version::Http1), (HTTP, Version::Http1), (HTTP, Version::Http2)];
/// How long a connection to a former leader may be silent.
const SILENCE: Duration = CONNECTION_WAITS.saturating_mul(2);

#[derive(Clone, Copy, Debug)]
enum Ending {
    Resignation,
    Kill,
    LostStore,
}

fn both_sides_see_the_cut((protocol, version): Kind, ending: Ending) -> Result<()> {
    let mut store = match ending {
        Ending::Resignation | Ending::Kill => LockStore::file()?,
        Ending::LostStore => etcd()?,
    };
    let (mut leader, standby) = Replica::bare_pair(|name| store.sidecar(name).with(&protocol))?;
    let (server, mut readers, mut writers) = (Server::at(version, leader.application)?, Vec::new(), Vec::new());
    // With HTTP/1.0 the port cannot mark the end of an answer with chunks.
    let (get, head) =
        if version == Version::Http1 { ("GET / HTTP/1.0 | end", "HTTP/1.0 200 OK") } else { (GET, "200") };
    for port in [leader.port, standby.port] {
        let (mut client, (mut worker, _)) = (Party::sending(version, port, get)?, server.request()?);
        worker.send(&format!("{head} | 'a'"))?;
        client.head(head)?;
        readers.push(("the answer", client));
        writers.push(worker);

        writers.push(Party::sending(version, port, "PUT /; content-length: 1000000 | 'a'")?);
        readers.push(("the upload", server.request()?.0));
    }
    match ending {
        Ending::Resignation => leader.resign()?,
        Ending::Kill => leader.sidecar.kill9()?,
        Ending::LostStore => store.kill()?,
    }
    readers.iter_mut().try_for_each(|(what, reader)| reader.expect_cut().context(*what))?;
    drop((readers, writers));
    standby.wait_for_metric("open_connections", 0)
}

/// Some servers take an orderly close for the end of an upload, as clients do for an answer without a length.
#[test]
fn every_cut_of_an_upload_or_an_answer_is_a_reset_and_frees_its_places() -> Result<()> {
    let endings = [Ending::Resignation, Ending::Kill, Ending::LostStore];
    let cases = KINDS.into_iter().flat_map(|kind| endings.map(|ending| (kind, ending)));
    each(cases, |(kind, ending)| both_sides_see_the_cut(kind, ending))
}

/// The kernel of a frozen process still takes what is sent to it.
#[test]
fn a_standby_cuts_its_connections_to_a_frozen_leader_although_their_clients_go_on_sending() -> Result<()> {
    const UPGRADE: &str = "connection: upgrade; upgrade: websocket";
    const UNANSWERED: &str = "bellwether_leader_port_requests_total{result=\"unanswered\"}";
    each(KINDS, |(protocol, version)| {
        let store = LockStore::file()?;
        let options = |name: &str| store.sidecar(name).with(&protocol).with(&["--lease-ttl", "8s"]);
        let (mut leader, standby) = Replica::bare_pair(options)?;
        let (server, mut open) = (Server::at(version, leader.application)?, Vec::new());
        let mut begin = |request: &str, answer: &str| {
            let (mut client, (mut worker, _)) = (Party::sending(version, standby.port, request)?, server.request()?);
            worker.send(answer)?;
            client.head(&answer[..3]).map(|_| open.push((client, worker)))
        };
        begin("POST /", "200")?;
        if version == Version::Http1 {
            begin(&format!("GET /; {UPGRADE} | end"), &format!("101; {UPGRADE}"))?;
        }
        let (mut upload, _unanswered) = (Party::sending(version, standby.port, "PUT /")?, server.request()?);
        // Nothing more is written for this one. It must not go to the next leader as if it had never been sent.
        let (mut whole, _seen) = (Party::sending(version, standby.port, "POST / | 'a' | end")?, server.request()?);
        let (frozen, all) = (Moment::now(), open.len());
        leader.sidecar.freeze()?;
        // Faster clients would fill the buffers, and then be silent.
        Wait::SELDOM.every(Duration::from_millis(500)).until("all are cut", || {
            open.retain_mut(|(client, _)| client.send("'a'").is_ok());
            ensure!(open.len() == all || frozen.after(SILENCE).passed(), "one is cut early");
            upload.send("'a'").ok();
            // With TCP a connection without an answer could be one that the old leader has passed to the next.
            Ok(open.is_empty() && (protocol == TCP || standby.sidecar.metric(UNANSWERED)? == Some(2.0)))
        })?;
        ensure!(protocol == TCP || upload.head("502").and(whole.head("502")).is_ok());
        Ok(())
    })
}

#[test]
fn a_standby_that_alone_has_lost_the_store_names_that_as_a_cause_of_its_cut() -> Result<()> {
    let store = etcd()?;
    let proxy = Proxy::start(store.etcd()?.endpoint().trim_start_matches("http://").parse()?)?;
    let (leader, standby) = Replica::bare_pair(|name| {
        let through_proxy = SidecarOptions::new(name, &[format!("http://{}", proxy.address())]);
        let options = if name == "web-0" { store.sidecar(name) } else { through_proxy };
        options.with(&HTTP).with(&["--lease-ttl", "8s"])
    })?;
    let server = Server::at(Version::Http1, leader.application)?;
    let (mut client, _unanswered) = (Party::sending(Version::Http1, standby.port, GET)?, server.request()?);
    proxy.cut_and_refuse();
    client.message("502")?;
    standby.sidecar.wait_for_log("or this sidecar cannot reach the store").map(drop)
}

/// With TCP it runs through the old leader.
#[test]
fn an_upload_that_begins_in_a_handover_goes_on() -> Result<()> {
    each(KINDS, |(protocol, version)| {
        let store = LockStore::file()?;
        let options = |name: &str| store.sidecar(name).with(&protocol).with(&["--answer-validity", "3s"]);
        let (mut leader, standby) = Replica::bare_pair(options)?;
        let server = Server::at(version, standby.application)?;
        leader.sidecar.leader()?;
        leader.resign()?;
        let mut client = Party::sending(version, standby.port, "POST /; content-length: 1000")?;
        let (mut worker, _) = server.request()?;
        if protocol == HTTP {
            leader.sidecar.kill9()?;
        }
        let until = Moment::now().after(SILENCE + Duration::from_secs(1));
        while !until.passed() {
            client.send("'a'")?;
            ensure!(worker.next()?.to_string() == "'a'");
            thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    })
}

/// The application goes on, so the sidecar keeps the lock for all of `--drain-timeout`. Requests wait for longer than
/// their usual limit.
#[test]
fn no_request_fails_if_only_the_sidecar_gets_sigterm() -> Result<()> {
    each(KINDS, |(protocol, version)| {
        let (store, alive) = (LockStore::file()?, NamedTempFile::new()?);
        let flags = ["--app-health", &format!("file:{}", alive.path().display()), "--drain-timeout", "7s"];
        let (mut leader, standby) = Replica::bare_pair(|name| store.sidecar(name).with(&protocol).with(&flags))?;
        let server = Server::at(version, standby.application)?;
        leader.sidecar.signal(Signal::SIGTERM)?;
        wait_for("it stands down", || leader.is("standing_down"))?;
        let clients = [Party::sending(version, leader.port, GET)?, Party::sending(version, standby.port, GET)?];
        clients.iter().try_for_each(|_| server.request()?.0.send(OK))?;
        clients.into_iter().try_for_each(|mut client| client.message("200").map(drop))
    })
}
