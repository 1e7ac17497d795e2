//! Whether etcd answers, and what this candidate can report about the election meanwhile.

use super::calls::Operation;
use super::endpoints::Agreement;
use super::errors::{CallError, CallErrorKind};
use super::observed_state::Registration;
use super::veto::Veto;
use super::{EtcdLock, failure};
use crate::election::ids::{EndpointId, Term};
use crate::election::instant::{Instant, Reading};
use crate::election::notice::Notice;
use crate::election::view::{KnownLeader, NotLeading, StoreContact};

impl EtcdLock {
    /// Notes a failure of something that is repeated until it works. These failures show whether etcd answers.
    pub(super) fn note_failure(&mut self, now: Reading, endpoint: EndpointId, operation: Operation, error: CallError) {
        // "Out of space" is an answer: reads and renewals still work.
        if error.kind != CallErrorKind::NoSpace {
            self.failing_since.get_or_insert(now.boot);
        }
        self.endpoints.note_failure(now.boot, endpoint, operation, error.kind);
        if error.kind == CallErrorKind::Timeout {
            self.cancel_watches_on(endpoint);
        }
        self.report(failure(endpoint, operation, error));
    }

    /// Updates whether etcd is reachable, and reports each change.
    pub(super) fn advance_contact(&mut self, now: Reading) {
        let silent = self.failing_since.is_some_and(|since| now.boot >= since.after(self.attempt_timeout()));
        if silent && self.is_silent_for_renewal(now) {
            // `idle_since` counts only while etcd answers. If one operation fails again and again but keep-alives are
            // answered, the count goes on.
            self.idle_since = None;
        }
        match (self.is_unreachable, silent) {
            (false, true) => self.report(Notice::StoreSilent),
            (true, false) => self.report(Notice::StoreBack),
            (false, false) | (true, true) => {}
        }
        self.is_unreachable = silent;
    }

    /// Whether etcd has answered nothing, not even a keep-alive, for the time of one renewal.
    fn is_silent_for_renewal(&self, now: Reading) -> bool {
        let renewal = self.settings.timings.keepalive_interval() + self.attempt_timeout();
        self.answered_at.is_none_or(|at| now.boot >= at.after(renewal))
    }

    pub(super) fn contact_deadline(&self) -> Option<Instant> {
        let failing = self.failing_since.filter(|_| !self.is_unreachable)?;
        Some(failing.after(self.attempt_timeout()))
    }

    /// When the known leader is too old to be reported, if etcd still does not answer.
    pub(in crate::election) fn leader_expires_at(&self) -> Option<Instant> {
        self.failing_since.filter(|_| self.is_unreachable)?;
        Some(self.answered_at?.after(self.lease_ttl()))
    }

    /// The leader, if it is known and is another candidate. This candidate is never returned: an application may
    /// compare the name with its own and act as leader.
    pub(in crate::election) fn other_leader(&self, now: Reading) -> Option<KnownLeader> {
        if self.is_queue() && self.veto == Some(Veto::OtherLayout) {
            // The oldest key may be one of the other layout, whose value is not a name.
            return None;
        }
        let heard_at = self.answered_at?;
        if self.is_unreachable && now.boot >= heard_at.after(self.lease_ttl()) {
            return None;
        }
        let lock =
            self.observed_lock.lock().filter(|lock| lock.lease.is_some() && lock.holder != self.settings.identity)?;
        let term = Term { epoch: self.settings.epoch, token: lock.create_revision };
        Some(KnownLeader { identity: lock.holder.clone(), term })
    }

    pub(in crate::election) const fn contact(&self) -> StoreContact {
        match (self.is_unreachable, self.answered_at) {
            (true, _) => StoreContact::Unreachable,
            (false, None) => StoreContact::Connecting,
            (false, Some(_)) => StoreContact::Connected,
        }
    }

    /// Why no candidate can lead with this store, or why this candidate cannot lead until its process is restarted.
    pub(in crate::election) fn obstacle(&self) -> Option<NotLeading> {
        if self.is_barred() {
            return Some(NotLeading::StoreReset);
        }
        if self.agreement == Agreement::Disagreed {
            return Some(NotLeading::SeveralClusters);
        }
        match self.veto {
            Some(Veto::Reset(_)) => Some(NotLeading::StoreReset),
            Some(Veto::OtherLayout) => Some(NotLeading::OtherLayout),
            None => self.endpoints.unsupported().map(NotLeading::UnsupportedServer),
        }
    }

    /// Why a candidate that wants to lead does not.
    pub(in crate::election) fn why_not_leading(&self) -> NotLeading {
        if let Registration::Taken { .. } = self.registration {
            return NotLeading::IdentityTaken;
        }
        if self.alarms.corrupt {
            return NotLeading::EtcdCorrupt;
        }
        if self.is_unreachable {
            return NotLeading::EtcdUnreachable;
        }
        if self.link.is_starting() {
            return NotLeading::Starting;
        }
        match self.observed_lock.lock() {
            Some(lock) if lock.lease.is_none() => NotLeading::LockWithoutLease(lock.holder.clone()),
            Some(lock) if self.held_lease().is_some_and(|lease| lock.lease == Some(lease.id)) => {
                NotLeading::Unconfirmed
            }
            Some(lock) => NotLeading::LockHeld(lock.holder.clone()),
            None if self.alarms.no_space => NotLeading::EtcdNoSpace,
            None => NotLeading::LockFree,
        }
    }
}
