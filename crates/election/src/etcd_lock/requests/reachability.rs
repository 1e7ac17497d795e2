//! Whether etcd as a whole responds, on any endpoint.

use std::time::Duration;

use bellwether_types::time::Instant;

use crate::etcd::Operation;
use crate::notice::Notice;
use crate::view::StoreContact;

#[derive(Clone, Copy, Debug, Default)]
pub struct Reachability {
    pub responded_at: Option<Instant>,
    /// When the newest request was sent that has had a response.
    pub last_round_trip: Option<Instant>,
    failing_since: Option<Instant>,
    /// Whether etcd has refused one of the requests that have failed since then. Another member may be down meanwhile.
    is_refusal: bool,
    is_unreachable: bool,
    /// The last operation that etcd has refused for lack of a login or a permission. Only a success of the same
    /// operation clears this, because older versions of etcd still accept the keep-alives of such a user.
    pub(super) denied: Option<Operation>,
}

impl Reachability {
    pub const fn note_response(&mut self, now: Instant) {
        self.responded_at = Some(now);
        (self.failing_since, self.is_refusal) = (None, false);
    }

    pub fn note_round_trip(&mut self, sent: Instant) {
        self.last_round_trip = self.last_round_trip.max(Some(sent));
    }

    pub fn note_failure(&mut self, now: Instant, is_refusal: bool) {
        self.failing_since.get_or_insert(now);
        self.is_refusal |= is_refusal;
    }

    /// etcd is unreachable when requests have failed for `timeout` without a response in between. Returns the change.
    pub(super) fn advance(&mut self, now: Instant, timeout: Duration) -> Option<Notice> {
        let was_unreachable = self.is_unreachable;
        self.is_unreachable = self.failing_since.is_some_and(|since| now >= since.after(timeout));
        match (was_unreachable, self.is_unreachable) {
            (false, true) if self.is_refusal => Some(Notice::StoreRefuses),
            (false, true) => Some(Notice::StoreSilent),
            (true, false) => Some(Notice::StoreBack),
            (false, false) | (true, true) => None,
        }
    }

    /// When [`advance`](Self::advance) is due.
    pub fn deadline(&self, timeout: Duration) -> Option<Instant> {
        self.failing_since.filter(|_| !self.is_unreachable).map(|since| since.after(timeout))
    }

    pub const fn is_unreachable(&self) -> bool {
        self.is_unreachable
    }

    /// Whether etcd has sent no response for this long, or never.
    pub fn is_silent_for(&self, now: Instant, duration: Duration) -> bool {
        self.responded_at.is_none_or(|at| now >= at.after(duration))
    }

    /// Whether etcd has been unreachable for so long that the last known leader must not be reported any more.
    pub fn is_outdated(&self, now: Instant, ttl: Duration) -> bool {
        self.responded_at.is_none() || (self.is_unreachable && self.is_silent_for(now, ttl))
    }

    /// When [`is_outdated`](Self::is_outdated) becomes true, if etcd still does not respond.
    pub fn outdated_at(&self, ttl: Duration) -> Option<Instant> {
        self.failing_since.filter(|_| self.is_unreachable)?;
        Some(self.responded_at?.after(ttl))
    }

    pub const fn view(&self) -> StoreContact {
        match (self.is_unreachable, self.responded_at) {
            (true, _) => StoreContact::Unreachable,
            (false, None) => StoreContact::Connecting,
            (false, Some(_)) => StoreContact::Connected,
        }
    }
}
