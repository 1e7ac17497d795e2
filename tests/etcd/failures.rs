//! Servers that are dead, frozen or silent, and connections that lose all data.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bellwether_election::etcd::{Call, CallErrorKind, EtcdEvent, WatchTarget};
use support::etcd::{EtcdCluster, EtcdOptions};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{Adapter, CALL_TIMEOUT, LEASE, ME, TTL, UNTIL_PING, plain, server};

/// A port on which the kernel accepts connections, but no process answers.
async fn black_hole() -> Result<(TcpListener, String)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    Ok((listener, url))
}

#[tokio::test]
async fn an_unknown_host_name_is_given_as_the_reason() -> Result<()> {
    let mut adapter = Adapter::new(&plain(vec!["http://etcd.invalid:2379".to_owned()]), ME)?;
    let error = adapter.refusal(Call::Confirm).await?;
    assert_eq!(error.kind, CallErrorKind::Unavailable);
    ensure!(error.message.contains("lookup"), "{}", error.message);
    Ok(())
}

#[tokio::test]
async fn a_silent_endpoint_delays_no_other_and_each_request_has_its_own_timeout() -> Result<()> {
    let server = server().await?;
    let (_listener, silent) = black_hole().await?;
    let mut adapter = Adapter::new(&plain(vec![silent, server.endpoint()]), ME)?;
    // This one waits until the test has ended.
    adapter.send(0, CALL_TIMEOUT, Call::Confirm);
    for (endpoint, timeout, expected) in
        [(1, CALL_TIMEOUT, Ok(())), (0, Duration::from_millis(200), Err(CallErrorKind::Timeout))]
    {
        let asked = adapter.send(endpoint, timeout, Call::Confirm);
        match adapter.event().await? {
            EtcdEvent::Responded { id, result } => {
                assert_eq!((id, result.map(drop).map_err(|error| error.kind)), (asked, expected));
            }
            other => bail!("{other:?}"),
        }
    }
    Ok(())
}

#[tokio::test]
async fn calls_find_a_restarted_server() -> Result<()> {
    let mut server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.lock().await?;
    server.kill();
    assert_eq!(adapter.refusal(Call::Confirm).await?.kind, CallErrorKind::Unavailable);
    server.restart().await?;
    adapter.lock().await?;
    Ok(())
}

/// A proxy that passes bytes on. After `silence`, the existing connections carry nothing more, but later ones work.
struct SilencingProxy {
    url: String,
    silence: watch::Sender<bool>,
    _tasks: JoinSet<()>,
}

impl SilencingProxy {
    async fn before(address: String) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let (silence, _) = watch::channel(false);
        let swallowing = silence.clone();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut near, _)) = listener.accept().await {
                let (address, mut swallowed) = (address.clone(), swallowing.subscribe());
                swallowed.mark_unchanged();
                connections.spawn(async move {
                    let Ok(mut far) = TcpStream::connect(address).await else { return };
                    tokio::select! {
                        _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
                        _ = swallowed.changed() => std::future::pending().await,
                    }
                });
            }
        });
        Ok(Self { url, silence, _tasks: tasks })
    }
}

#[tokio::test]
async fn a_connection_without_answers_is_closed_after_one_timeout() -> Result<()> {
    let server = server().await?;
    let swallower = SilencingProxy::before(server.client_address(0)).await?;
    let mut adapter = Adapter::new(&plain(vec![swallower.url.clone()]), ME)?;
    adapter.lock().await?;
    swallower.silence.send_replace(true);
    let result = adapter.try_call_at(0, Duration::from_secs(1), Call::Confirm).await?;
    ensure!(result.is_err_and(|error| error.kind == CallErrorKind::Timeout));
    let asked = Instant::now();
    adapter.lock().await?;
    ensure!(asked.elapsed() < UNTIL_PING, "no ping was needed: {:?}", asked.elapsed());
    Ok(())
}

#[tokio::test]
async fn a_silent_stream_ends_when_a_spare_connection_gets_a_response() -> Result<()> {
    let server = server().await?;
    let swallower = SilencingProxy::before(server.client_address(0)).await?;
    let mut adapter = Adapter::new(&plain(vec![swallower.url.clone()]), ME)?;
    adapter.grant(LEASE, TTL).await?;
    adapter.keep_alive(1, LEASE);
    adapter.renewal(1).await?;
    swallower.silence.send_replace(true);
    adapter.keep_alive(1, LEASE);
    assert_eq!(adapter.stream_end(1).await?.kind, CallErrorKind::Timeout);
    assert_eq!(adapter.connections, 2, "the spare connection is reported before it is used");
    let asked = Instant::now();
    adapter.keep_alive(2, LEASE);
    assert_eq!(adapter.renewal(2).await?.1, 30);
    ensure!(asked.elapsed() < UNTIL_PING, "no ping was needed: {:?}", asked.elapsed());
    Ok(())
}

#[tokio::test]
async fn a_member_without_a_leader_refuses_calls_and_ends_streams_and_watches() -> Result<()> {
    let mut cluster = EtcdCluster::start(EtcdOptions { members: 3, ..EtcdOptions::fast() }).await?;
    let mut adapter = Adapter::new(&plain(vec![cluster.endpoint(0)]), ME)?;
    adapter.grant(LEASE, TTL).await?;
    adapter.keep_alive(1, LEASE);
    adapter.renewal(1).await?;
    adapter.watch(1, WatchTarget::Lock, 1);
    adapter.watch_created(1).await?;
    cluster.kill(1);
    cluster.kill(2);
    let mut ended = Vec::new();
    while ended.len() < 2 {
        match adapter.event().await? {
            EtcdEvent::StreamEnded { error, .. } | EtcdEvent::WatchEnded { error, .. } => ended.push(error),
            other => bail!("{other:?}"),
        }
    }
    ended.push(adapter.refusal(Call::Confirm).await?);
    for error in ended {
        assert_eq!((error.kind, error.message.as_str()), (CallErrorKind::Unavailable, "etcdserver: no leader"));
    }
    Ok(())
}

#[tokio::test]
async fn requests_beyond_the_limit_are_refused() -> Result<()> {
    let (_listener, silent) = black_hole().await?;
    let mut adapter = Adapter::new(&plain(vec![silent]), ME)?;
    for _ in 0..257 {
        adapter.send(0, Duration::from_millis(250), Call::Confirm);
    }
    let mut kinds = Vec::new();
    for _ in 0..257 {
        match adapter.event().await? {
            EtcdEvent::Responded { result: Err(error), .. } => kinds.push(error.kind),
            other => bail!("{other:?}"),
        }
    }
    assert_eq!(kinds[0], CallErrorKind::Other);
    ensure!(kinds[1..].iter().all(|kind| *kind == CallErrorKind::Timeout));
    let result = adapter.try_call_at(0, Duration::from_millis(10), Call::Confirm).await?;
    ensure!(result.is_err_and(|error| error.kind == CallErrorKind::Timeout), "a new call is accepted again");
    Ok(())
}
