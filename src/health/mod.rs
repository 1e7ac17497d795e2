//! Whether the application is healthy and, while this process stops, whether the application has ended.
//!
//! One task probes the application at an interval, or follows the state of its pod. The driver gets only changes: a new
//! judgement and, after this process was told to stop, the end of the application. `command.rs` uses the same probes
//! for the command of `bellwether exec`.

mod check;
mod clients;
mod command;
mod condition;
mod config;
mod connect;
mod containers;
mod exec;
mod file;
mod health_tracker;
mod http;
mod pod;
mod probe_failure;
mod prober;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{AppHealth, PodCondition};
use bellwether_kubernetes_pod::{KubernetesReport, PodFollower};
use bellwether_process::clock;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinError, JoinSet};
use tracing::{debug, info, warn};

pub use self::check::check_application;
pub use self::command::CommandProbes;
pub use self::config::{AppHealthConfig, HostPort, PodHealthConfig, PodOptions, ProbeConfig, ProbeTarget, Thresholds};
use health_tracker::HealthTracker;
use prober::Prober;

/// The interval of the probes while this process stops. The lock is released only when the application has ended, and
/// all other candidates wait for that.
const ABSENCE_PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// How many reports can wait for the driver. It takes one in microseconds, and the next comes only with the next probe.
const REPORTS_MAX: usize = 4;

/// A report to the driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppHealthReport {
    /// Why the application is not healthy, or why this is not known yet; `None`: there is no such cause any more. It
    /// comes before the judgement that it explains.
    Cause(Option<Arc<str>>),
    /// A judgement that differs from the one before.
    Health(AppHealth),
    /// The pod's condition has changed.
    PodCondition(PodCondition),
    /// The pod is being deleted, and its containers must have ended at this instant.
    PodDeleted(Instant),
    /// The application has ended. This is the last report, and it comes only after [`AppProbes::stopping`].
    Gone,
    /// All clients that could ask this sidecar have ended. This is the last report, and it comes only after
    /// [`AppProbes::stopping`].
    NobodyAsks,
    /// A wrong setting, for a Warning event.
    Warning(String),
    /// Something about the API server that an operator should know.
    ApiServer(KubernetesReport),
}

/// Why this process stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// A signal told it to stop. The kubelet sends one when it ends a container.
    Signal,
    /// It has nothing more to do. The application may still have work.
    Finished,
}

/// Why the application's health is not checked any more.
#[derive(Debug, Error)]
pub enum AppHealthError {
    /// The task panicked: a bug.
    #[error("the task that asks for the application's health died: {0}")]
    TaskDied(#[from] JoinError),
    /// The task ended although there was work: a bug.
    #[error("the task that asks for the application's health ended")]
    TaskEnded,
}

/// The task that checks the application's health, if there is one.
#[derive(Debug)]
pub struct AppProbes(Option<HealthTask>);

/// The task, and the channels to and from it.
#[derive(Debug)]
struct HealthTask {
    stopping: watch::Sender<Option<StopReason>>,
    reports: mpsc::Receiver<AppHealthReport>,
    tasks: JoinSet<()>,
}

impl AppProbes {
    /// Starts the first check at once. Needs a Tokio runtime, and for `--app-health pod` a follower.
    #[must_use]
    pub fn start(config: Option<&AppHealthConfig>, follower: Option<&mut PodFollower>) -> Self {
        Self(config.map(|config| HealthTask::start(config, follower)))
    }

    /// The next report. Cancel-safe.
    ///
    /// # Errors
    /// When the task has died.
    pub async fn next_report(&mut self) -> Result<AppHealthReport, AppHealthError> {
        let Some(HealthTask { reports, tasks, .. }) = &mut self.0 else { return std::future::pending().await };
        tokio::select! {
            Some(report) = reports.recv() => Ok(report),
            Some(ended) = tasks.join_next() => ended.map_err(AppHealthError::from).and(Err(AppHealthError::TaskEnded)),
            else => Err(AppHealthError::TaskEnded),
        }
    }

    /// Says that this process stops. From now on the task only checks whether the application has ended, but more
    /// often. Never waits. Only the first reason counts.
    pub fn stopping(&self, why: StopReason) {
        if let Some(running) = &self.0
            && running.stopping.borrow().is_none()
        {
            running.stopping.send_replace(Some(why));
        }
    }
}

impl HealthTask {
    fn start(config: &AppHealthConfig, follower: Option<&mut PodFollower>) -> Self {
        let (stopping, told_to_stop) = watch::channel(None);
        let (to_driver, reports) = mpsc::channel(REPORTS_MAX);
        let mut tasks = JoinSet::new();
        match config.clone() {
            AppHealthConfig::Probed(config) => tasks.spawn(check_health(config, told_to_stop, to_driver)),
            AppHealthConfig::Pod(config) => {
                let updates = follower.expect("this check has a follower").for_health();
                tasks.spawn(pod::check_health(config, updates, told_to_stop, to_driver))
            }
        };
        Self { stopping, reports, tasks }
    }
}

async fn check_health(
    config: ProbeConfig,
    mut stopping: watch::Receiver<Option<StopReason>>,
    reports: mpsc::Sender<AppHealthReport>,
) {
    let mut prober = Prober::new(&config);
    tokio::select! {
        driver_gone = judge(&config, &mut prober, &reports) => return driver_gone,
        told = stopping.wait_for(Option::is_some) => if told.is_err() { return },
    }
    wait_for_absence(&mut prober).await;
    info!(probe = %config.target, "the application is gone");
    if reports.send(AppHealthReport::Gone).await.is_ok() {
        // The driver would take the end of this task for a bug.
        std::future::pending::<()>().await;
    }
}

/// Probes for ever, or until the driver is gone.
async fn judge(config: &ProbeConfig, prober: &mut Prober, reports: &mpsc::Sender<AppHealthReport>) {
    let mut health_tracker = HealthTracker::new(config.thresholds, clock::now().boot);
    let (mut is_healthy, mut reported_cause) = (false, None);
    loop {
        let begun = clock::now().boot;
        let answer = prober.probe().await;
        let ended = clock::now().boot;
        if let Err(failure) = &answer {
            debug!(probe = %config.target, "a probe of the application failed: {failure}");
        }
        let judgement = health_tracker.record_answer(ended, answer.is_ok() || Sabotage::NoHealthGate.is_on());
        is_healthy = judgement.map_or(is_healthy, |judgement| judgement == AppHealth::Healthy);
        let cause = answer.as_ref().err().filter(|_| !is_healthy).map(|failure| Arc::from(failure.to_string()));
        if cause.is_some() && cause != reported_cause {
            reported_cause.clone_from(&cause);
            if reports.send(AppHealthReport::Cause(cause)).await.is_err() {
                return;
            }
        }
        if let Some(judgement) = judgement {
            if let (AppHealth::Unhealthy, Err(failure)) = (judgement, &answer) {
                warn!(probe = %config.target, "the application is unhealthy: {failure}");
            } else {
                info!(probe = %config.target, "the application is healthy");
            }
            if reports.send(AppHealthReport::Health(judgement)).await.is_err() {
                return;
            }
        }
        tokio::time::sleep(config.interval.saturating_sub(ended.since(begun))).await;
    }
}

async fn wait_for_absence(prober: &mut Prober) {
    loop {
        let begun = clock::now().boot;
        match prober.probe().await {
            Ok(()) | Err(_) if Sabotage::NoAppWait.is_on() => return,
            Err(failure) if failure.is_not_running() => return,
            Ok(()) | Err(_) => {}
        }
        tokio::time::sleep(ABSENCE_PROBE_INTERVAL.saturating_sub(clock::now().boot.since(begun))).await;
    }
}
