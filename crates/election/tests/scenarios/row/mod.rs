//! The rules that the lock on a record adds for a row in PostgreSQL, and for a file.

mod file;
mod lease_change;
mod lost_writes;
mod other_rows;

use std::time::Duration;

use bellwether_election::{
    Holder, LockKind, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordKind, Settings,
    SharedRecord,
};
use bellwether_types::ids::{Revision, Server, Term, WatchId};
use bellwether_types::time::WallTime;
use models::RowStore;

use crate::lease::stage::{CandidateTest, settings_with_seed};
use crate::lease::test_store::TestStore;

/// Longer than a candidate waits before it claims a free lock, if no standby is listed.
const MOMENT: Duration = Duration::from_millis(30);

type RowTest = CandidateTest<RowStore>;

impl TestStore for RowStore {
    fn carry_out(&mut self, call: &RecordCall, now: WallTime) -> Result<RecordAnswer, RecordErrorKind> {
        self.call(call, now)
    }

    fn report(&self, watch: WatchId, from: Revision) -> Option<(RecordEvent, Revision)> {
        let version = self.record().map_or(Revision(0), |record| record.version);
        (version != from).then_some((RecordEvent::Notified { watch }, version))
    }
}

fn settings(kind: RecordKind, seed: u64) -> Settings {
    Settings { lock: LockKind::Record(kind), saves_state: true, ..settings_with_seed(seed) }
}

fn server(timeline: u32, started: i64) -> Server {
    Server { timeline, started: WallTime::from_unix_nanos(started) }
}

impl RowTest {
    /// The only candidate of a new election. It has created the record, and claimed it.
    fn alone(settings: Settings) -> Self {
        let mut stage = Self::of(RowStore::new(server(1, 1)), settings);
        stage.live(MOMENT);
        assert!(stage.leads(), "{:?}", stage.view());
        stage
    }

    /// Another process, which has read what this one has written. This one does nothing more.
    fn next(&self, settings: Settings) -> Self {
        let mut next = Self::of(self.api.clone(), settings);
        next.answer();
        next
    }

    fn record(&self) -> &SharedRecord {
        self.api.record().expect("the record exists")
    }

    fn holder(&self) -> Holder {
        self.record().spec.holder.clone().expect("the lock is held")
    }

    fn term(&self) -> Term {
        self.view().lead.expect("it leads").term
    }

    /// Another server becomes the primary, without the last writes. The watch ends with the old server.
    fn fail_over(&mut self, to: Server, lost: usize) {
        self.api.change_server(to, lost);
        self.end_watch(Some(RecordError::new(RecordErrorKind::Unknown, "the connection was closed")));
    }
}
