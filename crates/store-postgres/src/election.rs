//! The row of the election. One connection carries the calls, and a second one listens for changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bellwether_election::{
    Holder, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordNote, RecordSpec, SharedRecord,
};
use bellwether_process::mutex::Mutex;
use bellwether_store::record_lock::{RecordAccess, Reports};
use bellwether_types::ids::{Revision, WatchId};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::connector::{Connected, LinkUse};
use super::database::Database;
use super::failure::PostgresError;
use super::link::Link;
use super::listener::{Listener, channel};
use super::record::{read_record, record_json};
use super::rows::{Change, Rows};

pub(super) struct ElectionRow {
    rows: Rows,
    /// Where each write is announced.
    channel: String,
    /// The holder and the note of this process's last write.
    last_written: Mutex<Option<(Option<Holder>, RecordNote)>>,
    listener: Listener,
    /// The highest count that a read has shown.
    most_failovers: AtomicI64,
}

impl ElectionRow {
    pub(super) fn new(database: &Arc<Database>, me: &Holder) -> Self {
        let election = &database.election;
        Self {
            rows: Rows { link: Link::new(database, LinkUse::Election) },
            channel: channel(&format!("{}/{}", election.namespace, election.name)),
            last_written: Mutex::default(),
            listener: Listener::new(me.as_str()),
            most_failovers: AtomicI64::new(0),
        }
    }

    /// Behind a pooler the next renewal waits for the notification, and on a distant server it has little time for that. So a
    /// renewal that changes nothing else gets none there. Listed standbys read when they miss one.
    async fn announce(&self, written: &SharedRecord, timeout: Duration) {
        let (link, holder) = (&self.rows.link, &written.spec.holder);
        let news = (holder.clone(), RecordNote { lease_change: None, ..written.note.clone() });
        let before = self.last_written.lock().replace(news.clone());
        let has_little_time = holder.is_some() && link.is_pooled() && link.is_far_away(timeout);
        if !has_little_time {
            link.announce(&self.channel, &[String::new()], holder.is_none(), timeout).await;
        } else if before != Some(news) {
            drop(link.announce(&self.channel, &[String::new()], false, timeout));
        }
    }

    /// Fails just before the core reports an overdue call, so that the log shows what each host has said. The search goes
    /// on, and the core repeats the call.
    async fn connect(&self, timeout: Duration) -> Connected {
        let (connector, wait) = (&self.rows.link.connector, timeout * 19 / 20);
        let connected = tokio::time::timeout(wait, connector.connection(timeout)).await;
        connected.unwrap_or_else(|_elapsed| Err(connector.explain_silence(PostgresError::silent(wait), None)))
    }

    async fn carry_out(&self, call: RecordCall, timeout: Duration) -> Result<RecordAnswer, RecordError> {
        self.connect(timeout).await?;
        let written = match call {
            RecordCall::Read => {
                let answer = self.rows.read("", timeout).await?;
                let record = answer.row.as_ref().map(read_record).transpose()?;
                let failovers = SharedRecord::failovers(record.as_ref(), answer.server);
                // The core does not use this server. Another host, or the same address, may lead to the primary.
                if self.most_failovers.fetch_max(failovers, Ordering::Relaxed) > failovers {
                    self.rows.link.connector.disconnect();
                }
                let at = record.as_ref().map_or(Revision(0), |record| record.version);
                return Ok(RecordAnswer::Read { record, at, server: answer.server });
            }
            RecordCall::Create(creation) => {
                let spec = RecordSpec { duration: Some(creation.duration), ..RecordSpec::default() };
                let servers = [creation.server, creation.server.of_new_record()];
                self.rows.create("", servers, &record_json(&spec, &RecordNote::default()), timeout).await?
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
                self.rows.write("", &change, timeout).await?
            }
        };
        let conflict = || RecordError::new(RecordErrorKind::Conflict, "the row or the server has changed");
        let written = read_record(&written.ok_or_else(conflict)?)?;
        self.announce(&written, timeout).await;
        Ok(RecordAnswer::Written(written))
    }
}

impl RecordAccess for ElectionRow {
    fn call<'a>(
        &'a self,
        call: RecordCall,
        timeout: Duration,
        _reports: &'a Reports,
    ) -> BoxFuture<'a, Result<RecordAnswer, RecordError>> {
        self.carry_out(call, timeout).boxed()
    }

    /// The core replaces a watch that stays silent, so this has no time limit.
    fn watch<'a>(
        &'a self,
        watch: WatchId,
        _from: Revision,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<(), RecordError>> {
        Box::pin(async move {
            let listening = self.listener.listen(&self.rows.link, &self.channel).await?;
            loop {
                reports.tell(RecordEvent::Notified { watch }).await;
                listening.session.notified().await?;
            }
        })
    }
}
