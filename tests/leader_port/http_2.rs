//! `--forward-protocol http` with HTTP/2.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use h2::client::{ResponseFuture, SendRequest};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::body::Bytes;
use hyper::header::ETAG;
use hyper::{HeaderMap, Request, Response};
use nix::sys::signal::Signal;
use support::sidecar::LockStore;
use support::{Moment, PATIENCE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::fixture::{HTTP, Replica, http_pair};
use crate::party::{GET, OK, Party, Server, Version};
use crate::web::{self, Seen};

async fn connect(port: SocketAddr) -> Result<SendRequest<Bytes>> {
    let (client, connection) = h2::client::handshake(TcpStream::connect(port).await?).await?;
    tokio::spawn(connection);
    Ok(client)
}

async fn begin(client: &SendRequest<Bytes>) -> Result<(ResponseFuture, SendStream<Bytes>)> {
    Ok(client.clone().ready().await?.send_request(Request::post("http://web/").body(())?, false)?)
}

/// Sends the body, checks the answer, and returns the term that the application has seen.
async fn finish((answer, mut request): (ResponseFuture, SendStream<Bytes>), body: &[u8]) -> Result<u64> {
    request.send_data(Bytes::copy_from_slice(body), true)?;
    let (mut answer, mut echo) = (answer.await?.into_body(), Vec::new());
    while let Some(data) = answer.data().await.transpose()? {
        answer.flow_control().release_capacity(data.len())?;
        echo.extend(data);
    }
    ensure!(echo == body);
    Ok(answer.trailers().await?.context("there are trailers")?["etag"].to_str()?.parse()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn one_connection_carries_bodies_and_trailers_to_each_leader() -> Result<()> {
    let (store, seen) = (LockStore::file()?, Seen::default());
    let (first, second) = Replica::bare_pair(|name| store.sidecar(name).with(&HTTP))?;
    web::start(first.application, &seen).await?;
    web::start(second.application, &seen).await?;
    let clients = [connect(first.port).await?, connect(second.port).await?];
    let large = b"0123456".repeat(100_000);
    for leader in [&first, &second] {
        let term = leader.sidecar.wait_until_leading()?;
        for client in &clients {
            let _stalled = begin(client).await?;
            ensure!(finish(begin(client).await?, &large).await? == term);
        }
        first.resign()?;
    }
    Ok(())
}

/// Each stream gets its body back, and never an end.
async fn echo_without_an_end(listener: TcpListener) -> Result<()> {
    let mut open = Vec::new();
    loop {
        let mut connection = h2::server::handshake(listener.accept().await?.0).await?;
        while let Some(Ok((mut request, mut answer))) = connection.accept().await {
            let body = tokio::select! {
                body = request.body_mut().data() => body.context("it has a body")??,
                _ = connection.accept() => anyhow::bail!("the client sends one stream at a time"),
            };
            let head = Response::builder().header("content-type", "application/grpc").body(())?;
            let mut stream = answer.send_response(head, false)?;
            stream.send_data(body, false)?;
            open.push(stream);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_of_grpc_that_is_cut_is_unavailable() -> Result<()> {
    for through in 0..2 {
        let store = LockStore::file()?;
        let replicas: [_; 2] = Replica::bare_pair(|name| store.sidecar(name).with(&HTTP))?.into();
        tokio::spawn(echo_without_an_end(TcpListener::bind(replicas[0].application).await?));
        let (answer, mut request) = begin(&connect(replicas[through].port).await?).await?;
        request.send_data("call".into(), true)?;
        let mut answer = answer.await?.into_body();
        ensure!(answer.data().await.transpose()? == Some("call".into()));
        replicas[0].resign()?;
        while answer.data().await.transpose()?.is_some() {}
        ensure!(answer.trailers().await?.context("there are trailers")?["grpc-status"] == "14");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_cancelled_streams_does_not_end_their_connection() -> Result<()> {
    let store = LockStore::file()?;
    let mut leader = Replica::without_application(store.sidecar("web-0").with(&HTTP))?;
    web::start(leader.application, &Seen::default()).await?;
    leader.wait_until("leading")?;
    let (client, mut burst) = (connect(leader.port).await?, Vec::new());
    finish(begin(&client).await?, b"").await?;
    // So it reads all of them at once.
    leader.sidecar.signal(Signal::SIGSTOP)?;
    for _ in 0..100 {
        burst.push(begin(&client).await?);
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    drop(burst);
    tokio::time::sleep(Duration::from_millis(100)).await;
    leader.sidecar.signal(Signal::SIGCONT)?;
    finish(begin(&client).await?, b"").await.map(drop).with_context(|| leader.sidecar.log_tail())
}

type Call = (Request<RecvStream>, SendResponse<Bytes>);

/// A leader whose application has a window of 1,000 bytes, and the streams that the application gets.
async fn scripted(store: &LockStore) -> Result<(Replica, UnboundedReceiver<Call>)> {
    let leader = Replica::without_application(store.sidecar("web-0").with(&HTTP))?;
    let (listener, (sender, calls)) = (TcpListener::bind(leader.application).await?, unbounded_channel());
    tokio::spawn(async move {
        let socket = listener.accept().await?.0;
        let mut connection = h2::server::Builder::new().initial_window_size(1000).handshake(socket).await?;
        while let Some(call) = connection.accept().await {
            sender.send(call?).ok();
        }
        anyhow::Ok(())
    });
    leader.wait_until("leading")?;
    Ok((leader, calls))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_upload_frees_its_place_and_an_answered_one_arrives_whole_although_neither_is_read_at_first()
-> Result<()> {
    let store = LockStore::file()?;
    let (leader, mut calls) = scripted(&store).await?;
    let (client, mut open) = (connect(leader.port).await?, Vec::new());
    for is_answered in [false, false, false, true] {
        let (answer, mut request) = begin(&client).await?;
        let (received, mut respond) = calls.recv().await.context("a call")?;
        let sent = respond.send_response(Response::new(()), is_answered)?;
        answer.await?;
        request.send_data(vec![0; if is_answered { 10_000 } else { 30_000 }].into(), is_answered)?;
        open.push((received, sent, request));
    }
    tokio::time::sleep(Duration::from_millis(200)).await;
    let (mut received, _sent, _request) = open.pop().context("the answered one")?;
    for (_, _, request) in &mut open {
        request.send_reset(Reason::CANCEL);
    }
    // The connection and the answered upload.
    leader.wait_for_metric("open_connections", 2)?;
    // Longer than an idle connection to the next hop is kept.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let mut length = 0;
    while let Some(data) = received.body_mut().data().await.transpose()? {
        received.body_mut().flow_control().release_capacity(data.len())?;
        length += data.len();
    }
    ensure!(length == 10_000);
    Ok(())
}

/// h2 treats a stream that the client has skipped like one that it has reset and forgotten.
#[tokio::test(flavor = "multi_thread")]
async fn late_data_of_many_streams_does_not_end_their_connection() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, mut calls) = scripted(&store).await?;
    let get = |id: u32| [&[0, 0, 6, 1, 5][..], &id.to_be_bytes(), &[0x82, 0x86, 0x84, 1, 1, b'a']].concat();
    let data = |id: u32| [&[0, 0, 1, 0, 1][..], &id.to_be_bytes(), b"a"].concat();
    let mut client = TcpStream::connect(leader.port).await?;
    client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await?;
    client.write_all(&get(2201)).await?;
    let _open = calls.recv().await.context("a call")?;
    let late: Vec<_> = (1..2201).step_by(2).flat_map(data).chain(get(2203)).collect();
    client.write_all(&late).await?;
    tokio::time::timeout(PATIENCE, calls.recv()).await?.context("the next call").map(drop)
}

/// nginx can refuse one that comes before them, and some servers send them only after a request.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_upload_waits_for_the_settings_but_not_for_ever() -> Result<()> {
    let store = LockStore::file()?;
    let leader = Replica::without_application(store.sidecar("web-0").with(&HTTP))?;
    let listener = TcpListener::bind(leader.application).await?;
    leader.wait_until("leading")?;
    let (client, began) = (connect(leader.port).await?, Moment::now());
    let _open = begin(&client).await?;
    let mut application = listener.accept().await?.0;
    application.read_exact(&mut [0; 24]).await?;
    loop {
        let mut head = [0; 9];
        application.read_exact(&mut head).await?;
        if head[3] == 1 {
            break;
        }
        application.read_exact(&mut vec![0; head[2].into()]).await?;
    }
    ensure!(began.after(Duration::from_millis(50)).passed(), "the request has not waited");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_ends_before_its_settings_fails_one_upload_at_most() -> Result<()> {
    let store = LockStore::file()?;
    let leader = Replica::without_application(store.sidecar("web-0").with(&HTTP))?;
    let listener = TcpListener::bind(leader.application).await?;
    leader.wait_until("leading")?;
    let (client, mut uploads, mut failures) = (connect(leader.port).await?, Vec::new(), 0);
    for _ in 0..5 {
        uploads.push(begin(&client).await?);
    }
    let application = listener.accept().await?.0;
    tokio::time::sleep(Duration::from_millis(10)).await;
    drop((listener, application));
    web::start(leader.application, &Seen::default()).await?;
    for upload in uploads {
        failures += usize::from(finish(upload, b"body").await.is_err());
    }
    ensure!(failures <= 1, "{failures} have failed");
    Ok(())
}

#[test]
fn streams_beyond_the_limit_of_the_application_are_served_while_the_others_stay_open() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = http_pair(&store, &[])?;
    let server = Server::with_streams(Version::Http2, leader.application, 2)?;
    for port in [leader.port, standby.port] {
        // The first seven come before the port knows the limit.
        let mut client = Party::sending(Version::Http2, port, &[GET; 7].join(" | "))?;
        let mut open = (0..7).map(|_| server.request()).collect::<Result<Vec<_>>>()?;
        for _ in 0..3 {
            client.send(GET)?;
            open.push(server.request()?);
        }
        open.iter_mut().try_for_each(|(worker, _)| worker.send(OK))?;
        open.iter().try_for_each(|_| client.message("200").map(drop))?;
    }
    Ok(())
}

/// Both sides of gRPC cancel a call when its deadline expires.
#[test]
fn a_cancelled_call_is_no_failure_of_the_application() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = http_pair(&store, &[])?;
    let server = Server::at(Version::Http2, leader.application)?;
    for replica in [&leader, &standby] {
        let mut client = Party::client(Version::Http2, replica.port)?;
        for (has_head, by_client) in [(false, false), (false, true), (true, false), (true, true)] {
            client.send("POST /; content-type: application/grpc")?;
            let (mut worker, _) = server.request()?;
            if has_head {
                worker.send("200; content-type: application/grpc")?;
                client.head("200")?;
            }
            let (first, second) = if by_client { (&mut client, &mut worker) } else { (&mut worker, &mut client) };
            first.send("reset 8")?;
            let seen = second.rest()?;
            ensure!(seen == "reset 8", "{seen}");
        }
    }
    for replica in [&leader, &standby] {
        // The log has all earlier lines when it has this warning.
        Party::sending(Version::Http2, replica.port, "CONNECT web:443 | end")?.message("501")?;
        replica.sidecar.wait_for_log("has refused CONNECT")?;
        let is_warning = |line: &String| line.contains("WARN") && line.contains("the leader port");
        ensure!(replica.sidecar.log().into_iter().filter(is_warning).count() == 1, replica.sidecar.log_tail());
        replica.wait_for_metric("requests_total{result=\"unanswered\"}", 0)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_port_answers_pings_offers_neither_push_nor_websockets_and_needs_no_authority() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, mut calls) = scripted(&store).await?;
    let (client, mut connection) = h2::client::handshake(TcpStream::connect(leader.port).await?).await?;
    let mut pings = connection.ping_pong().context("nobody else has taken them")?;
    tokio::spawn(connection);
    // The application has no connection yet.
    pings.ping(h2::Ping::opaque()).await?;
    ensure!(!client.is_extended_connect_protocol_enabled());
    let _open = client.ready().await?.send_request(Request::get("/").header("host", "web").body(())?, true)?;
    let (request, mut respond) = calls.recv().await.context("a call")?;
    ensure!(request.headers()["host"] == "web" && request.uri().authority().is_none());
    ensure!(respond.push_request(Request::get("http://web/a.css").body(())?).is_err());
    Ok(())
}

/// h2 would drop those beyond its own limit, and end the stream in order.
#[tokio::test(flavor = "multi_thread")]
async fn trailers_arrive_whole_or_end_in_a_reset() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, mut calls) = scripted(&store).await?;
    let client = connect(leader.port).await?;
    let trailers = |length| anyhow::Ok(HeaderMap::from_iter([(ETAG, "a".repeat(length).try_into()?)]));
    // The last of each is beyond h2's limit too.
    for (length, is_request) in
        [(30_000, true), (40_000, true), (120_000, true), (60_000, false), (70_000, false), (220_000, false)]
    {
        let (answer, request) = begin(&client).await?;
        let (received, mut respond) = calls.recv().await.context("a call")?;
        let (request, answer) = (
            (request, received.into_body()),
            (respond.send_response(Response::new(()), false)?, answer.await?.into_body()),
        );
        let ((mut from, mut to), _open) = if is_request { (request, answer) } else { (answer, request) };
        from.send_trailers(trailers(length)?)?;
        let expected = matches!(length, 30_000 | 60_000).then_some(Some(trailers(length)?));
        ensure!(to.trailers().await.ok() == expected, "{length}");
    }
    leader.sidecar.wait_for_log("its trailers are too large")?;
    leader.wait_for_metric("requests_total{result=\"refused\"}", 2)
}
