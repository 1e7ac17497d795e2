//! What the sidecar gives its leader port.

use std::convert::Infallible;
use std::sync::Arc;

use bellwether_election::{Participation, PublicState, Settings, View};
use bellwether_process::clock;
use bellwether_proxy::{LeaderPort, LeaderPortConfig, ReleaseHold, Sidecar};
use bellwether_store::{ElectionName, LockReport, StoreError};
use bellwether_types::ids::Revision;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::api::{HttpError, Shared, listen_on};
use crate::driver::{Election, ElectionConfig, Turn};
use crate::heartbeat::SilentLeader;
use crate::telemetry::metrics::Metrics;

/// A leader port that is bound but not served yet.
pub(super) struct BoundPort {
    listener: TcpListener,
    config: LeaderPortConfig,
}

impl BoundPort {
    pub(super) async fn bind(config: &LeaderPortConfig) -> Result<Self, HttpError> {
        Ok(Self { listener: listen_on(config.listen, "--leader-port").await?, config: config.clone() })
    }

    pub(super) fn serve(
        self,
        election: &ElectionName,
        sidecar: PortSidecar,
        metrics: &Metrics,
        view: Arc<View>,
        files: u64,
    ) -> LeaderPort {
        let metrics = metrics.add_leader_port().expect("each metric has a name of its own");
        LeaderPort::serve(self.listener, self.config, election.to_string(), Box::new(sidecar), metrics, view, files)
    }
}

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
#[derive(Debug)]
pub(super) struct Observer<'a> {
    config: &'a ElectionConfig,
    settings: Settings,
}

impl<'a> Observer<'a> {
    /// `seed` is a new random number.
    pub(super) fn new(config: &'a ElectionConfig, port: &LeaderPortConfig, seed: u64) -> Self {
        let settings =
            Settings { address: Some(port.address()), part: Participation::Observer, ..config.settings(seed) };
        Self { config, settings }
    }

    /// Publishes its views, from the first that knows the state of the lock.
    pub(super) async fn follow(self, views: &watch::Sender<Arc<View>>) -> Result<Infallible, StoreError> {
        let Self { config, settings } = self;
        let mut election =
            Election::new(config.store.lock(&config.identity, settings.nonce, &config.timings)?, settings);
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
}
