//! The single read of an election that the command line uses.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bellwether_election::etcd::Layout;
use bellwether_types::ids::Identity;

use crate::harness::{Adapter, LEASE, LOCK, ME, TTL, lock_key, plain, read_election, record, server};

const TIMEOUT: Duration = Duration::from_secs(5);

#[tokio::test]
async fn a_snapshot_has_the_lock_its_remaining_time_and_the_candidates() -> Result<()> {
    let server = server().await?;
    let (_, lock, header) = Adapter::of(&server)?.claim(LEASE).await?;
    let snapshot = read_election(&plain(server.endpoints()), &lock_key(), TIMEOUT).await?;
    assert_eq!(snapshot.lock, Some(lock));
    assert_eq!(snapshot.revision, header.revision);
    let remaining = snapshot.lock_lease_remaining.context("the lock has no lease")?;
    ensure!(remaining <= TTL && remaining >= TTL - Duration::from_secs(5), "{remaining:?}");
    assert_eq!((snapshot.candidates.len(), snapshot.candidates_total), (1, 1));
    assert_eq!(snapshot.candidates[0].identity, Identity::new(ME));
    assert_eq!(snapshot.candidates[0].record, Some(record()));
    Ok(())
}

#[tokio::test]
async fn a_lock_without_a_lease_and_no_lock_have_no_remaining_time() -> Result<()> {
    let server = server().await?;
    let config = plain(server.endpoints());
    let nothing = read_election(&config, &lock_key(), TIMEOUT).await?;
    assert_eq!((nothing.lock, nothing.lock_lease_remaining), (None, None));
    server.put(LOCK, "by-hand", 0).await?;
    let stuck = read_election(&config, &lock_key(), TIMEOUT).await?;
    ensure!(stuck.lock.is_some_and(|lock| lock.lease.is_none()));
    assert_eq!(stuck.lock_lease_remaining, None);
    Ok(())
}

#[tokio::test]
async fn a_queue_s_oldest_key_is_the_lock_and_is_named() -> Result<()> {
    let server = server().await?;
    let (config, queue) = (plain(server.endpoints()), lock_key().with(Layout::Queue));
    server.put(&format!("{LOCK}/5f"), "by-hand", 0).await?;
    server.put(&format!("{LOCK}/60"), "", 0).await?;
    let snapshot = read_election(&config, &queue, TIMEOUT).await?;
    assert_eq!(snapshot.lock_key, format!("{LOCK}/5f"));
    assert_eq!(snapshot.lock.context("there is no lock")?.holder, Identity::new("by-hand"));
    let names: Vec<&str> = snapshot.candidates.iter().map(|candidate| candidate.identity.as_str()).collect();
    assert_eq!(names, ["by-hand", "60"], "a key without a value is reported by its name");
    Ok(())
}

#[tokio::test]
async fn a_queue_refuses_the_keys_of_the_other_lock() -> Result<()> {
    let server = server().await?;
    Adapter::of(&server)?.claim(LEASE).await?;
    let queue = lock_key().with(Layout::Queue);
    let error =
        read_election(&plain(server.endpoints()), &queue, TIMEOUT).await.err().context("the read was not refused")?;
    ensure!(error.to_string().contains("choose another --lock-key, or stop all its sidecars first"), "{error}");
    Ok(())
}

#[tokio::test]
async fn endpoints_are_tried_in_turn_and_all_errors_are_reported() -> Result<()> {
    let mut server = server().await?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let silent = format!("http://{}", listener.local_addr()?);
    let config = plain(vec![silent.clone(), server.endpoint()]);
    let timeout = Duration::from_millis(300);
    ensure!(read_election(&config, &lock_key(), timeout).await?.lock.is_none());
    server.kill();
    let error =
        read_election(&config, &lock_key(), timeout).await.err().context("the read succeeded without an etcd")?;
    let told = format!(
        "no etcd endpoint answered: {silent}: no answer within 300ms; {}: connection refused",
        server.endpoint()
    );
    assert_eq!(error.to_string(), told);
    Ok(())
}
