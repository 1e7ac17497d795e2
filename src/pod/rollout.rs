//! Finds the pods that a rollout would remove once this sidecar's pod is ready.

use super::LabelConfig;
use super::metadata::PodMetadata;
use super::pods::{PodSearch, Pods};
use super::revision::TemplateRevision;
use crate::stores::kubernetes::ApiFault;

/// Lists the pods of other revisions. The check of the locks makes the same requests, and reports their failures.
pub(crate) struct OtherRevisions(Pods);

/// This pod's part in a rollout.
pub(crate) struct Rollout {
    revision: TemplateRevision,
    /// The rollout may rename the election, or add it to the workload.
    may_change_election: bool,
}

impl Rollout {
    pub(crate) const fn is_of_stateful_set(&self) -> bool {
        self.revision.is_of_stateful_set
    }

    fn includes(&self, pod: &PodMetadata) -> bool {
        self.revision.shares_workload(pod.revision.as_ref())
    }
}

impl OtherRevisions {
    pub(crate) fn new(config: &LabelConfig) -> Self {
        Self(Pods::for_dry_runs(config.clone()))
    }

    /// `None` unless there is a pod to protect: a ready pod of this workload that has another revision.
    pub(crate) async fn find_rollout(&mut self) -> Result<Option<Rollout>, ApiFault> {
        let own = self.0.own_for_lock_check().await?;
        let may_change_election = self.0.template_names_election(&own);
        let Some(revision) = own.revision else { return Ok(None) };
        let rollout = Rollout { revision, may_change_election };
        if !self.have_ready_pod(&rollout).await? {
            return Ok(None);
        }
        // In an outage of the store, only the first pod of a rollout has to wait for an older leader to return.
        let of_this_revision = PodSearch::in_election(self.0.labels(), &rollout.revision.same());
        let is_first = !self.0.any_is_ready(of_this_revision, |pod| rollout.includes(pod)).await?;
        Ok((is_first || self.have_leader(&rollout).await?).then_some(rollout))
    }

    /// Whether only this pod could serve. An outage that makes the older pods unready often does that to this one too.
    pub(crate) async fn depend_on_this_pod(&mut self, rollout: &Rollout) -> Result<bool, ApiFault> {
        if self.have_ready_pod(rollout).await? {
            return Ok(false);
        }
        let own = self.0.own_for_lock_check().await?;
        Ok(self.0.summary(&own).await?.is_some_and(|it| it.is_application_ready))
    }

    async fn have_ready_pod(&mut self, rollout: &Rollout) -> Result<bool, ApiFault> {
        let search = PodSearch::in_election(self.0.labels(), &rollout.revision.others());
        Ok(self.0.any_is_ready(search, |pod| rollout.includes(pod)).await?
            || self.any_is_ready_outside_election(rollout, |_| true).await?)
    }

    /// Whether a ready pod of another revision does the work: it has the leader's label, or is in no election. The pod of
    /// a lost node keeps its label.
    pub(crate) async fn have_leader(&mut self, rollout: &Rollout) -> Result<bool, ApiFault> {
        let labels = self.0.labels().clone();
        let search = PodSearch::in_election(&labels, &format!("{},{}", rollout.revision.others(), labels.of_leader()));
        Ok(self.0.any_is_ready(search, |_| true).await?
            || self.any_is_ready_outside_election(rollout, |pod| pod.leads(&labels) || !pod.has_election()).await?)
    }

    async fn any_is_ready_outside_election(
        &mut self,
        rollout: &Rollout,
        counts: impl Fn(&PodMetadata) -> bool,
    ) -> Result<bool, ApiFault> {
        let labels = self.0.labels().clone();
        let search = || PodSearch::outside_election(&labels, &rollout.revision.others_of_workload());
        let counts = |pod: &PodMetadata| rollout.includes(pod) && counts(pod);
        // This can select all pods of the namespace, and nearly always none of them counts. Their metadata shows that.
        let mut by_metadata = search();
        while rollout.may_change_election
            && let Some(pod) = self.0.next(&mut by_metadata).await?
        {
            if counts(&pod) {
                return self.0.any_is_ready(search(), counts).await;
            }
        }
        Ok(false)
    }
}
