//! A record is *old* if another server wrote it. The writes after it may be lost, and a claim may be among them whose
//! holder still leads. So an old record counts as held, whatever it says: see `ObservedRecord::free_from`.
//!
//! Only a candidate that can rule out such a claim writes over it without waiting. That is the leader, while its right
//! to lead lasts and it has not released the lock on another server.

use super::RecordLock;
use crate::election::instant::{Instant, Reading};
use crate::election::notice::{Notice, Reason};
use crate::protections::Protection;

impl RecordLock {
    /// A read was answered by another server than the one before.
    pub(super) fn on_server_changed(&mut self, now: Reading) {
        // It was decided for the other server, so it cannot succeed on this one.
        self.writing = None;
        self.unconfirmed.clear();
        self.conflict_backoff = None;
        self.renew_at = now.boot;
        self.replace_watch(now);
        self.out.report(Notice::ServerChanged);
    }

    /// Gives up the term if the record is old, and this candidate may not write over it.
    pub(super) fn check_old_record(&mut self, now: Reading) {
        let Some(won) = self.won.filter(|_| self.observed.is_old() && self.has_term()) else { return };
        let has_right = self.right.is_some_and(|right| !right.end().passed(now));
        let is_released = won.released_on.is_some_and(|server| server != self.observed.server());
        let has_nothing_to_release = self.release_by.is_some() && !self.shows_own_claim();
        if (!has_right && !Protection::REWRITE_WITHOUT_RIGHT.is_off())
            || (is_released && !Protection::SECOND_RELEASE.is_off())
            || has_nothing_to_release
        {
            self.lose_claim(Reason::LeaseLost);
            self.finish_release_if_done();
        }
    }

    /// When this candidate loses the right to write over an old record.
    pub(super) fn old_record_deadline(&self) -> Option<Instant> {
        if !self.observed.is_old() {
            return None;
        }
        let has_claim = self.is_held() && !Protection::REWRITE_WITHOUT_RIGHT.is_off();
        let own = self.right.filter(|_| has_claim).map(|right| right.end().boot());
        own.into_iter().chain(self.inherited_right_end()).min()
    }
}
