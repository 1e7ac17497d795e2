//! The settings of `bellwether force-release`.

use std::sync::Arc;
use std::time::Duration;

use bellwether_process::input::{ConfigFault, Faults, Flag, StoreEnvironment, Takes, flags};
use bellwether_store::Store;
use bellwether_types::ids::Identity;

use super::source::refuse_unused_kubeconfig;
use super::status::STORE_TIMEOUT;
use crate::stores::StoreFlags;

flags! {
    /// The command line of `bellwether force-release`.
    pub struct ForceReleaseFlags {
        /// The identity of the dead leader, as bellwether status shows it. Leave it out only to end the wait after a
        /// restart or failover of PostgreSQL
        leader: Flag<String> = Takes::text("IDENTITY").for_one_call(),
        /// Assert that the leader and its work are dead, instead of being asked. Required without a terminal
        yes: Flag<bool> = Takes::nothing(),
        /// The leader's --keepalive-interval, if it is longer than the default. Leaders with --lock queue do not publish
        /// theirs [default: that of the sidecar beside this command]
        keepalive_interval: Flag<Duration> = Takes::duration(),
        /// How long to wait for each response of the store [default: 10s]
        timeout: Flag<Duration> = Takes::duration(),
        store: StoreFlags,
    }
}

/// Which lock to release.
pub struct ForceReleaseConfig {
    /// The store of the election.
    pub store: Arc<dyn Store>,
    /// `--leader`
    pub leader: Option<Identity>,
    /// `--yes`
    pub is_confirmed: bool,
    /// `--keepalive-interval`. It can only lengthen the watch.
    pub renewal_interval_min: Duration,
    /// `--timeout`
    pub timeout: Duration,
}

impl ForceReleaseConfig {
    /// Finds the store as `bellwether status` does, so that both commands mean the same lock.
    ///
    /// # Errors
    /// All faults, not only the first.
    pub fn parse(flags: &ForceReleaseFlags) -> Result<Self, Vec<ConfigFault>> {
        let mut faults = Faults::default();
        let (leader, timeout) = (faults.read(&flags.leader).ok(), faults.read_or(&flags.timeout, STORE_TIMEOUT));
        let environment = StoreEnvironment::read();
        flags.store.lock.refuse_guesses(&flags.store.cluster.kubeconfig, &environment, &mut faults);
        let store = flags.store.parse_to_read(&environment, &mut faults);
        let store = store.inspect(|store| refuse_unused_kubeconfig(&flags.store, &**store, &mut faults));
        let interval = faults.read_or(&flags.keepalive_interval, Duration::ZERO);
        let (((store, leader), timeout), renewal_interval_min) =
            faults.finish(store.zip(leader).zip(timeout).zip(interval))?;
        let leader = leader.as_deref().map(Identity::new);
        Ok(Self { store, leader, is_confirmed: flags.yes.is_set(), renewal_interval_min, timeout })
    }
}
