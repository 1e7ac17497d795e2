//! The requests to etcd that `--failover-time` adds. The heartbeat and its rules are in `election/deputy/`.

mod leader;
mod standby;
mod standby_lease;

use crate::ids::Revision;
use crate::time::Instant;
use standby::LeaderKey;

#[derive(Clone, Debug)]
pub struct DeputyState {
    /// What a standby has read of the leader's candidate key.
    leader_key: Option<LeaderKey>,
    /// When the last such read had its response.
    leader_read_answered: Instant,
    /// The newest version of its own key that a leader has tried to replace with one that names a deputy.
    naming_replaces: Revision,
}

impl DeputyState {
    pub(super) const INITIAL: Self =
        Self { leader_key: None, leader_read_answered: Instant::from_nanos(0), naming_replaces: Revision(0) };
}
