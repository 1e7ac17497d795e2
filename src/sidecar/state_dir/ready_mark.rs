//! Remembers that the pod has passed the rollout gate, so that a restart of the sidecar needs no store to be ready.

use std::io;
use std::sync::Arc;

use bellwether_types::ids::PodRevision;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::folder::OpenFolder;
use crate::driver::ElectionConfig;

const FILE: &str = "ready";

/// A file that names the pod, because a folder on a persistent volume outlives its pod.
pub struct ReadyMark {
    folder: Arc<OpenFolder>,
    pod: String,
}

impl ReadyMark {
    pub(super) fn new(folder: Arc<OpenFolder>, me: &ElectionConfig) -> Self {
        Self { folder, pod: format!("{} {}\n", me.identity, me.pod_revision.as_ref().map_or("", PodRevision::as_str)) }
    }

    /// A file that cannot be read costs only another test of the store.
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.folder.read(FILE).is_ok_and(|found| found.as_deref() == Some(self.pod.as_bytes()))
    }

    /// Writes the file on another thread, because a slow disk must not delay the election.
    pub async fn set(self) {
        let written = spawn_blocking(move || self.folder.write(FILE, self.pod.as_bytes())).await;
        if let Err(error) = written.map_err(io::Error::other).flatten() {
            warn!(%error, "--state-dir: cannot save that this pod is ready; a restarted sidecar tests its store again");
        }
    }
}
