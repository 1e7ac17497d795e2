//! Which requests the port sends a second time. The table has those that HTTP/2 has refused.

use anyhow::{Result, bail, ensure};
use support::each;
use support::sidecar::LockStore;

use crate::fixture::{Replica, http_pair};
use crate::party::{GET, OK, Party, Server, VERSIONS, Version};

/// A client, and a worker that has read its request on a connection that had brought another before.
fn on_a_reused_connection(version: Version, replica: &Replica, server: &Server, request: &str) -> Result<[Party; 2]> {
    let (mut client, mut worker, mut last) = (Party::client(version, replica.port)?, server.worker(), None);
    // On a busy machine a connection can be idle for so long that the port takes a new one.
    for _ in 0..20 {
        client.send(request)?;
        worker.message("")?;
        if last.replace(worker.peer()?) == last {
            return Ok([client, worker]);
        }
        worker.send(OK)?;
        client.message("200")?;
    }
    bail!("the port never uses a connection again")
}

#[test]
fn only_a_get_or_head_without_a_body_is_repeated_and_only_once_if_a_reused_connection_ends() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, standby) = http_pair(&store, &[])?;
        let server = Server::at(version, leader.application)?;
        let abort = if version == Version::Http1 { "reset" } else { "close" };
        // The request, what the application does each time that it gets it, and the client's answer.
        let cases: [(_, &[_], _); 9] = [
            (GET, &["close", OK], "200"),
            (GET, &[abort, OK], "200"),
            ("HEAD / | end", &["close", OK], "200"),
            (GET, &["close", "close"], "502"),
            (GET, &["103 | close"], "502"),
            ("GET /; content-length: 1 | 'a' | end", &["close"], "502"),
            ("GET / | 'a' | end", &["close"], "502"),
            ("POST / | end", &["close"], "502"),
            ("DELETE / | end", &["close"], "502"),
        ];
        for replica in [&leader, &standby] {
            for (request, reactions, status) in cases {
                let play = || {
                    let [mut client, mut worker] = on_a_reused_connection(version, replica, &server, request)?;
                    worker.send(reactions[0])?;
                    for reaction in &reactions[1..] {
                        worker.message(&request[..4])?;
                        worker.send(reaction)?;
                    }
                    if reactions[0].starts_with("103") {
                        client.head("103")?;
                    }
                    client.message(status)?;
                    ensure!(server.is_idle(), "it is sent once more");
                    Ok(())
                };
                play().map_err(|error| {
                    error.context(format!("{}: {request}, {reactions:?}", replica.sidecar.identity()))
                })?;
            }
        }
        Ok(())
    })
}

#[test]
fn a_standby_that_offers_no_repeat_gets_502_if_a_reused_connection_ends() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, _standby) = http_pair(&store, &[])?;
        let (server, term) = (Server::at(version, leader.application)?, leader.sidecar.wait_until_leading()?);
        let request = format!("GET /; bellwether-election: default/test/{term} | end");
        let [mut client, mut worker] = on_a_reused_connection(version, &leader, &server, &request)?;
        worker.send("close")?;
        client.message("502").map(drop)
    })
}

/// 503 would say that the request has not run.
#[test]
fn a_repeat_that_finds_no_application_gets_502() -> Result<()> {
    each(VERSIONS, |version| {
        let store = LockStore::file()?;
        let (leader, standby) = http_pair(&store, &[])?;
        let server = Server::at(version, leader.application)?;
        let open = |replica| on_a_reused_connection(version, replica, &server, GET);
        let mut open = [open(&leader)?, open(&standby)?];
        drop(server);
        open.iter_mut().try_for_each(|[_, worker]| worker.send("close"))?;
        open.iter_mut().try_for_each(|[client, _]| client.message("502").map(drop))
    })
}

#[test]
fn no_request_is_repeated_when_the_term_ends_or_the_leaders_sidecar_dies() -> Result<()> {
    each(VERSIONS.into_iter().flat_map(|version| [(version, false), (version, true)]), |(version, dies)| {
        let store = LockStore::file()?;
        let (mut leader, standby) = http_pair(&store, &[])?;
        let (first, second) = (Server::at(version, leader.application)?, Server::at(version, standby.application)?);
        let [mut client, _worker] = on_a_reused_connection(version, &standby, &first, GET)?;
        if dies {
            leader.sidecar.kill9()?;
            standby.sidecar.wait_for_log("the leader's sidecar has died")?;
        } else {
            leader.resign()?;
            leader.sidecar.wait_for_log("raise --answer-validity")?;
        }
        client.head("502")?;
        ensure!(client.rest()?.contains("may have had an effect"));
        standby.wait_until("leading")?;
        ensure!(first.is_idle() && second.is_idle());
        if dies { &standby } else { &leader }.wait_for_metric("requests_total{result=\"unanswered\"}", 1)
    })
}
