//! Sends requests to the primary, and waits for their responses. Concurrent calls share one connection.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bellwether_net::adaptive_timeout::AdaptiveTimeout;
use bellwether_types::response_time::response_limit;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};
use tokio::task::JoinSet;
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};

use super::answer::Answer;
use super::batch::JobStatement;
use super::connector::{Connector, LinkUse};
use super::database::Database;
use super::failure::{LOCK_TIMEOUT, NOT_PRIMARY, PostgresError, TABLE};
use super::search::Primary;
use super::server_settings::{ALWAYS_REPLICATED, AS_APPLICATION, COMMIT};
use super::session::Values;

/// How long a notification may delay the response to a write. The server logs an error if a process exits with an open
/// request.
const ANNOUNCE_WAIT_MAX: Duration = Duration::from_millis(250);
/// On a slow server, the next renewal is due when a write ends. It reaches the connection within this time.
const RENEWAL_HEAD_START: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(super) struct Link {
    pub(super) database: Arc<Database>,
    pub(super) connector: Arc<Connector>,
    reads: Arc<AdaptiveTimeout>,
    writes: Arc<Writes>,
    /// A notification may have to wait for its turn after its caller has gone.
    announcing: Arc<bellwether_process::mutex::Mutex<JoinSet<Result<(), Elapsed>>>>,
}

#[derive(Default)]
struct Writes {
    timeout: AdaptiveTimeout,
    /// Held during a write.
    open: Mutex<()>,
    /// Held by the request that has [yielded to writes](yield_to_writes).
    others: Arc<Mutex<()>>,
}

impl Link {
    pub(super) fn new(database: &Arc<Database>, purpose: LinkUse) -> Self {
        let connector = Connector::new(database, purpose);
        let (reads, writes, announcing) = Default::default();
        Self { database: Arc::clone(database), connector, reads, writes, announcing }
    }

    /// Runs a statement whose rows are [`Answer`]s. The time for its response counts from when there is a connection.
    pub(super) async fn run<R: DeserializeOwned + Send>(
        &self,
        sql: &str,
        values: Values<'_>,
        attempt_timeout: Duration,
    ) -> Result<Vec<Answer<R>>, PostgresError> {
        let is_write = ["INSERT INTO ", "UPDATE ", "DELETE FROM "].iter().any(|command| sql.contains(command));
        let is_job = self.connector.purpose == LinkUse::Jobs;
        // Only a lost write of a job can make something happen twice.
        let commit = if is_job { ALWAYS_REPLICATED } else { AS_APPLICATION };
        let _open = is_write.then(|| self.writes.open.try_lock());
        let _turn = yield_to_writes(self.turns().filter(|_| !is_write), attempt_timeout).await;
        let primary = self.connector.connection(attempt_timeout).await?;
        let sql = sql.replacen(COMMIT, commit, 1).replace(TABLE, &primary.table.name);
        let request = async {
            let rows = if is_job && !primary.session.is_direct() {
                let values = values.iter().map(|value| value.map(str::to_owned)).collect();
                primary.batches.run(&primary, JobStatement { sql, values, is_write }, attempt_timeout).await?
            } else {
                primary.session.run(&sql, values, attempt_timeout).await?
            };
            // Jobs take the server of the latest response for the primary, so a former one must not respond later.
            if is_job && self.connector.is_replaced(&primary) {
                return Err(PostgresError::passing("the response came after its connection had been replaced"));
            }
            rows.iter().map(|row| Answer::parse(row)?.ok_or_else(|| PostgresError::passing(NOT_PRIMARY))).collect()
        };
        self.wait(if is_write { &self.writes.timeout } else { &self.reads }, &primary, request.boxed(), attempt_timeout)
            .await
    }

    /// Returns when the server has passed the notifications on.
    pub(super) async fn notify(
        &self,
        channel: &str,
        payloads: &[String],
        attempt_timeout: Duration,
    ) -> Result<(), PostgresError> {
        let _turn = yield_to_writes(self.turns(), attempt_timeout).await;
        let primary = self.connector.connection(attempt_timeout).await?;
        let request = primary.session.notify(channel, payloads, attempt_timeout);
        self.wait(&self.reads, &primary, request.boxed(), attempt_timeout).await
    }

    pub(super) fn has_slow_writes(&self, attempt_timeout: Duration) -> bool {
        self.writes.timeout.is_slow(attempt_timeout)
    }

    /// Whether each round trip is overdue, also one without a commit.
    pub(super) fn is_far_away(&self, attempt_timeout: Duration) -> bool {
        [&self.writes.timeout, &*self.reads].iter().all(|it| it.is_slow(attempt_timeout.saturating_mul(3) / 2))
    }

    /// Whether each request waits for the response to the one before it.
    pub(super) fn is_pooled(&self) -> bool {
        self.connector.current().is_some_and(|primary| !primary.session.is_direct())
    }

    /// Notifies others of a write that has succeeded. They also read without a notification, so a failure does no harm.
    /// The caller need not wait for the result. A process may exit after a release, so that one waits for no other request.
    pub(super) fn announce(
        &self,
        channel: &str,
        payloads: &[String],
        is_release: bool,
        attempt_timeout: Duration,
    ) -> impl Future<Output = ()> + use<> {
        let (done, is_done) = oneshot::channel::<()>();
        if let Some(primary) = self.connector.current().filter(|_| !payloads.is_empty()) {
            let (turns, channel, payloads) =
                (self.turns().filter(|_| !is_release), channel.to_owned(), payloads.to_vec());
            let (overdue_after, reads) = (self.writes.timeout.overdue_after(attempt_timeout), Arc::clone(&self.reads));
            // One limit is for the turn, and one for the response.
            let mut work = timeout(response_limit(attempt_timeout).saturating_mul(2), async move {
                let turn = yield_to_writes(turns, attempt_timeout).await;
                let notify = primary.session.notify(&channel, &payloads, attempt_timeout);
                let mut notify = reads.wait(attempt_timeout, notify, pending).boxed();
                // It has no second try, so on a dead connection it must not hold up the reads, which have one.
                if timeout(overdue_after, &mut notify).await.is_err() {
                    drop(turn);
                    notify.await.ok();
                }
                drop(done);
            })
            .boxed();
            // The first poll sends it, before a request that has waited for the write can take the connection.
            if (&mut work).now_or_never().is_none() {
                let mut tasks = self.announcing.lock();
                while tasks.try_join_next().is_some() {}
                tasks.spawn(work);
            }
        }
        timeout(ANNOUNCE_WAIT_MAX.min(attempt_timeout / 10), is_done).map(drop)
    }

    /// `None`: no renewal of a leader can wait for another request of this link.
    fn turns(&self) -> Option<Arc<Writes>> {
        (self.connector.purpose == LinkUse::Election && self.is_pooled()).then(|| Arc::clone(&self.writes))
    }

    async fn wait<T>(
        &self,
        timeout: &AdaptiveTimeout,
        primary: &Arc<Primary>,
        request: BoxFuture<'_, Result<T, PostgresError>>,
        attempt_timeout: Duration,
    ) -> Result<T, PostgresError> {
        let connector = &self.connector;
        connector.on_request(attempt_timeout);
        let result = timeout.wait(attempt_timeout, request, || connector.replace(primary)).await.map_err(|silent| {
            connector.close(primary);
            connector.explain_silence(PostgresError::passing(silent.to_string()), Some(primary))
        })?;
        if result.as_ref().err().is_none_or(|failure| failure.code == LOCK_TIMEOUT) {
            connector.on_response(primary, result.is_err(), attempt_timeout);
        } else {
            connector.close(primary);
        }
        result.map_err(|failure| connector.fail(primary.host, failure))
    }
}

/// A leader on a slow server has no time for two renewals in a row that wait for another request. So the other requests go
/// one at a time, and each lets the open write and the next one go first.
async fn yield_to_writes(writes: Option<Arc<Writes>>, attempt_timeout: Duration) -> Option<OwnedMutexGuard<()>> {
    let writes = writes?;
    let turn = Arc::clone(&writes.others).lock_owned().await;
    drop(writes.open.lock().await);
    if writes.timeout.is_slow(attempt_timeout) {
        sleep(RENEWAL_HEAD_START).await;
    }
    Some(turn)
}
