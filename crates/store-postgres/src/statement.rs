//! How each statement is run. It names the server in its answer, and a write can have a condition on the server.
//!
//! `$1` to `$3` are the key of a row, and `$4` and `$5` the server.

use std::time::Duration;

use bellwether_process::timestamps::timestamp;
use bellwether_types::ids::Server;
use bellwether_types::records::Version;
use bellwether_types::response_time::response_limit;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::answer::{ANSWER, SERVER};
use super::connector::LinkUse;
use super::failure::{PostgresError, TABLE};
use super::link::Link;
use super::server_settings::{LOCK_WAIT, millis};

pub(super) const IS_ROW: &str = "r.namespace = $1 AND r.election = $2 AND r.job = $3";
pub(super) const IS_SERVER: &str = "s.timeline = $4::bigint AND s.started = $5::timestamptz";
pub(super) const RETURNING: &str = "RETURNING to_json(r) AS row";
pub(super) const IS_DROPPED: &str = "the table has dropped a write without an error; remove what does that: a policy of row level \
                          security, a trigger or a rule";
/// The bits from 42 on count the failovers, and the others are the server's clock in milliseconds.
pub(super) const NEXT_VERSION: &str = "greatest(r.version + 1,
  (((r.version >> 42) + greatest(s.timeline - r.timeline, 0)) << 42) + s.clock)";

/// An application's transaction can lock a claim for long, and a call that waits for it takes a connection from the other
/// names. This time is enough for a short transaction.
pub(super) const BRIEF_WAIT: Duration = Duration::from_millis(50);

pub(super) struct Statement {
    /// What follows the election's name in `$2`.
    part: &'static str,
    job: String,
    /// Queries for `WITH`. The last one is `found`, with the column `row`.
    queries: String,
    /// The parameters from `$6` on.
    values: Vec<Option<String>>,
    waits_briefly: bool,
}

/// The row that the condition of a write names.
#[derive(Clone, Copy)]
pub(super) enum Expected<'a> {
    Missing,
    Uid(&'a str),
    UidAndVersion(&'a str, i64),
}

impl<'a> Expected<'a> {
    pub(super) fn of(version: &'a Version) -> Self {
        Self::UidAndVersion(&version.uid.0, version.number.0)
    }
}

impl Statement {
    pub(super) fn new(part: &'static str, job: String, found: &str, values: Vec<String>) -> Self {
        Self::with_nulls(part, job, found, values.into_iter().map(Some).collect())
    }

    pub(super) fn with_nulls(part: &'static str, job: String, found: &str, values: Vec<Option<String>>) -> Self {
        // The answer uses each row twice, and would compute it twice.
        Self { part, job, queries: format!("found AS MATERIALIZED ({found})"), values, waits_briefly: false }
    }

    /// It waits for a locked row only for the [`BRIEF_WAIT`].
    pub(super) fn waiting_briefly(self) -> Self {
        Self { waits_briefly: true, ..self }
    }

    /// Another process keeps a row locked until its commit ends, which may be slow. But the renewals of other jobs wait
    /// behind a job's statement, so it waits that long only if commits are known to be slow.
    fn lock_wait(&self, link: &Link, timeout: Duration) -> Duration {
        if self.waits_briefly {
            BRIEF_WAIT
        } else if link.connector.purpose == LinkUse::Jobs && !link.has_slow_writes(timeout) {
            timeout / 2
        } else {
            response_limit(timeout) / 2
        }
    }

    pub(super) fn after(self, queries: &str) -> Self {
        Self { queries: format!("{queries}, {}", self.queries), ..self }
    }

    pub(super) fn read_row(part: &'static str, job: String) -> Self {
        Self::new(part, job, &format!("SELECT to_json(r) AS row FROM {TABLE} r WHERE {IS_ROW}"), Vec::new())
    }

    /// Returns the server that has answered, and the rows. [`IS_SERVER`] holds only on `server`.
    pub(super) async fn run<R: DeserializeOwned + Send>(
        &self,
        link: &Link,
        server: Server,
        timeout: Duration,
    ) -> Result<(Server, Vec<R>), PostgresError> {
        let (election, [timeline, started]) = (&link.database.election, texts(server));
        let name = format!("{}{}", election.name, self.part);
        let key = [&election.namespace, &name, &self.job, &timeline, &started].map(|value| Some(value.as_str()));
        let values: Vec<_> = key.into_iter().chain(self.values.iter().map(Option::as_deref)).collect();
        let sql =
            format!("{}, {} {ANSWER}", SERVER.replace(LOCK_WAIT, &millis(self.lock_wait(link, timeout))), self.queries);
        let answers = link.run(&sql, &values, timeout).await?;
        let answered = answers.first().map(|answer| answer.server);
        let answered = answered.ok_or_else(|| PostgresError::passing("the answer does not name its server"))?;
        Ok((answered, answers.into_iter().filter_map(|answer| answer.row).collect()))
    }

    /// For a write that has changed nothing. If a read shows that its condition holds, no retry would succeed. If that read
    /// fails, the write counts as a conflict.
    pub(super) async fn check_not_dropped(
        &self,
        link: &Link,
        server: Server,
        expected: Expected<'_>,
        timeout: Duration,
    ) -> Result<(), PostgresError> {
        #[derive(Deserialize)]
        struct Found {
            uid: String,
            version: i64,
        }
        let read = Self::read_row(self.part, self.job.clone()).run::<Found>(link, server, timeout).await;
        let holds = |rows: &[Found]| match (expected, rows) {
            (Expected::Missing, []) => true,
            (Expected::Uid(uid), [row]) => row.uid == uid,
            (Expected::UidAndVersion(uid, version), [row]) => row.uid == uid && row.version == version,
            _ => false,
        };
        if read.is_ok_and(|(answered, rows)| answered == server && holds(&rows)) {
            return Err(link.connector.refuse(IS_DROPPED));
        }
        Ok(())
    }
}

/// The server knows `Z` only from its `timezone_abbreviations`.
pub(super) fn texts(server: Server) -> [String; 2] {
    [server.timeline.to_string(), timestamp(server.started).to_string().replace('Z', "+00")]
}
