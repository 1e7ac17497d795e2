//! The statements that read and write rows. Each names the server in its answer, and each write has a condition on the
//! server. `core/src/model/row.rs` is their model.

use std::time::Duration;

use jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::failure::{Failure, NOT_PRIMARY, TABLE};
use super::link::Link;
use super::session::Session;
use crate::clock;
use crate::contract::{RECORDS_LISTED_MAX, SurveyScope};
use crate::election::{Instant, NotedTerm, Revision, Server, Uid, WallTime};
use crate::records::Version;
use crate::timestamps::{timestamp, wall_time};

/// The timeline is NULL on a server that accepts no writes. The name of the current WAL file shows a new timeline at
/// once, but `pg_control_checkpoint()` only after the next checkpoint.
pub(super) const SERVER: &str = "WITH s AS MATERIALIZED (SELECT
  CASE WHEN NOT pg_is_in_recovery() AND current_setting('default_transaction_read_only') = 'off'
    THEN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END AS timeline,
  pg_postmaster_start_time() AS started, floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint AS clock)";
pub(super) const ANSWER: &str =
    "SELECT json_build_object('timeline', s.timeline, 'started', s.started, 'row', found.row)::text
  FROM s LEFT JOIN found ON true";
pub(super) const IS_ROW: &str = "r.namespace = $1 AND r.election = $2 AND r.job = $3";
pub(super) const IS_SERVER: &str = "s.timeline = $4::bigint AND s.started = $5::timestamptz";
pub(super) const RETURNING: &str = "RETURNING to_json(r) AS row";
pub(super) const IS_DROPPED: &str = "the table has dropped a write without an error; remove what does that: a policy of row level \
                          security, a trigger or a rule";
/// The bits from 42 on count the failovers, and the others are the server's clock in milliseconds.
pub(super) const NEXT_VERSION: &str = "greatest(r.version + 1,
  (((r.version >> 42) + greatest(s.timeline - r.timeline, 0)) << 42) + s.clock)";

/// What a primary has answered.
pub(super) struct Answer<R = Row> {
    pub(super) server: Server,
    /// `None`: it is missing, or the condition of a write did not hold.
    pub(super) row: Option<R>,
}

#[derive(Deserialize)]
pub(super) struct Row {
    pub(super) namespace: String,
    pub(super) election: String,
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
    pub(super) fn version(&self) -> Version {
        Version { uid: Uid(self.uid.as_str().into()), number: Revision(self.version), written_on: self.written_on() }
    }

    pub(super) fn written_on(&self) -> Server {
        server(self.timeline, self.server_started)
    }
}

pub(super) fn server(timeline: u32, started: Timestamp) -> Server {
    Server { timeline, started: wall_time(started).unwrap_or(WallTime::from_unix_nanos(0)) }
}

impl<R: DeserializeOwned> Answer<R> {
    /// `None`: the server is no primary.
    pub(super) fn parse(text: &str) -> Result<Option<Self>, Failure> {
        #[derive(Deserialize)]
        struct Json<R> {
            timeline: Option<u32>,
            started: Timestamp,
            row: Option<R>,
        }
        let Json { timeline, started, row } = serde_json::from_str(text).map_err(|error| unreadable(&error))?;
        Ok(timeline.map(|timeline| Self { server: server(timeline, started), row }))
    }
}

/// The primary at the other end of a session.
pub(super) async fn server_of(session: &mut Session, limit: Duration) -> Result<Server, Failure> {
    let rows = session.run(&format!("{SERVER}, found AS (SELECT NULL::json AS row) {ANSWER}"), &[], limit).await?;
    <Answer>::parse(&rows.concat())?.map(|answer| answer.server).ok_or_else(|| Failure::passing(NOT_PRIMARY))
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
    /// Where to announce each write. Only an election has a channel.
    pub(super) channel: Option<String>,
}

impl Rows {
    /// Runs `found`, a statement with the column `row`. Its parameters are namespace, election and `values`.
    async fn run(&self, found: &str, values: &[Option<&str>], limit: Duration) -> Result<Vec<Answer>, Failure> {
        let election = &self.link.database.election;
        let values = [&[Some(election.namespace.as_str()), Some(election.name.as_str())], values].concat();
        self.link.run(&format!("{SERVER}, found AS ({found}) {ANSWER}"), &values, limit).await
    }

    async fn run_one(&self, found: &str, values: &[Option<&str>], limit: Duration) -> Result<Answer, Failure> {
        let [answer] = self.run(found, values, limit).await?.try_into().map_err(|_all| {
            Failure::refused("the table bellwether has several rows with one key; restore its primary key")
        })?;
        Ok(answer)
    }

    pub(super) async fn read(&self, job: &str, limit: Duration) -> Result<Answer, Failure> {
        self.run_one(&format!("SELECT to_json(r) AS row FROM {TABLE} r WHERE {IS_ROW}"), &[Some(job)], limit).await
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
            "INSERT INTO {TABLE} AS r (namespace, election, job, uid, version, timeline, server_started, record)
             SELECT $1, $2, $3, gen_random_uuid(), s.clock, $7::bigint, $8::timestamptz, $6::jsonb FROM s WHERE {IS_SERVER}
             ON CONFLICT (namespace, election, job) DO NOTHING {RETURNING}"
        );
        let [timeline, started] = texts(written_on);
        self.change(&insert, job, (server, None), &[Some(record), Some(&timeline), Some(&started)], limit).await
    }

    /// A renewal sets the term to the value that it has. PostgreSQL does not count that as a change of the key.
    pub(super) async fn write(&self, job: &str, change: &Change<'_>, limit: Duration) -> Result<Option<Row>, Failure> {
        // A version is also above the term that is written, because that may be the version of a lost write.
        let next = format!("greatest({NEXT_VERSION}, $11::bigint + 1)");
        let update = format!(
            "UPDATE {TABLE} r SET version = {next}, timeline = s.timeline, server_started = s.started,
               record = $6::jsonb, holder = $9, epoch = coalesce($10::bigint, r.epoch),
               term = CASE WHEN $11 IS NOT NULL AND $12::boolean THEN {next} ELSE coalesce($11::bigint, r.term) END
             FROM s WHERE {IS_ROW} AND {IS_SERVER} AND r.uid::text = $7 AND r.version = $8::bigint {RETURNING}"
        );
        let Change { server, uid, version, holder, term, begins_term, record } = change;
        let number = version.0.to_string();
        let epoch = term.map(|term| term.epoch.0.to_string());
        let term = term.map(|term| term.token.0.to_string());
        let begins = if *begins_term { "true" } else { "false" };
        let values = [
            Some(record.as_str()),
            Some(*uid),
            Some(&number),
            *holder,
            epoch.as_deref(),
            term.as_deref(),
            Some(begins),
        ];
        self.change(&update, job, (*server, Some((uid, version.0))), &values, limit).await
    }

    /// The parameters of `statement` from `$6` on are `values`. It replaces the row with this uid and version on this
    /// server, or else creates it.
    async fn change(
        &self,
        statement: &str,
        job: &str,
        (server, replaces): (Server, Option<(&str, i64)>),
        values: &[Option<&str>],
        limit: Duration,
    ) -> Result<Option<Row>, Failure> {
        let [timeline, started] = texts(server);
        let (values, began) = ([&[Some(job), Some(&timeline), Some(&started)], values].concat(), clock::now().boot);
        let written = self.run_one(statement, &values, limit).await?.row;
        if written.is_none() {
            let is_unchanged = |now: Answer| {
                now.server == server && now.row.as_ref().map(|row| (row.uid.as_str(), row.version)) == replaces
            };
            if self.read(job, rest(limit, began)).await.is_ok_and(is_unchanged) {
                return Err(self.link.refuse(IS_DROPPED).await);
            }
        } else if let Some(channel) = &self.channel {
            // The write has succeeded. Standbys read the row when a renewal is missing.
            self.link.notify(channel, &[String::new()], rest(limit, began)).await.ok();
        }
        Ok(written)
    }

    /// Returns whether the row had this version.
    pub(super) async fn delete(&self, job: &str, version: &Version, limit: Duration) -> Result<bool, Failure> {
        let delete =
            format!("DELETE FROM {TABLE} r WHERE {IS_ROW} AND r.uid::text = $4 AND r.version = $5::bigint {RETURNING}");
        let number = version.number.0.to_string();
        Ok(self.run_one(&delete, &[Some(job), Some(&version.uid.0), Some(&number)], limit).await?.row.is_some())
    }

    /// The first `most` rows. Those of one election follow each other. A slash marks the rows of locks by name.
    pub(super) async fn of_elections(
        &self,
        scope: SurveyScope,
        most: usize,
        limit: Duration,
    ) -> Result<Vec<Row>, Failure> {
        let (all_namespaces, all_elections) = (scope == SurveyScope::Store, scope != SurveyScope::Election);
        let select = format!(
            "SELECT to_json(r) AS row FROM {TABLE} r WHERE (namespace = $1 OR {all_namespaces})
             AND (election = $2 OR {all_elections}) AND election NOT LIKE '%/%'
             ORDER BY namespace, election, job LIMIT {most}"
        );
        let mut rows: Vec<_> =
            self.run(&select, &[], limit).await?.into_iter().filter_map(|answer| answer.row).collect();
        rows.sort_by(|one, other| (&one.namespace, &one.election).cmp(&(&other.namespace, &other.election)));
        Ok(rows)
    }

    pub(super) async fn jobs(&self, limit: Duration) -> Result<Vec<Row>, Failure> {
        let select = format!(
            "SELECT to_json(r) AS row FROM {TABLE} r WHERE namespace = $1 AND election = $2 AND job <> ''
             ORDER BY job LIMIT {RECORDS_LISTED_MAX}"
        );
        Ok(self.run(&select, &[], limit).await?.into_iter().filter_map(|answer| answer.row).collect())
    }
}

/// What is left of the time for a call.
pub(super) fn rest(limit: Duration, began: Instant) -> Duration {
    limit.saturating_sub(clock::now().boot.since(began))
}

pub(super) fn texts(server: Server) -> [String; 2] {
    [server.timeline.to_string(), timestamp(server.started).to_string()]
}
