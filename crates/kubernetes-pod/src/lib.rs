//! This sidecar's pod in Kubernetes: its label and events, and its state for `--app-health pod`.
//!
//! The label is for routing, and does not stop an old leader from acting. The label follows the lock as closely as the
//! API server allows. It never makes a candidate the leader, and it delays a release of the lock by 500 ms at most.
//!
//! One task follows the pod (`follower.rs`). Others maintain the label (`labeller.rs`), set the deletion cost, look for
//! pods with another lock, and create events, so that the label waits for none of these. Every patch applies only to the
//! version of the pod that was read (`resourceVersion`), and never replaces a higher term. So a delayed patch of an old
//! leader is refused.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod access;
mod backoff;
mod changes;
mod chart_values;
mod check;
mod config;
mod conflict_backoff;
mod conflicts;
mod cost_keeper;
mod deletion_cost;
mod events;
mod follower;
mod labeller;
mod lock_check;
mod metadata;
mod others;
mod pods;
mod ports;
mod report;
mod revision;
mod rollout;
mod status;
mod summary;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bellwether_election::{LabelUpdate, Participation, View};
use bellwether_store::Store;
use bellwether_types::ids::{Epoch, Identity};
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;

pub use self::check::check_label;
pub use self::config::{LabelConfig, LabelOffReason, Labels, OwnPod, PodLabelConfig};
pub use events::{NOTE_BYTES_MAX, PendingEvent};
pub use follower::{PodFollower, PodUpdates};
use labeller::Labeller;
use pods::Pods;
pub use pods::is_pod_missing;
pub use ports::container_with_port;
use report::ReportSender;
pub use report::{KubernetesReport, PodLife};
pub use rollout::{OtherRevisions, Rollout};
#[cfg(feature = "testing")]
pub use status::pod_for_tests;
pub use status::{Container, ContainerState, InitContainer, PodState, PodUpdate};

/// How long an exiting sidecar waits for its last Kubernetes event to be created. The lock is already released then.
const FINISH_TIMEOUT: Duration = Duration::from_millis(500);

/// The reason why one of the pod's background tasks has ended.
#[derive(Debug, Error)]
pub enum KubernetesError {
    /// A task panicked, which is a bug.
    #[error("the task that labels the pod failed: {0}")]
    TaskDied(#[from] JoinError),
    /// A task returned while the sidecar was still running, which is a bug.
    #[error("the task that labels the pod ended")]
    TaskEnded,
}

/// What the pod's background tasks need to know about this sidecar's candidate.
#[derive(Clone, Debug)]
pub struct CandidateInfo {
    /// The name of this replica (`--identity`).
    pub identity: Identity,
    /// Whether this is a candidate or an observer. Only a candidate looks for pods that use another lock.
    pub part: Participation,
    /// The epoch of this candidate's terms (`--epoch`).
    pub epoch: Epoch,
    /// Whether this is `bellwether exec`.
    pub runs_command: bool,
    /// The store of its lock.
    pub store: Arc<dyn Store>,
    /// Receives the candidate's published views.
    pub views: watch::Receiver<Arc<View>>,
    /// Whether a job, a named lock or a shard waits for a deferred check for pods with another lock.
    pub lock_check_demand: Arc<AtomicBool>,
}

/// The handle of the tasks that label this sidecar's pod. It does nothing if labelling is turned off.
#[derive(Debug)]
pub struct PodLabel(Option<LabelTasks>);

#[derive(Debug)]
struct LabelTasks {
    wanted: watch::Sender<Option<LabelUpdate>>,
    events: mpsc::Sender<PendingEvent>,
    reports: mpsc::Receiver<KubernetesReport>,
    tasks: JoinSet<()>,
}

impl PodLabel {
    /// Starts the background tasks. The role label does not change before the first call of [`Self::set`].
    #[must_use]
    pub fn start(config: &PodLabelConfig, me: CandidateInfo, follower: Option<&mut PodFollower>) -> Self {
        match (config, follower) {
            (PodLabelConfig::On(config), Some(follower)) => Self(Some(LabelTasks::start(config, me, follower))),
            (PodLabelConfig::Off(_), _) | (_, None) => Self(None),
        }
    }

    /// Asks the labeller to give the pod the role in `update`, replacing any earlier update. Never waits.
    pub fn set(&self, update: LabelUpdate) {
        if let Some(running) = &self.0 {
            running.wanted.send_replace(Some(update));
        }
    }

    /// Records an event about the pod. Never waits, and drops the event if too many are waiting.
    pub fn record(&self, event: PendingEvent) {
        if let Some(running) = &self.0 {
            running.events.try_send(event).ok();
        }
    }

    /// Records a Warning event about the pod. Never waits, and drops the event if too many are waiting.
    pub fn warn(&self, note: String) {
        self.warner()(note);
    }

    /// Returns [`Self::warn`] as a function for another task. Holding the function does not delay [`Self::finish`].
    pub fn warner(&self) -> impl Fn(String) + use<> {
        let warnings = self.0.as_ref().map(|running| running.events.downgrade());
        move |note| {
            if let Some(warnings) = warnings.as_ref().and_then(mpsc::WeakSender::upgrade) {
                warnings.try_send(PendingEvent::warning(note)).ok();
            }
        }
    }

    /// Waits for the next report of the background tasks. Cancel-safe.
    ///
    /// # Errors
    /// When a task has died.
    pub async fn next_report(&mut self) -> Result<KubernetesReport, KubernetesError> {
        let Some(LabelTasks { reports, tasks, .. }) = &mut self.0 else { return std::future::pending().await };
        tokio::select! {
            Some(report) = reports.recv() => Ok(report),
            Some(ended) = tasks.join_next() => ended.map_err(KubernetesError::from).and(Err(KubernetesError::TaskEnded)),
            else => Err(KubernetesError::TaskEnded),
        }
    }

    /// Ends the background tasks, and waits briefly for them to send the last label and the last Kubernetes event.
    pub async fn finish(self) {
        let Some(LabelTasks { wanted, events, mut reports, mut tasks, .. }) = self.0 else { return };
        drop((wanted, events));
        reports.close();
        timeout(FINISH_TIMEOUT, async { while tasks.join_next().await.is_some() {} }).await.ok();
    }
}

impl LabelTasks {
    fn start(config: &LabelConfig, me: CandidateInfo, follower: &mut PodFollower) -> Self {
        let (wanted, updates) = watch::channel(None);
        let (to_driver, reports) = ReportSender::new();
        let (events, waiting_events) = mpsc::channel(events::WAITING_MAX);
        let (to_cost_keeper, labelled_pod) = watch::channel(None);
        let (to_lock_check, second_leaders) = mpsc::channel(1);
        let pods = || Pods::new(config.clone(), to_driver.clone());
        let own_pod = follower.for_label(config.labels.clone(), to_driver.clone());
        let mut tasks = JoinSet::new();
        let labeller = Labeller::new(pods(), own_pod.clone(), to_driver.clone(), to_cost_keeper, to_lock_check);
        tasks.spawn(labeller::run(labeller, updates));
        tasks.spawn(events::post(pods(), me.identity.clone(), own_pod.clone(), wanted.subscribe(), waiting_events));
        tasks.spawn(cost_keeper::run(pods(), labelled_pod));
        if me.part == Participation::Candidate {
            tasks.spawn(lock_check::run(me, pods(), own_pod, to_driver.clone(), second_leaders));
        }
        Self { wanted, events, reports, tasks }
    }
}
