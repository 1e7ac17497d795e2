//! The rows of elections and jobs. `tests/harness/models/src/row.rs` is the model of their statements.

use std::time::Duration;

use bellwether_election::NotedTerm;
use bellwether_store::{NAMES_LISTED_MAX, RECORDS_LISTED_MAX, SurveyScope};
use bellwether_types::ids::{Revision, Server, Uid};
use bellwether_types::records::Version;
use jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::answer::{Answer, server};
use super::failure::{PostgresError, TABLE};
use super::link::Link;
use super::statement::{Expected, IS_ROW, IS_SERVER, NEXT_VERSION, RETURNING, Statement, texts};

/// Only the rows of named locks have something after the election's name.
const NO_PART: &str = "";
/// A standby's write keeps the version of the holder's last renewal, because only a version has the server's time.
const RENEWED_VERSION: &str =
    "CASE WHEN r.job = '' AND r.holder IS NOT NULL AND r.record->'renewed_at' = $6::jsonb->'renewed_at'
  THEN jsonb_build_object('renewed_version', coalesce(r.record->'renewed_version', to_jsonb(r.version))) ELSE '{}' END";

#[derive(Deserialize)]
pub struct Row {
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
    /// The server's clock in milliseconds. Only [`Rows::of_elections`] reads it.
    read_at: Option<i64>,
    /// A write has found this row instead of the version that it expected.
    #[serde(default)]
    is_conflict: bool,
}

impl Row {
    pub(super) fn version(&self) -> Version {
        Version { uid: Uid(self.uid.as_str().into()), number: Revision(self.version), written_on: self.written_on() }
    }

    /// How long before the read the row was last renewed, at least. A version contains the server's clock.
    pub(super) fn unrenewed_for(&self) -> Option<Duration> {
        let renewed_at =
            self.record["renewed_version"].as_i64().unwrap_or(self.version) & ((1 << Server::CLOCK_BITS) - 1);
        Some(Duration::from_millis((self.read_at? - renewed_at).try_into().unwrap_or(0)))
    }

    pub(super) fn written_on(&self) -> Server {
        server(self.timeline, self.server_started)
    }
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
}

impl Rows {
    async fn run_one(
        &self,
        statement: &Statement,
        server: Server,
        timeout: Duration,
    ) -> Result<Answer<Row>, PostgresError> {
        let (server, mut rows) = statement.run(&self.link, server, timeout).await?;
        if rows.len() > 1 {
            return Err(PostgresError::refused(
                "the table bellwether has several rows with one key; restore its primary key",
            ));
        }
        Ok(Answer { server, row: rows.pop() })
    }

    async fn select<R: DeserializeOwned + Send>(
        &self,
        select: &str,
        timeout: Duration,
    ) -> Result<(Server, Vec<R>), PostgresError> {
        Statement::new(NO_PART, String::new(), select, Vec::new()).run(&self.link, Server::ONLY, timeout).await
    }

    pub(super) async fn read(&self, job: &str, timeout: Duration) -> Result<Answer<Row>, PostgresError> {
        self.run_one(&Statement::read_row(NO_PART, job.to_owned()), Server::ONLY, timeout).await
    }

    /// Creates the row if it is missing on `server`. It says that `written_on` wrote it.
    pub(super) async fn create(
        &self,
        job: &str,
        [server, written_on]: [Server; 2],
        record: &str,
        timeout: Duration,
    ) -> Result<Option<Row>, PostgresError> {
        let insert = format!(
            "INSERT INTO {TABLE} AS r (namespace, election, job, uid, version, timeline, server_started, record)
             SELECT $1, $2, $3, gen_random_uuid(), s.clock, $7::bigint, $8::timestamptz, $6::jsonb FROM s WHERE {IS_SERVER}
             ON CONFLICT (namespace, election, job) DO NOTHING {RETURNING}"
        );
        let [timeline, started] = texts(written_on);
        let insert = Statement::new(NO_PART, job.to_owned(), &insert, vec![record.to_owned(), timeline, started]);
        self.change(&insert, server, Expected::Missing, timeout).await
    }

    /// A renewal sets the term to the value that it has. PostgreSQL does not count that as a change of the key.
    pub(super) async fn write(
        &self,
        job: &str,
        change: &Change<'_>,
        timeout: Duration,
    ) -> Result<Option<Row>, PostgresError> {
        // A version is also above the term that is written, because that may be the version of a lost write.
        let next = format!("greatest({NEXT_VERSION}, $11::bigint + 1)");
        let update = format!(
            "UPDATE {TABLE} r SET version = {next}, timeline = s.timeline, server_started = s.started,
               record = $6::jsonb || {RENEWED_VERSION}, holder = $9, epoch = coalesce($10::bigint, r.epoch),
               term = CASE WHEN $11 IS NOT NULL AND $12::boolean THEN {next} ELSE coalesce($11::bigint, r.term) END
             FROM s WHERE {IS_ROW} AND {IS_SERVER} AND r.uid::text = $7 AND r.version = $8::bigint {RETURNING}"
        );
        let Change { server, uid, version, holder, term, begins_term, record } = change;
        let values = vec![
            Some(record.clone()),
            Some((*uid).to_owned()),
            Some(version.0.to_string()),
            holder.map(str::to_owned),
            term.map(|term| term.epoch.0.to_string()),
            term.map(|term| term.token.0.to_string()),
            Some(begins_term.to_string()),
        ];
        // The usual conflict shows its cause at once. A renewal has no time for another round trip.
        let found = format!(
            "SELECT row FROM written UNION ALL SELECT (to_jsonb(r) || jsonb_build_object('is_conflict', true))::json
             FROM {TABLE} r WHERE {IS_ROW} AND r.version <> $8::bigint"
        );
        let update =
            Statement::with_nulls(NO_PART, job.to_owned(), &found, values).after(&format!("written AS ({update})"));
        self.change(&update, *server, Expected::UidAndVersion(uid, version.0), timeout).await
    }

    async fn change(
        &self,
        statement: &Statement,
        server: Server,
        expected: Expected<'_>,
        timeout: Duration,
    ) -> Result<Option<Row>, PostgresError> {
        let written = self.run_one(statement, server, timeout).await?.row;
        if written.as_ref().is_some_and(|row| row.is_conflict) {
            return Ok(None);
        }
        if written.is_none() {
            statement.check_not_dropped(&self.link, server, expected, timeout).await?;
        }
        Ok(written)
    }

    /// Returns whether the row had this version.
    pub(super) async fn delete(&self, job: &str, version: &Version, timeout: Duration) -> Result<bool, PostgresError> {
        let delete =
            format!("DELETE FROM {TABLE} r WHERE {IS_ROW} AND r.uid::text = $6 AND r.version = $7::bigint {RETURNING}");
        let values = vec![version.uid.0.to_string(), version.number.0.to_string()];
        let statement = Statement::new(NO_PART, job.to_owned(), &delete, values);
        let answer = self.run_one(&statement, Server::ONLY, timeout).await?;
        if answer.row.is_none() {
            statement.check_not_dropped(&self.link, answer.server, Expected::of(version), timeout).await?;
        }
        Ok(answer.row.is_some())
    }

    /// The first `most` rows. Those of one election follow each other. A slash marks the rows of named locks.
    pub(super) async fn of_elections(
        &self,
        scope: SurveyScope,
        most: usize,
        timeout: Duration,
    ) -> Result<(Server, Vec<Row>), PostgresError> {
        let (all_namespaces, all_elections) = (scope == SurveyScope::Store, scope != SurveyScope::Election);
        let select = format!(
            "SELECT to_jsonb(r) || jsonb_build_object('read_at', s.clock) AS row FROM {TABLE} r, s
             WHERE (namespace = $1 OR {all_namespaces})
             AND (election = $2 OR {all_elections}) AND election NOT LIKE '%/%'
             ORDER BY namespace, election, job LIMIT {most}"
        );
        let (server, mut rows) = self.select::<Row>(&select, timeout).await?;
        rows.sort_by(|one, other| (&one.namespace, &one.election).cmp(&(&other.namespace, &other.election)));
        Ok((server, rows))
    }

    pub(super) async fn jobs(&self, timeout: Duration) -> Result<Vec<Row>, PostgresError> {
        Ok(self.select(&select_jobs("r", RECORDS_LISTED_MAX), timeout).await?.1)
    }

    pub(super) async fn job_names(&self, timeout: Duration) -> Result<Vec<String>, PostgresError> {
        Ok(self.select(&select_jobs("job", NAMES_LISTED_MAX), timeout).await?.1)
    }
}

fn select_jobs(value: &str, most: usize) -> String {
    format!(
        "SELECT to_json({value}) AS row FROM {TABLE} r WHERE namespace = $1 AND election = $2 AND job <> ''
         ORDER BY job LIMIT {most}"
    )
}
