//! `--forward-protocol http` with HTTP/2.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use h2::client::{ResponseFuture, SendRequest};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::body::Bytes;
use hyper::{Request, Response};
use nix::sys::signal::Signal;
use support::sidecar::LockStore;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::fixture::{BINARY, HTTP, Replica};
use crate::limits::with_16_places;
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
    let (first, second) = Replica::bare_pair(|name| store.sidecar(BINARY, name).with(&HTTP))?;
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

#[tokio::test(flavor = "multi_thread")]
async fn each_stream_takes_a_place() -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let leader = Replica::without_application(store.sidecar(with_16_places(&folder)?, "web-0").with(&HTTP))?;
    web::start(leader.application, &Seen::default()).await?;
    leader.wait_until("leading")?;
    let (one, other, mut open) = (connect(leader.port).await?, connect(leader.port).await?, Vec::new());
    finish(begin(&other).await?, b"").await?;
    for _ in 0..15 {
        open.push(begin(&one).await?);
    }
    ensure!(begin(&one).await?.0.await?.status() == 503);
    for stream in open {
        finish(stream, b"late").await?;
    }
    finish(begin(&one).await?, b"").await.map(drop)
}

/// Refuses three of four streams when it has read their body. The others get that body, and never an end.
async fn refuse_and_stream(listener: TcpListener) -> Result<()> {
    let (mut streams, mut open) = (0, Vec::new());
    loop {
        let mut connection = h2::server::handshake(listener.accept().await?.0).await?;
        while let Some(Ok((mut request, mut answer))) = connection.accept().await {
            let body = tokio::select! {
                body = request.body_mut().data() => body.context("it has a body")??,
                _ = connection.accept() => anyhow::bail!("the client sends one stream at a time"),
            };
            streams += 1;
            if streams % 4 == 0 {
                let head = Response::builder().header("content-type", "application/grpc").body(())?;
                open.push(answer.send_response(head, false)?);
                open.last_mut().context("it was just added")?.send_data(body, false)?;
            } else {
                answer.send_reset(Reason::REFUSED_STREAM);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_call_of_grpc_goes_again_with_its_body_and_a_cut_one_is_unavailable() -> Result<()> {
    for through in 0..2 {
        let store = LockStore::file()?;
        let replicas: [_; 2] = Replica::bare_pair(|name| store.sidecar(BINARY, name).with(&HTTP))?.into();
        tokio::spawn(refuse_and_stream(TcpListener::bind(replicas[0].application).await?));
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
    let mut leader = Replica::without_application(store.sidecar(BINARY, "web-0").with(&HTTP))?;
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
    let leader = Replica::without_application(store.sidecar(BINARY, "web-0").with(&HTTP))?;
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
async fn an_answer_that_is_reset_without_an_error_does_not_look_complete() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, mut calls) = scripted(&store).await?;
    let client = connect(leader.port).await?;
    let without_authority = Request::get("/").header("host", "web").body(())?;
    let answer = client.ready().await?.send_request(without_authority, true)?.0;
    let mut sent = calls.recv().await.context("a call")?.1.send_response(Response::new(()), false)?;
    let mut answer = answer.await?.into_body();
    sent.send_reset(Reason::NO_ERROR);
    ensure!(answer.data().await.is_some_and(|data| data.is_err_and(|it| it.reason() != Some(Reason::NO_ERROR))));
    Ok(())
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
    leader.wait_for_metric("open_connections", 1)?;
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
