//! What the rest of the candidate can ask the lock: who leads, and why this candidate does not.

use bellwether_types::ids::Address;
use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{ClockReading, Instant};

use super::damaged_store::Blocker;
use super::facts::Registration;
use super::requests::StoreAgreement;
use super::{EtcdLock, deputy, resume};
use crate::contract::{DeputyWrites, SeenHolder};
use crate::etcd::{Alarms, CallErrorKind};
use crate::not_leading::NotLeading;
use crate::settings::SavedState;
use crate::view::{CandidateView, EndpointHealth, EndpointView, KnownLeader, StoreContact};

const DENIED: &str = "etcd refuses the login or a request; check --etcd-user, its password and its permissions";

impl EtcdLock {
    /// When the known leader is too old to be reported, if etcd still does not respond.
    pub(crate) fn leader_expires_at(&self) -> Option<Instant> {
        self.requests.reachability.outdated_at(self.facts.lease_ttl())
    }

    /// The leader, if it is known and is another candidate. This candidate is never returned: an application may
    /// compare the name with its own and act as leader.
    pub(crate) fn other_leader(&self, now: ClockReading) -> Option<KnownLeader> {
        if self.facts.layout().is_queue() && self.blocker.get() == Some(Blocker::OtherLayout) {
            // The oldest key may be one of the other layout, whose value is not a name.
            return None;
        }
        if self.requests.reachability.is_outdated(now.boot, self.facts.lease_ttl()) {
            return None;
        }
        let lock =
            self.facts.lock_key().filter(|lock| lock.lease.is_some() && lock.holder != self.facts.settings.identity)?;
        Some(KnownLeader { identity: lock.holder.clone(), term: self.facts.term_of(lock) })
    }

    pub(crate) const fn last_round_trip(&self) -> Option<Instant> {
        self.requests.reachability.last_round_trip
    }

    pub(crate) const fn contact(&self) -> StoreContact {
        self.requests.reachability.view()
    }

    /// Everything in etcd that would keep this candidate from acquiring the lock.
    pub(crate) fn faults(&self) -> Vec<NotLeading> {
        // Some versions of etcd show their alarms only to root, so a write that fails for lack of space counts too.
        let is_full = |endpoint: &EndpointView| {
            let EndpointHealth::Failing { operation, kind } = endpoint.health else { return false };
            kind == CallErrorKind::NoSpace && self.requests.is_pending(operation)
        };
        let has_no_space = self.requests.alarms.no_space || self.endpoint_views().iter().any(is_full);
        let faults = [
            self.requests.alarms.corrupt.then_some(NotLeading::EtcdCorrupt),
            has_no_space.then_some(NotLeading::EtcdNoSpace),
            self.requests.is_denied().then(|| NotLeading::StoreRefuses(DENIED.into())),
            self.facts.lock_key().and_then(NotLeading::of_key),
        ];
        faults.into_iter().flatten().collect()
    }

    /// Why a candidate that wants to lead does not.
    pub(crate) fn why_not_leading(&self) -> NotLeading {
        if let Registration::Taken { .. } = self.facts.own_key.state() {
            return NotLeading::IdentityTaken;
        }
        if self.requests.alarms.corrupt {
            return NotLeading::EtcdCorrupt;
        }
        if self.requests.reachability.is_unreachable() {
            return NotLeading::EtcdUnreachable;
        }
        if self.facts.link.is_starting() {
            return NotLeading::Starting;
        }
        if let Some(why) = self.facts.lock_key().and_then(NotLeading::of_key) {
            return why;
        }
        match self.facts.lock_key() {
            Some(_) if self.facts.holds_lock() => NotLeading::Unconfirmed,
            // A wait is the better reason, because a refused switchover tells the operator to look at this one.
            Some(lock) => {
                let wait = self.deleted_lock.not_leading().filter(|_| self.deleted_lock.waits_for_own_key());
                wait.unwrap_or_else(|| NotLeading::LockHeld(lock.holder.clone()))
            }
            None if self.requests.alarms.no_space => NotLeading::EtcdNoSpace,
            None => self.deleted_lock.not_leading().unwrap_or(NotLeading::LockFree),
        }
    }

    /// Why no candidate can lead with this store, or why this candidate cannot lead until its process is restarted.
    pub(crate) fn obstacle(&self) -> Option<NotLeading> {
        if self.facts.has_seen_reset() {
            return Some(NotLeading::StoreReset { is_replicated: false });
        }
        if self.stores.agreement() == StoreAgreement::Disagreed {
            return Some(NotLeading::SeveralClusters);
        }
        let unsupported = || self.requests.endpoints.unsupported().map(NotLeading::UnsupportedServer);
        self.blocker.get().map(Blocker::not_leading).or_else(unsupported)
    }

    pub(crate) fn leader_address(&self) -> Option<&Address> {
        self.leader_address.get(&self.facts)
    }

    pub(crate) fn candidates(&self) -> &[CandidateView] {
        self.facts.line.candidates()
    }

    pub(crate) const fn candidates_total(&self) -> u64 {
        self.facts.line.total()
    }

    pub(crate) fn endpoint_views(&self) -> Vec<EndpointView> {
        self.requests.endpoints.views()
    }

    pub(crate) const fn alarms(&self) -> Alarms {
        self.requests.alarms
    }

    pub(crate) const fn response_time(&self) -> ResponseTime {
        self.requests.response_time
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.requests.is_denied()
    }

    pub(crate) fn seen_holder(&self) -> SeenHolder {
        self.leader_reads.seen_holder(&self.facts)
    }

    pub(crate) fn deputy_writes(&self) -> DeputyWrites {
        deputy::allowed_writes(&self.facts, self.requests.alarms)
    }

    pub(crate) fn saved_state(&self) -> Option<SavedState> {
        self.recovery.state_to_save(&self.facts, &self.requests)
    }

    pub(crate) fn may_still_hold(&self, saved: &SavedState) -> bool {
        resume::may_still_hold(&self.facts, saved)
    }
}
