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
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{Compare, CompareOp, KvClient, Txn, TxnOp};
use support::{HttpClient, Moment};
use tokio::time::{sleep, timeout};

use crate::access::EtcdAccess;
use crate::group::LOCK_KEY;

/// The pause between two increments. Two hundred in a short reign are enough, and etcd syncs its disk for each one.
const PACE: Duration = Duration::from_millis(50);
/// How long a request may take before its outcome counts as unknown. Shorter than a failover.
const PATIENCE: Duration = Duration::from_millis(800);
/// After this many increments, which take two seconds, the application pauses between reading and writing.
const PAUSE_INTERVAL: u64 = 40;
/// The longest pause. An application then pauses for three quarters of the time, so most reigns end in a pause.
const PAUSE_MAX: Duration = Duration::from_secs(6);
/// How much longer than the term a pause lasts. In this time the next leader's application increments the counter.
const BEYOND_THE_TERM: Duration = Duration::from_millis(800);

/// Whether increments are guarded by the term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncrementGuard {
    /// They are.
    Term,
    /// They are not: the control.
    None,
}

impl IncrementGuard {
    /// The counter's key.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Term => "/counter/guarded",
            Self::None => "/counter/unguarded",
        }
    }
}

/// The outcomes that one application has seen.
#[derive(Debug, Default)]
pub struct OutcomeCounts {
    acknowledged: AtomicU64,
    unknown: AtomicU64,
}

/// The outcomes that all applications of one kind have seen, and the state of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CounterTotals {
    /// Increments that etcd has acknowledged.
    pub acknowledged: u64,
    /// Increments of unknown outcome.
    pub unknown: u64,
    /// Puts that were applied, according to the store.
    pub applied: u64,
    /// The value of the counter.
    pub value: u64,
}

impl CounterTotals {
    /// Increments that were applied and are missing in the counter.
    pub const fn lost(&self) -> u64 {
        self.applied.saturating_sub(self.value)
    }

    /// Adds the counts of another store.
    pub const fn and(self, other: Self) -> Self {
        Self {
            acknowledged: self.acknowledged + other.acknowledged,
            unknown: self.unknown + other.unknown,
            applied: self.applied + other.applied,
            value: self.value + other.value,
        }
    }

    /// Whether every acknowledged increment was applied, and every applied one was acknowledged or of unknown outcome.
    pub const fn adds_up(&self) -> bool {
        self.acknowledged <= self.applied && self.applied <= self.acknowledged + self.unknown
    }
}

/// The addresses and keys that an application needs.
#[derive(Clone)]
pub struct ApplicationTarget {
    /// The local API of its sidecar.
    pub sidecar: SocketAddr,
    /// The endpoints of etcd, as the sidecar reaches them.
    pub endpoints: Vec<String>,
    /// How the application connects to them.
    pub access: EtcdAccess,
    /// The key for the life of the application.
    pub life_key: String,
}

/// An application on its own thread. Dropping it ends it.
pub struct CountingApplication {
    guard: IncrementGuard,
    tally: Arc<OutcomeCounts>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl CountingApplication {
    /// Starts counting. The sockets of the application belong to the network of the caller.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(place: ApplicationTarget, guard: IncrementGuard) -> Result<Self> {
        let (tally, stop) = (Arc::new(OutcomeCounts::default()), Arc::new(AtomicBool::new(false)));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (book, stopped) = (Arc::clone(&tally), Arc::clone(&stop));
        let http = HttpClient::new(place.sidecar, PATIENCE);
        let app = CountingLoop { place, guard, http, life: None, book, stopped };
        let thread = thread::Builder::new()
            .name(format!("application, {guard:?}"))
            .spawn(move || runtime.block_on(app.run()))
            .context("cannot start an application's thread")?;
        Ok(Self { guard, tally, stop, thread: Some(thread) })
    }

    /// Ends the application. It counts no more, and every outcome that it knows is recorded.
    pub fn finish(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}

impl Drop for CountingApplication {
    fn drop(&mut self) {
        self.finish();
    }
}

/// The totals of the applications of one kind. They are exact once the applications have ended.
///
/// # Errors
/// When etcd does not answer, or the key holds no number.
pub async fn count(
    applications: &[CountingApplication],
    guard: IncrementGuard,
    kv: &mut KvClient,
) -> Result<CounterTotals> {
    let mut count = CounterTotals::default();
    for tally in applications.iter().filter(|it| it.guard == guard).map(|it| &it.tally) {
        count.acknowledged += tally.acknowledged.load(Ordering::Relaxed);
        count.unknown += tally.unknown.load(Ordering::Relaxed);
    }
    let mut answer = kv.get(guard.key(), None).await?;
    if let Some(kv) = answer.take_kvs().into_iter().next() {
        count.applied = u64::try_from(kv.version())?;
        count.value = kv.value_str()?.parse().context("the counter's value is not a number")?;
    }
    Ok(count)
}

struct CountingLoop {
    place: ApplicationTarget,
    guard: IncrementGuard,
    http: HttpClient,
    /// The revision of its life. `None` before the first life, and when the last one was given up.
    life: Option<i64>,
    book: Arc<OutcomeCounts>,
    stopped: Arc<AtomicBool>,
}

/// The outcome of an increment.
enum IncrementOutcome {
    Acknowledged,
    Refused,
    Unknown,
}

impl CountingLoop {
    async fn run(mut self) {
        let mut client = None;
        let mut turns = 0;
        while !self.stopped.load(Ordering::Relaxed) {
            sleep(PACE).await;
            let Some(term) = self.led_term() else { continue };
            let Some(kv) = self.connected(&mut client).await else { continue };
            turns += 1;
            match self.increment(kv, term, turns % PAUSE_INTERVAL == 0).await {
                Ok(IncrementOutcome::Acknowledged) => add_one(&self.book.acknowledged),
                Ok(IncrementOutcome::Refused) => {
                    // The cause may be the life key: an earlier put to it that timed out may have been applied late.
                    self.life = None;
                }
                Ok(IncrementOutcome::Unknown) => {
                    add_one(&self.book.unknown);
                    (self.life, client) = (None, None);
                }
                // Nothing was written.
                Err(_unread) => client = None,
            }
        }
    }

    /// The term in which its sidecar says that it leads. The request is the same as that of a real replica.
    fn led_term(&mut self) -> Option<u64> {
        let answer = self.http.get("/leader").ok().filter(|answer| answer.status == 200)?;
        answer.json()["term"].as_u64()
    }

    async fn connected<'a>(&self, client: &'a mut Option<KvClient>) -> Option<&'a mut KvClient> {
        if client.is_none() {
            let connected = self.place.access.connect(&self.place.endpoints).await;
            *client = connected.ok().map(|client| client.kv_client());
        }
        client.as_mut()
    }

    /// Reads the counter and writes the next number. An error means that nothing was written.
    async fn increment(&mut self, kv: &mut KvClient, term: u64, pauses: bool) -> Result<IncrementOutcome> {
        let key = self.guard.key();
        let life = self.live(kv).await?;
        let mut answer = timeout(PATIENCE, kv.get(key, None)).await??;
        let value = match answer.take_kvs().into_iter().next() {
            Some(kv) => kv.value_str()?.parse::<u64>()?,
            None => 0,
        };
        if pauses {
            self.pause(term).await;
        }
        let put = TxnOp::put(key, (value + 1).to_string(), None);
        let mut compared = vec![Compare::mod_revision(self.place.life_key.as_str(), CompareOp::Equal, life)];
        if self.guard == IncrementGuard::Term {
            compared.push(Compare::create_revision(LOCK_KEY, CompareOp::Equal, i64::try_from(term)?));
        }
        let transaction = Txn::new().when(compared).and_then([put]);
        Ok(match timeout(PATIENCE, kv.txn(transaction)).await {
            Ok(Ok(answer)) if answer.succeeded() => IncrementOutcome::Acknowledged,
            Ok(Ok(_)) => IncrementOutcome::Refused,
            Ok(Err(_)) | Err(_) => IncrementOutcome::Unknown,
        })
    }

    /// The revision of its life. Begins another life if it has none. Then etcd refuses all writes of earlier lives.
    async fn live(&mut self, kv: &mut KvClient) -> Result<i64> {
        if self.life.is_none() {
            let answer = timeout(PATIENCE, kv.put(self.place.life_key.as_str(), "", None)).await??;
            self.life = answer.header().map(etcd_client::ResponseHeader::revision);
        }
        self.life.context("an answer without a header")
    }

    /// Does nothing until the term is over, and a while longer.
    async fn pause(&mut self, term: u64) {
        let most = Moment::now().after(PAUSE_MAX);
        while self.led_term() == Some(term) && !most.passed() && !self.stopped.load(Ordering::Relaxed) {
            sleep(PACE).await;
        }
        sleep(BEYOND_THE_TERM).await;
    }
}

fn add_one(number: &AtomicU64) {
    number.fetch_add(1, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_that_adds_nothing_is_a_lost_increment() {
        let count = CounterTotals { acknowledged: 9, unknown: 1, applied: 10, value: 8 };
        assert!(count.adds_up());
        assert_eq!(count.lost(), 2);
    }

    #[test]
    fn an_acknowledged_increment_that_never_came_to_be_does_not_add_up() {
        assert!(!CounterTotals { acknowledged: 10, applied: 9, value: 9, ..CounterTotals::default() }.adds_up());
        assert!(!CounterTotals { acknowledged: 9, unknown: 1, applied: 11, value: 11 }.adds_up());
    }
}
