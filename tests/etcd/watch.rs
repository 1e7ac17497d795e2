//! Watches: each is acknowledged, reports every change once and in order, and ends once.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bellwether_election::etcd::{Body, Call, CallErrorKind, EtcdEvent, WatchTarget, WatchedChange};
use bellwether_types::ids::{Identity, Revision, WatchId};
use support::Wait;

use crate::harness::{Adapter, LEASE, LOCK, TTL, metric, record, server};

const QUIET: Duration = Duration::from_millis(300);

async fn change(adapter: &mut Adapter, wanted: u64) -> Result<WatchedChange> {
    match adapter.event().await? {
        EtcdEvent::WatchChanged { watch, header, change } if watch == WatchId(wanted) => {
            ensure!(header.revision >= change.revision());
            Ok(change)
        }
        other => bail!("expected a change on watch {wanted}, got {other:?}"),
    }
}

#[tokio::test]
async fn the_lock_key_s_changes_are_reported_in_order() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.watch(1, WatchTarget::Lock, 1);
    adapter.watch_created(1).await?;
    let created = server.put(LOCK, "web-1", 0).await?;
    let again = server.put(LOCK, "by-hand", 0).await?;
    let deleted = server.delete(LOCK).await?;
    let WatchedChange::LockPut(first) = change(&mut adapter, 1).await? else { bail!("no put") };
    assert_eq!(first.holder, Identity::new("web-1"));
    assert_eq!((first.create_revision, first.mod_revision), (Revision(created), Revision(created)));
    let WatchedChange::LockPut(second) = change(&mut adapter, 1).await? else { bail!("no second put") };
    assert_eq!(second.holder, Identity::new("by-hand"));
    assert_eq!((second.create_revision, second.mod_revision), (Revision(created), Revision(again)));
    assert_eq!(change(&mut adapter, 1).await?, WatchedChange::Deleted(Revision(deleted)));
    adapter.silence(QUIET).await
}

#[tokio::test]
async fn a_watch_from_an_old_revision_catches_up() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    server.put(LOCK, "web-1", 0).await?;
    let second = server.put(LOCK, "web-2", 0).await?;
    let deleted = server.delete(LOCK).await?;
    adapter.watch(1, WatchTarget::Lock, second);
    adapter.watch_created(1).await?;
    assert_eq!(change(&mut adapter, 1).await?.revision(), Revision(second));
    assert_eq!(change(&mut adapter, 1).await?, WatchedChange::Deleted(Revision(deleted)));
    Ok(())
}

#[tokio::test]
async fn a_candidate_s_watch_sees_that_candidate_only() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::named(&server, "web-1")?;
    adapter.watch(1, WatchTarget::Candidate(Identity::new("web-1")), 1);
    adapter.watch_created(1).await?;
    server.put(LOCK, "web-9", 0).await?;
    server.put(&format!("{LOCK}/candidates/web-10"), "", 0).await?;
    adapter.grant(LEASE, TTL).await?;
    let id = adapter.send(0, TTL, Call::Register { lease: LEASE, record: record() });
    let registered = loop {
        match adapter.event().await? {
            EtcdEvent::WatchChanged { change: WatchedChange::CandidatePut(candidate), .. } => break candidate,
            EtcdEvent::Responded { id: answered, .. } if answered == id => {}
            other => bail!("{other:?}"),
        }
    };
    assert_eq!((registered.identity, registered.record), (Identity::new("web-1"), Some(record())));
    server.revoke(LEASE.0).await?;
    loop {
        match adapter.event().await? {
            EtcdEvent::WatchChanged { change: WatchedChange::Deleted(_), .. } => return Ok(()),
            EtcdEvent::Responded { id: answered, .. } if answered == id => {}
            other => bail!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_watch_of_all_candidates_reports_registrations_only() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::named(&server, "web-1")?;
    adapter.watch(1, WatchTarget::Line, 1);
    adapter.watch_created(1).await?;
    server.put(LOCK, "web-9", 0).await?;
    server.put(&format!("{LOCK}/candidatesX"), "", 0).await?;
    server.put(&format!("{LOCK}/candidates/web-9"), "", 0).await?;
    server.delete(&format!("{LOCK}/candidates/web-9")).await?;
    adapter.grant(LEASE, TTL).await?;
    adapter.call(Call::Register { lease: LEASE, record: record() }).await?;
    for (name, record) in [("web-9", None), ("web-1", Some(record()))] {
        let WatchedChange::CandidatePut(key) = change(&mut adapter, 1).await? else {
            bail!("expected only registrations")
        };
        assert_eq!((key.identity, key.record), (Identity::new(name), record));
    }
    server.revoke(LEASE.0).await?;
    adapter.silence(QUIET).await
}

#[tokio::test]
async fn an_announcement_is_only_reported_with_the_lock_key() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    let (won, lock, _) = adapter.claim(LEASE).await?;
    assert!(won);
    adapter.watch(1, WatchTarget::Announcement, 1);
    adapter.watch_created(1).await?;
    let announcement = format!("{LOCK}/announced");
    for garbage in
        ["", "web-0", r#"{"version":3,"identity":"web-9","token":7}"#, r#"{"version":1,"identity":"web-9","token":0}"#]
    {
        server.put(&announcement, garbage, 0).await?;
    }
    server.delete(&announcement).await?;
    let token = lock.create_revision;
    let answer = adapter.call(Call::Announce { lease: LEASE, token, version: token }).await?;
    assert_eq!(answer.body, Body::Announced);
    assert_eq!(change(&mut adapter, 1).await?, WatchedChange::Announced(answer.header.revision, lock, None));
    server.revoke(LEASE.0).await?;
    adapter.silence(QUIET).await
}

#[tokio::test]
async fn a_watch_from_a_compacted_revision_ends_as_compacted() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    let first = server.put(LOCK, "web-1", 0).await?;
    let last = server.put(LOCK, "web-2", 0).await?;
    server.compact(last).await?;
    adapter.watch(1, WatchTarget::Lock, first);
    let error = loop {
        match adapter.event().await? {
            EtcdEvent::WatchCreated { .. } => {}
            EtcdEvent::WatchEnded { watch: WatchId(1), error } => break error,
            other => bail!("{other:?}"),
        }
    };
    assert_eq!(error.kind, CallErrorKind::Compacted);
    assert_eq!(error.message, format!("revisions before {last} have been compacted"));
    adapter.silence(QUIET).await
}

#[tokio::test]
async fn a_killed_server_ends_the_watch_once() -> Result<()> {
    let mut server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.watch(1, WatchTarget::Lock, 1);
    adapter.watch_created(1).await?;
    server.kill();
    let error = adapter.watch_end(1).await?;
    assert_eq!(error.kind, CallErrorKind::Unavailable, "{}", error.message);
    adapter.silence(QUIET).await
}

#[tokio::test]
async fn a_dropped_watch_reports_nothing_and_ends_at_the_server() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.watch(1, WatchTarget::Lock, 1);
    adapter.watch_created(1).await?;
    adapter.etcd.unwatch(WatchId(1));
    server.put(LOCK, "web-1", 0).await?;
    adapter.silence(QUIET).await?;
    Wait::SELDOM
        .until_async("the watch ends at the server", async || {
            Ok(metric(&server, "grpc_server_handled_total", "Watch").await? == 1)
        })
        .await
}
