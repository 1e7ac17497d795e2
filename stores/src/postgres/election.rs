//! The row of the election. One connection carries the calls, and a second one listens for changes.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::database::Database;
use super::failure::Failure;
use super::link::{Link, Purpose};
use super::record::{read_record, record_json};
use super::rows::{Change, Rows};
use super::session::Session;
use crate::clock;
use crate::election::{
    Holder, Instant, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordNote, RecordSpec,
    Revision, WatchId,
};
use crate::record_lock::{RecordAccess, Reports};

/// How long the test of notifications waits. They arrive within milliseconds, or never.
const TEST_TIMEOUT: Duration = Duration::from_secs(1);
/// After this many failed tests in a row there is a pause. One can fail because a machine is busy.
const TESTS_MAX: u8 = 3;
/// Each test leaves a `LISTEN` on one of a pooler's connections. PgBouncer replaces them after this time.
const TEST_PAUSE: Duration = Duration::from_hours(1);
const NOT_PASSED_ON: &str = "notifications do not arrive, as with a pooler in transaction mode; for faster handovers \
                             connect directly, or in session mode";

pub(super) struct ElectionRow {
    rows: Rows,
    /// A channel that only this process uses.
    test_channel: String,
    /// How many tests in a row have not succeeded, and when the last one began.
    failed_tests: Mutex<Option<(u8, Instant)>>,
    /// The highest count that a read has shown.
    most_failovers: AtomicI64,
}

/// Names of channels have at most 63 bytes, so a hash stands for the name. All versions must agree on it.
fn channel(name: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    hash.as_ref()[..16].iter().fold("bellwether_".to_owned(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a text can be written to");
        text
    })
}

impl ElectionRow {
    pub(super) fn new(database: &Arc<Database>, me: &Holder) -> Self {
        let election = &database.election;
        let rows = Rows {
            link: Link::new(database, Purpose::Election),
            channel: Some(channel(&format!("{}/{}", election.namespace, election.name))),
        };
        Self {
            rows,
            test_channel: channel(me.as_str()),
            failed_tests: Mutex::new(None),
            most_failovers: AtomicI64::new(0),
        }
    }

    async fn carry_out(&self, call: RecordCall, limit: Duration) -> Result<RecordAnswer, RecordError> {
        let written = match call {
            RecordCall::Read => {
                let answer = self.rows.read("", limit).await?;
                let record = answer.row.as_ref().map(read_record).transpose()?;
                let failovers = answer.server.failovers(record.as_ref());
                // The core does not use this server. Another host, or the same address, may lead to the primary.
                if self.most_failovers.fetch_max(failovers, Ordering::Relaxed) > failovers {
                    self.rows.link.disconnect().await;
                }
                let at = record.as_ref().map_or(Revision(0), |record| record.version);
                return Ok(RecordAnswer::Read { record, at, server: answer.server });
            }
            RecordCall::Create(creation) => {
                let spec = RecordSpec { duration: Some(creation.duration), ..RecordSpec::default() };
                let servers = [creation.server, creation.server.of_new_record()];
                self.rows.create("", servers, &record_json(&spec, &RecordNote::default()), limit).await?
            }
            RecordCall::Write(write) => {
                let change = Change {
                    server: write.server,
                    uid: &write.uid.0,
                    version: write.version,
                    holder: write.spec.holder.as_ref().map(Holder::as_str),
                    term: write.note.term.as_ref(),
                    begins_term: write.begins_term,
                    record: record_json(&write.spec, &write.note),
                };
                self.rows.write("", &change, limit).await?
            }
        };
        let conflict = || RecordError::new(RecordErrorKind::Conflict, "the row or the server has changed");
        Ok(RecordAnswer::Written(read_record(&written.ok_or_else(conflict)?)?))
    }

    /// Tests whether a notification from another connection arrives. A pooler in transaction mode accepts `LISTEN`, but
    /// then gives the notifications to whoever uses its connection next. So the test has a channel of its own.
    async fn listening_session(&self) -> Result<Session, Failure> {
        let now = clock::now().boot;
        let failed = match *self.failed_tests() {
            Some((TESTS_MAX.., at)) if now.since(at) < TEST_PAUSE => return Err(Failure::passing(NOT_PASSED_ON)),
            earlier => earlier.map_or(0, |(count, _)| count),
        };
        let mut session = self.rows.link.second_session().await?;
        let test = &self.test_channel;
        session.execute(&format!("LISTEN {test}")).await?;
        self.rows.link.notify(test, TEST_TIMEOUT).await?;
        // It is counted first, because the core may drop a silent watch during the wait.
        *self.failed_tests() = Some((failed.saturating_add(1), now));
        let result = timeout(TEST_TIMEOUT, session.notified()).await;
        session.execute(&format!("UNLISTEN {test}")).await?;
        result.map_err(|_elapsed| Failure::passing(NOT_PASSED_ON))??;
        *self.failed_tests() = None;
        session.execute(&format!("LISTEN {}", self.rows.channel.as_deref().unwrap_or_default())).await?;
        Ok(session)
    }

    fn failed_tests(&self) -> MutexGuard<'_, Option<(u8, Instant)>> {
        self.failed_tests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RecordAccess for ElectionRow {
    fn call<'a>(
        &'a self,
        call: RecordCall,
        timeout: Duration,
        _reports: &'a Reports,
    ) -> BoxFuture<'a, Result<RecordAnswer, RecordError>> {
        // It ends before the core gives up, so that the core learns what each host has said.
        self.carry_out(call, timeout * 19 / 20).boxed()
    }

    /// The core replaces a watch that stays silent, so this has no time limit.
    fn watch<'a>(
        &'a self,
        watch: WatchId,
        _from: Revision,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<(), RecordError>> {
        Box::pin(async move {
            let mut session = self.listening_session().await?;
            loop {
                reports.tell(RecordEvent::Notified { watch }).await;
                session.notified().await?;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_name_of_a_channel_stays_the_same() {
        assert_eq!(super::channel("default/web"), "bellwether_82b3ade9d00cd1642a4d420e670d6cd9");
    }
}
