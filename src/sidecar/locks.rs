//! The sidecar's named locks and shards. They have a task of their own, so the election never waits for them.

use std::sync::Arc;

use bellwether_election::Participation;
use bellwether_locks::LockSettings;
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_store::{Claims as _, ClaimsUser};
use bellwether_types::time::Instant;
use bellwether_types::timings::Timings;
use futures_util::future::{OptionFuture, join};
use tokio::task::{JoinError, JoinSet};
use tracing::{info, warn};

use crate::driver::ElectionConfig;
use crate::locks::{self, EpochGuard, IfBehind, LockClient};
use crate::telemetry::metrics::Metrics;
use crate::telemetry::report::LockReporter;

pub(super) struct SidecarLocks {
    pub(super) client: LockClient,
    driver: JoinSet<()>,
    timings: Timings,
    /// After a stop: when `--drain-timeout` is over.
    drained_by: Option<Instant>,
    /// While the pod is being deleted: when its grace period is over.
    ends_by: Option<Instant>,
}

impl SidecarLocks {
    /// `seed` is a new random number.
    pub(super) fn start(config: &ElectionConfig, seed: u64, metrics: Arc<Metrics>) -> Self {
        let ElectionConfig { store, identity, epoch, timings, .. } = config;
        let claims = EpochGuard::new(store.claims(ClaimsUser::Sidecar), *epoch, IfBehind::Warn, |why| warn!("{why}"));
        let settings = LockSettings {
            identity: identity.clone(),
            epoch: *epoch,
            timings: timings.of_sessions(),
            store: claims.capabilities(),
            seed,
        };
        let (client, lock_driver) = locks::start(Arc::<EpochGuard>::clone(&claims), settings);
        let (mut driver, mut reporter) = (JoinSet::new(), LockReporter::default());
        let run = lock_driver.run(move |notice| {
            metrics.observe_locks(&notice);
            reporter.report(&notice, clock::now().boot);
        });
        // An observer may have no right to write.
        let for_note = (config.part == Participation::Candidate).then(|| store.claims(ClaimsUser::Command));
        let timeout = timings.attempt_timeout();
        driver.spawn(async move {
            let note = OptionFuture::from(for_note.map(|it| claims.note_candidate(it, timeout)));
            tokio::select! {
                biased;
                _ = join(claims.check_after_claims(timeout), note) => {}
                () = run => {}
            }
        });
        Self { client, driver, timings: *timings, drained_by: None, ends_by: None }
    }

    /// Completes only when the driver has panicked. Cancel-safe.
    pub(super) async fn died(&mut self) -> JoinError {
        match self.driver.join_next().await {
            Some(Err(panic)) => panic,
            Some(Ok(())) | None => std::future::pending().await,
        }
    }

    pub(super) fn end_by(&mut self, now: Instant, deadline: Instant) {
        if self.ends_by.is_none() {
            let left = deadline.since(now).as_secs_f64();
            info!("the pod is being deleted, and has {left:.0}s to stop");
        }
        if self.ends_by.replace(deadline) != Some(deadline) {
            self.client.end_by(deadline);
        }
    }

    /// Begins the end, unless it has begun. Returns until when owners can keep what they have.
    pub(super) fn drain(&mut self, now: Instant) -> Instant {
        let drained_by = *self.drained_by.get_or_insert_with(|| {
            let timeout = HumanDuration(self.timings.drain_timeout());
            let held = self.client.counts().unwrap_or_default().held;
            if held > 0 {
                info!(held, "waiting up to {timeout} for the holders of named locks to release them");
            }
            let shards: usize = self.client.group_counts().iter().map(|group| group.held).sum();
            if shards > 0 {
                info!(shards, "waiting up to {timeout} for the owners of shards to stop their work");
            }
            self.client.drain();
            now.after(self.timings.drain_timeout())
        });
        self.ends_by.map_or(drained_by, |end| end.min(drained_by))
    }

    pub(super) const fn is_ending(&self) -> bool {
        self.drained_by.is_some()
    }

    /// Waits until no answer is valid any more and the session is released, but not for ever.
    pub(super) async fn finish(mut self) -> Result<(), JoinError> {
        let now = clock::now().boot;
        self.client.stop();
        // Answers from before a deletion may outlast the grace period. The call that ends the session needs time too.
        let deadline = self.drained_by.unwrap_or(now).max(now).after(self.timings.attempt_timeout());
        let Ok(ended) = tokio::time::timeout(deadline.since(now), self.driver.join_next()).await else {
            warn!("named locks or shards were not released in time; they are free when their session has expired");
            return Ok(());
        };
        ended.unwrap_or(Ok(()))
    }
}
