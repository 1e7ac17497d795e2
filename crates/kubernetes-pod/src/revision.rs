//! The workload that a pod belongs to, and the revision of its template. No IO.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// The labels in which a Deployment, a `StatefulSet` or `DaemonSet`, and Argo Rollouts give a pod its revision.
/// `--pod-revision` cannot replace them, because it may have any value, and does not give the other pods' revisions.
/// Any other controller works if it owns its pods and sets one of them, as Kruise's `CloneSet` does.
const REVISION_LABELS: [&str; 3] = ["pod-template-hash", "controller-revision-hash", "rollouts-pod-template-hash"];
/// A list cannot select pods by their owner. Most workloads have one of these labels, and keep it in all revisions.
const WORKLOAD_LABELS: [&str; 3] = ["app.kubernetes.io/instance", "app.kubernetes.io/name", "app"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TemplateRevision {
    label: &'static str,
    pub(super) hash: String,
    workload: Option<String>,
    /// The pod's `WORKLOAD_LABELS` as the start of a selector.
    workload_labels: String,
    pub(super) is_of_stateful_set: bool,
}

impl TemplateRevision {
    /// `None`: the pod has no rollouts, like that of a Job.
    pub(super) fn of(pod: &ObjectMeta) -> Option<Self> {
        let labels = pod.labels.as_ref()?;
        let (label, hash) = REVISION_LABELS.into_iter().find_map(|label| Some((label, labels.get(label)?)))?;
        let owner = pod.owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
        let requirement = |key| Some(format!("{key}={},", labels.get(key)?));
        Some(Self {
            label,
            hash: hash.clone(),
            // A ReplicaSet is named after its workload and its revision.
            workload: owner.map(|owner| owner.name.strip_suffix(hash).unwrap_or(&owner.name).to_owned()),
            workload_labels: WORKLOAD_LABELS.into_iter().filter_map(requirement).collect(),
            is_of_stateful_set: owner.is_some_and(|owner| owner.kind == "StatefulSet"),
        })
    }

    pub(super) fn shares_workload(&self, other: Option<&Self>) -> bool {
        other.is_some_and(|other| other.workload == self.workload)
    }

    /// Selects the pods of this revision.
    pub(super) fn same(&self) -> String {
        format!("{}={}", self.label, self.hash)
    }

    /// Selects the pods of all other revisions, of any workload.
    pub(super) fn others(&self) -> String {
        format!("{0},{0}!={1}", self.label, self.hash)
    }

    /// The same, with as few pods of other workloads as labels allow.
    pub(super) fn others_of_workload(&self) -> String {
        format!("{}{}", self.workload_labels, self.others())
    }
}
