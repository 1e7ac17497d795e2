//! With a deputy, only the leader has the long lease. The key of a standby that has died would otherwise keep its place
//! and its name for minutes.
//!
//! A standby claims with its short lease, which is too short to lead with. It then moves its keys to a long one, as it
//! does after an election in etcd. When its term is over, it revokes that lease and begins again with a short one. So
//! it never leads a term a second time, for which its key may name a deputy.

use crate::election::etcd::Operation;
use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::lease::{Lease, LeaseUse};
use crate::election::succession::successor_timeout;
use crate::time::{ClockReading, Instant};
use crate::timings::Timings;

impl EtcdLock {
    /// The timings of a candidate that does not hold the lock.
    pub fn standby_timings(&self) -> Timings {
        let timings = self.settings.timings;
        if self.settings.peer().is_some() { timings.of_standby() } else { timings }
    }

    /// What a lease is for that a candidate requests without holding the lock.
    pub fn standby_lease_use(&self) -> LeaseUse {
        if self.standby_timings().lease_ttl() < self.lease_ttl() { LeaseUse::Standby } else { LeaseUse::Leader }
    }

    pub fn lease_use(&self) -> Option<LeaseUse> {
        self.held_lease().map(Lease::usage)
    }

    /// Whether this standby must get another lease before it enters the line or claims.
    pub fn has_lease_of_past_term(&self) -> bool {
        let is_of_term = match self.lease_use() {
            None | Some(LeaseUse::Standby) => false,
            Some(LeaseUse::Leader) => self.standby_lease_use() == LeaseUse::Standby && !self.holds_lock(),
            Some(LeaseUse::LedWithDeputy) => true,
        };
        is_of_term && self.link.is_standing_by()
    }

    pub fn retire_lease(&mut self, now: ClockReading) {
        if self.may_retire_lease() && self.retirement_deadline().is_none_or(|at| now.boot >= at) {
            self.revoke_lease(now);
        }
    }

    fn may_retire_lease(&self) -> bool {
        let may_be_needed = self.must_keep_keys() || !self.observed_lock.is_known();
        self.has_lease_of_past_term() && !may_be_needed && !self.pending.is_pending(Operation::Claim)
    }

    /// The announcement of a successor ends with the lease. The others may still have to read it, until the successor has
    /// claimed or its turn is over.
    pub fn retirement_deadline(&self) -> Option<Instant> {
        let free_since = self
            .observed_lock
            .free_since()
            .filter(|_| self.switchover.successor().is_named() && self.may_retire_lease())?;
        Some(free_since.after(successor_timeout()))
    }
}
