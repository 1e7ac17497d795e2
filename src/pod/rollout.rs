//! Finds the pods that a rollout would remove once this sidecar's pod is ready.

use k8s_openapi::api::core::v1::Pod as ApiPod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use kube::api::{ApiResource, ListParams, ObjectList};

use super::access::Access;
use super::status::{PodObject, PodState};
use super::{LabelConfig, Labels};
use crate::election::PodCondition;
use crate::stores::kubernetes::{ApiFault, ApiOperation, with_timeout};

const OPERATION: ApiOperation = ApiOperation::List;
/// The labels in which a Deployment, a `StatefulSet` or `DaemonSet`, and Argo Rollouts give a pod its revision.
/// `--pod-revision` cannot replace them, because it may have any value, and does not give the other pods' revisions.
const REVISION_LABELS: [&str; 3] = ["pod-template-hash", "controller-revision-hash", "rollouts-pod-template-hash"];
/// A response holds whole pods, so it must be short. The first pod nearly always decides.
const PAGE_SIZE: u32 = 8;

/// The revision of a pod's template.
pub(crate) struct TemplateRevision {
    label: &'static str,
    hash: String,
    workload: Option<String>,
    pub(crate) is_of_stateful_set: bool,
}

impl TemplateRevision {
    /// `None`: the pod has no rollouts, like that of a Job.
    fn of(pod: &ObjectMeta) -> Option<Self> {
        let labels = pod.labels.as_ref()?;
        let (label, hash) = REVISION_LABELS.into_iter().find_map(|label| Some((label, labels.get(label)?)))?;
        let owner = pod.owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
        // A ReplicaSet is named after its workload and its revision.
        let workload = owner.map(|owner| owner.name.strip_suffix(hash).unwrap_or(&owner.name).to_owned());
        let is_of_stateful_set = owner.is_some_and(|owner| owner.kind == "StatefulSet");
        Some(Self { label, hash: hash.clone(), workload, is_of_stateful_set })
    }
}

/// Lists the election's pods of other revisions. The labeller makes the same requests, and reports their failures.
pub(crate) struct OtherRevisions {
    access: Access,
    labels: Labels,
}

impl OtherRevisions {
    pub(crate) fn new(config: &LabelConfig) -> Self {
        Self { access: Access::new(config.pod.clone()), labels: config.labels.clone() }
    }

    /// This pod's revision, if there is a pod to protect: a ready pod of its workload that has another revision.
    pub(crate) async fn find_rollout(&mut self) -> Result<Option<TemplateRevision>, ApiFault> {
        let own = self.list(&ListParams::default().fields(&self.access.own_selector())).await?;
        let own = own.items.first().ok_or_else(|| self.access.no_such_pod(OPERATION))?;
        let Some(revision) = TemplateRevision::of(&own.metadata) else { return Ok(None) };
        let TemplateRevision { label, hash, workload, .. } = &revision;
        let of_workload = |pod: &ObjectMeta| TemplateRevision::of(pod).is_some_and(|it| it.workload == *workload);
        if !self.any_is_ready(&format!("{label},{label}!={hash}"), of_workload).await? {
            return Ok(None);
        }
        // In an outage of the store, only the first pod of a rollout has to wait for an older leader to return.
        let is_first = !self.any_is_ready(&format!("{label}={hash}"), of_workload).await?;
        Ok((is_first || self.have_leader(&revision).await?).then_some(revision))
    }

    /// Whether a ready pod of another revision has the leader's label. The pod of a lost node keeps its label.
    pub(crate) async fn have_leader(&mut self, revision: &TemplateRevision) -> Result<bool, ApiFault> {
        let (TemplateRevision { label, hash, .. }, Labels { role_key, leader, .. }) = (revision, &self.labels);
        self.any_is_ready(&format!("{label}!={hash},{role_key}={leader}"), |_| true).await
    }

    async fn any_is_ready(&mut self, selector: &str, counts: impl Fn(&ObjectMeta) -> bool) -> Result<bool, ApiFault> {
        let Labels { election_key, election, .. } = &self.labels;
        let selector = format!("{election_key}={election},{selector}");
        let mut params = ListParams::default().labels(&selector).limit(PAGE_SIZE);
        loop {
            let page = self.list(&params).await?;
            let mut pods = page.items.into_iter().filter(|pod| counts(&pod.metadata)).map(PodState::read);
            if pods.any(|pod| pod.condition == PodCondition::Ready && pod.ends_by.is_none()) {
                return Ok(true);
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(false);
            }
        }
    }

    async fn list(&mut self, params: &ListParams) -> Result<ObjectList<PodObject>, ApiFault> {
        let client = self.access.clients(OPERATION).await?.calls;
        let api = Api::namespaced_with(client, self.access.namespace(), &ApiResource::erase::<ApiPod>(&()));
        with_timeout(OPERATION, api.list(params)).await.inspect_err(|fault| self.access.drop_failed_clients(fault))
    }
}
