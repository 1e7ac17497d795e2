//! What only etcd has: several endpoints.

use anyhow::{Context as _, Result, ensure};
use bellwether_core::locks::ExpiryOperation::{Confirm, KeepAlive};
use bellwether_core::locks::{Answer, Operation, SessionId};
use support::Proxy;
use support::etcd::{EtcdOptions, EtcdServer};

use super::Client;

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
