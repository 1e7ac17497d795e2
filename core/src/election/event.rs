//! Events: what the driver reports to the core.

use std::sync::Arc;
use std::time::Duration;

use super::etcd::{EtcdEvent, Finding};
use super::heartbeat::HeartbeatEvent;
use super::pod_conflict::PodConflict;
use super::record::RecordEvent;
use crate::ids::{Identity, OpId};
use crate::time::Instant;
use crate::workers::WorkerReport;

/// One thing that happened.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// etcd answered, or the connection to it has changed.
    Etcd(EtcdEvent),
    /// An inquiry from [`poll_term_end_query`](super::Candidate::poll_term_end_query) has ended.
    Finding(Finding),
    /// The store of the shared record answered, or the record has changed.
    Record(RecordEvent),
    /// The leader or a standby has sent something, or its connection has ended.
    Heartbeat(HeartbeatEvent),
    /// After `Effect::AwaitResponseExpiry`: every answer computed before it has been sent and has expired.
    ResponsesExpired {
        /// The id of the effect that this answers.
        id: OpId,
    },
    /// The role of this publication is visible in the cluster.
    LabelSet {
        /// The publication's id.
        id: OpId,
    },
    /// The hook `--on-lead` has succeeded.
    HookSucceeded,
    /// The work has failed (a hook failed), so another candidate should lead.
    WorkFailed {
        /// The id of the work.
        id: OpId,
    },
    /// The work has ended by itself and must not run again, so this process stops.
    WorkFinished {
        /// The id of the work.
        id: OpId,
    },
    /// After `Effect::DrainWork` or `Effect::StopWork`: all of the work has ended.
    WorkStopped {
        /// The id of the work.
        id: OpId,
    },
    /// The command of `bellwether exec` has started or ended, and the work has not been told to stop.
    Command(CommandState),
    /// The application's health is known, or has changed.
    AppHealth(AppHealth),
    /// Why the application is not healthy, in words for people.
    AppHealthCause(Option<Arc<str>>),
    /// A worker of the application has come or gone.
    Worker(WorkerReport),
    /// The first request of `/leader` has named an owner. Owners can ask for time to finish their work.
    OwnerAsked,
    /// It is known for how long this candidate's pod runs.
    PodLife {
        /// While the pod is being deleted: when its grace period ends.
        ends_by: Option<Instant>,
        /// The pod belongs to a Job.
        is_of_job: bool,
    },
    /// The condition of this candidate's pod has changed.
    PodCondition(PodCondition),
    /// This candidate's pod is being deleted, so it is to begin no term.
    PodDeleted {
        /// When its containers must have ended.
        deadline: Instant,
    },
    /// The search for pods of this election with another lock has a result.
    LockChecked(LockCheck),
    /// After `Stop`: the application has ended, so it does not act on earlier answers any more.
    AppExit,
    /// After `Stop`: all programs that could have asked for the leader have ended, so none relies on an answer.
    ClientsGone,
    /// SIGTERM or SIGINT: stand down in order and stop.
    Stop,
    /// `POST /resign`: stand down, release the lock, and let other candidates claim first during the cool-down.
    Resign {
        /// Do not claim for this long, unless the lock has been free for a second: for two in a file or a row.
        cooldown: Duration,
    },
    /// `POST /resign?to=`: resign if this candidate can lead, and let it claim first. The view shows the answer.
    HandOver {
        /// Comes back in the answer. A new request replaces one that has no answer yet.
        request: u64,
        /// The candidate that is to lead next.
        to: Identity,
        /// As for `Resign`.
        cooldown: Duration,
    },
}

impl From<EtcdEvent> for Event {
    fn from(event: EtcdEvent) -> Self {
        Self::Etcd(event)
    }
}

/// What the command of `bellwether exec` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandState {
    /// It has not passed its probe yet, or waits for its next start after a late renewal.
    Starting,
    /// It runs, and has passed its probe if it has one.
    Working,
    /// It has exited with 0, and not at once under `--restart always`.
    Succeeded,
    /// It has ended in another way, could not be started, or was stopped because it failed its probe.
    Failed,
}

/// The application's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppHealth {
    /// It may act as leader.
    Healthy,
    /// It has not started yet, so it cannot act as leader.
    NotStarted,
    /// It must not act as leader.
    Unhealthy,
}

/// Whether the Services of a candidate's pod send requests to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodCondition {
    /// It is not known, or does not count.
    Unknown,
    /// The Services send requests to the pod.
    Ready,
    /// The Services send none, because a container or a readiness gate says so.
    NotReady,
    /// The Services send none, although the containers claim to be ready. The pod's kubelet does not report any more.
    KubeletSilent,
}

/// Whether another pod may act although this candidate holds its lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockCheck {
    /// It is not known yet, so this candidate does not join the election yet.
    Pending,
    /// None is known that this candidate has to wait for.
    Passed,
    /// This pod may.
    Failed(PodConflict),
}
