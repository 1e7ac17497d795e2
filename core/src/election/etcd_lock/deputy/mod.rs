//! The requests to etcd that `--failover-time` adds. The heartbeat and its rules are in `election/deputy/`.

mod leader;
mod standby;
mod standby_lease;

use crate::ids::Revision;
use standby::LeaderKey;

#[derive(Clone, Debug)]
pub struct DeputyState {
    /// What a standby has read of the leader's candidate key.
    leader_key: Option<LeaderKey>,
    /// The newest version of its own key that a leader has tried to replace with one that names a deputy.
    naming_replaces: Revision,
}

impl DeputyState {
    pub(super) const INITIAL: Self = Self { leader_key: None, naming_replaces: Revision(0) };
}
