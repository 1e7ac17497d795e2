//! With a deputy, only the leader has the long lease. The key of a standby that has died would otherwise keep its place
//! and its name for minutes.
//!
//! A standby claims with its short lease, which is too short to lead with. It then moves its keys to a long one, as it
//! does after an election in etcd. When its term is over, it revokes that lease and begins again with a short one. So
//! it never leads a term a second time, for which its key may name a deputy.

use bellwether_types::time::Instant;

use crate::etcd::Operation;
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::lease::LeaseUse;
use crate::etcd_lock::requests::Requests;
use crate::etcd_lock::switchover::KnownSuccessor;
use crate::succession::successor_timeout;

/// Whether this standby must get another lease before it enters the line or claims.
pub fn is_of_past_term(facts: &Facts) -> bool {
    let is_of_term = match facts.lease.usage() {
        None | Some(LeaseUse::Standby) => false,
        Some(LeaseUse::Leader) => facts.standby_lease_use() == LeaseUse::Standby && !facts.holds_lock(),
        Some(LeaseUse::LedWithDeputy) => true,
    };
    is_of_term && facts.link.is_standing_by()
}

/// Whether the lease of a past term must be revoked now.
pub fn must_revoke(now: Instant, facts: &Facts, requests: &Requests, successor: &KnownSuccessor) -> bool {
    may_revoke(facts, requests) && revoke_deadline(facts, requests, successor).is_none_or(|at| now >= at)
}

/// The announcement of a successor ends with the lease. The others may still have to read it, until the successor has
/// claimed or its turn is over.
pub fn revoke_deadline(facts: &Facts, requests: &Requests, successor: &KnownSuccessor) -> Option<Instant> {
    let free_since = facts.observed_lock.free_since()?;
    (successor.named().is_some() && may_revoke(facts, requests)).then(|| free_since.after(successor_timeout()))
}

fn may_revoke(facts: &Facts, requests: &Requests) -> bool {
    let may_be_needed = facts.must_keep_keys() || !facts.observed_lock.is_known();
    is_of_past_term(facts) && !may_be_needed && !requests.is_pending(Operation::Claim)
}
