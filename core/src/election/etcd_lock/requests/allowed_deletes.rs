//! The one check that every delete and every revoke must pass before it is sent.
//!
//! While its 200 responses are valid or its work runs, a candidate deletes nothing that may keep other candidates out.
//! The check does not ask whether the candidate still has the lock. So a wrong belief that the lock is gone costs a
//! term, but never gives two leaders.

use crate::election::etcd::Call;
use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::lease::Lease;
use crate::ids::{EndpointId, LeaseId};
use crate::protections::Sabotage;
use crate::time::ClockReading;

/// Which deletes and revokes may be sent now.
#[derive(Clone, Copy, Debug)]
pub enum AllowedDeletes {
    All,
    /// Only the deletes and revokes that cannot let another candidate lead.
    Harmless {
        /// In a queue the candidate's own key is the lock. Elsewhere it is only a place in the line.
        is_queue: bool,
        /// The lease from which the lock has moved away. Keys never move back.
        replaced: Option<LeaseId>,
    },
}

impl AllowedDeletes {
    pub(super) fn allow(self, call: &Call) -> bool {
        let Self::Harmless { is_queue, replaced } = self else { return true };
        match call {
            Call::DeleteLock { .. } | Call::DeleteHeld(_) | Call::ReleaseFor { .. } => false,
            Call::Unregister { .. } => !is_queue,
            Call::Revoke { lease } => Some(*lease) == replaced,
            Call::Probe
            | Call::Grant { .. }
            | Call::Observe { .. }
            | Call::Register { .. }
            | Call::Amend { .. }
            | Call::Invite { .. }
            | Call::Claim { .. }
            | Call::Move { .. }
            | Call::Hold { .. }
            | Call::Resume { .. }
            | Call::Announce { .. }
            | Call::NameSuccessor { .. }
            | Call::ReadSuccessor { .. }
            | Call::Find { .. }
            | Call::Appoint { .. }
            | Call::ReadLeader(_)
            | Call::MarkReset { .. }
            | Call::ReadOwnKeys
            | Call::Confirm => true,
        }
    }
}

impl EtcdLock {
    /// Whether clients or work may still act on a term of this candidate, so that deletes and revokes must wait. Most
    /// callers check this first, because a waiting revoke ends the renewals, and a waiting delete forbids leading.
    pub fn must_keep_keys(&self) -> bool {
        self.link.is_relied_on() && (!Sabotage::HeldDeletedAtOnce.is_on() || self.holds_lock())
    }

    pub(super) fn allowed_deletes(&self) -> AllowedDeletes {
        if !self.must_keep_keys() {
            return AllowedDeletes::All;
        }
        let replaced = self.held_lease().and_then(Lease::replaced).filter(|_| self.holds_lock());
        AllowedDeletes::Harmless { is_queue: self.is_queue(), replaced }
    }

    /// Tries once to revoke a lease that is not renewed any more. If that fails or is not allowed, the lease expires.
    pub fn revoke_once(&mut self, now: ClockReading, endpoint: EndpointId, lease: LeaseId) {
        let call = Call::Revoke { lease };
        if self.allowed_deletes().allow(&call) {
            self.send_once(now, endpoint, call);
        }
    }
}
