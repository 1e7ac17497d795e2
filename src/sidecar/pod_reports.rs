//! What the candidate must know of the reports about its pod.

use bellwether_election::{Event, PodFault};
use bellwether_kubernetes_client::{ApiCode, ApiOperation};
use bellwether_kubernetes_pod::{KubernetesReport, PodLife};
use bellwether_types::time::Instant;

/// The event for the candidate, if this report has one. `own_pod` is the name of the pod that this sidecar labels.
pub(super) fn event_of(report: KubernetesReport, now: Instant, own_pod: Option<&str>) -> Option<Event> {
    Some(match report {
        KubernetesReport::Life(PodLife { grace_period, is_of_job }) => {
            // A forced deletion has a grace period of zero, and the kubelet decides how long the containers still run.
            let ends_by = grace_period.filter(|time| !time.is_zero()).map(|time| now.after(time));
            Event::PodLife { ends_by, is_of_job }
        }
        KubernetesReport::LockChecked(check) => Event::LockChecked(check),
        KubernetesReport::PodReady(is_ready) => Event::PodReady(is_ready),
        KubernetesReport::LabelSet(id) => Event::LabelSet { id },
        KubernetesReport::Newer { pod, .. } if Some(pod.as_str()) == own_pod => {
            Event::LabelFailed(PodFault::HigherTerm)
        }
        KubernetesReport::Foreign { .. } | KubernetesReport::Replaced => Event::LabelFailed(PodFault::LabelMissing),
        KubernetesReport::LeaderUnlabelled(_) => Event::LabelFailed(PodFault::LabelRefused),
        // The patch may have been for another pod. Then the next attempt confirms this pod's label again.
        KubernetesReport::Failed(fault) if fault.operation == ApiOperation::Patch => {
            let is_refused = matches!(fault.code, ApiCode::Forbidden | ApiCode::Rejected);
            Event::LabelFailed(if is_refused { PodFault::LabelRefused } else { PodFault::LabelMissing })
        }
        // `Synced` has no role either for a pod that has its label, as in an outage of the API server.
        KubernetesReport::Synced(_)
        | KubernetesReport::Newer { .. }
        | KubernetesReport::Failed(_)
        | KubernetesReport::Patched(_)
        | KubernetesReport::Recovered(_)
        | KubernetesReport::LabelRemoved { .. }
        | KubernetesReport::Repaired
        | KubernetesReport::Contended => return None,
    })
}
