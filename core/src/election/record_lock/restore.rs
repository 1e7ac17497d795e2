//! The signs of a restore. After one, the terms of a Lease could repeat, so this candidate must not lead until it is
//! restarted. In other stores terms follow a clock, and a claim is above every term that its candidate has seen. But a
//! server that has had fewer failovers may be a former primary, so the candidate does not lead while that one answers.

use super::RecordLock;
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::election::record::{RecordKind, SharedRecord};
use crate::ids::{Revision, Server};
use crate::protections::Protection;
use crate::time::ClockReading;

/// The highest versions that this process has seen. Without a restore, no later read shows a lower one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Floor {
    store: Revision,
    /// After a restore with `--bump-revision`, only the record's version is lower.
    record: Revision,
}

impl Floor {
    pub(super) const ZERO: Self = Self { store: Revision(0), record: Revision(0) };

    pub(super) fn raise(&mut self, at: Revision, record: Option<&SharedRecord>) {
        self.store = self.store.max(at);
        // A missing record is created with a higher version than the store has now.
        self.record = self.record.max(record.map_or(at, |record| record.version));
    }
}

/// The highest values that this process has seen, on any server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Highest {
    /// Of its own epoch.
    term: Revision,
    failovers: i64,
}

impl Highest {
    pub(super) const ZERO: Self = Self { term: Revision(0), failovers: 0 };
}

impl RecordLock {
    pub(super) fn note_term(&mut self, record: Option<&SharedRecord>) {
        let noted = record.and_then(|record| record.note.term.as_ref()).filter(|it| it.epoch == self.settings.epoch);
        self.highest.term = self.highest.term.max(noted.map_or(Revision(0), |term| term.token));
    }

    /// The token to send with a claim over this record. Unless it is a Lease, the store writes a higher one.
    pub(super) fn token_of_claim(&self, record: &SharedRecord) -> Revision {
        let is_raised = !self.kind.is_lease() && !Protection::NoTermFloor.is_off();
        if is_raised { record.version.max(self.highest.term) } else { record.version }
    }

    /// Bars this candidate while reads show fewer failovers than an earlier one did.
    pub(super) fn check_failovers(&mut self, server: Server, record: Option<&SharedRecord>) {
        if self.kind != RecordKind::Replicated || Protection::NoFailoverFloor.is_off() {
            return;
        }
        let (seen, now) = (self.highest.failovers, server.failovers(record));
        self.highest.failovers = seen.max(now);
        let was_barred = std::mem::replace(&mut self.is_barred, now < seen);
        if self.is_barred && !was_barred {
            self.out.report(Notice::ServerBehind { seen, now });
            self.lose_claim(Reason::StoreReset);
        }
    }

    /// Compares the answer to a read with `floor`, which is what was known when the read was sent.
    pub(super) fn check_read(&mut self, now: ClockReading, floor: Floor, at: Revision, record: Option<&SharedRecord>) {
        // An answer that is as new as everything known must also agree with what was learned while it was under way.
        let floor = if at >= self.floor.store { self.floor } else { floor };
        let of_record = record.filter(|_| !Protection::NoObjectFloor.is_off()).map(|it| (floor.record, it.version));
        let lower = [(floor.store, at)].into_iter().chain(of_record).find(|(seen, shown)| shown < seen);
        if let Some((seen, shown)) = lower {
            self.floor = Floor::ZERO;
            self.observed.forget();
            self.replace_watch(now);
            if let Some(record) = record.filter(|_| !self.kind.is_lease()) {
                self.observed.note_restore(now.boot, record);
                self.on_server_changed(now);
            }
            if !Protection::NoReadFloor.is_off() {
                self.bar(seen, shown);
            }
        }
    }

    /// The term of a Lease is one of its earlier versions. If it is not, the Lease was copied from another cluster.
    pub(super) fn check_noted_term(&mut self) {
        if let Some(record) = self.observed.record()
            && let Some(term) = &record.note.term
            && (term.token >= record.version && term.epoch >= self.settings.epoch)
            && !Protection::NoNotedTermCheck.is_off()
        {
            self.bar(term.token, record.version);
        }
    }

    fn bar(&mut self, seen: Revision, now: Revision) {
        if !self.kind.is_lease() || std::mem::replace(&mut self.is_barred, true) {
            return;
        }
        self.out.report(Notice::StoreReset { seen, now });
        if self.link.term().is_some() {
            self.lose(Reason::StoreReset);
        }
    }
}
