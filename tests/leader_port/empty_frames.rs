//! HTTP/2 frames without a payload, which no flow-control window limits.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use anyhow::{Result, ensure};
use support::sidecar::LockStore;
use support::{PATIENCE, each};

use crate::fixture::{HTTP, Replica};
use crate::party::{GET, Party, Server, Version};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
const POST: &[u8] = b"\0\0\x06\x01\x04\0\0\0\x01\x83\x86\x84\x01\x01a";
const EMPTY_DATA: &[u8] = b"\0\0\0\0\0\0\0\0\x01";
const EMPTY_DATA_WITH_UNKNOWN_FLAG: &[u8] = b"\0\0\0\0\x02\0\0\0\x01";
const ONLY_PADDING: &[u8] = b"\0\0\x01\0\x08\0\0\0\x01\0";
const ONE_BYTE: &[u8] = b"\0\0\x01\0\0\0\0\0\x01a";
const END_OF_STREAM: &[u8] = b"\0\0\0\0\x01\0\0\0\x01";
const HEADERS: u8 = 1;
const GOAWAY: u8 = 7;

fn leader(store: &LockStore) -> Result<Replica> {
    let leader = Replica::without_application(store.sidecar("web-0").with(&HTTP))?;
    leader.wait_until("leading")?;
    Ok(leader)
}

fn begin_upload(leader: &Replica) -> Result<TcpStream> {
    let mut client = TcpStream::connect(leader.port)?;
    client.write_all(&[PREFACE, SETTINGS, POST].concat())?;
    Ok(client)
}

/// Returns the payload of the next frame of this type.
fn next_frame(socket: &mut TcpStream, kind: u8) -> Result<Vec<u8>> {
    socket.set_read_timeout(Some(PATIENCE))?;
    loop {
        let mut head = [0; 9];
        socket.read_exact(&mut head)?;
        let mut payload = vec![0; u16::from_be_bytes([head[1], head[2]]).into()];
        socket.read_exact(&mut payload)?;
        if head[3] == kind {
            return Ok(payload);
        }
    }
}

/// The frames are more than the kernel can buffer, so a write fails if the sidecar closes the connection.
fn send_until_closed(socket: &mut TcpStream, frame: &[u8]) -> Result<()> {
    socket.set_write_timeout(Some(PATIENCE))?;
    let frames = frame.repeat(1000);
    ensure!((0..2000).any(|_| socket.write_all(&frames).is_err()), "the sidecar has taken two million frames");
    Ok(())
}

#[test]
fn a_client_that_floods_the_port_is_told_to_go_away_and_is_reported() -> Result<()> {
    each([EMPTY_DATA, ONLY_PADDING], |frame| {
        let store = LockStore::file()?;
        let leader = leader(&store)?;
        let _application = TcpListener::bind(leader.application)?;
        let mut client = begin_upload(&leader)?;
        send_until_closed(&mut client, frame)?;
        ensure!(next_frame(&mut client, GOAWAY)?[4..8] == u32::from(h2::Reason::ENHANCE_YOUR_CALM).to_be_bytes());
        leader.sidecar.wait_for_log("has disconnected a client that floods it")?;
        leader.wait_for_metric("requests_total{result=\"refused\"}", 1)
    })
}

#[test]
fn an_application_that_floods_the_port_is_disconnected_and_reported() -> Result<()> {
    let store = LockStore::file()?;
    let leader = leader(&store)?;
    let listener = TcpListener::bind(leader.application)?;
    let mut client = Party::sending(Version::Http2, leader.port, GET)?;
    let mut application = listener.accept()?.0;
    application.read_exact(&mut [0; PREFACE.len()])?;
    application.write_all(SETTINGS)?;
    next_frame(&mut application, HEADERS)?;
    send_until_closed(&mut application, EMPTY_DATA)?;
    client.message("502")?;
    leader.sidecar.wait_for_log("has disconnected a server that floods it")?;
    leader.wait_for_metric("requests_total{result=\"unanswered\"}", 1)
}

#[test]
fn a_long_stream_with_empty_frames_between_its_data_arrives_whole() -> Result<()> {
    let store = LockStore::file()?;
    let leader = leader(&store)?;
    let server = Server::at(Version::Http2, leader.application)?;
    let mut client = begin_upload(&leader)?;
    let (mut worker, _) = server.request()?;
    let message = [&EMPTY_DATA.repeat(7), EMPTY_DATA_WITH_UNKNOWN_FLAG, ONE_BYTE].concat();
    client.write_all(&[&message.repeat(3000), END_OF_STREAM].concat())?;
    let body = worker.rest()?;
    ensure!(body == format!("'{}' | end", "a".repeat(3000)), "{body}");
    Ok(())
}
