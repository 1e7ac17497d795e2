//! A record is *old* if another server wrote it, or if it was restored from a backup. The writes after it may be lost, and
//! a claim may be among them whose holder still leads. So an old record counts as held, whatever it says: see
//! `ObservedRecord::free_from`.
//!
//! Only a candidate that can rule out such a claim writes over it without waiting. That is the leader, while its right
//! to lead lasts, it has not released the lock on another server, and the record names no later term. A restored
//! record must still show its claim.

use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};

use super::RecordLock;
use crate::notice::Notice;
use crate::reason::Reason;

impl RecordLock {
    /// A read was answered by another server than the one before, or shows a restored record.
    pub(super) fn on_server_changed(&mut self, now: ClockReading) {
        self.writes.on_server_changed();
        self.hold.renew_now(now.boot);
        self.entry.on_server_changed();
        self.watch.replace(now.boot, &mut self.out);
        self.out.report(Notice::ServerChanged);
    }

    /// Gives up the term if the record is old, and this candidate may not write over it.
    pub(super) fn check_old_record(&mut self, now: ClockReading) {
        let Some(won) = self.hold.claim().filter(|_| self.observed.is_old() && self.has_term()) else { return };
        let is_before_deadline = self.limited_deadlines().is_some_and(|deadlines| !deadlines.earliest().passed(now));
        let is_released = won.released_on.is_some_and(|server| server != self.observed.server());
        // Not every candidate notices a restore, so another one may have claimed since, or may do so at once.
        let is_undone = self.observed.restored_at().is_some() && (won.released_on.is_some() || !self.shows_own_claim());
        let has_nothing_to_release = self.hold.is_releasing() && !self.shows_own_claim();
        // After an operator has deleted the record, another candidate may have claimed although this one has its right.
        let noted = self.observed.record().and_then(|record| record.note.term.as_ref());
        let is_superseded = noted.is_some_and(|term| term.epoch == self.settings.epoch && term.token > won.token);
        if (!is_before_deadline && !Sabotage::RewriteWithoutRight.is_on())
            || (is_released && !Sabotage::SecondRelease.is_on())
            || (is_superseded && !Sabotage::RewriteOverLaterTerm.is_on())
            || has_nothing_to_release
            || is_undone
        {
            self.lose_claim(if is_undone && self.link.leading_term().is_some() {
                Reason::LockOverwritten
            } else {
                Reason::LeaseLost
            });
            self.finish_release_if_done();
        }
    }

    /// When this candidate loses the right to write over an old record.
    pub(super) fn old_record_deadline(&self) -> Option<Instant> {
        let applies = self.observed.is_old() && self.is_held() && !Sabotage::RewriteWithoutRight.is_on();
        self.limited_deadlines().filter(|_| applies).map(|deadlines| deadlines.earliest().boot())
    }
}
