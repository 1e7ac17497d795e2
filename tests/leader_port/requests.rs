//! What the port does with requests of both versions of HTTP while the leader stays, beyond the table.

use std::thread;

use anyhow::{Result, ensure};
use support::sidecar::LockStore;
use support::{Moment, each};

use crate::fixture::{CONNECTION_WAITS, http_pair};
use crate::party::{GET, OK, Party, Server, VERSIONS, Version};

/// Some applications authenticate a connection, and not a request.
#[test]
fn no_two_clients_share_a_connection_to_the_application() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, standby) = http_pair(&store, &[])?;
        let (server, mut open) = (Server::at(version, leader.application)?, Vec::new());
        for port in [leader.port, leader.port, standby.port, standby.port] {
            let (mut client, (mut worker, _)) = (Party::sending(version, port, GET)?, server.request()?);
            let peer = worker.peer()?;
            worker.send(OK)?;
            client.message("200")?;
            open.push((peer, client, worker));
            ensure!(open.iter().filter(|(other, ..)| *other == peer).count() == 1);
        }
        Ok(())
    })
}

#[test]
fn a_request_waits_for_an_application_that_does_not_listen_and_then_gets_503() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, standby) = http_pair(&store, &[])?;
        let send = || [leader.port, standby.port].map(|port| Party::sending(version, port, "POST / | 'a' | end"));
        let began = Moment::now();
        for client in send() {
            client?.message("503")?;
            ensure!(began.after(CONNECTION_WAITS).passed());
        }
        [&leader, &standby].iter().try_for_each(|it| it.sidecar.wait_for_log("--forward").map(drop))?;

        let clients = send();
        thread::sleep(CONNECTION_WAITS / 20);
        let server = Server::at(version, leader.application)?;
        clients.iter().try_for_each(|_| server.answer().map(drop))?;
        clients.into_iter().try_for_each(|client| client?.message("200").map(drop))
    })
}

#[test]
fn a_standby_has_the_same_limits_for_heads_as_the_leader() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, standby) = http_pair(&store, &[])?;
        let server = Server::at(version, leader.application)?;
        let (many, long) = (|count| "; a: b".repeat(count), |length| format!("; a: {}", "b".repeat(length)));
        let counted = |status| if version == Version::Http1 { status } else { "204" };
        // The headers of the request besides its host, those of the answer, and the status that the client gets.
        let cases = [
            (long(32_400), long(65_000), "204"),
            (long(32_800), many(0), "431"),
            (many(0), long(70_000), "502"),
            (many(95), many(256), "204"),
            (many(0), many(1000), if version == Version::Http1 { "204" } else { "502" }),
            (many(96), many(0), counted("431")),
            (many(256), many(0), counted("431")),
            (many(257), many(0), "431"),
            (many(0), many(1100), "502"),
        ];
        for replica in [&leader, &standby] {
            for (request, answer, status) in &cases {
                let mut client = Party::sending(version, replica.port, &format!("GET /{request} | end"))?;
                if *status != "431" {
                    server.request()?.0.send(&format!("204{answer} | end"))?;
                }
                let what = format!("{}: {} and {} bytes", replica.sidecar.identity(), request.len(), answer.len());
                client.head(status).map_err(|error| error.context(what))?;
            }
            Party::sending(version, replica.port, "CONNECT web:443 | end")?.message("501")?;
            replica.sidecar.wait_for_log("a large head")?;
            replica.sidecar.wait_for_log("has refused CONNECT")?;
        }
        ensure!(server.is_idle());
        leader.sidecar.wait_for_log("an answer that it cannot read")?;
        standby.wait_for_metric("requests_total{result=\"refused\"}", if version == Version::Http1 { 5 } else { 3 })
    })
}
