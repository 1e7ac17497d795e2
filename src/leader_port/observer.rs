//! Learns who leads after the candidate of this process has stopped. It does what a sidecar with `--never-lead` does,
//! on a new connection to the store. So the candidate leaves the election as early as without a leader port.

use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::watch;

use super::LeaderPortConfig;
use crate::clock;
use crate::driver::{Election, ElectionConfig, Turn};
use crate::election::{Participation, PublicState, Settings, View};
use crate::stores::contract::{LockReport, StoreError};

/// An observer that has not started yet.
#[derive(Debug)]
pub struct Observer<'a> {
    config: &'a ElectionConfig,
    settings: Settings,
}

impl<'a> Observer<'a> {
    /// `seed` is a new random number.
    #[must_use]
    pub fn new(config: &'a ElectionConfig, port: &LeaderPortConfig, seed: u64) -> Self {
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
