//! `--command-health`: probes the command of `bellwether exec`, anew for each of its runs.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_supervisor::CommandHealth;
use bellwether_types::time::Instant;
use futures_util::StreamExt as _;
use futures_util::stream::{BoxStream, unfold};
use tokio::sync::Mutex;
use tokio::time::sleep;
use tracing::debug;

use super::config::{ProbeConfig, Thresholds};
use super::health_tracker::HealthTracker;
use super::prober::Prober;

/// The probes of the command. They are no task, so that a judgement cannot arrive after the end of its run.
pub struct CommandProbes {
    config: ProbeConfig,
    /// From the start of a run to its first probe.
    delay: Duration,
    /// All runs share it, so that probes that hang in the kernel do not pile up.
    prober: Arc<Mutex<Prober>>,
    judgements: Option<BoxStream<'static, CommandHealth>>,
}

impl CommandProbes {
    /// Probes nothing yet.
    #[must_use]
    pub fn new(config: &ProbeConfig, delay: Duration) -> Self {
        // No program answers in the moment of its start, so it gets at least the time that it would get later.
        let Thresholds { start_grace, failures, .. } = config.thresholds;
        let mut config = config.clone();
        config.thresholds.start_grace = start_grace.max(delay + config.interval.saturating_mul(failures));
        Self { prober: Arc::new(Mutex::new(Prober::new(&config))), config, delay, judgements: None }
    }

    /// Begins the probes of a run, or cancels them. Call this after each report of the work, and each order to it.
    pub fn follow(&mut self, is_running: bool) {
        if !is_running {
            self.judgements = None;
        } else if self.judgements.is_none() {
            let (config, prober, now) = (self.config.clone(), Arc::clone(&self.prober), clock::now().boot);
            let tracker = HealthTracker::new(config.thresholds, now);
            let run = ProbedRun { config, prober, tracker, probe_at: now.after(self.delay), was_healthy: false };
            self.judgements = Some(unfold(run, |mut run| async { Some((run.judge().await, run)) }).boxed());
        }
    }

    /// The next judgement of the current run. Cancel-safe.
    pub async fn next_judgement(&mut self) -> CommandHealth {
        if let Some(judgements) = &mut self.judgements
            && let Some(judgement) = judgements.next().await
        {
            return judgement;
        }
        pending().await
    }
}

struct ProbedRun {
    config: ProbeConfig,
    prober: Arc<Mutex<Prober>>,
    tracker: HealthTracker,
    probe_at: Instant,
    was_healthy: bool,
}

impl ProbedRun {
    /// Probes until the judgement changes.
    async fn judge(&mut self) -> CommandHealth {
        loop {
            sleep(self.probe_at.since(clock::now().boot)).await;
            self.probe_at = clock::now().boot.after(self.config.interval);
            let answer = self.prober.lock().await.probe().await;
            match (self.tracker.record_answer(clock::now().boot, answer.is_ok()), answer) {
                (None, Ok(())) => {}
                (None, Err(failure)) => debug!("a probe of the command failed: {failure}"),
                (Some(_), Ok(())) => {
                    self.was_healthy = true;
                    return CommandHealth::Healthy;
                }
                (Some(_), Err(failure)) if self.was_healthy => return CommandHealth::Unhealthy(failure.to_string()),
                (Some(_), Err(failure)) => {
                    let grace = HumanDuration(self.config.thresholds.start_grace);
                    return CommandHealth::Unhealthy(format!(
                        "{failure}; if it needs more than {grace} to start, raise --app-health-start-grace"
                    ));
                }
            }
        }
    }
}
