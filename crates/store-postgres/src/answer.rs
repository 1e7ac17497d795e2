//! The result of a statement, which names the server that has run it.

use bellwether_process::timestamps::wall_time;
use bellwether_types::ids::{Server, shortened};
use bellwether_types::time::WallTime;
use jiff::Timestamp;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::failure::{NOT_PRIMARY, PostgresError};
use super::server_settings::{AS_APPLICATION, COMMIT, LOCK_WAIT};

/// The timeline is NULL on a server that accepts no writes. The name of the current WAL file shows a new timeline at
/// once, but `pg_control_checkpoint()` only after the next checkpoint. The last columns set the
/// [`LOCK_WAIT`], and how to [`COMMIT`].
pub(super) const SERVER: &str = "WITH s AS MATERIALIZED (SELECT
  CASE WHEN NOT pg_is_in_recovery() AND current_setting('default_transaction_read_only') = 'off'
    THEN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END AS timeline,
  pg_postmaster_start_time() AS started, floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint AS clock,
  set_config('lock_timeout', {lock_wait}, true) AS lock_wait,
  CASE WHEN current_setting('synchronous_commit') <> 'remote_apply' THEN set_config('synchronous_commit', {commit}, true) END)";
/// A column can have a gigabyte, and the library reads a whole row into memory. So the server limits a row of more than
/// 64 KiB, which is eight times the largest that Bellwether writes. Its holder is cut to a length that no sidecar's has, and
/// a `record` of that size becomes [`TOO_LARGE`], which no format accepts. The row still counts, and the others can be read.
pub(super) const ANSWER: &str = "SELECT json_build_object('timeline', s.timeline, 'started', s.started, 'row',
  CASE WHEN octet_length(found.row::text) <= 65536 OR json_typeof(found.row::json) <> 'object' THEN found.row::json
  ELSE (found.row::jsonb || jsonb_build_object('holder', left(found.row->>'holder', 4096), 'record',
    CASE WHEN octet_length(found.row->>'record') > 65536 THEN '\"too large\"' ELSE found.row::jsonb->'record' END))::json END
  )::text FROM s LEFT JOIN found ON true";
pub(super) const TOO_LARGE: &str = "too large";

/// What a primary has answered.
pub(super) struct Answer<R> {
    pub(super) server: Server,
    /// `None`: it is missing, or the condition of a write did not hold.
    pub(super) row: Option<R>,
}

pub(super) fn server(timeline: u32, started: Timestamp) -> Server {
    Server { timeline, started: wall_time(started).unwrap_or(WallTime::from_unix_nanos(0)) }
}

impl<R: DeserializeOwned> Answer<R> {
    /// `None`: the server is no primary.
    pub(super) fn parse(text: &str) -> Result<Option<Self>, PostgresError> {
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

/// A statement that only names its server.
pub(super) fn server_statement() -> String {
    format!("{SERVER}, found AS (SELECT NULL::json AS row) {ANSWER}")
        .replace(COMMIT, AS_APPLICATION)
        .replace(LOCK_WAIT, "NULL")
}

/// The primary that has answered that statement.
pub(super) fn server_in(rows: &[String]) -> Result<Server, PostgresError> {
    Answer::<IgnoredAny>::parse(&rows.concat())?
        .map(|answer| answer.server)
        .ok_or_else(|| PostgresError::passing(NOT_PRIMARY))
}

pub(super) fn unreadable(error: &serde_json::Error) -> PostgresError {
    // The error quotes the value.
    let error = shortened(&error.to_string()).into_owned();
    PostgresError::refused(format!(
        "a row of the table bellwether cannot be read ({error}); if it was edited, delete it"
    ))
}
