//! Finds the pods that a rollout would remove once this sidecar's pod is ready.

use bellwether_kubernetes_client::ApiFault;
use bellwether_process::clock;

use super::metadata::PodMetadata;
use super::pods::{PodSearch, Pods};
use super::revision::TemplateRevision;
use super::summary::PodSummary;
use super::{LabelConfig, Labels};

/// Lists the pods of other revisions. The check of the locks makes the same requests, and reports their failures.
pub struct OtherRevisions(Pods);

/// This pod's part in a rollout.
pub struct Rollout {
    revision: TemplateRevision,
    /// The rollout may rename the election, or add it to the workload.
    may_change_election: bool,
}

impl Rollout {
    /// Whether the pod belongs to a `StatefulSet`.
    pub const fn is_of_stateful_set(&self) -> bool {
        self.revision.is_of_stateful_set
    }

    fn includes(&self, pod: &PodMetadata) -> bool {
        self.revision.shares_workload(pod.revision.as_ref())
    }
}

impl OtherRevisions {
    /// Sends no request yet.
    pub fn new(config: &LabelConfig) -> Self {
        Self(Pods::for_dry_runs(config.clone()))
    }

    /// `None` unless there is a pod to protect: a pod of another revision that is ready, or leads.
    pub async fn find_rollout(&mut self) -> Result<Option<Rollout>, ApiFault> {
        let own = self.0.read_own().await?;
        let may_change_election = self.0.template_names_election(&own);
        let Some(revision) = own.revision else { return Ok(None) };
        let rollout = Rollout { revision, may_change_election };
        if !self.have_pod_to_protect(&rollout).await? {
            return Ok(None);
        }
        // In an outage of the store, only the first pod of a rollout has to wait for an older leader to return.
        let of_this_revision = PodSearch::in_election(self.0.labels(), &rollout.revision.same());
        let is_first = !self.0.any(of_this_revision, |pod, it| rollout.includes(pod) && it.is_ready()).await?;
        Ok((is_first || self.have_leader(&rollout).await?).then_some(rollout))
    }

    /// Whether only this pod could serve. An outage that makes the older pods unready often does that to this one too.
    pub async fn depend_on_this_pod(&mut self, rollout: &Rollout) -> Result<bool, ApiFault> {
        if self.have_pod_to_protect(rollout).await? {
            return Ok(false);
        }
        let own = self.0.read_own().await?;
        Ok(self.0.summary(&own).await?.is_some_and(|it| it.is_application_ready))
    }

    async fn have_pod_to_protect(&mut self, rollout: &Rollout) -> Result<bool, ApiFault> {
        let labels = self.0.labels().clone();
        let counts = |pod: &PodMetadata, it: &PodSummary| it.is_ready() || does_the_work(pod, it, &labels);
        let search = PodSearch::in_election(&labels, &rollout.revision.others());
        Ok(self.0.any(search, |pod, it| rollout.includes(pod) && counts(pod, it)).await?
            || self.any_outside_election(rollout, counts).await?)
    }

    /// Whether a pod of another revision does the work.
    pub async fn have_leader(&mut self, rollout: &Rollout) -> Result<bool, ApiFault> {
        let labels = self.0.labels().clone();
        let counts = |pod: &PodMetadata, it: &PodSummary| does_the_work(pod, it, &labels);
        let search = PodSearch::in_election(&labels, &format!("{},{}", rollout.revision.others(), labels.of_leader()));
        Ok(self.0.any(search, counts).await? || self.any_outside_election(rollout, counts).await?)
    }

    async fn any_outside_election(
        &mut self,
        rollout: &Rollout,
        counts: impl Fn(&PodMetadata, &PodSummary) -> bool,
    ) -> Result<bool, ApiFault> {
        let labels = self.0.labels().clone();
        let search = || PodSearch::outside_election(&labels, &rollout.revision.others_of_workload());
        // This can select all pods of the namespace, and nearly always none is of this workload. Their metadata shows that.
        let mut by_metadata = search();
        while rollout.may_change_election
            && let Some(pod) = self.0.next(&mut by_metadata).await?
        {
            if rollout.includes(&pod) {
                return self.0.any(search(), |pod, it| rollout.includes(pod) && counts(pod, it)).await;
            }
        }
        Ok(false)
    }
}

/// A crashed or lost pod keeps the leader's label, and an unready one can lead. A pod in no election works if it is ready.
fn does_the_work(pod: &PodMetadata, summary: &PodSummary, labels: &Labels) -> bool {
    if pod.has_election() {
        pod.leads(labels) && summary.runs() && !pod.is_overdue(clock::now().wall)
    } else {
        summary.is_ready()
    }
}
