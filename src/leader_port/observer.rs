//! Learns who leads after the candidate of this process has stopped. It does what a sidecar with `--never-lead` does,
//! on a new connection to the store. So the candidate leaves the election as early as without a leader port.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::clock;
use crate::config::{Config, LeaderPortConfig};
use crate::election::{Candidate, Holder, Participation, PublicState, Settings, View};
use crate::store::{Store, StoreError, StoreOutput};

/// An observer that has not started yet.
#[derive(Debug)]
pub struct Observer<'a> {
    config: &'a Config,
    settings: Settings,
}

impl<'a> Observer<'a> {
    /// `seed` is a new random number.
    #[must_use]
    pub fn new(config: &'a Config, seed: u64) -> Self {
        let bare = Settings::bare(config.election.identity.clone(), config.timings, Store::kind(config), seed);
        let (epoch, address) = (config.election.epoch, config.leader_port.as_ref().map(LeaderPortConfig::address));
        Self { config, settings: Settings { epoch, address, part: Participation::Observer, ..bare } }
    }

    /// Publishes its views, from the first that knows the state of the lock.
    pub(super) async fn follow(self, views: &watch::Sender<Arc<View>>) -> Result<Infallible, StoreError> {
        let mut store = Store::new(self.config, &Holder::of(&self.settings.identity, self.settings.nonce))?;
        let mut observer = Candidate::new(self.settings, clock::now());
        loop {
            let view = observer.view();
            if view.state != PublicState::Starting && **views.borrow() != *view {
                views.send_replace(Arc::new(view.clone()));
            }
            while let Some(effect) = observer.poll_effect() {
                // Its other effects are notices. The log and the metrics are about the candidate.
                store.carry_out(effect);
            }
            let due_in = observer.poll_timeout().map_or(Duration::MAX, |at| at.since(clock::now().boot));
            match tokio::time::timeout(due_in, store.next_news()).await.ok().transpose()? {
                Some(StoreOutput::Event(event)) => observer.handle_event(clock::now(), event),
                Some(StoreOutput::ApiServer(_)) | None => observer.handle_timeout(clock::now()),
            }
        }
    }
}
