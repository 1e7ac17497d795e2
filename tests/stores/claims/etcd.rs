//! What only etcd has: several endpoints, and reads that can be stale.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive};
use bellwether_locks::{Answer, Call, Operation, SessionId, Subject};
use support::Proxy;
use support::etcd::{EtcdCluster, EtcdOptions, EtcdServer};

use super::{Client, slot};

/// A paused leader of etcd also silences the members that have forwarded a call to it.
#[tokio::test]
async fn a_session_in_etcd_is_renewed_through_any_endpoint_that_answers() -> Result<()> {
    let etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    let address = etcd.endpoint().trim_start_matches("http://").parse()?;
    let silent = [Proxy::start(address)?, Proxy::start(address)?];
    let endpoints = format!("http://{},http://{},{}", silent[0].address(), silent[1].address(), etcd.endpoint());
    let client = Client::with(&["--etcd-endpoints", &endpoints], "test", 1).await?;
    silent.iter().for_each(Proxy::black_hole);
    for operation in [Operation::Expiry(KeepAlive(SessionId(1))), Operation::Expiry(Confirm(SessionId(1)))] {
        ensure!(matches!(client.call(operation).await?, Answer::Alive(_)));
    }
    client.call(Operation::ListOwn(SessionId(1))).await.context("other calls stay with a silent endpoint").map(drop)
}

/// The third member is not listed, so only another request to the follower gets through before etcd's own timeout.
#[tokio::test]
async fn a_renewal_that_a_member_has_forwarded_to_a_paused_leader_is_sent_to_it_again() -> Result<()> {
    let etcd = EtcdCluster::start(EtcdOptions { members: 3, ..EtcdOptions::default() }).await?;
    let leader = etcd.wait_for_leader().await?;
    let endpoints = format!("{},{}", etcd.endpoint((leader + 1) % 3), etcd.endpoint(leader));
    let client = Client::with(&["--etcd-endpoints", &endpoints], "test", 1).await?;
    etcd.freeze(leader)?;
    let operation = Operation::Expiry(KeepAlive(SessionId(1)));
    let call = Call { subject: Subject::Session, server: client.server, operation };
    support::eventually("a renewal", async || {
        let result = client.claims.call(call.clone(), Duration::from_secs(2)).await;
        ensure!(!format!("{result:?}").contains("request timed out"), "{result:?}");
        Ok(matches!(result, Ok(Answer::Alive(_))))
    })
    .await
}

#[tokio::test]
async fn only_the_holder_of_a_lock_reads_it_through_raft() -> Result<()> {
    let etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    let client = Client::with(&["--etcd-endpoints", &etcd.endpoint()], "test", 1).await?;
    let (lock, mut operator) = (slot("migrate", 0), etcd_client::Client::connect([etcd.endpoint()], None).await?);
    client.claim(&lock).await?;
    for holds in [false, true] {
        let length = operator.status().await?.raft_index();
        let read = Operation::Read { name: lock.name.clone(), slots: 0..1, waits: false, holds };
        ensure!(client.claims(read).await?.len() == 1);
        ensure!((operator.status().await?.raft_index() > length) == holds, "{holds}");
    }
    Ok(())
}
