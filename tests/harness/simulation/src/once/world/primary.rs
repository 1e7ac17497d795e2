//! The server that has the job's record. It keeps what the judge must know of each write.

use std::collections::VecDeque;

use bellwether_jobs::JobRecord;
use bellwether_types::ids::{Revision, Server, Uid};
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Unchanged, Version};
use bellwether_types::time::WallTime;
use models::next_row_version;

use crate::once::judge::lost_writes::{Shown, Written};

/// More than all failovers of a plan can lose together. A year has too many writes to keep all.
const LOG_LENGTH_MAX: usize = 64;

pub(super) struct Primary {
    server: Server,
    /// The last writes that this server has, the newest last.
    log: VecDeque<Written>,
    /// The writes on all servers so far.
    writes: u64,
}

impl Primary {
    pub(super) const fn new() -> Self {
        Self { server: Server::ONLY, log: VecDeque::new(), writes: 0 }
    }

    pub(super) fn record(&self) -> Option<&JobRecord> {
        self.log.back().map(|last| &last.stored.content)
    }

    pub(super) fn read(&self) -> Shown {
        let last = self.log.back();
        let found = Lookup { server: self.server, stored: last.map(|last| last.stored.clone()) };
        Shown { number: last.map_or(0, |last| last.number), found }
    }

    /// The number and the version of a write with this condition. `None`: it does not hold.
    pub(super) fn admit(&self, unchanged: &Unchanged, clock: WallTime) -> Option<(u64, Version)> {
        let last = self.log.back().map(|last| &last.stored.version);
        let is_unchanged = unchanged.version.as_ref() == last || Sabotage::NoRunCompare.is_on();
        let (number, millis) = (self.writes + 1, clock.unix_nanos() / 1_000_000);
        let (uid, version) = last.map_or_else(
            || (Uid(format!("uid-{number}").into()), Revision(millis)),
            |last| {
                let failovers = self.server.failovers_after(last.number, last.written_on);
                (last.uid.clone(), next_row_version(last.number, failovers, millis))
            },
        );
        (is_unchanged && unchanged.server == self.server)
            .then_some((number, Version { uid, number: version, written_on: self.server }))
    }

    pub(super) fn append(&mut self, write: Written) {
        if self.log.len() == LOG_LENGTH_MAX {
            self.log.pop_front();
        }
        self.writes = write.number;
        self.log.push_back(write);
    }

    /// A server on the next timeline takes over. Returns the last `lost` writes, which it lacks.
    pub(super) fn fail_over(&mut self, lost: usize, clock: WallTime) -> Vec<Written> {
        self.server = Server { timeline: self.server.timeline + 1, started: clock };
        self.log.split_off(self.log.len().saturating_sub(lost)).into()
    }
}
