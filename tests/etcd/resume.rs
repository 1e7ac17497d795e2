//! Resuming the lease of an earlier process, and noticing that another process has resumed it.

use anyhow::{Result, bail, ensure};
use bellwether_election::etcd::{Body, Call, CandidateRecord, LockKey};
use bellwether_types::ids::Nonce;
use support::etcd::EtcdServer;

use crate::harness::{Adapter, LEASE, LOCK, ME, TTL, record, server};

fn record_of_process(nonce: u64) -> CandidateRecord {
    CandidateRecord { nonce: Some(Nonce(nonce)), ..record() }
}

fn candidate_key() -> String {
    format!("{LOCK}/candidates/{ME}")
}

/// A first process has claimed the lock.
async fn claimed(server: &EtcdServer) -> Result<(Adapter, LockKey)> {
    let mut adapter = Adapter::of(server)?;
    adapter.grant(LEASE, TTL).await?;
    let answer = adapter.call(Call::Claim { lease: LEASE, record: record_of_process(1), guard: None }).await?;
    let Body::Claimed { won: true, lock: Some(lock), .. } = answer.body else { bail!("{answer:?}") };
    Ok((adapter, lock))
}

async fn writer(adapter: &mut Adapter) -> Result<Option<Nonce>> {
    let answer = adapter.call(Call::Confirm).await?;
    let Body::Confirmed { candidate, .. } = answer.body else { bail!("{answer:?}") };
    Ok(candidate.and_then(|key| key.writer()))
}

#[tokio::test]
async fn a_confirmation_returns_the_lock_and_the_writer_of_the_candidate_key() -> Result<()> {
    let server = server().await?;
    let (mut adapter, lock) = claimed(&server).await?;
    let answer = adapter.call(Call::Confirm).await?;
    let Body::Confirmed { lock: read, .. } = answer.body else { bail!("{answer:?}") };
    assert_eq!((read.as_ref(), writer(&mut adapter).await?), (Some(&lock), Some(Nonce(1))));
    ensure!(
        answer.header.revision >= lock.mod_revision && answer.header.raft_term.0 > 0,
        "the header has a revision and a Raft term"
    );
    server.put(&candidate_key(), "not a record", 0).await?;
    assert_eq!(writer(&mut adapter).await?, None, "an invalid record names no writer");
    Ok(())
}

#[tokio::test]
async fn a_resumed_candidate_keeps_its_place_and_term_and_becomes_the_writer() -> Result<()> {
    let server = server().await?;
    let (mut adapter, lock) = claimed(&server).await?;
    let place = server.get_kv(&candidate_key()).await?.map(|kv| kv.create_revision());
    for _ in 0..2 {
        let resume = Call::Resume { lease: LEASE, token: lock.create_revision, record: record_of_process(2) };
        let answer = adapter.call(resume).await?;
        let Body::Resumed { candidate: Some(candidate), lock: seen } = answer.body else { bail!("{answer:?}") };
        assert_eq!(seen, Some(lock.clone()), "the lock key is untouched");
        assert_eq!(Some(candidate.create_revision.0), place);
        assert_eq!((candidate.lease, candidate.record), (Some(LEASE), Some(record_of_process(2))));
    }
    assert_eq!(writer(&mut adapter).await?, Some(Nonce(2)));
    Ok(())
}
