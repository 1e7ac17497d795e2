//! The statements that read and write rows. Each names the server in its answer, and each write has a condition on the
//! server. `core/src/model/row.rs` is their model.

use std::time::Duration;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::failure::Failure;
use super::link::Link;
use crate::config::ElectionName;
use crate::election::{NotedTerm, Revision, Server, WallTime};
use crate::once::JOBS_MAX;
use crate::timestamps::{timestamp, wall_time};

/// The timeline is NULL on a server that accepts no writes. The name of the current WAL file shows a new timeline at
/// once, but `pg_control_checkpoint()` only after the next checkpoint.
const SERVER: &str = "WITH s AS MATERIALIZED (SELECT
  CASE WHEN NOT pg_is_in_recovery() AND current_setting('transaction_read_only') = 'off'
    THEN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END AS timeline,
  pg_postmaster_start_time() AS started, floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint AS clock)";
const ANSWER: &str = "SELECT json_build_object('timeline', s.timeline, 'started', s.started, 'row', found.row)::text
  FROM s LEFT JOIN found ON true";
const IS_ROW: &str = "r.namespace = $1 AND r.election = $2 AND r.job = $3";
const IS_SERVER: &str = "s.timeline = $4::bigint AND s.started = $5::timestamptz";
/// Only an election has a channel.
const RETURNING: &str = "RETURNING to_json(r) AS row, CASE WHEN $6 IS NOT NULL THEN pg_notify($6, '')::text END";
/// The bits from 42 on count the failovers, and the others are the server's clock in milliseconds. A version
/// is also above the term that is written, because that may be the version of a lost write.
const NEXT_VERSION: &str = "greatest(r.version + 1, $12::bigint + 1,
  (((r.version >> 42) + greatest(s.timeline - r.timeline, 0)) << 42) + s.clock)";

/// What a primary has answered.
pub(super) struct Answer {
    pub(super) server: Server,
    /// `None`: it is missing, or the condition of a write did not hold.
    pub(super) row: Option<Row>,
}

#[derive(Deserialize)]
pub(super) struct Row {
    pub(super) job: String,
    pub(super) uid: String,
    pub(super) version: i64,
    timeline: u32,
    server_started: Timestamp,
    pub(super) holder: Option<String>,
    pub(super) epoch: Option<u64>,
    pub(super) term: Option<i64>,
    pub(super) record: Value,
}

impl Row {
    pub(super) fn written_on(&self) -> Server {
        server(self.timeline, self.server_started)
    }
}

fn server(timeline: u32, started: Timestamp) -> Server {
    Server { timeline, started: wall_time(started).unwrap_or(WallTime::from_unix_nanos(0)) }
}

impl Answer {
    /// `None`: the server is no primary.
    pub(super) fn parse(text: &str) -> Result<Option<Self>, Failure> {
        #[derive(Deserialize)]
        struct Json {
            timeline: Option<u32>,
            started: Timestamp,
            row: Option<Row>,
        }
        let Json { timeline, started, row } = serde_json::from_str(text).map_err(|error| unreadable(&error))?;
        Ok(timeline.map(|timeline| Self { server: server(timeline, started), row }))
    }
}

pub(super) fn unreadable(error: &serde_json::Error) -> Failure {
    Failure::refused(format!("a row of the table bellwether cannot be read ({error}); if it was edited, delete it"))
}

/// What a write stores, and on what condition.
pub(super) struct Change<'a> {
    pub(super) server: Server,
    pub(super) uid: &'a str,
    pub(super) version: Revision,
    pub(super) holder: Option<&'a str>,
    /// `None`: the columns `epoch` and `term` stay as they are.
    pub(super) term: Option<&'a NotedTerm>,
    /// The new version becomes the term.
    pub(super) begins_term: bool,
    pub(super) record: String,
}

/// The rows of one election. `job` is empty for the election itself.
pub(super) struct Rows {
    pub(super) link: Link,
    pub(super) election: ElectionName,
    /// Where to announce each write.
    pub(super) channel: Option<String>,
}

impl Rows {
    /// Runs `found`, a statement with the column `row`. Its parameters are namespace, election and `values`.
    async fn run(&self, found: &str, values: &[Option<&str>], limit: Duration) -> Result<Vec<Answer>, Failure> {
        let values = [&[Some(self.election.namespace.as_str()), Some(self.election.name.as_str())], values].concat();
        self.link.run(&format!("{SERVER}, found AS ({found}) {ANSWER}"), &values, limit).await
    }

    async fn run_one(&self, found: &str, values: &[Option<&str>], limit: Duration) -> Result<Answer, Failure> {
        let [answer] = self.run(found, values, limit).await?.try_into().map_err(|_all| {
            Failure::refused("the table bellwether has several rows with one key; restore its primary key")
        })?;
        Ok(answer)
    }

    pub(super) async fn read(&self, job: &str, limit: Duration) -> Result<Answer, Failure> {
        self.run_one(&format!("SELECT to_json(r) AS row FROM bellwether r WHERE {IS_ROW}"), &[Some(job)], limit).await
    }

    /// Creates the row if it is missing on `server`. It says that `written_on` wrote it.
    pub(super) async fn create(
        &self,
        job: &str,
        [server, written_on]: [Server; 2],
        record: &str,
        limit: Duration,
    ) -> Result<Option<Row>, Failure> {
        let insert = format!(
            "INSERT INTO bellwether AS r (namespace, election, job, uid, version, timeline, server_started, record)
             SELECT $1, $2, $3, gen_random_uuid(), s.clock, $8::bigint, $9::timestamptz, $7::jsonb FROM s WHERE {IS_SERVER}
             ON CONFLICT (namespace, election, job) DO NOTHING {RETURNING}"
        );
        let [timeline, started] = texts(written_on);
        self.change(&insert, job, server, &[Some(record), Some(&timeline), Some(&started)], limit).await
    }

    /// A renewal sets the term to the value that it has. PostgreSQL does not count that as a change of the key.
    pub(super) async fn write(&self, job: &str, change: &Change<'_>, limit: Duration) -> Result<Option<Row>, Failure> {
        let update = format!(
            "UPDATE bellwether r SET version = {NEXT_VERSION}, timeline = s.timeline, server_started = s.started,
               record = $7::jsonb, holder = $10, epoch = coalesce($11::bigint, r.epoch),
               term = CASE WHEN $12 IS NOT NULL AND $13::boolean THEN {NEXT_VERSION} ELSE coalesce($12::bigint, r.term) END
             FROM s WHERE {IS_ROW} AND {IS_SERVER} AND r.uid::text = $8 AND r.version = $9::bigint {RETURNING}"
        );
        let Change { server, uid, version, holder, term, begins_term, record } = change;
        let version = version.0.to_string();
        let epoch = term.map(|term| term.epoch.0.to_string());
        let term = term.map(|term| term.token.0.to_string());
        let begins = if *begins_term { "true" } else { "false" };
        let values = [
            Some(record.as_str()),
            Some(*uid),
            Some(&version),
            *holder,
            epoch.as_deref(),
            term.as_deref(),
            Some(begins),
        ];
        self.change(&update, job, *server, &values, limit).await
    }

    /// The parameters of `statement` from `$7` on are `values`.
    async fn change(
        &self,
        statement: &str,
        job: &str,
        server: Server,
        values: &[Option<&str>],
        limit: Duration,
    ) -> Result<Option<Row>, Failure> {
        let [timeline, started] = texts(server);
        let values = [&[Some(job), Some(&timeline), Some(&started), self.channel.as_deref()], values].concat();
        Ok(self.run_one(statement, &values, limit).await?.row)
    }

    /// Returns whether there was such a row.
    pub(super) async fn delete(&self, job: &str, limit: Duration) -> Result<bool, Failure> {
        let delete = format!("DELETE FROM bellwether r WHERE {IS_ROW} RETURNING to_json(r) AS row");
        Ok(self.run_one(&delete, &[Some(job)], limit).await?.row.is_some())
    }

    pub(super) async fn jobs(&self, limit: Duration) -> Result<Vec<Row>, Failure> {
        let select = format!(
            "SELECT to_json(r) AS row FROM bellwether r WHERE namespace = $1 AND election = $2 AND job <> ''
             ORDER BY job LIMIT {JOBS_MAX}"
        );
        Ok(self.run(&select, &[], limit).await?.into_iter().filter_map(|answer| answer.row).collect())
    }

    pub(super) async fn notify(&self, channel: &str, limit: Duration) -> Result<(), Failure> {
        self.run_one("SELECT NULL::json AS row, pg_notify($3, '')::text", &[Some(channel)], limit).await.map(drop)
    }
}

fn texts(server: Server) -> [String; 2] {
    [server.timeline.to_string(), timestamp(server.started).to_string()]
}
