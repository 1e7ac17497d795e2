//! The shortest possible handover of a lock on etcd: a revoke, the watch event that it causes, and the transaction that
//! creates the key again, one after another on one connection.
//!
//! A program that was just busy is faster, and so is etcd. The electors are idle before the signal, so the floor to
//! compare them with is measured after a pause. The other floor shows how much of the time is needed to wake up.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_client::{Client, Compare, CompareOp, EventType, PutOptions, Txn, TxnOp};
use serde::{Deserialize, Serialize};
use support::Moment;

use crate::environment::runtime;
use crate::group::SETTLE;
use crate::stats::Times;

const KEY: &str = "/floor";
/// Long enough not to expire during a trial.
const TTL_SECONDS: i64 = 60;

/// The times of the handovers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Floor {
    /// After [`SETTLE`] without a request, like the electors.
    pub settled: Times,
    /// Right after other requests.
    pub busy: Times,
}

impl Floor {
    /// Adds the times of another floor.
    pub fn extend(&mut self, other: &Self) {
        self.settled.extend(&other.settled);
        self.busy.extend(&other.busy);
    }
}

/// Measures both floors this many times, in turn.
///
/// # Errors
/// When etcd refuses.
pub fn measure(endpoint: &str, trials: usize) -> Result<Floor> {
    runtime()?.block_on(async {
        let mut client = Client::connect([endpoint], None).await?;
        let mut floor = Floor::default();
        for _ in 0..trials {
            floor.settled.push(hand_over(&mut client, SETTLE).await?);
            floor.busy.push(hand_over(&mut client, Duration::ZERO).await?);
        }
        Ok(floor)
    })
}

/// One handover, this long after the requests that prepare it.
async fn hand_over(client: &mut Client, pause: Duration) -> Result<Duration> {
    let (held, next) = (grant(client).await?, grant(client).await?);
    ensure!(claim(client, held).await?, "{KEY} is held");
    let mut events = client.watch(KEY, None).await?;
    tokio::time::sleep(pause).await;
    let begun = Moment::now();
    // The next holder acts on the event, which arrives before the answer to the revoke.
    let mut releasing = client.lease_client();
    let released = tokio::spawn(async move { releasing.revoke(held).await });
    loop {
        let answer = events.message().await?.context("the watch has ended")?;
        if answer.events().iter().any(|event| event.event_type() == EventType::Delete) {
            break;
        }
    }
    ensure!(claim(client, next).await?, "{KEY} is held");
    let taken = Moment::now().since(begun);
    released.await??;
    client.lease_client().revoke(next).await?;
    Ok(taken)
}

async fn grant(client: &mut Client) -> Result<i64> {
    Ok(client.lease_grant(TTL_SECONDS, None).await?.id())
}

async fn claim(client: &mut Client, lease: i64) -> Result<bool> {
    let free = Compare::create_revision(KEY, CompareOp::Equal, 0);
    let put = TxnOp::put(KEY, "floor", Some(PutOptions::new().with_lease(lease)));
    let read = TxnOp::get(KEY, None);
    Ok(client.txn(Txn::new().when([free]).and_then([put]).or_else([read])).await?.succeeded())
}
