//! A row in PostgreSQL, whose last writes a failover can lose. Without failovers and restarts it is also a file.

use bellwether_election::{RecordAnswer, RecordCall, RecordErrorKind, RecordWrite, SharedRecord};
use bellwether_types::ids::{Revision, Server, Uid};
use bellwether_types::time::WallTime;

/// What the version of a write depends on, besides the version before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionPart {
    /// It is not behind the server's clock.
    Clock,
    /// It counts the failovers.
    Failovers,
    /// It is higher than the term that the write names.
    Term,
}

/// The version that a write gives to the row of an election or of a job. It is higher than `above`. It is also higher than
/// the versions of lost writes: by the failovers that it counts, or on the same timeline by the server's clock.
pub fn next_row_version(above: Revision, failovers: i64, millis: i64) -> Revision {
    Revision((above.0 + 1).max((failovers << Server::CLOCK_BITS) + millis))
}

/// One row on the primary server.
#[derive(Clone, Debug)]
pub struct RowStore {
    server: Server,
    log: Vec<Option<SharedRecord>>,
    uids: u64,
    left_out: Option<VersionPart>,
}

impl RowStore {
    /// A store without the row.
    pub fn new(server: Server) -> Self {
        Self { server, log: vec![None], uids: 0, left_out: None }
    }

    /// For a control: versions lack this part from now on.
    pub const fn leave_out(&mut self, part: VersionPart) {
        self.left_out = Some(part);
    }

    /// The primary server.
    pub const fn server(&self) -> Server {
        self.server
    }

    /// The row, if it exists.
    pub fn record(&self) -> Option<&SharedRecord> {
        self.log.last()?.as_ref()
    }

    /// Carries out a call, if its condition holds. `clock` is the server's.
    ///
    /// # Errors
    /// Why the call was not carried out.
    pub fn call(&mut self, call: &RecordCall, clock: WallTime) -> Result<RecordAnswer, RecordErrorKind> {
        let millis = self.part(VersionPart::Clock, clock.unix_nanos() / 1_000_000);
        let written = match (call, self.record()) {
            (RecordCall::Read, record) => {
                let at = record.map_or(Revision(0), |record| record.version);
                return Ok(RecordAnswer::Read { record: record.cloned(), at, server: self.server });
            }
            (RecordCall::Create(creation), None) if creation.server == self.server => {
                self.uids += 1;
                Some(creation.record(Uid(format!("uid-{}", self.uids).into()), Revision(millis.max(1))))
            }
            (RecordCall::Write(write), Some(old)) if write.server == self.server => {
                write.applied_to(old, self.version_after(old, write, millis))
            }
            (RecordCall::Create(_) | RecordCall::Write(_), _) => None,
        };
        let written = written.ok_or(RecordErrorKind::Conflict)?;
        self.put(Some(written.clone()));
        Ok(RecordAnswer::Written(written))
    }

    /// A leader whose claim was lost writes it again. The clock may be behind its term then, and the next term must
    /// still be higher.
    fn version_after(&self, old: &SharedRecord, write: &RecordWrite, millis: i64) -> Revision {
        let failovers = self.part(VersionPart::Failovers, SharedRecord::failovers(Some(old), self.server));
        let term = self.part(VersionPart::Term, write.note.term.as_ref().map_or(0, |term| term.token.0));
        next_row_version(Revision(old.version.0.max(term)), failovers, millis)
    }

    fn part(&self, part: VersionPart, value: i64) -> i64 {
        if self.left_out == Some(part) { 0 } else { value }
    }

    /// The row after each write, the newest last. `None`: it was missing.
    pub fn log(&self) -> &[Option<SharedRecord>] {
        &self.log
    }

    /// This server becomes the primary, with these writes.
    pub fn promote(&mut self, server: Server, log: Vec<Option<SharedRecord>>) {
        (self.server, self.log) = (server, log);
    }

    /// Stores or deletes the row without a condition, as an operator can.
    pub fn put(&mut self, record: Option<SharedRecord>) {
        self.log.push(record);
    }

    /// This server becomes the primary. It lacks the last `lost` writes.
    pub fn change_server(&mut self, server: Server, lost: usize) {
        self.log.truncate(self.log.len().saturating_sub(lost).max(1));
        self.server = server;
    }
}
