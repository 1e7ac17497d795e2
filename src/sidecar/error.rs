//! Why a sidecar ends without standing down.

use std::io;

use bellwether_kubernetes_pod::KubernetesError;
use bellwether_proxy::LeaderPortError;
use bellwether_store::StoreError;
use bellwether_supervisor::WorkError;
use thiserror::Error;
use tokio::task::JoinError;

use super::state_dir::{BOOT_ID, StateDirError};
use crate::api::HttpError;
use crate::health::AppHealthError;

/// Why the sidecar ended without an orderly shutdown.
#[derive(Debug, Error)]
pub enum SidecarError {
    /// The adapter of the lock's store cannot be set up, or has a bug.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A listener cannot be opened, or has ended.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The leader port cannot start, or has ended.
    #[error(transparent)]
    LeaderPort(#[from] LeaderPortError),
    /// The process cannot listen for signals.
    #[error("cannot listen for signals: {0}")]
    Signals(#[source] io::Error),
    /// There are too many open files.
    #[error("cannot open another file: {0}; raise the limit of open files (ulimit -n)")]
    Descriptors(#[source] io::Error),
    /// A leader could not tell whether its deputy runs on another machine.
    #[error("--failover-time: {BOOT_ID} cannot be read: {0}; mount /proc, or set --machine")]
    NoBootId(#[source] io::Error),
    /// The system gives no random numbers.
    #[error("cannot get random numbers from the system")]
    NoRandomness,
    /// The work cannot be run or supervised.
    #[error(transparent)]
    Work(#[from] WorkError),
    /// A task for the pod's label has ended: a bug.
    #[error(transparent)]
    Kubernetes(#[from] KubernetesError),
    /// The task that checks the application's health has ended: a bug.
    #[error(transparent)]
    AppHealth(#[from] AppHealthError),
    /// The folder of `--state-dir` cannot be used.
    #[error(transparent)]
    StateDir(#[from] StateDirError),
    /// One of the process's own tasks panicked: a bug.
    #[error("a task of the driver ended: {0}")]
    Task(#[from] JoinError),
}
