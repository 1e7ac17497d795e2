//! Tests what the term is for. An application next to each sidecar increments a counter in etcd while the sidecar
//! answers that it leads.
//!
//! The guarded application increments in a transaction that compares the lock key's `create_revision` with the term
//! from the sidecar's answer. The unguarded one is the control and does not compare the term. Both sometimes pause
//! between reading and writing until their term is over. A garbage collection, a swapped page or a suspended machine
//! has the same effect.
//!
//! The term protects against other applications, but not against late writes of the same application. A request that
//! timed out may still be applied in the same term. So both kinds also compare a key of their own, their *life*. They
//! begin another life whenever the outcome of a write is unknown.
//!
//! The store counts as well: a key's `version` is the number of puts since the key was created. Each put should add one
//! to the counter. So the difference between the two is the number of lost increments, whichever answers arrived.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{Compare, CompareOp, KvClient, Txn, TxnOp};
use tokio::time::{sleep, timeout};

use super::client::{Client, REQUEST_TIMEOUT};
use super::{Etcd, lock_key};
use crate::{Background, HttpClient, Moment};

/// The pause between two increments. Two hundred in a short term are enough, and etcd syncs its disk for each one.
const PACE: Duration = Duration::from_millis(50);
/// After this many increments, which take two seconds, the application pauses between reading and writing.
const PAUSE_INTERVAL: u64 = 40;
/// The longest pause. An application then pauses for three quarters of the time, so most terms end in a pause.
const PAUSE_MAX: Duration = Duration::from_secs(6);
/// How much longer than the term a pause lasts. In this time the next leader's application increments the counter.
const BEYOND_THE_TERM: Duration = Duration::from_millis(800);

/// One counter, and the outcomes that its applications have seen.
#[derive(Clone)]
pub struct Counter {
    is_guarded: bool,
    acknowledged: Arc<AtomicU64>,
    not_refused: Arc<AtomicU64>,
}

/// Numbers of increments.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    pub acknowledged: u64,
    /// Those that were acknowledged, and those of unknown outcome.
    not_refused: u64,
    /// According to the store.
    applied: u64,
    /// The value of the counter.
    value: u64,
}

impl Totals {
    /// Increments that were applied and are missing in the counter.
    pub const fn lost(&self) -> u64 {
        self.applied.saturating_sub(self.value)
    }

    /// Whether every acknowledged increment was applied, and no refused one.
    pub const fn adds_up(&self) -> bool {
        self.acknowledged <= self.applied && self.applied <= self.not_refused
    }
}

impl Counter {
    pub fn new(is_guarded: bool) -> Self {
        Self { is_guarded, acknowledged: Arc::default(), not_refused: Arc::default() }
    }

    const fn key(&self) -> &'static str {
        if self.is_guarded { "/counter/guarded" } else { "/counter/unguarded" }
    }

    /// Starts an application that asks the sidecar at this address.
    pub fn start_application(&self, client: &Client, sidecar: SocketAddr) -> Result<Background> {
        let http = HttpClient::new(sidecar, REQUEST_TIMEOUT);
        client.spawn(Application { counter: self.clone(), client: client.clone(), http, kv: None, life: None }.run())
    }

    /// The applications may go on meanwhile: the lower limit is read before the store, and the upper one after it.
    pub fn totals(&self, etcd: &Etcd) -> Result<Totals> {
        let acknowledged = self.acknowledged.load(Ordering::SeqCst);
        let (applied, value) = etcd.ask(async |client| self.read(&mut client.kv_client()).await)?;
        Ok(Totals { acknowledged, not_refused: self.not_refused.load(Ordering::SeqCst), applied, value })
    }

    /// The number of puts, and the value.
    async fn read(&self, kv: &mut KvClient) -> Result<(u64, u64)> {
        let Some(key) = kv.get(self.key(), None).await?.take_kvs().pop() else { return Ok((0, 0)) };
        Ok((key.version().try_into()?, key.value_str()?.parse().context("the counter's value is not a number")?))
    }
}

struct Application {
    counter: Counter,
    client: Client,
    http: HttpClient,
    kv: Option<KvClient>,
    /// The revision of its life. `None` before the first life, and when the last one was given up.
    life: Option<i64>,
}

impl Application {
    async fn run(mut self) {
        let mut turns = 0;
        loop {
            sleep(PACE).await;
            let Some(term) = self.led_term() else { continue };
            turns += 1;
            if self.increment(term, turns % PAUSE_INTERVAL == 0).await.is_err() {
                self.kv = None;
            }
        }
    }

    /// The term in which its sidecar says that it leads. The request is the same as that of a real replica.
    fn led_term(&mut self) -> Option<u64> {
        let answer = self.http.get("/leader").ok().filter(|answer| answer.status == 200)?;
        answer.json()["term"].as_u64()
    }

    /// Reads the counter and writes the next number.
    async fn increment(&mut self, term: u64, pauses: bool) -> Result<()> {
        if self.kv.is_none() {
            self.kv = Some(self.client.connect().await?.kv_client());
        }
        let mut kv = self.kv.clone().context("it was connected before")?;
        let life_key = format!("{}/life-of-{}", self.counter.key(), self.client.host.name());
        if self.life.is_none() {
            // From now on etcd refuses all writes of earlier lives.
            let answer = timeout(REQUEST_TIMEOUT, kv.put(life_key.as_str(), "", None)).await??;
            self.life = answer.header().map(etcd_client::ResponseHeader::revision);
        }
        // Only an acknowledged write keeps the life. The cause of a refusal may be a put to its key that was applied late.
        let life = self.life.take().context("an answer without a header")?;
        let mut compared = vec![Compare::mod_revision(life_key, CompareOp::Equal, life)];
        if self.counter.is_guarded {
            let lock = timeout(REQUEST_TIMEOUT, lock_key(&mut kv, self.client.lock)).await??.context("no lock")?;
            compared.push(Compare::create_revision(lock.key(), CompareOp::Equal, i64::try_from(term)?));
        }
        let (_, value) = timeout(REQUEST_TIMEOUT, self.counter.read(&mut kv)).await??;
        if pauses {
            self.pause(term).await;
        }
        let put = TxnOp::put(self.counter.key(), (value + 1).to_string(), None);
        self.counter.not_refused.fetch_add(1, Ordering::SeqCst);
        if timeout(REQUEST_TIMEOUT, kv.txn(Txn::new().when(compared).and_then([put]))).await??.succeeded() {
            self.counter.acknowledged.fetch_add(1, Ordering::SeqCst);
            self.life = Some(life);
        } else {
            self.counter.not_refused.fetch_sub(1, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Does nothing until the term is over, and a while longer.
    async fn pause(&mut self, term: u64) {
        let most = Moment::now().after(PAUSE_MAX);
        while self.led_term() == Some(term) && !most.passed() {
            sleep(PACE).await;
        }
        sleep(BEYOND_THE_TERM).await;
    }
}

#[test]
fn a_put_that_adds_nothing_is_lost_and_one_that_is_missing_or_was_refused_does_not_add_up() {
    let totals = Totals { acknowledged: 9, not_refused: 10, applied: 10, value: 8 };
    assert!(totals.adds_up() && totals.lost() == 2);
    assert!(!Totals { applied: 8, ..totals }.adds_up() && !Totals { applied: 11, ..totals }.adds_up());
}
