//! Whether etcd answers.

use std::time::Duration;

use crate::election::etcd::Operation;
use crate::election::notice::Notice;
use crate::election::view::StoreContact;
use crate::time::Instant;

/// When etcd last answered, and since when requests fail.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Contact {
    pub(super) answered_at: Option<Instant>,
    /// When the newest request was sent that has had a response.
    pub(super) last_round_trip: Option<Instant>,
    failing_since: Option<Instant>,
    is_unreachable: bool,
    /// The last request that etcd has refused for lack of a login or a permission. Older versions of etcd still answer
    /// the keep-alives of such a user, so other answers do not count.
    pub(super) denied: Option<Operation>,
}

impl Contact {
    pub(super) const fn note_answer(&mut self, now: Instant) {
        self.answered_at = Some(now);
        self.failing_since = None;
    }

    pub(super) fn note_round_trip(&mut self, sent: Instant) {
        self.last_round_trip = self.last_round_trip.max(Some(sent));
    }

    pub(super) fn note_failure(&mut self, now: Instant) {
        self.failing_since.get_or_insert(now);
    }

    /// etcd is unreachable when requests have failed for `timeout` without an answer in between. Returns the change.
    pub(super) fn advance(&mut self, now: Instant, timeout: Duration) -> Option<Notice> {
        let was_unreachable = self.is_unreachable;
        self.is_unreachable = self.failing_since.is_some_and(|since| now >= since.after(timeout));
        match (was_unreachable, self.is_unreachable) {
            (false, true) => Some(Notice::StoreSilent),
            (true, false) => Some(Notice::StoreBack),
            (false, false) | (true, true) => None,
        }
    }

    /// When [`advance`](Self::advance) is due.
    pub(super) fn deadline(&self, timeout: Duration) -> Option<Instant> {
        self.failing_since.filter(|_| !self.is_unreachable).map(|since| since.after(timeout))
    }

    pub(super) const fn is_unreachable(&self) -> bool {
        self.is_unreachable
    }

    /// Whether etcd has answered nothing for this long, or never.
    pub(super) fn is_silent_for(&self, now: Instant, duration: Duration) -> bool {
        self.answered_at.is_none_or(|at| now >= at.after(duration))
    }

    /// Whether what etcd said last is too old to be reported.
    pub(super) fn is_outdated(&self, now: Instant, ttl: Duration) -> bool {
        self.answered_at.is_none() || (self.is_unreachable && self.is_silent_for(now, ttl))
    }

    /// When that will be so, if etcd still does not answer.
    pub(super) fn outdated_at(&self, ttl: Duration) -> Option<Instant> {
        self.failing_since.filter(|_| self.is_unreachable)?;
        Some(self.answered_at?.after(ttl))
    }

    pub(super) const fn view(&self) -> StoreContact {
        match (self.is_unreachable, self.answered_at) {
            (true, _) => StoreContact::Unreachable,
            (false, None) => StoreContact::Connecting,
            (false, Some(_)) => StoreContact::Connected,
        }
    }
}
