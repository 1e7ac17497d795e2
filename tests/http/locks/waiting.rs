//! Requests that wait for a lock.

use std::time::Duration;

use anyhow::Result;
use bellwether::api::{Limits, LocalApi, PUSH_SLOTS_MAX};
use bellwether::telemetry::metrics::PushKind;
use bellwether_election::{NotLeading, View};
use bellwether_locks::WAITERS_MAX;
use support::eventually;
use support::sidecar::LockStore;

use super::{start, start_limited};
use crate::client::{Client, Events, get, request};
use crate::sidecar::{Sidecar, standby};

impl Sidecar {
    /// Sends a request for the lock `a` that waits, and then `more`.
    async fn waiter(&self, owner: &str, more: &str) -> Result<Client> {
        let (mut client, target) = (self.client().await?, format!("/locks/a?owner={owner}&wait=1h&valid_for=1h"));
        client.send((request("POST", &target, &["Host: localhost"]) + more).as_bytes()).await?;
        Ok(client)
    }

    async fn until_waiting(&self, requests: usize) -> Result<()> {
        let has_slots = || usize::try_from(self.open(PushKind::Locks)) == Ok(requests);
        eventually("so many wait", async || {
            Ok(self.locks.counts().is_some_and(|it| it.waiting == requests) && has_slots())
        })
        .await
    }
}

#[tokio::test]
async fn a_waiter_outlasts_the_time_limits_and_gets_the_lock_when_it_is_released() -> Result<()> {
    let (store, idle) = (LockStore::file()?, Duration::from_millis(300));
    let sidecar = start_limited(&store, Limits { request: idle, idle, ..LocalApi::LIMITS }).await?;
    let first = sidecar.waiter("first", "").await?.answer(false).await?.json();
    let mut waiter = sidecar.waiter("second", &get("/leader")).await?;
    sidecar.until_waiting(1).await?;
    sidecar.lock("POST", "a?owner=impatient&wait=400ms", 409).await?;
    // Its answer may be slower than these limits allow.
    let mut holder = sidecar.client().await?;
    holder.send(request("DELETE", "/locks/a?owner=first", &["Host: localhost"]).as_bytes()).await?;
    let second = waiter.answer(false).await?.json();
    assert!(second["term"].as_i64() > first["term"].as_i64() && second["waited_ms"].as_u64() >= Some(400), "{second}");
    assert_eq!(waiter.answer(false).await?.status, 503, "the connection serves the next request");
    Ok(())
}

#[tokio::test]
async fn a_waiter_that_disconnects_gets_no_lock() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    sidecar.take("a", "first").await?;
    let waiters = [sidecar.waiter("gone", "").await?, sidecar.waiter("sent-more", &get("/leader")).await?];
    sidecar.until_waiting(2).await?;
    drop(waiters);
    sidecar.until_waiting(0).await?;
    sidecar.lock("DELETE", "a?owner=first", 204).await?;
    sidecar.take("a", "next").await.map(drop)
}

#[tokio::test]
async fn a_waiter_that_sends_too_much_is_disconnected_and_gets_no_lock() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    sidecar.take("a", "first").await?;
    let mut waiter = sidecar.waiter("greedy", "").await?;
    sidecar.until_waiting(1).await?;
    waiter.send(get("/").repeat(400).as_bytes()).await?;
    assert!(waiter.until_closed().await?.is_empty());
    sidecar.until_waiting(0).await?;
    sidecar.lock("DELETE", "a?owner=first", 204).await?;
    sidecar.take("a", "next").await.map(drop)
}

#[tokio::test]
async fn a_wait_ends_with_the_owners_release_an_obstacle_or_the_stop() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    sidecar.take("a", "first").await?;
    let mut waiters = Vec::new();
    for owner in ["gives-up", "too-late", "stopped"] {
        waiters.push(sidecar.waiter(owner, "").await?);
        sidecar.until_waiting(waiters.len()).await?;
    }
    sidecar.lock("DELETE", "a?owner=gives-up", 204).await?;
    assert_eq!(waiters[0].answer(false).await?.status, 412);
    sidecar.publish(View { not_leading: Some(NotLeading::StoreReset { is_replicated: false }), ..standby() });
    sidecar.lock("DELETE", "a?owner=first", 204).await?;
    assert_eq!(waiters[1].answer(false).await?.status, 503);
    sidecar.publish(standby());
    sidecar.locks.end_by(bellwether_process::clock::now().boot);
    assert_eq!(waiters[2].answer(false).await?.json()["error"], "this sidecar is stopping");
    Ok(())
}

#[tokio::test]
async fn waiters_are_limited_and_close_no_connection_of_a_poll_or_an_owner() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    let term = sidecar.take("a", "first").await?["term"].take();
    let (mut early, mut waiters) = (sidecar.client().await?, Vec::new());
    early.assert_answered(503).await?;
    for owner in 0..WAITERS_MAX {
        waiters.push(sidecar.waiter(&owner.to_string(), "").await?);
    }
    sidecar.until_waiting(WAITERS_MAX).await?;
    assert!(sidecar.lock("POST", "a?owner=more&wait=1h", 403).await?.body.contains("the maximum"));
    early.assert_answered(503).await?;
    assert_eq!(early.ask("POST", &format!("/locks/a?owner=first&term={term}&valid_for=1h")).await?.status, 200);

    waiters.pop();
    sidecar.until_waiting(waiters.len()).await?;
    let mut streams = Vec::new();
    while waiters.len() + streams.len() < PUSH_SLOTS_MAX {
        streams.push(Events::open(sidecar.api, &[]).await?);
    }
    assert!(sidecar.lock("POST", "a?owner=more&wait=1h", 403).await?.body.contains("no place"));
    sidecar.lock("POST", "free?owner=more&wait=1h", 200).await?;

    // A member of a group gets its list, although it has asked to wait beyond the time limit of a request.
    let (mut member, mut seen) = (sidecar.client().await?, String::new());
    loop {
        let list = member.ask("POST", &format!("/shards/g?owner=m&of=1&valid_for=1h{seen}")).await?;
        assert_eq!(list.status, 200, "{list:?}");
        let next = format!("&wait=1h&seen={}", list.json()["version"].as_str().unwrap_or_default());
        if std::mem::replace(&mut seen, next) == seen {
            return Ok(());
        }
    }
}
