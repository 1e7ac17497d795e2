//! What this module reports to the driver: for the candidate, the log and the metrics.

use std::time::Duration;

use bellwether_election::{LockCheck, Role};
use bellwether_kubernetes_client::{ApiCode, ApiFault, ApiOperation};
use bellwether_types::ids::{OpId, Term};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tokio::sync::mpsc;

/// Reports that wait for the driver, which handles each in microseconds. When there are more, the labeller waits, which
/// does no harm.
pub(super) const REPORTS_MAX: usize = 32;
/// A pod with one of these and without a controller is a hook or a test of a release. It ends with its task too.
const HOOK_ANNOTATIONS: [&str; 2] = ["helm.sh/hook", "argocd.argoproj.io/hook"];

/// One thing that happened to the pod's label or at the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KubernetesReport {
    /// The pod shows the role of this publication, or is being deleted and gets no more traffic by its label.
    LabelSet(OpId),
    /// The search for pods with another lock has a new result.
    LockChecked(LockCheck),
    /// This candidate leads, but the API server keeps refusing its pod the leader's label.
    LeaderUnlabelled(ApiFault),
    /// Whether the pod's condition `Ready` is true. `None`: that is not known any more.
    PodReady(Option<bool>),
    /// The pod turns out to be a Job's, or is being deleted.
    Life(PodLife),
    /// The role that the pod shows, or `None` if the labels are not known to be correct. Sent when that changes.
    Synced(Option<Role>),
    /// The result of a patch. `None` when it was applied.
    Patched(Option<ApiCode>),
    /// A call failed.
    Failed(ApiFault),
    /// Calls of this kind work again.
    Recovered(ApiOperation),
    /// The leader's label was removed from another pod.
    LabelRemoved {
        /// The pod.
        pod: String,
    },
    /// Another writer had changed this pod's label. It is right again.
    Repaired,
    /// Another writer keeps changing labels. Repairs are made at longer intervals and not reported any more.
    Contended,
    /// There is a new pod with the name of this process's pod.
    Replaced,
    /// A pod has seen a higher term than this candidate leads, so its label is not changed.
    Newer {
        /// The pod.
        pod: String,
        /// The term it has seen.
        seen: Term,
        /// The term this candidate leads.
        mine: Term,
    },
    /// The pod carries the label of another election, so its labels are not changed.
    Foreign {
        /// The other election.
        election: String,
    },
}

impl KubernetesReport {
    /// The note, if this deserves a Warning event.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let Self::LeaderUnlabelled(fault) = self else { return None };
        Some(format!(
            "this pod leads but cannot get the leader's label, so a Service that selects the label has no endpoint: {}. \
             Apply the Role and the admission policies that belong to this pod's settings; kubectl rollout undo does not \
             restore them",
            fault.message
        ))
    }
}

/// How long the pod will run. The label's watch and that of `--app-health pod` both report this, because either may be off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PodLife {
    /// While the pod is being deleted: how long its containers get to end.
    pub grace_period: Option<Duration>,
    /// It ends with its task.
    pub is_of_job: bool,
}

impl PodLife {
    pub(super) fn read(metadata: &ObjectMeta) -> Self {
        let seconds = |seconds: i64| Duration::from_secs(seconds.max(0).cast_unsigned());
        let owners = || metadata.owner_references.iter().flatten();
        // A chart may copy a workload's annotations to its pods, which serve all the same.
        let is_hook = !owners().any(|owner| owner.controller == Some(true))
            && metadata.annotations.iter().flatten().any(|(key, _)| HOOK_ANNOTATIONS.contains(&key.as_str()));
        Self {
            grace_period: metadata.deletion_grace_period_seconds.map(seconds),
            is_of_job: is_hook || owners().any(|owner| owner.kind == "Job"),
        }
    }
}

/// Sends reports to the driver.
#[derive(Clone)]
pub(super) struct ReportSender(mpsc::Sender<KubernetesReport>);

impl ReportSender {
    pub(super) fn new() -> (Self, mpsc::Receiver<KubernetesReport>) {
        let (sender, receiver) = mpsc::channel(REPORTS_MAX);
        (Self(sender), receiver)
    }

    /// When the driver has ended, the report is dropped.
    pub(super) async fn send(&self, report: KubernetesReport) {
        self.0.send(report).await.ok();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_annotation_of_a_hook_does_not_count_on_a_replica() {
        let owned_by =
            |kind: &str| json!([{"apiVersion": "v1", "kind": kind, "name": "web", "uid": "1", "controller": true}]);
        for (owners, is_of_job) in [(json!([]), true), (owned_by("Job"), true), (owned_by("ReplicaSet"), false)] {
            let metadata = json!({"annotations": {"helm.sh/hook": "pre-install"}, "ownerReferences": owners});
            let metadata: ObjectMeta = serde_json::from_value(metadata).expect("the metadata is valid");
            assert_eq!(PodLife::read(&metadata).is_of_job, is_of_job, "{metadata:?}");
        }
    }
}
