//! HTTP/1 when one side ends before the other.

use std::net::Shutdown;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use support::Moment;
use support::ports::free_loopback_address;
use support::sidecar::LockStore;

use crate::fixture::{BINARY, HTTP, Replica};
use crate::http_1::{pair, post};
use crate::script::{Application, End, GET, OK, header};

/// A worker of gunicorn takes no other request until then. The port checks its connections after 500 ms.
#[test]
fn the_port_closes_a_connection_that_the_application_ends_without_waiting_for_its_next_check() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, _standby) = pair(&store, &[])?;
    let (application, mut shortest) = (Application::of(&leader)?, Duration::MAX);
    for _ in 0..10 {
        let (began, _client) = (Moment::now(), End::sending(leader.port, GET)?);
        let (mut end, _) = application.request()?;
        end.send("HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")?;
        ensure!(!end.is_reset());
        shortest = shortest.min(Moment::now().since(began));
    }
    ensure!(shortest < Duration::from_millis(500));
    Ok(())
}

#[test]
fn an_upload_arrives_whole_after_its_answer_although_its_client_pauses_and_then_goes() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = pair(&store, &[])?;
    let (application, body) = (Application::of(&leader)?, "0123456".repeat(100_000));
    for port in [leader.port, standby.port] {
        let mut client = End::sending(port, &post(body.len()))?;
        let (mut end, _) = application.request()?;
        end.send(OK)?;
        ensure!(header(&client.expect(200)?, "connection") == Some("close"));
        // Longer than an idle connection to the next hop is kept.
        thread::sleep(Duration::from_secs(2));
        thread::scope(|scope| {
            let body = &body;
            scope.spawn(move || client.send(body));
            let slowly = (0..100).map(|_| end.text(7000).inspect(|_| thread::sleep(Duration::from_millis(2))));
            ensure!(slowly.collect::<Result<String>>()? == *body);
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
fn a_half_close_reaches_the_application_and_the_answer_its_client() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = pair(&store, &[])?;
    let application = Application::of(&leader)?;
    for port in [leader.port, standby.port] {
        let mut client = End::sending(port, &(post(2) + "ab"))?;
        client.0.get_ref().shutdown(Shutdown::Write)?;
        let (mut end, _) = application.request()?;
        ensure!(end.text(2)? == "ab" && end.head().is_err_and(|error| error.to_string().contains("has ended")));
        end.send(OK)?;
        client.expect(200)?;

        // An application that takes it for an abort has not failed.
        let client = End::sending(port, GET)?;
        let (mut end, _) = application.request()?;
        drop(client);
        ensure!(end.head().is_err());
    }
    leader.wait_for_metric("open_connections", 0)?;
    leader.wait_for_metric("requests_total{result=\"unanswered\"}", 0)
}

#[test]
fn a_broken_upload_is_the_fault_of_its_client_and_never_looks_complete() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = pair(&store, &[])?;
    let application = Application::of(&leader)?;
    for replica in [&leader, &standby] {
        let mut client =
            End::sending(replica.port, "POST / HTTP/1.1\r\nhost: web\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n")?;
        let (mut end, _) = application.request()?;
        ensure!(end.text(6)? == "1\r\na\r\n");
        client.send("no size\r\n")?;
        client.expect(400)?;
        ensure!(end.text(1).is_err());
    }
    leader.wait_for_metric("open_connections", 0)?;
    [leader, standby].iter().try_for_each(|it| it.wait_for_metric("requests_total{result=\"unanswered\"}", 0))
}

/// The test takes the place of the leader's sidecar, and leaves the connection open after its refusal.
#[test]
fn a_body_that_arrives_after_a_refusal_goes_whole_to_the_next_attempt() -> Result<()> {
    let (store, address) = (LockStore::file()?, free_loopback_address()?);
    let (_leader, standby) = Replica::bare_pair(|name| {
        let options = store.sidecar(BINARY, name).with(&HTTP);
        if name == "web-0" { options.with(&["--advertise", &address.to_string()]) } else { options }
    })?;
    let step = |step| format!("HTTP/1.1 204 None\r\nbellwether-step: {step}\r\n\r\n");
    let (leader, mut client) = (Application::at(address)?, End::sending(standby.port, &post(5))?);
    let (mut first, _) = leader.request()?;
    // Each refusal makes the pause before the next attempt longer.
    for _ in 0..3 {
        first.send(&step("not-leading"))?;
        first.head()?;
    }
    first.send(&step("accept"))?;
    first.head()?;
    first.send(&step("not-leading"))?;
    thread::sleep(Duration::from_millis(30));
    client.send("whole")?;
    // On a busy machine the body can overtake the refusal.
    if first.text(5).is_ok() {
        client.expect(503)?;
        ensure!(
            !first.head().is_ok_and(|head| head.contains("options")) && leader.try_accept().is_none(),
            "it was sent again without its body"
        );
        return Ok(());
    }
    let (mut second, _) = leader.request()?;
    second.send(&step("accept"))?;
    second.head()?;
    ensure!(second.text(5)? == "whole");
    Ok(())
}
