//! `--forward-protocol http` with HTTP/1. The test is both the client and the application.

use std::thread;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::etcd::EtcdOptions;
use support::sidecar::{Lock, LockStore};
use support::{Moment, Sidecar, SidecarOptions};

use crate::fixture::{BINARY, CONNECTION_WAITS, HTTP, Replica};
use crate::script::{Application, End, GET, OK, header};

const UPLOAD_BYTES: usize = 1 << 20;

pub fn pair(store: &LockStore, flags: &[&str]) -> Result<(Replica, Replica)> {
    Replica::bare_pair(|name| store.sidecar(BINARY, name).with(&HTTP).with(flags))
}

pub fn post(length: usize) -> String {
    format!("POST / HTTP/1.1\r\nhost: web\r\ncontent-length: {length}\r\n\r\n")
}

#[test]
fn the_release_waits_for_a_request_but_not_for_its_connection_which_then_reaches_the_next_leader() -> Result<()> {
    let store = LockStore::file()?;
    let (first, second) =
        pair(&store, &["--answer-validity", "100s", "--lease-ttl", "300s", "--drain-timeout", "100s"])?;
    let applications = [Application::of(&first)?, Application::of(&second)?];
    let mut clients = [End::sending(first.port, GET)?, End::sending(second.port, GET)?];
    let open = [applications[0].request()?, applications[0].request()?];
    first.resign()?;
    let mut terms = Vec::new();
    for (mut application, head) in open {
        ensure!(first.is("standing_down")?);
        application.send(OK)?;
        terms.push(header(&head, "bellwether-term").unwrap_or_default().parse::<u64>()?);
    }
    let term = second.sidecar.wait_until_leading()?;
    for client in &mut clients {
        client.expect(200)?;
        client.send(GET)?;
        ensure!(header(&applications[1].answer()?, "bellwether-term") == Some(term.to_string().as_str()));
        ensure!(header(&client.expect(200)?, "connection").is_none());
    }
    ensure!(terms[0] == terms[1] && terms[0] < term);
    Ok(())
}

#[test]
fn neither_a_client_nor_the_application_can_imitate_a_sidecar() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = pair(&store, &[])?;
    let (application, term) = (Application::of(&leader)?, leader.sidecar.wait_until_leading()?);
    for replica in [&leader, &standby] {
        let request = "POST /a?b HTTP/1.1\r\nHost: web\r\nBellwether-Term: 1\r\nBellwether_Epoch: 9\r\nBellwether-Step: ask\r\n\
                       X-Forwarded-For: 192.0.2.1\r\nConnection: bellwether-term, x-hop, upgrade\r\nX-Hop: 1\r\n\
                       Upgrade: h2c\r\nTransfer-Encoding: chunked\r\nTrailer: bellwether-term, x-sum\r\n\r\n\
                       1\r\na\r\n0\r\nBellwether-Term: 1\r\nX-Sum: 7\r\n\r\n";
        let mut client = End::sending(replica.port, request)?;
        let (mut end, head) = application.request()?;
        let mut lines: Vec<_> = head.trim().lines().collect();
        lines.sort_unstable();
        let expected = format!(
            "bellwether-epoch: 0|bellwether-term: {term}|host: web|post /a?b http/1.1|trailer: bellwether-term, x-sum|\
             transfer-encoding: chunked|x-forwarded-for: 192.0.2.1, 127.0.0.1"
        );
        ensure!(lines.join("|") == expected, "{head}");
        ensure!(end.head()? == "1\r\na\r\n0\r\nx-sum: 7\r\n\r\n");
        end.send("HTTP/1.0 421 No\r\nBellwether-Step: not-leading\r\nContent-Length: 0\r\n\r\n")?;
        let answer = client.expect(421)?;
        ensure!(answer == "http/1.1 421 no\r\ncontent-length: 0\r\n\r\n", "{answer}");
    }
    Ok(())
}

#[test]
fn a_request_that_the_application_has_seen_is_never_sent_again() -> Result<()> {
    let store = LockStore::file()?;
    let (mut leader, standby) = pair(&store, &[])?;
    let (first, second) = (Application::of(&leader)?, Application::of(&standby)?);
    let mut client = End::sending(standby.port, GET)?;
    drop(first.request()?);
    let length = header(&client.expect(502)?, "content-length").unwrap_or_default().parse()?;
    ensure!(client.text(length)?.contains("may have had an effect"));
    client.send(GET)?;
    let _open = first.request()?;
    leader.sidecar.kill9()?;
    client.expect(502)?;
    standby.wait_until("leading")?;
    ensure!(first.try_accept().or(second.try_accept()).is_none());
    standby.sidecar.wait_for_log("the leader's sidecar has died")?;
    standby.wait_for_metric("requests_total{result=\"unanswered\"}", 1)
}

#[test]
fn a_large_body_waits_for_the_next_leader_and_an_early_answer_arrives() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = pair(&store, &["--answer-validity", "3s"])?;
    let (first, second) = (Application::of(&leader)?, Application::of(&standby)?);
    let mut client = End::sending(standby.port, GET)?;
    first.answer()?;
    client.expect(200)?;
    leader.sidecar.leader()?;
    leader.resign()?;
    let body = "0123456".repeat(UPLOAD_BYTES / 7);
    thread::scope(|scope| {
        scope.spawn(|| client.send(&(post(body.len()) + &body)));
        let (mut end, _) = second.request()?;
        ensure!(end.text(body.len())? == body);
        end.send(OK)
    })?;
    client.expect(200)?;
    ensure!(first.try_accept().is_none());

    let mut refused = End::sending(leader.port, &post(100 * UPLOAD_BYTES))?;
    let mut upload = refused.0.get_ref().try_clone()?;
    thread::spawn(move || while std::io::Write::write_all(&mut upload, body.as_bytes()).is_ok() {});
    second.request()?.0.send("HTTP/1.1 413 Too Large\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")?;
    refused.expect(413).map(drop)
}

#[test]
fn an_upgrade_is_a_tunnel_that_ends_with_the_term() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = pair(&store, &[])?;
    let application = Application::of(&leader)?;
    let upgrade = "connection: Upgrade\r\nupgrade: websocket\r\n\r\n";
    let mut client = End::sending(standby.port, &format!("GET / HTTP/1.1\r\nhost: web\r\n{upgrade}"))?;
    let (mut end, head) = application.request()?;
    ensure!(header(&head, "upgrade") == Some("websocket") && header(&head, "bellwether-term").is_some());
    end.send(&format!("HTTP/1.1 101 Switching\r\n{upgrade}hello"))?;
    ensure!(header(&client.expect(101)?, "connection") == Some("upgrade") && client.text(5)? == "hello");
    client.send("hi")?;
    ensure!(end.text(2)? == "hi");
    leader.resign()?;
    ensure!(client.is_reset() && end.is_reset());
    leader.wait_for_metric("cut_connections_total", 1)
}

/// etcd keeps the lock of a dead leader for its lease, so the standby still sends requests to that address.
#[tokio::test]
async fn no_other_server_at_the_address_of_a_dead_leader_gets_a_request() -> Result<()> {
    let store = LockStore::start(Lock::Etcd, EtcdOptions::fast()).await?;
    let (mut dead, standby) = pair(&store, &["--lease-ttl", "300s"])?;
    let application = Application::of(&dead)?;
    dead.sidecar.kill9()?;
    let (port, forward) = (dead.port.to_string(), dead.application.port().to_string());
    let flags = ["--leader-port", &port, "--forward", &forward, "--advertise", "127.0.0.1"];
    let other = SidecarOptions { election: "other".into(), ..store.sidecar(BINARY, "web-0") };
    let (other, _) = Sidecar::start_leader(&other.with(&flags).with(&HTTP))?;
    let began = Moment::now();
    ensure!(header(&End::sending(standby.port, GET)?.expect(503)?, "retry-after") == Some("1"));
    ensure!(began.after(CONNECTION_WAITS).passed() && application.try_accept().is_none());
    standby.sidecar.wait_for_log("a sidecar of another election")?;

    drop(other);
    let stranger = Application::of(&Replica { application: dead.port, ..dead })?;
    let _client = End::sending(standby.port, GET)?;
    for _ in 0..2 {
        ensure!(stranger.answer()?.starts_with("options /.well-known/bellwether "));
    }
    Ok(())
}

#[test]
fn a_head_that_is_too_large_or_too_slow_is_refused_but_an_idle_connection_stays() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, _standby) = pair(&store, &[])?;
    let application = Application::of(&leader)?;
    let [mut idle, mut second_head] = [(); 2].map(|()| End::sending(leader.port, GET).expect("the port is open"));
    application.answer()?;
    application.answer()?;
    idle.expect(200)?;
    second_head.expect(200)?;
    second_head.send("GET / HT")?;
    let mut first_head = End::sending(leader.port, "GET / HTTP/1.1\r\nhost:")?;
    let mut silent = End::sending(leader.port, "")?;
    let long = "a".repeat(40_000);
    for (request, status) in [
        (format!("GET / HTTP/1.1\r\na: {long}\r\n\r\n"), 431),
        (format!("GET /{long}"), 431),
        (format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(101)), 431),
        ("\x16\x03\x01\x02\x00".into(), 400),
        ("CONNECT web:443 HTTP/1.1\r\n\r\n".into(), 501),
    ] {
        End::sending(leader.port, &request)?.expect(status)?;
    }
    first_head.expect(408)?;
    second_head.expect(408)?;
    ensure!(silent.head().is_err_and(|error| error.to_string().contains("has ended")));
    ensure!(application.try_accept().is_none());
    idle.send(GET)?;
    application.answer()?;
    idle.expect(200).map(drop)
}

#[test]
fn a_standby_has_the_same_limits_for_heads_as_the_leader() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = pair(&store, &[])?;
    let application = Application::of(&leader)?;
    let (many, long) = (|count| "a: b\r\n".repeat(count), |length| format!("a: {}\r\n", "b".repeat(length)));
    for port in [leader.port, standby.port] {
        for (passed, refused) in [(many(96), many(97)), (long(32_700), long(32_800))] {
            End::sending(port, &format!("GET / HTTP/1.1\r\n{refused}\r\n"))?.expect(431)?;
            let mut client = End::sending(port, &format!("GET / HTTP/1.1\r\n{passed}\r\n"))?;
            application.request()?.0.send(&format!("HTTP/1.1 204 None\r\n{}\r\n", long(60_000)))?;
            client.expect(204)?;
        }
    }
    standby.wait_for_metric("requests_total{result=\"refused\"}", 2)
}

#[test]
fn a_stopping_sidecar_tells_its_clients_to_close_their_connections() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, mut standby) = pair(&store, &[])?;
    let application = Application::of(&leader)?;
    let mut client = End::sending(standby.port, GET)?;
    let (mut end, _) = application.request()?;
    standby.sidecar.signal(Signal::SIGTERM)?;
    standby.sidecar.wait_for_log("the leader port stays open")?;
    thread::sleep(CONNECTION_WAITS / 10);
    end.send(OK)?;
    ensure!(header(&client.expect(200)?, "connection") == Some("close") && !client.is_reset());
    Ok(())
}
