//! Decides when a standby has a reason to check whether the holder still renews. Without a reason it sends no request.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{NotLeading, Notice, RecordWait, StoreContact, View};
use bellwether_types::ids::Identity;
use bellwether_types::time::Instant;
use bellwether_types::timings::default_keepalive_interval;
use tokio::sync::Notify;

use super::reader::StoreReader;
use super::wait::LONG_WAIT_MIN;

/// A new standby checks after this time. By then most rollouts have moved the lock, and a resumed term has continued.
const FIRST_CHECK_DELAY: Duration = Duration::from_secs(10);
/// After an outage or a restart of the store, the leader gets this time to connect first. A database may have no
/// connection to spare.
const RECONNECT_TIME: Duration = Duration::from_secs(10);
/// So many of the oldest candidates check at intervals. At least one of them is a standby.
const POLLERS_MAX: usize = 2;

/// Follows the turns of a candidate.
#[derive(Debug)]
pub struct Suspicion {
    reader: Arc<StoreReader>,
    me: Identity,
    check: Arc<Notify>,
    next_check: Instant,
    no_check_before: Instant,
    is_new: bool,
    checked_wait: Option<RecordWait>,
}

impl Suspicion {
    /// `check` is notified for each new reason.
    #[must_use]
    pub const fn new(reader: Arc<StoreReader>, me: Identity, check: Arc<Notify>, now: Instant) -> Self {
        Self {
            reader,
            me,
            check,
            next_check: now.after(FIRST_CHECK_DELAY),
            no_check_before: now,
            is_new: true,
            checked_wait: None,
        }
    }

    /// Call this for each notice of the candidate.
    pub fn on_notice(&self, notice: &Notice) {
        if matches!(notice, Notice::HeartbeatFailed { .. }) && self.reader.timings.lease_ttl() > LONG_WAIT_MIN {
            self.check.notify_one();
        }
    }

    /// Call this after each turn of the candidate.
    pub fn on_turn(&mut self, now: Instant, view: &View, wait: Option<RecordWait>) {
        let is_old = |wait: Option<RecordWait>| wait.is_some_and(|wait| wait.is_old);
        let was_old = is_old(self.reader.own_wait.send_replace(wait));
        if view.contact != StoreContact::Connected || (is_old(wait) && !was_old) {
            self.no_check_before = now.after(RECONNECT_TIME);
        }
        if now >= self.no_check_before && (self.is_record_overdue(now, wait) || self.is_check_due(now, view)) {
            self.check.notify_one();
        }
    }

    /// A holder with the flags of this sidecar is not silent before this time.
    fn two_intervals(&self) -> Duration {
        let timings = self.reader.timings;
        default_keepalive_interval(timings.lease_ttl(), timings.promise().is_some()).max(timings.keepalive_interval())
            * 2
    }

    /// It is true only once for each version of the record.
    fn is_record_overdue(&mut self, now: Instant, wait: Option<RecordWait>) -> bool {
        let Some(wait) = wait.filter(|wait| wait.ends.since(now) > LONG_WAIT_MIN) else { return false };
        let is_overdue = wait.is_old || now.since(wait.unchanged_since) > self.two_intervals();
        is_overdue && self.checked_wait.replace(wait) != Some(wait)
    }

    /// A new standby may have found a lock that was silent before. And in etcd, only a heartbeat or a read shows a silence.
    fn is_check_due(&mut self, now: Instant, view: &View) -> bool {
        let timings = self.reader.timings;
        if now < self.next_check || timings.lease_ttl() < self.two_intervals() + LONG_WAIT_MIN {
            return false;
        }
        self.next_check = now.after(self.two_intervals());
        let (is_new, is_in_etcd) = (std::mem::take(&mut self.is_new), !view.endpoints.is_empty());
        if view.not_leading == Some(NotLeading::IdentityTaken) {
            return is_new;
        }
        let polls = is_in_etcd && view.candidates.iter().take(POLLERS_MAX).any(|it| it.identity == self.me);
        matches!(view.not_leading, Some(NotLeading::LockHeld(_))) && timings.promise().is_none() && (is_new || polls)
    }
}
