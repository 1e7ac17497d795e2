//! Runs transactions on one connection. Each takes one round trip.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bellwether_process::random::random;
use futures_util::FutureExt as _;
use futures_util::future::{join_all, try_join3};
use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use super::direct::{self, Direct};
use super::encoding::{Encoding, literal};
use super::failure::{LOCK_TIMEOUT, PostgresError, Remedy, UNTRANSLATABLE, WAITS_FOR_REPLICA, within};
use super::pipeline::Pipeline;
use super::server_settings;

const READ_ONLY: &str = "READ ONLY";
/// A commit that waits for a replica server keeps its locks, also after its client has gone. Usually it waits for
/// milliseconds.
const WAITING_COMMITS: &str = "SELECT '' FROM pg_stat_activity \
    WHERE wait_event = 'SyncRep' AND query_start < now() - interval '200 ms' LIMIT 1";

/// Has a row while the server works on a statement with the label `$1`, or on its commit.
/// This needs `track_activities`, which is on by default. Without it, a slow commit looks like a dead connection.
const AT_WORK: &str = "SELECT '' FROM pg_stat_activity \
    WHERE state = 'active' AND starts_with(query, $1) AND wait_event_type IS DISTINCT FROM 'Client'";

/// The parameters of a statement. All are text, and the statement converts them.
pub(super) type Values<'a> = &'a [Option<&'a str>];

/// The first column of a statement's rows, or its failure.
pub(super) type Column = Result<Vec<String>, PostgresError>;

pub(super) struct Session {
    pub(super) pipeline: Pipeline,
    server_encoding: Encoding,
    is_ascii_only: AtomicBool,
    /// The access mode of transactions, as SQL.
    access: &'static str,
    /// The statement that ends a transaction.
    ending: &'static str,
    /// A comment that begins each statement. Behind a pooler nothing else tells the server whose statement it is.
    label: String,
    pub(super) has_tls: bool,
    /// The local port, if it is TCP.
    port: Option<u16>,
    /// `None`: a pooler may give each transaction to another process of the server.
    direct: Option<Direct>,
}

impl Session {
    pub(super) fn new(pipeline: Pipeline, has_tls: bool, port: Option<u16>) -> Self {
        Self {
            server_encoding: Encoding::of_server(pipeline.parameter("server_encoding").as_deref()),
            is_ascii_only: AtomicBool::new(false),
            pipeline,
            access: "",
            ending: "COMMIT",
            label: format!("/* bellwether {:016x} */ ", random()),
            has_tls,
            port,
            direct: None,
        }
    }

    /// Overrides a read-only default that another client of a pooler has left. A replica server would refuse that.
    pub(super) const fn insist_on_writing(&mut self) {
        self.access = "READ WRITE";
    }

    /// The server refuses every write of this session. Its role may be read-only, and the server still counts as a primary.
    pub(super) const fn only_read(&mut self) {
        self.access = READ_ONLY;
    }

    /// From now on, [`run`](Self::run) commits nothing.
    pub(super) const fn always_roll_back(&mut self) {
        self.ending = "ROLLBACK";
    }

    /// From now on, other characters are escaped, unless the database stores any text.
    pub(super) fn send_only_ascii(&self) {
        self.is_ascii_only.store(self.server_encoding == Encoding::Other, Ordering::Relaxed);
    }

    fn encoding(&self) -> Encoding {
        if self.is_ascii_only.load(Ordering::Relaxed) { Encoding::AsciiOnly } else { self.server_encoding }
    }

    /// The parameters of [`IS_DIRECT`](direct::IS_DIRECT).
    pub(super) async fn process_and_port(&self) -> [Option<String>; 2] {
        [direct::announced_process(self.pipeline.client()).await, self.port.map(|port| port.to_string())]
    }

    /// From now on, settings and prepared statements stay on the connection, and each statement commits by itself.
    pub(super) fn use_directly(&mut self) {
        self.direct = Some(Direct::default());
        self.pipeline.use_directly();
    }

    pub(super) const fn is_direct(&self) -> bool {
        self.direct.is_some()
    }

    /// Whether this session's server is working on a request of `other`. A user who may not find that out gets `false`.
    pub(super) async fn sees_work_of(&self, other: &Self, limit: Duration) -> bool {
        within(limit, self.run(AT_WORK, &[Some(&other.label)], limit)).await.is_ok_and(|rows| !rows.is_empty())
    }

    /// Runs one statement in a transaction of its own, and returns its first column after the commit.
    pub(super) async fn run(&self, sql: &str, values: Values<'_>, attempt_timeout: Duration) -> Column {
        self.run_all(&[(sql, values)], attempt_timeout).await?.swap_remove(0)
    }

    /// Runs statements in one round trip, and returns the result of each. Those after a failure may fail because of it.
    pub(super) async fn run_all(
        &self,
        statements: &[(&str, Values<'_>)],
        attempt_timeout: Duration,
    ) -> Result<Vec<Column>, PostgresError> {
        let mut results = self.transaction(statements, attempt_timeout).await?;
        let code = results.iter().find_map(|result| Some(result.as_ref().err()?.code.as_str()));
        if code == Some(UNTRANSLATABLE) && self.server_encoding == Encoding::Other {
            self.send_only_ascii();
            return self.transaction(statements, attempt_timeout).await;
        }
        if code == Some(LOCK_TIMEOUT)
            && let Ok(found) = self.transaction(&[(WAITING_COMMITS, &[])], attempt_timeout).await
            && found[0].as_ref().is_ok_and(|rows| !rows.is_empty())
            && let Some(failed) = results.iter_mut().find(|result| result.is_err())
        {
            *failed = Err(PostgresError::new(Remedy::TimeOrPerson, WAITS_FOR_REPLICA));
        }
        Ok(results)
    }

    /// All parts are sent together, so they take one round trip, and no lock waits for this process.
    async fn transaction(
        &self,
        statements: &[(&str, Values<'_>)],
        attempt_timeout: Duration,
    ) -> Result<Vec<Column>, PostgresError> {
        let (client, encoding) = (self.pipeline.client(), self.encoding());
        let queries = join_all(statements.iter().map(|&(sql, values)| async move {
            let values: Vec<_> = values.iter().map(|value| value.map(|text| encoding.encode(text))).collect();
            let values: Vec<_> = values.iter().map(|value| (value as &(dyn ToSql + Sync), Type::TEXT)).collect();
            let sql = &format!("{}{sql}", self.label);
            match &self.direct {
                Some(direct) => direct.query(client, sql, &values, attempt_timeout).await,
                None => client.query_typed(sql, &values).await,
            }
        }));
        let requests = async {
            if self.is_direct() {
                return Ok(queries.await);
            }
            let settings = server_settings::for_transaction(attempt_timeout, self.access == READ_ONLY);
            let begin = format!("BEGIN ISOLATION LEVEL READ COMMITTED {}; {settings}", self.access);
            let end = format!("{}{}", self.label, self.ending);
            Ok(try_join3(client.batch_execute(&begin), queries.map(Ok), client.batch_execute(&end)).await?.1)
        };
        let decode = |row: &Row| Ok(encoding.decode(row.try_get(0)?));
        let results = self.pipeline.send(requests.boxed()).await?.into_iter();
        Ok(results
            .map(|rows| rows.map_err(|error| self.pipeline.explain(error))?.iter().map(decode).collect())
            .collect())
    }

    /// Notifies in a transaction that writes nothing, because it holds a lock of the whole cluster during its commit.
    pub(super) async fn notify(
        &self,
        channel: &str,
        payloads: &[String],
        attempt_timeout: Duration,
    ) -> Result<(), PostgresError> {
        let settings = server_settings::for_notification(attempt_timeout);
        let notify = |payload: &String| format!("NOTIFY {channel}, {}", literal(&self.encoding().encode(payload)));
        let statements: Vec<_> = std::iter::once(settings).chain(payloads.iter().map(notify)).collect();
        self.execute(&statements.join("; ")).await
    }

    /// Runs statements without parameters. They are one transaction.
    pub(super) async fn execute(&self, sql: &str) -> Result<(), PostgresError> {
        self.pipeline.send(self.pipeline.client().batch_execute(sql).boxed()).await
    }

    /// See [`Pipeline::notified`].
    pub(super) async fn notified(&self) -> Result<Vec<String>, PostgresError> {
        Ok(self.pipeline.notified().await?.into_iter().map(|payload| self.encoding().decode(payload)).collect())
    }
}
