//! Keeps the deletion cost of the sidecar's own pod.
//!
//! This is a task with patches of its own, so the label never waits for it, and an admission policy that refuses the
//! cost does not refuse the label. It reads nothing: the labeller passes on each version of the pod whose label is right.

use std::time::Duration;

use bellwether_kubernetes_client::{ApiCode, ApiOperation};
use bellwether_types::backoff::Backoff;
use bellwether_types::ids::Term;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::info;

use super::deletion_cost::CostPlan;
use super::metadata::PodMetadata;
use super::pods::Pods;

/// The pause after the first patch in a role. It is short, because most failures are one broken connection.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
/// The longest pause. It limits the patches if another writer keeps removing the cost.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// A version of the pod whose label shows the candidate's role.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct LabelledPod {
    pub(super) pod: PodMetadata,
    /// The term that the candidate leads, if it does.
    pub(super) led: Option<Term>,
}

/// Runs until the labeller has ended. `labelled` is `None` from a change of the role until the label shows it.
pub(super) async fn run(mut pods: Pods, mut labelled: watch::Receiver<Option<LabelledPod>>) {
    let mut pauses = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
    let mut role = None;
    let mut is_foreign_logged = false;
    while labelled.changed().await.is_ok() {
        let Some(LabelledPod { pod, led }) = labelled.borrow_and_update().clone() else { continue };
        if std::mem::replace(&mut role, led) != led {
            pauses.reset();
        }
        let patch = match pod.cost.plan(led, &pod.resource_version, &pods.labels().role_key) {
            CostPlan::Leave => continue,
            CostPlan::Foreign(cost) => {
                if !std::mem::replace(&mut is_foreign_logged, true) {
                    info!(cost, "this pod keeps the deletion cost that another writer has set");
                }
                continue;
            }
            CostPlan::Patch(patch) => patch,
        };
        let pause = match pods.patch_own(ApiOperation::DeletionCost, patch).await {
            // The next attempt would be refused too, so there is none in this role.
            Err(fault) if fault.code == ApiCode::Rejected => Duration::MAX,
            Err(fault) if fault.code != ApiCode::Conflict => {
                labelled.mark_changed();
                pauses.next_wait().max(fault.retry_after.unwrap_or_default().min(PAUSE_MAX))
            }
            // The pod has a new version, which the labeller passes on.
            Ok(()) | Err(_) => pauses.next_wait(),
        };
        // A second receiver, so that the versions that arrive in the pause stay unseen for the first.
        let mut roles = labelled.clone();
        let new_role = roles.wait_for(|now| now.as_ref().is_some_and(|now| now.led != led));
        if timeout(pause, new_role).await.is_ok_and(|waited| waited.is_err()) {
            return;
        }
    }
}
