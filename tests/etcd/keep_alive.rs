//! Keep-alive streams: one answer for each send, and one end.

use std::time::Duration;

use anyhow::{Result, ensure};
use bellwether_election::etcd::{CallErrorKind, WatchTarget};
use bellwether_types::ids::{LeaseId, StreamId};
use support::Wait;
use tokio::time::Instant;

use crate::harness::{Adapter, LEASE, TTL, UNTIL_PING, metric, plain, server};

const QUIET: Duration = Duration::from_millis(300);

#[tokio::test]
async fn each_keep_alive_is_answered_once() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    let granted = adapter.grant(LEASE, TTL).await?;
    for _ in 0..3 {
        adapter.keep_alive(1, LEASE);
    }
    for _ in 0..3 {
        let (header, seconds) = adapter.renewal(1).await?;
        assert_eq!(seconds, 30);
        assert_eq!(header, granted.header, "nothing has changed since the grant");
    }
    adapter.silence(QUIET).await?;
    adapter.keep_alive(1, LEASE);
    assert_eq!(adapter.renewal(1).await?.1, 30);
    adapter.silence(QUIET).await
}

#[tokio::test]
async fn a_killed_server_ends_the_stream_without_a_ping_and_only_once() -> Result<()> {
    let mut server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    adapter.keep_alive(1, LEASE);
    adapter.renewal(1).await?;
    server.kill();
    let killed = Instant::now();
    let error = adapter.stream_end(1).await?;
    ensure!(killed.elapsed() < UNTIL_PING, "took {:?}", killed.elapsed());
    assert_eq!(error.kind, CallErrorKind::Unavailable);
    ensure!(error.message.starts_with("connection "), "{}", error.message);
    adapter.keep_alive(2, LEASE);
    let error = adapter.stream_end(2).await?;
    assert_eq!((error.kind, error.message.as_str()), (CallErrorKind::Unavailable, "connection refused"));
    adapter.silence(QUIET).await
}

/// The end of the stream would leave a leader only the reconnect window.
#[tokio::test]
async fn an_overdue_ping_ends_a_watch_but_not_a_keep_alive_stream() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    adapter.keep_alive(1, LEASE);
    adapter.renewal(1).await?;
    adapter.watch(1, WatchTarget::Lock, 1);
    adapter.watch_created(1).await?;
    server.freeze()?;
    adapter.keep_alive(1, LEASE);
    assert_eq!(adapter.watch_end(1).await?.message, "no answer to a ping in time");
    adapter.silence(QUIET).await?;
    server.thaw()?;
    assert_eq!(adapter.renewal(1).await?.1, 30);
    Ok(())
}

#[tokio::test]
async fn a_closed_stream_reports_nothing_and_ends_at_the_server() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    adapter.keep_alive(1, LEASE);
    adapter.renewal(1).await?;
    adapter.keep_alive(1, LEASE);
    adapter.etcd.close_stream(StreamId(1));
    adapter.silence(QUIET).await?;
    Wait::SELDOM
        .until_async("the stream ends at the server", async || {
            Ok(metric(&server, "grpc_server_handled_total", "LeaseKeepAlive").await? == 1)
        })
        .await
}

#[tokio::test]
async fn a_closed_stream_leaves_the_others_open() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    for stream in [1, 2] {
        adapter.keep_alive(stream, LEASE);
        adapter.renewal(stream).await?;
    }
    adapter.etcd.close_stream(StreamId(1));
    adapter.keep_alive(2, LEASE);
    assert_eq!(adapter.renewal(2).await?.1, 30);
    Ok(())
}

#[tokio::test]
async fn too_many_sends_to_a_stream_that_never_opens_end_it() -> Result<()> {
    let nowhere = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let mut adapter = Adapter::new(&plain(vec![format!("http://{}", nowhere.local_addr()?)]), "web-0")?;
    for _ in 0..1000 {
        adapter.keep_alive(1, LeaseId(1));
    }
    let error = adapter.stream_end(1).await?;
    assert_eq!(error.kind, CallErrorKind::Other);
    Ok(())
}
