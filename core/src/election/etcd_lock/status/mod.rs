//! What this candidate can report about the election: who leads, and why it does not.

mod leader_address;
mod term_ends;

use super::EtcdLock;
use super::damaged_store::Blocker;
use super::line::Registration;
use crate::election::etcd::CallErrorKind;
use crate::election::not_leading::NotLeading;
use crate::election::view::{EndpointHealth, EndpointView, KnownLeader, StoreContact};
use crate::ids::Term;
use crate::time::{ClockReading, Instant};
pub use leader_address::LeaderAddress;
pub use term_ends::TermEnds;

const DENIED: &str = "etcd refuses the login or a request; check --etcd-user, its password and its permissions";

impl EtcdLock {
    /// When the known leader is too old to be reported, if etcd still does not respond.
    pub(in crate::election) fn leader_expires_at(&self) -> Option<Instant> {
        self.reachability.outdated_at(self.lease_ttl())
    }

    /// The leader, if it is known and is another candidate. This candidate is never returned: an application may
    /// compare the name with its own and act as leader.
    pub(in crate::election) fn other_leader(&self, now: ClockReading) -> Option<KnownLeader> {
        if self.is_queue() && self.damage.blocker().get() == Some(Blocker::OtherLayout) {
            // The oldest key may be one of the other layout, whose value is not a name.
            return None;
        }
        if self.reachability.is_outdated(now.boot, self.lease_ttl()) {
            return None;
        }
        let lock =
            self.observed_lock.lock().filter(|lock| lock.lease.is_some() && lock.holder != self.settings.identity)?;
        let term = Term { epoch: self.settings.epoch, token: lock.create_revision };
        Some(KnownLeader { identity: lock.holder.clone(), term })
    }

    pub(in crate::election) const fn last_round_trip(&self) -> Option<Instant> {
        self.reachability.last_round_trip
    }

    pub(in crate::election) const fn contact(&self) -> StoreContact {
        self.reachability.view()
    }

    /// Everything in etcd that would keep this candidate from acquiring the lock.
    pub(in crate::election) fn faults(&self) -> Vec<NotLeading> {
        // Some versions of etcd show their alarms only to root, so a write that fails for lack of space counts too.
        let is_full = |endpoint: &EndpointView| {
            let EndpointHealth::Failing { operation, kind } = endpoint.health else { return false };
            kind == CallErrorKind::NoSpace && self.pending.is_pending(operation)
        };
        let has_no_space = self.alarms.no_space || self.endpoint_views().iter().any(is_full);
        let faults = [
            self.alarms.corrupt.then_some(NotLeading::EtcdCorrupt),
            has_no_space.then_some(NotLeading::EtcdNoSpace),
            self.is_denied().then(|| NotLeading::StoreRefuses(DENIED.into())),
            self.observed_lock.lock().and_then(NotLeading::of_key),
        ];
        faults.into_iter().flatten().collect()
    }

    /// Why a candidate that wants to lead does not.
    pub(in crate::election) fn why_not_leading(&self) -> NotLeading {
        if let Registration::Taken { .. } = self.own_key.state() {
            return NotLeading::IdentityTaken;
        }
        if self.alarms.corrupt {
            return NotLeading::EtcdCorrupt;
        }
        if self.reachability.is_unreachable() {
            return NotLeading::EtcdUnreachable;
        }
        if self.link.is_starting() {
            return NotLeading::Starting;
        }
        if let Some(why) = self.observed_lock.lock().and_then(NotLeading::of_key) {
            return why;
        }
        match self.observed_lock.lock() {
            Some(_) if self.holds_lock() => NotLeading::Unconfirmed,
            // A wait is the better reason, because a refused switchover tells the operator to look at this one.
            Some(lock) => {
                let wait = self.wait_after_deletion().filter(|_| self.waits_for_own_key());
                wait.unwrap_or_else(|| NotLeading::LockHeld(lock.holder.clone()))
            }
            None if self.alarms.no_space => NotLeading::EtcdNoSpace,
            None => self.wait_after_deletion().unwrap_or(NotLeading::LockFree),
        }
    }
}
