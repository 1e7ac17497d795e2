//! What both protocols do with connections at the end of a term.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::sidecar::LockStore;
use support::{Moment, wait_for};
use tempfile::NamedTempFile;

use crate::fixture::{BINARY, CONNECTION_WAITS, HTTP, Replica, TCP};
use crate::script::{Application, End, GET, OK};

#[test]
fn every_cut_of_an_answer_without_a_length_is_a_reset_and_frees_its_places() -> Result<()> {
    let ends: [fn(&mut Replica) -> Result<()>; 2] = [|it| it.resign(), |it| it.sidecar.kill9()];
    for (protocol, end_term) in [TCP, HTTP].into_iter().flat_map(|protocol| ends.map(|end| (protocol, end))) {
        let store = LockStore::file()?;
        let (mut leader, standby) = Replica::bare_pair(|name| store.sidecar(BINARY, name).with(&protocol))?;
        let (application, mut open) = (Application::of(&leader)?, Vec::new());
        for port in [leader.port, standby.port] {
            // With HTTP/1.0 the port cannot mark the end with chunks.
            let mut client = End::sending(port, "GET / HTTP/1.0\r\n\r\n")?;
            let (mut end, _) = application.request()?;
            end.send("HTTP/1.0 200 OK\r\n\r\nthe first line")?;
            client.expect(200)?;
            open.push((client, end));
        }
        end_term(&mut leader)?;
        standby.wait_for_metric("open_connections", 0)?;
        ensure!(open.iter_mut().all(|(client, _)| client.is_reset()), "{protocol:?}");
    }
    Ok(())
}

/// With TCP it runs through the old leader.
fn an_upload_that_begins_in_a_handover_lives_with_the_next_leader(protocol: [&str; 2]) -> Result<()> {
    let store = LockStore::file()?;
    let options = |name: &str| store.sidecar(BINARY, name).with(&protocol).with(&["--answer-validity", "3s"]);
    let (mut leader, standby) = Replica::bare_pair(options)?;
    let application = Application::of(&standby)?;
    leader.sidecar.leader()?;
    leader.resign()?;
    let mut client = End::sending(standby.port, "POST / HTTP/1.1\r\nhost: web\r\ncontent-length: 1000\r\n\r\n")?;
    let (mut end, _) = application.request()?;
    if protocol == HTTP {
        leader.sidecar.kill9()?;
    }
    // Longer than a former leader may be silent.
    let until = Moment::now().after(CONNECTION_WAITS * 2 + Duration::from_secs(1));
    while !until.passed() {
        client.send("a")?;
        ensure!(end.text(1)? == "a");
        thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

/// The application goes on, so the sidecar keeps the lock for all of `--drain-timeout`.
fn requests_wait_for_a_handover_that_takes_longer_than_their_limit(protocol: [&str; 2]) -> Result<()> {
    let (store, alive) = (LockStore::file()?, NamedTempFile::new()?);
    let flags = ["--app-health", &format!("file:{}", alive.path().display()), "--drain-timeout", "7s"];
    let (mut leader, standby) = Replica::bare_pair(|name| store.sidecar(BINARY, name).with(&protocol).with(&flags))?;
    let application = Application::of(&standby)?;
    leader.sidecar.signal(Signal::SIGTERM)?;
    wait_for("it stands down", || leader.is("standing_down"))?;
    let clients = [End::sending(leader.port, GET)?, End::sending(standby.port, GET)?];
    for _ in &clients {
        application.request()?.0.send(OK)?;
    }
    clients.into_iter().try_for_each(|mut client| client.expect(200).map(drop))
}

fn with_both_protocols(test: fn([&str; 2]) -> Result<()>) -> Result<()> {
    let tcp = thread::spawn(move || test(TCP));
    test(HTTP).and(tcp.join().expect("it does not panic"))
}

#[test]
fn an_upload_that_begins_in_a_handover_goes_on() -> Result<()> {
    with_both_protocols(an_upload_that_begins_in_a_handover_lives_with_the_next_leader)
}

#[test]
fn no_request_fails_if_only_the_sidecar_gets_sigterm() -> Result<()> {
    with_both_protocols(requests_wait_for_a_handover_that_takes_longer_than_their_limit)
}
