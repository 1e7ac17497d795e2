//! What the sidecar gives its leader port.

use std::convert::Infallible;
use std::sync::Arc;

use bellwether_election::{Participation, PublicState, Settings, View};
use bellwether_process::clock;
use bellwether_proxy::{LeaderPortConfig, ReleaseHold, Sidecar};
use bellwether_store::{LockReport, StoreError};
use bellwether_types::ids::Revision;
use tokio::sync::watch;

use crate::api::Shared;
use crate::driver::{Election, ElectionConfig, Turn};
use crate::heartbeat::SilentLeader;

pub(super) struct PortSidecar {
    pub(super) shared: Arc<Shared>,
    pub(super) silent_leader: SilentLeader,
}

impl Sidecar for PortSidecar {
    fn hold_release(&self) -> Option<ReleaseHold> {
        self.shared.hold_release()
    }

    fn is_leader_silent(&self, token: Revision) -> bool {
        self.silent_leader.has_token(token)
    }
}

/// Learns who leads after the candidate of this process has stopped. It does what a sidecar with `--never-lead` does, on
/// a new connection to the store. So the candidate leaves the election as early as without a leader port.
///
/// It publishes its views, from the first that knows the state of the lock. `seed` is a new random number.
pub(super) async fn observe(
    config: &ElectionConfig,
    port: &LeaderPortConfig,
    seed: u64,
    views: &watch::Sender<Arc<View>>,
) -> Result<Infallible, StoreError> {
    let settings = Settings { address: Some(port.address()), part: Participation::Observer, ..config.settings(seed) };
    let mut election = Election::new(config.store.lock(&config.identity, settings.nonce, &config.timings)?, settings);
    loop {
        // They are notices. The log and the metrics are about the candidate.
        while election.next_effect().is_some() {}
        let turn = match election.next_input().await? {
            Some(LockReport::Event(event)) => Turn::Event(event),
            Some(LockReport::ApiServer(_)) => Turn::Other,
            None => Turn::Tick,
        };
        if let Some(view) = election.turn(clock::now(), turn).filter(|view| view.state != PublicState::Starting) {
            views.send_replace(view);
        }
    }
}
