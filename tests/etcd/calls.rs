//! What calls write and read. `tests/harness/conformance` checks their conditions and that they are safe to repeat.

use anyhow::{Result, bail, ensure};
use bellwether_election::etcd::{
    Alarms, Body, CANDIDATES_LISTED_MAX, Call, CallErrorKind, CandidateKey, FRONT_SIZE, Place,
};
use bellwether_types::ids::{Identity, LeaseId, Revision};
use support::etcd::{EtcdOptions, EtcdServer};

use crate::harness::{Adapter, LEASE, LOCK, ME, TTL, record, server};

fn my_candidate() -> String {
    format!("{LOCK}/candidates/{ME}")
}

#[tokio::test]
async fn a_probe_reports_the_version_and_the_member() -> Result<()> {
    let server = server().await?;
    let answer = Adapter::of(&server)?.call(Call::Probe).await?;
    let Body::Probed { version: Some(version), alarms } = answer.body else { bail!("{answer:?}") };
    ensure!(version.starts_with("3."), "{version}");
    ensure!(alarms == Alarms::default());
    ensure!(answer.header.cluster.0 != 0 && answer.header.member.0 != 0 && answer.header.raft_term.0 != 0);
    Ok(())
}

#[tokio::test]
async fn a_claim_of_a_free_lock_succeeds_and_returns_the_term() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    let (won, lock, header) = adapter.claim(LEASE).await?;
    ensure!(won);
    assert_eq!(lock.holder, Identity::new(ME));
    assert_eq!(lock.lease, Some(LEASE));
    assert_eq!((lock.create_revision, lock.mod_revision), (header.revision, header.revision));
    assert_eq!(adapter.lock().await?, Some(lock), "the stored lock equals the reported one");
    assert_eq!(server.get(LOCK).await?.as_deref(), Some(ME), "the value is only the identity");
    let candidate = server.get_kv(&my_candidate()).await?;
    ensure!(candidate.is_some_and(|kv| kv.lease() == LEASE.0), "the record has the same lease");
    Ok(())
}

#[tokio::test]
async fn a_second_registration_returns_the_first() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    adapter.grant(LeaseId(4712), TTL).await?;
    let answer = adapter.call(Call::Register { lease: LEASE, record: record() }).await?;
    let mine = CandidateKey {
        name: None,
        identity: Identity::new(ME),
        lease: Some(LEASE),
        create_revision: answer.header.revision,
        mod_revision: answer.header.revision,
        record: Some(record()),
    };
    assert_eq!(answer.body, Body::Registered(mine.clone()));
    let twin = adapter.call(Call::Register { lease: LeaseId(4712), record: record() }).await?;
    assert_eq!(twin.body, Body::Registered(mine));
    Ok(())
}

#[tokio::test]
async fn an_unreadable_record_is_none_and_not_an_error() -> Result<()> {
    let server = server().await?;
    server.put(&my_candidate(), "{\"version\":99}", 0).await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    let answer = adapter.call(Call::Register { lease: LEASE, record: record() }).await?;
    let Body::Registered(candidate) = answer.body else { bail!("{answer:?}") };
    assert_eq!((candidate.record, candidate.lease), (None, None));
    Ok(())
}

#[tokio::test]
async fn a_revoked_lease_deletes_its_keys_and_may_be_revoked_again() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.claim(LEASE).await?;
    let first = adapter.call(Call::Revoke { lease: LEASE }).await?;
    assert_eq!(first.body, Body::Gone);
    assert_eq!(adapter.lock().await?, None);
    let second = adapter.call(Call::Revoke { lease: LEASE }).await?;
    assert_eq!(second.body, Body::Gone);
    ensure!(second.header.revision >= first.header.revision && second.header.cluster == first.header.cluster);
    Ok(())
}

#[tokio::test]
async fn an_observation_returns_the_oldest_candidates_the_count_and_those_ahead() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::of(&server)?;
    let mut revisions = Vec::new();
    for place in 0..40 {
        // The names sort in the reverse order of their registration.
        let name = format!("web-{:02}", 99 - place);
        revisions.push(server.put(&format!("{LOCK}/candidates/{name}"), "", 0).await?);
    }
    server.put(&format!("{LOCK}/candidatesX"), "not one of them", 0).await?;
    server.put(LOCK, "web-99", 0).await?;
    let place = Place { at: Revision(revisions[35]), last: false, unless: Vec::new() };
    let answer = adapter.call(Call::Observe { place: Some(place.clone()) }).await?;
    let Body::Observed { lock, candidates, candidates_total, around, .. } = answer.body else { bail!("{answer:?}") };
    ensure!(lock.is_some_and(|lock| lock.holder == Identity::new("web-99")));
    assert_eq!((candidates.len(), candidates_total), (CANDIDATES_LISTED_MAX, 40));
    let listed: Vec<i64> = candidates.iter().map(|candidate| candidate.create_revision.0).collect();
    assert_eq!(listed, revisions[..CANDIDATES_LISTED_MAX]);
    assert_eq!(candidates[0].identity, Identity::new("web-99"));
    let places = |keys: &[CandidateKey]| keys.iter().map(|key| key.create_revision.0).collect::<Vec<_>>();
    let ahead: Vec<i64> = revisions[35 - FRONT_SIZE..35].iter().rev().copied().collect();
    assert_eq!(places(&around), ahead);
    let answer = adapter.call(Call::Observe { place: Some(Place { last: true, ..place }) }).await?;
    let Body::Observed { around, .. } = answer.body else { bail!("{answer:?}") };
    assert_eq!(places(&around), [ahead, vec![revisions[39]]].concat());
    Ok(())
}

#[tokio::test]
async fn a_full_store_is_a_distinct_error_and_shown_by_a_probe() -> Result<()> {
    let server = EtcdServer::start_with(EtcdOptions { quota_bytes: Some(200_000), ..EtcdOptions::fast() }).await?;
    let mut adapter = Adapter::of(&server)?;
    adapter.grant(LEASE, TTL).await?;
    let filler = "x".repeat(100_000);
    while server.put("/filler", &filler, 0).await.is_ok() {}
    let refused = adapter.refusal(Call::Claim { lease: LEASE, record: record(), guard: None }).await?;
    assert_eq!(refused.kind, CallErrorKind::NoSpace, "{}", refused.message);
    let answer = adapter.call(Call::Probe).await?;
    ensure!(matches!(answer.body, Body::Probed { alarms: Alarms { no_space: true, .. }, .. }), "{answer:?}");
    Ok(())
}
