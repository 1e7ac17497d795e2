//! The signs of a restore. After one, the terms of a Lease could repeat, so this candidate must not lead until it is
//! restarted. In other stores terms follow a clock, and a claim is above every term that its candidate has seen. But a
//! server that has had fewer failovers may be a former primary, so the candidate does not lead while that one answers.
//!
//! The terms of a file can fall after a restore only if the system clock was set back too.

use bellwether_types::ids::{Revision, Server};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::RecordLock;
use super::parts::Floor;
use crate::notice::Notice;
use crate::reason::Reason;
use crate::record::{RecordKind, SharedRecord};

impl RecordLock {
    /// The token to send with a claim over this record. Unless it is a Lease, the store writes a higher one.
    pub(super) fn token_of_claim(&self, record: &SharedRecord) -> Revision {
        let is_raised = !self.kind.is_lease() && !Sabotage::NoTermFloor.is_on();
        if is_raised { record.version.max(self.history.highest_token()) } else { record.version }
    }

    pub(super) fn check_failovers(&mut self, server: Server, record: Option<&SharedRecord>) {
        if self.kind != RecordKind::Replicated || Sabotage::NoFailoverFloor.is_on() {
            return;
        }
        let now = SharedRecord::failovers(record, server);
        if let Some(seen) = self.history.on_failovers(now) {
            self.out.report(Notice::ServerBehind { seen, now });
            self.lose_claim(Reason::StoreReset);
        }
    }

    /// Compares the answer to a read with `floor`, which is what was known when the read was sent.
    pub(super) fn check_read(&mut self, now: ClockReading, floor: Floor, at: Revision, record: Option<&SharedRecord>) {
        if let Some((seen, shown)) = self.history.find_lower(floor, at, record) {
            self.history.forget_versions();
            self.observed.forget();
            self.watch.replace(now.boot, &mut self.out);
            if let Some(record) = record.filter(|_| !self.kind.is_lease()) {
                self.observed.note_restore(now.boot, record);
                self.on_server_changed(now);
            }
            if !Sabotage::NoReadFloor.is_on() {
                self.bar(seen, shown);
            }
        }
    }

    /// The term of a Lease is one of its earlier versions. If it is not, the Lease was copied from another cluster.
    pub(super) fn check_noted_term(&mut self) {
        if let Some(record) = self.observed.record()
            && let Some(term) = &record.note.term
            && (term.token >= record.version && term.epoch >= self.settings.epoch)
            && !Sabotage::NoNotedTermCheck.is_on()
        {
            self.bar(term.token, record.version);
        }
    }

    fn bar(&mut self, seen: Revision, now: Revision) {
        if self.kind.is_lease() && self.history.bar() {
            self.out.report(Notice::StoreReset { seen, now });
            self.lose_term(Reason::StoreReset);
        }
    }
}
