//! Sends requests to the primary, and waits for their responses. Concurrent calls share one connection.

use std::sync::Arc;
use std::time::Duration;

use bellwether_core::response_time::response_limit;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, MutexGuard, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::answer::Answer;
use super::connector::{Connector, LinkUse};
use super::database::Database;
use super::failure::{LOCK_TIMEOUT, NOT_PRIMARY, PostgresError, TABLE};
use super::search::Primary;
use super::server_settings::{ALWAYS_REPLICATED, AS_APPLICATION, COMMIT};
use super::session::Values;
use crate::patience::Patience;

/// How long a notification may delay the response to a write. It is sent in any case, but the server logs an error if a
/// process exits with an open request.
const ANNOUNCE_WAIT_MAX: Duration = Duration::from_millis(250);
/// On a slow server, the next renewal is due when a write ends. It reaches the connection within this time.
const RENEWAL_HEAD_START: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(super) struct Link {
    pub(super) database: Arc<Database>,
    pub(super) connector: Arc<Connector>,
    reads: Arc<Patience>,
    writes: Arc<Patience>,
    /// Held during a write, and during a request that [yields to writes](Self::yield_to_writes).
    writing: Arc<Mutex<()>>,
    yielding: Arc<Mutex<()>>,
    /// A notification may have to wait for its turn after its caller has gone. Each ends by the response limit.
    announcing: Arc<Mutex<JoinSet<()>>>,
}

impl Link {
    pub(super) fn new(database: &Arc<Database>, purpose: LinkUse) -> Self {
        let connector = Connector::new(database, purpose);
        let (reads, writes, writing, yielding, announcing) = Default::default();
        Self { database: Arc::clone(database), connector, reads, writes, writing, yielding, announcing }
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
        let _turn = if is_write { self.writing.try_lock().ok() } else { self.yield_to_writes(attempt_timeout).await };
        let primary = self.connector.connection(attempt_timeout).await?;
        let sql = sql.replacen(COMMIT, commit, 1).replace(TABLE, &primary.table.name);
        let request = async {
            let rows = primary.session.run(&sql, values, attempt_timeout).await?;
            // Jobs take the server of the latest response for the primary, so a former one must not respond later.
            if is_job && self.connector.is_replaced(&primary) {
                return Err(PostgresError::passing("the response came after its connection had been replaced"));
            }
            rows.iter().map(|row| Answer::parse(row)?.ok_or_else(|| PostgresError::passing(NOT_PRIMARY))).collect()
        };
        self.wait(if is_write { &self.writes } else { &self.reads }, &primary, request.boxed(), attempt_timeout).await
    }

    /// Returns when the server has passed the notifications on.
    pub(super) async fn notify(
        &self,
        channel: &str,
        payloads: &[String],
        attempt_timeout: Duration,
    ) -> Result<(), PostgresError> {
        let _turn = self.yield_to_writes(attempt_timeout).await;
        let primary = self.connector.connection(attempt_timeout).await?;
        let request = primary.session.notify(channel, payloads, attempt_timeout);
        self.wait(&self.reads, &primary, request.boxed(), attempt_timeout).await
    }

    pub(super) fn has_slow_writes(&self, attempt_timeout: Duration) -> bool {
        self.writes.is_slow(attempt_timeout)
    }

    /// Whether each request waits for the response to the one before it.
    pub(super) fn is_pooled(&self) -> bool {
        self.connector.current().is_some_and(|primary| !primary.session.is_direct())
    }

    /// A leader on a slow server has no time for two renewals in a row that wait for another request. So the other requests
    /// go one at a time, and each lets the open write and the next one go first.
    async fn yield_to_writes(&self, attempt_timeout: Duration) -> Option<MutexGuard<'_, ()>> {
        let is_slow = self.reads.is_slow(attempt_timeout) || self.writes.is_slow(attempt_timeout);
        if !(self.connector.purpose == LinkUse::Election && is_slow && self.is_pooled()) {
            return None;
        }
        let turn = self.yielding.lock().await;
        drop(self.writing.lock().await);
        sleep(RENEWAL_HEAD_START).await;
        Some(turn)
    }

    /// Notifies others of a write that has succeeded. They also read without a notification, so a failure does no harm.
    /// Returns whether the response is late.
    pub(super) async fn announce(&self, channel: &str, payloads: &[String], attempt_timeout: Duration) -> bool {
        let Some(primary) = self.connector.current().filter(|_| !payloads.is_empty()) else { return false };
        let (channel, payloads, (done, is_done)) = (channel.to_owned(), payloads.to_vec(), oneshot::channel());
        let mut tasks = self.announcing.lock().await;
        while tasks.try_join_next().is_some() {}
        tasks.spawn(async move {
            let notify = primary.session.notify(&channel, &payloads, attempt_timeout);
            timeout(response_limit(attempt_timeout), notify).await.ok();
            done.send(()).ok();
        });
        drop(tasks);
        timeout(ANNOUNCE_WAIT_MAX.min(attempt_timeout / 10), is_done).await.is_err()
    }

    async fn wait<T>(
        &self,
        patience: &Patience,
        primary: &Arc<Primary>,
        request: BoxFuture<'_, Result<T, PostgresError>>,
        attempt_timeout: Duration,
    ) -> Result<T, PostgresError> {
        let connector = &self.connector;
        connector.on_request(attempt_timeout);
        let result =
            patience.wait(attempt_timeout, request, || connector.replace(primary)).await.map_err(|silent| {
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
