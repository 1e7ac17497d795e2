//! What this candidate can report about the election: who leads, and why it does not.

use super::EtcdLock;
use super::endpoints::Agreement;
use super::own_key::Registration;
use super::veto::Veto;
use crate::election::etcd::CallErrorKind;
use crate::election::not_leading::NotLeading;
use crate::election::view::{EndpointHealth, KnownLeader, StoreContact};
use crate::ids::Term;
use crate::time::{ClockReading, Instant};

const DENIED: &str = "etcd refuses the login or a request; check --etcd-user, its password and its permissions";

impl EtcdLock {
    /// When the known leader is too old to be reported, if etcd still does not answer.
    pub(in crate::election) fn leader_expires_at(&self) -> Option<Instant> {
        self.contact.outdated_at(self.lease_ttl())
    }

    /// The leader, if it is known and is another candidate. This candidate is never returned: an application may
    /// compare the name with its own and act as leader.
    pub(in crate::election) fn other_leader(&self, now: ClockReading) -> Option<KnownLeader> {
        if self.is_queue() && self.veto.get() == Some(Veto::OtherLayout) {
            // The oldest key may be one of the other layout, whose value is not a name.
            return None;
        }
        if self.contact.is_outdated(now.boot, self.lease_ttl()) {
            return None;
        }
        let lock =
            self.observed_lock.lock().filter(|lock| lock.lease.is_some() && lock.holder != self.settings.identity)?;
        let term = Term { epoch: self.settings.epoch, token: lock.create_revision };
        Some(KnownLeader { identity: lock.holder.clone(), term })
    }

    pub(in crate::election) const fn last_round_trip(&self) -> Option<Instant> {
        self.contact.last_round_trip
    }

    pub(in crate::election) const fn contact(&self) -> StoreContact {
        self.contact.view()
    }

    /// Why no candidate can lead with this store, or why this candidate cannot lead until its process is restarted.
    pub(in crate::election) fn obstacle(&self) -> Option<NotLeading> {
        if self.is_barred() {
            return Some(NotLeading::StoreReset);
        }
        if self.comparison.agreement() == Agreement::Disagreed {
            return Some(NotLeading::SeveralClusters);
        }
        match self.veto.get() {
            Some(Veto::Reset(_)) => Some(NotLeading::StoreReset),
            Some(Veto::OtherLayout) => Some(NotLeading::OtherLayout),
            None => self.endpoints.unsupported().map(NotLeading::UnsupportedServer),
        }
    }

    /// Everything in etcd that would keep this candidate from acquiring the lock.
    pub(in crate::election) fn faults(&self) -> Vec<NotLeading> {
        // Some versions of etcd show their alarms only to root.
        let is_full = |health: &EndpointHealth| matches!(health, &EndpointHealth::Failing { operation, kind: CallErrorKind::NoSpace } if self.pending.is_pending(operation));
        let has_no_space = self.alarms.no_space || self.endpoint_views().iter().any(|it| is_full(&it.health));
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
        if self.contact.is_unreachable() {
            return NotLeading::EtcdUnreachable;
        }
        if self.link.is_starting() {
            return NotLeading::Starting;
        }
        if let Some(why) = self.observed_lock.lock().and_then(NotLeading::of_key) {
            return why;
        }
        match self.observed_lock.lock() {
            Some(lock) if self.held_lease().is_some_and(|lease| lock.lease == Some(lease.id())) => {
                NotLeading::Unconfirmed
            }
            // A leader that wants to hand over to this candidate refers to this reason.
            Some(lock) => {
                let wait = self.wait_after_deletion().filter(|_| self.waits_for_own_key());
                wait.unwrap_or_else(|| NotLeading::LockHeld(lock.holder.clone()))
            }
            None if self.alarms.no_space => NotLeading::EtcdNoSpace,
            None => self.wait_after_deletion().unwrap_or(NotLeading::LockFree),
        }
    }
}
