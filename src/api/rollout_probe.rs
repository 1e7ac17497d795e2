//! The state of `/readyz?gate=rollout`, which the requests share with the task that decides it.

use std::time::Duration;

use tokio::sync::{Notify, SetOnce};
use tokio::time::timeout;

/// A request waits this long for the decision, so that the first probe of a healthy pod passes, and the kubelet records
/// no warning. The charts give the probe five seconds.
const DECISION_TIMEOUT: Duration = Duration::from_secs(3);

/// A probe that fails until it has passed once.
#[derive(Debug, Default)]
pub struct RolloutProbe {
    requested: Notify,
    passed: SetOnce<()>,
}

impl RolloutProbe {
    /// Completes at the first request. A sidecar that nobody probes in this way needs no decision.
    pub async fn requested(&self) {
        self.requested.notified().await;
    }

    /// The probe passes from now on.
    pub fn pass(&self) {
        self.passed.set(()).ok();
    }

    pub(super) async fn passes(&self) -> bool {
        self.requested.notify_one();
        timeout(DECISION_TIMEOUT, self.passed.wait()).await.is_ok()
    }
}
