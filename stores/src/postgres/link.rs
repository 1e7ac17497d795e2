//! Sends requests to the primary, and waits for their responses. Concurrent calls share one connection.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::answer::Answer;
use super::connector::{Connector, LinkUse};
use super::database::Database;
use super::failure::{LOCK_TIMEOUT, NOT_PRIMARY, PostgresError, TABLE};
use super::search::Primary;
use super::server_settings::{ALWAYS_REPLICATED, AS_APPLICATION, COMMIT};
use super::session::Values;
use crate::patience::Patience;

/// How long a notification may delay the response to a write. The server logs an error if a process exits with an open
/// request.
const ANNOUNCE_WAIT_MAX: Duration = Duration::from_millis(250);

#[derive(Clone)]
pub(super) struct Link {
    pub(super) database: Arc<Database>,
    pub(super) connector: Arc<Connector>,
    reads: Arc<Patience>,
    writes: Arc<Patience>,
}

impl Link {
    pub(super) fn new(database: &Arc<Database>, purpose: LinkUse) -> Self {
        let connector = Connector::new(database, purpose);
        Self { database: Arc::clone(database), connector, reads: Arc::default(), writes: Arc::default() }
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
        let primary = self.connector.connection(attempt_timeout).await?;
        let request = primary.session.notify(channel, payloads, attempt_timeout);
        self.wait(&self.reads, &primary, request.boxed(), attempt_timeout).await
    }

    pub(super) fn has_slow_writes(&self, attempt_timeout: Duration) -> bool {
        self.writes.is_slow(attempt_timeout)
    }

    /// Notifies others of a write that has succeeded. They also read without a notification, so a failure does no harm.
    pub(super) async fn announce(&self, channel: &str, payloads: &[String], attempt_timeout: Duration) {
        if !payloads.is_empty()
            && let Some(primary) = self.connector.current()
        {
            let wait = ANNOUNCE_WAIT_MAX.min(attempt_timeout / 10);
            timeout(wait, primary.session.notify(channel, payloads, attempt_timeout)).await.ok();
        }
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
            connector.on_response(primary);
        } else {
            connector.close(primary);
        }
        result.map_err(|failure| connector.fail(primary.host, failure))
    }
}
