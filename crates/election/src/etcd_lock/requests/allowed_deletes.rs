//! The one check that every delete and every revoke must pass before it is sent.
//!
//! While its 200 responses are valid or its work runs, a candidate deletes nothing that may keep other candidates out.
//! The check does not ask whether the candidate still has the lock. So a wrong belief that the lock is gone costs a
//! term, but never gives two leaders.

use bellwether_types::ids::LeaseId;

use crate::etcd::Call;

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
