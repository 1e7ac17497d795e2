//! Events: what the driver reports to the core.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{Identity, OpId};
use bellwether_types::time::Instant;

use super::diagnosis::PodFault;
use super::etcd::{EtcdEvent, Finding};
use super::heartbeat::HeartbeatEvent;
use super::pod_conflict::PodConflict;
use super::record::RecordEvent;
use crate::workers::WorkerReport;

/// One thing that happened.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// etcd has responded, or the connection to it has changed.
    Etcd(EtcdEvent),
    /// The result of a query from [`poll_term_end_query`](super::Candidate::poll_term_end_query).
    Finding(Finding),
    /// The store of the lock's record (a Lease, a row or a file) has responded, or the record has changed.
    Record(RecordEvent),
    /// The leader or a standby has sent a heartbeat message, or its connection has ended.
    Heartbeat(HeartbeatEvent),
    /// After `Effect::AwaitResponseExpiry`: every 200 response computed before that effect was sent and has expired.
    ResponsesExpired {
        /// The id from `Effect::AwaitResponseExpiry`.
        id: OpId,
    },
    /// After `Effect::SetLabel`: the pod's label shows the requested role.
    LabelSet {
        /// The id from `Effect::SetLabel`.
        id: OpId,
    },
    /// The pod does not show the requested role, because of this fault. `LabelSet` tells of its end.
    LabelFailed(PodFault),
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
    /// The reason why the application is not healthy, as text for people.
    AppHealthCause(Option<Arc<str>>),
    /// A worker of the application has come or gone.
    Worker(WorkerReport),
    /// For the first time, a request to `/leader` has named an owner. Owners can ask for time to finish their work.
    OwnerAsked,
    /// News about how long this candidate's pod will run.
    PodLife {
        /// When the pod's grace period ends, if the pod is being deleted.
        ends_by: Option<Instant>,
        /// Whether the pod belongs to a Kubernetes Job.
        is_of_job: bool,
    },
    /// The condition of this candidate's pod has changed.
    PodCondition(PodCondition),
    /// Whether this candidate's pod is ready, if that is known. Unlike `PodCondition`, this is only for the diagnosis, and
    /// comes also if the condition does not count for the election.
    PodReady(Option<bool>),
    /// This candidate's pod is being deleted, so the candidate must not begin another term.
    PodDeleted {
        /// When the pod's containers must have ended.
        deadline: Instant,
    },
    /// The search for pods of this election that use another lock has a result.
    LockChecked(LockCheck),
    /// After `Stop`: the application has exited, so it does not act on earlier 200 responses any more.
    AppExit,
    /// After `Stop`: all programs that could have requested `/leader` have exited, so none relies on a 200 response.
    ClientsGone,
    /// The process must step down in order and then exit, usually because of SIGTERM or SIGINT.
    Stop,
    /// `POST /resign`: step down, release the lock, and let other candidates claim first during the cool-down.
    Resign {
        /// How long not to claim the lock, unless it has been free for one second (two seconds in a file or a row).
        cooldown: Duration,
    },
    /// `POST /resign?to=`: resign if the candidate `to` can lead, and let it claim first. The view shows the result.
    HandOver {
        /// A number that `View::handover` repeats. A new request replaces a request that has no result yet.
        request: u64,
        /// The candidate that is to lead next.
        to: Identity,
        /// How long this candidate lets the others claim first after it has resigned, as in `Resign`.
        cooldown: Duration,
    },
}

impl From<EtcdEvent> for Event {
    fn from(event: EtcdEvent) -> Self {
        Self::Etcd(event)
    }
}

/// The state of the command that `bellwether exec` runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandState {
    /// The command has not passed its probe yet, or waits for its next start after a late renewal.
    Starting,
    /// The command runs, and has passed its probe if it has one.
    Working,
    /// The command has exited with 0. Under `--restart always`, an immediate exit counts as a failure instead.
    Succeeded,
    /// The command has ended without success, could not be started, or was stopped because it failed its probe.
    Failed,
}

/// The application's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppHealth {
    /// The application may act as leader.
    Healthy,
    /// The application has not started yet, so it cannot act as leader.
    NotStarted,
    /// The application has failed its health check, and must not act as leader.
    Unhealthy,
}

/// Whether the Services of a candidate's pod send requests to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodCondition {
    /// The pod's condition is not known, or does not count for the election.
    Unknown,
    /// The Services send requests to the pod.
    Ready,
    /// The Services send no requests to the pod, because a container or a readiness gate is not ready.
    NotReady,
    /// The Services send no requests to the pod although its containers look ready: its kubelet has stopped reporting.
    KubeletSilent,
    /// The pod cannot be read, and was not ready when it last could.
    WasNotReady,
    /// The pod has never been read, so nothing shows that its application runs.
    NeverRead,
}

/// Whether another pod could act as leader even while this candidate holds the lock, such as a pod with another lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockCheck {
    /// The search for such pods has no result yet, so this candidate does not join the election yet.
    Pending,
    /// The pods that were in the way have gone, but this candidate cannot lead yet. No other pod waits for it, so it grants
    /// no job or named lock. The search is repeated before it joins.
    Deferred,
    /// No pod is known that this candidate has to wait for.
    Passed,
    /// This candidate must not lead, because its lock would not keep the named pod from acting as leader too.
    Failed(PodConflict),
}
