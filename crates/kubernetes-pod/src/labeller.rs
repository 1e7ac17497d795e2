//! Keeps the role label of the sidecar's pod equal to the candidate's role, so that a Service can route to the leader.
//! A leader also removes the leader's label from other pods, and repairs what other writers change.
//!
//! Start with [`run`], and then read `Labeller::reconcile`. One call of `reconcile`, a *round*, reads the pods and
//! sends the missing patches. A new [`LabelUpdate`] cancels the round, but not a patch of the sidecar's own pod, which
//! may already be on its way. The next round first waits briefly for the result of that patch.

use std::time::Duration;

use bellwether_election::{LabelUpdate, Role};
use bellwether_kubernetes_client::{ApiCode, ApiFault, ApiOperation};
use bellwether_process::clock;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::backoff::ApiBackoff;
use super::conflict_backoff::ConflictBackoff;
use super::cost_keeper::LabelledPod;
use super::follower::FollowedPod;
use super::metadata::{LabelPlan, OwnPodHistory, PodMetadata, UnconfirmedPatch};
use super::others::OtherPods;
use super::pods::{PatchFuture, Pods, Selection, TRIES_MAX};
use super::report::{KubernetesReport, PodLife, ReportSender};

/// How long a new leader tries to remove the leader's label from other pods before it sets its own label anyway.
const REMOVAL_FIRST_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a round waits for an earlier round's patch. A patch takes milliseconds unless it is stuck somewhere.
const PATCH_RESULT_TIMEOUT: Duration = Duration::from_millis(100);
/// How long an exiting sidecar tries to apply the last label update.
const LAST_ROUND_TIMEOUT: Duration = Duration::from_millis(400);
/// How long the API server must refuse the leader's label before that is reported with a Warning event. A new RBAC Role
/// or admission policy takes effect within this time.
const REFUSAL_DELAY: Duration = Duration::from_secs(20);

/// Receives the candidate's latest label update, which is `None` before the first update.
pub(super) type UpdateReceiver = watch::Receiver<Option<LabelUpdate>>;

/// Applies each label update and maintains the label until the next one. Returns when the sender is dropped.
pub(super) async fn run(mut labeller: Labeller, mut wanted: UpdateReceiver) {
    while let Some(update) = next_update(&mut wanted).await {
        labeller.begin(&update).await;
        tokio::select! {
            biased;
            changed = wanted.changed() => if changed.is_err() {
                timeout(LAST_ROUND_TIMEOUT, labeller.reconcile(&update)).await.ok();
                break;
            },
            () = labeller.maintain(&update) => {}
        }
    }
}

/// Returns the latest label update, and waits if there has been none. Returns `None` if there will never be one.
async fn next_update(wanted: &mut UpdateReceiver) -> Option<LabelUpdate> {
    wanted.wait_for(Option::is_some).await.ok()?.clone()
}

pub(super) struct Labeller {
    pods: Pods,
    reports: ReportSender,
    to_cost_keeper: watch::Sender<Option<LabelledPod>>,
    backoff: ApiBackoff,
    /// Delays reopening a watch that could be opened but ended too soon to be useful.
    watch_backoff: ApiBackoff,
    conflict_backoff: ConflictBackoff,
    followed: FollowedPod,
    /// The sidecar's own pod. The response to a patch can be newer than what the follower has seen.
    own: Option<PodMetadata>,
    /// A patch has had a conflict or no result, so the pod must be read again.
    is_stale: bool,
    /// The uid of this process's pod, from the first read. A later pod of the same name has another uid.
    uid: Option<String>,
    /// A patch of the sidecar's own pod whose result is not known yet.
    pending_patch: Option<PendingPatch>,
    history: OwnPodHistory,
    others: OtherPods,
    /// The role that the pod's label was seen to have. A new role clears this, so a patch while it is set is a repair.
    applied_role: Option<Role>,
    /// The last report of [`KubernetesReport::Synced`].
    synced: Option<KubernetesReport>,
    /// What the driver was last told about the pod's deletion, and about whether the pod belongs to a Kubernetes Job.
    life: PodLife,
}

struct PendingPatch {
    role: Role,
    resource_version: String,
    patching: PatchFuture,
}

struct RoundResult {
    /// Whether the sidecar's pod has the wanted label, and no other pod wrongly carries the leader's label.
    is_correct: bool,
    /// Whether the round restored a label of the sidecar's own pod that another writer had changed.
    repaired: bool,
    /// Whether the round removed the leader's label from another pod that had already lost it in this term.
    removed_again: bool,
}

struct LabelResult {
    is_correct: bool,
    repaired: bool,
}

impl Labeller {
    pub(super) fn new(
        pods: Pods,
        followed: FollowedPod,
        reports: ReportSender,
        to_cost_keeper: watch::Sender<Option<LabelledPod>>,
        to_lock_check: mpsc::Sender<PodMetadata>,
    ) -> Self {
        let (backoff, watch_backoff) = (pods.backoff(), pods.backoff());
        Self {
            others: OtherPods::new(reports.clone(), to_lock_check),
            pods,
            reports,
            to_cost_keeper,
            backoff,
            watch_backoff,
            conflict_backoff: ConflictBackoff::new(),
            followed,
            own: None,
            is_stale: false,
            uid: None,
            pending_patch: None,
            history: OwnPodHistory::default(),
            applied_role: None,
            synced: None,
            life: PodLife::default(),
        }
    }

    async fn begin(&mut self, update: &LabelUpdate) {
        if self.applied_role.as_ref() != Some(&update.role) {
            self.applied_role = None;
            self.to_cost_keeper.send_replace(None);
            self.report_synced(None).await;
        }
    }

    /// Applies `update` to the pod, and then repairs the labels whenever they change. Runs until it is cancelled.
    async fn maintain(&mut self, update: &LabelUpdate) {
        let (mut may_warn, mut refused_since) = (matches!(update.role, Role::Leader { .. }), None);
        loop {
            match self.reconcile(update).await {
                Ok(round) => {
                    self.backoff.reset();
                    self.report_synced(round.is_correct.then_some(&update.role)).await;
                    if round.repaired || round.removed_again {
                        self.pause_before_next_repair(&round, update).await;
                        // The pause has already handled the changes that arrived during it.
                        continue;
                    }
                    if self.wait_for_change().await {
                        sleep(self.watch_backoff.next_slow()).await;
                    } else {
                        self.watch_backoff.reset();
                    }
                }
                Err(fault) => {
                    self.report_synced(None).await;
                    let now = clock::now().boot;
                    let is_refused =
                        self.applied_role.is_none() && matches!(fault.code, ApiCode::Forbidden | ApiCode::Rejected);
                    refused_since = is_refused.then(|| refused_since.unwrap_or(now));
                    if may_warn && refused_since.is_some_and(|since| now.since(since) >= REFUSAL_DELAY) {
                        may_warn = false;
                        self.reports.send(KubernetesReport::LeaderUnlabelled(fault.clone())).await;
                    }
                    tokio::select! {
                        () = sleep(self.backoff.after(&fault)) => {}
                        _ = self.followed.first(), if self.own.is_none() => {}
                    }
                }
            }
        }
    }

    /// Backs off after a repair. A label that becomes wrong during the pause is reported, but not yet repaired.
    async fn pause_before_next_repair(&mut self, round: &RoundResult, update: &LabelUpdate) {
        let pause = sleep(self.conflict_backoff.next_pause());
        tokio::pin!(pause);
        if self.conflict_backoff.must_report_contention() {
            self.reports.send(KubernetesReport::Contended).await;
        } else if self.conflict_backoff.must_log_repair() && round.repaired {
            self.reports.send(KubernetesReport::Repaired).await;
        }
        while self.labels_are_correct(update) {
            tokio::select! {
                _ = self.wait_for_change() => {}
                () = &mut pause => return,
            }
        }
        self.report_synced(None).await;
        pause.await;
    }

    /// Whether all labels are correct as far as is known, and the watches that would report a change are open.
    fn labels_are_correct(&self, update: &LabelUpdate) -> bool {
        let plan = self.own.as_ref().map(|pod| pod.plan_for_role(&update.role, self.pods.labels(), &self.history));
        plan == Some(LabelPlan::Leave) && self.followed.is_watched() && self.others.are_correct()
    }

    async fn report_synced(&mut self, role: Option<&Role>) {
        let report = KubernetesReport::Synced(role.cloned());
        if self.synced.as_ref() != Some(&report) {
            self.reports.send(report.clone()).await;
            self.synced = Some(report);
        }
    }

    async fn report_life(&mut self) {
        if let Some(own) = self.own.as_ref().filter(|own| self.uid.as_ref() == Some(&own.uid))
            && std::mem::replace(&mut self.life, own.life) != own.life
        {
            self.reports.send(KubernetesReport::Life(self.life)).await;
        }
    }

    /// Runs one round. A leader first removes the leader's label from other pods, and then labels its own pod.
    async fn reconcile(&mut self, update: &LabelUpdate) -> Result<RoundResult, ApiFault> {
        self.check_pending_patch().await;
        self.refresh_own_pod().await?;
        let removed = match &update.role {
            Role::Leader { term, predecessor } => {
                self.others.begin(*term, predecessor.as_ref(), self.own.as_ref());
                let removal = self.others.remove_labels(&mut self.pods, *term);
                timeout(REMOVAL_FIRST_TIMEOUT, removal).await.ok().and_then(Result::ok)
            }
            Role::Follower | Role::Unknown => {
                self.others.forget();
                // Services do not route to a pod that is being deleted, so the release of the lock need not wait for
                // its label. The next leader removes that label too.
                if self.applied_role.is_none() && self.own.as_ref().is_some_and(|own| own.ends_by.is_some()) {
                    self.reports.send(KubernetesReport::LabelSet(update.id)).await;
                }
                Some(false)
            }
        };
        // Open the watches even if a call is refused, because only the watches report what other writers change.
        let labelled = defer_refusal(self.label_own_pod(update).await)?;
        self.report_life().await;
        let removed = match (removed, &update.role) {
            (None, Role::Leader { term, .. }) => defer_refusal(self.others.remove_labels(&mut self.pods, *term).await)?,
            (removed, _) => Ok(removed.unwrap_or_default()),
        };
        self.others.watch(&mut self.pods).await?;
        let (labelled, removed_again) = (labelled?, removed?);
        Ok(RoundResult {
            is_correct: labelled.is_correct && self.followed.is_watched() && !self.others.is_contested(),
            repaired: labelled.repaired,
            removed_again,
        })
    }

    /// Waits until a watch reports a change or ends. Returns whether a watch ended too soon to be useful. Cancel-safe.
    async fn wait_for_change(&mut self) -> bool {
        let own_name = self.pods.own_name().to_owned();
        tokio::select! {
            () = self.followed.changed() => {
                self.take_followed().await.ok();
                false
            }
            was_short = self.others.wait_for_change(&own_name) => was_short,
        }
    }

    async fn take_followed(&mut self) -> Result<(), ApiFault> {
        let pod = self.followed.latest().await.inspect_err(|_| self.own = None)?;
        self.take_if_newer(pod);
        Ok(())
    }

    fn take_if_newer(&mut self, pod: PodMetadata) {
        if self.own.as_ref().is_none_or(|own| !pod.is_older_than(own)) {
            self.own = Some(pod);
        }
    }

    /// Reads the sidecar's own pod from the API server, unless the follower's version will do.
    async fn refresh_own_pod(&mut self) -> Result<(), ApiFault> {
        self.take_followed().await?;
        if self.is_stale {
            let name = self.pods.own_name().to_owned();
            let read = self.pods.get(Selection::Own, &name).await;
            // The RBAC Role may allow `list` but not `get`. The follower then brings the new version.
            self.is_stale = read.as_ref().is_err_and(|fault| fault.code != ApiCode::Forbidden);
            self.own = read?.or(self.own.take());
        }
        Ok(())
    }

    async fn label_own_pod(&mut self, update: &LabelUpdate) -> Result<LabelResult, ApiFault> {
        let mut repaired = false;
        // The last pass only checks the result of the last patch.
        for tries in 0..=TRIES_MAX {
            self.refresh_own_pod().await?;
            let Some(pod) = &self.own else { break };
            if *self.uid.get_or_insert_with(|| pod.uid.clone()) != pod.uid {
                self.reports.send(KubernetesReport::Replaced).await;
                return Ok(LabelResult { is_correct: false, repaired: false });
            }
            self.history.was_labelled |= pod.is_of(self.pods.labels());
            match pod.plan_for_role(&update.role, self.pods.labels(), &self.history) {
                // No new patch will make the pending patch fail with a conflict, so wait for its result.
                LabelPlan::Leave if self.pending_patch.is_some() => drop(self.await_pending_patch().await?),
                LabelPlan::Leave => {
                    self.on_label_set(update).await;
                    return Ok(LabelResult { is_correct: true, repaired });
                }
                LabelPlan::Patch(_) if tries == TRIES_MAX => break,
                LabelPlan::Patch(patch) => {
                    let patching = self.pods.send_patch(ApiOperation::Patch, &pod.name, patch).await?;
                    let resource_version = pod.resource_version.clone();
                    self.pending_patch = Some(PendingPatch { role: update.role.clone(), resource_version, patching });
                    repaired |= self.await_pending_patch().await? && self.applied_role.is_some();
                }
                LabelPlan::Newer(seen) => {
                    if let Role::Leader { term: mine, .. } = update.role {
                        let pod = pod.name.clone();
                        self.reports.send(KubernetesReport::Newer { pod, seen, mine }).await;
                    }
                    return Ok(LabelResult { is_correct: false, repaired: false });
                }
                LabelPlan::Foreign(election) => {
                    self.reports.send(KubernetesReport::Foreign { election }).await;
                    return Ok(LabelResult { is_correct: false, repaired: false });
                }
            }
        }
        let message = "another client keeps changing this pod";
        Err(self
            .pods
            .report_failure(Selection::Own, ApiFault::new(ApiOperation::Patch, ApiCode::Conflict, message))
            .await)
    }

    /// Waits briefly for a patch from a cancelled round. `await_pending_patch` has reported any failure. If a patch
    /// with the leader's label is delayed, it is recorded as unconfirmed, so that the next patch makes it fail.
    async fn check_pending_patch(&mut self) {
        let is_delayed = timeout(PATCH_RESULT_TIMEOUT, self.await_pending_patch()).await.is_err();
        if let Some(PendingPatch { role: Role::Leader { term, .. }, resource_version, .. }) = &self.pending_patch
            && is_delayed
        {
            self.history.unconfirmed =
                Some(UnconfirmedPatch { resource_version: resource_version.clone(), term: *term });
        }
    }

    /// Waits for the result of the pending patch, and returns whether the patch was applied. Updates `self.own` before
    /// anything else is awaited, so that a cancellation cannot lose the result.
    async fn await_pending_patch(&mut self) -> Result<bool, ApiFault> {
        let Some(pending_patch) = &mut self.pending_patch else { return Ok(false) };
        let done = pending_patch.patching.as_mut().await;
        let pending_patch = self.pending_patch.take();
        match &done {
            Ok(pod) => {
                self.history.unconfirmed = None;
                if let Some(now) = PodMetadata::read(&pod.metadata, self.pods.labels()) {
                    self.take_if_newer(now);
                }
            }
            Err(fault) if fault.code == ApiCode::Conflict => self.is_stale = true,
            Err(fault) if fault.code.is_ambiguous() => {
                if let Some(PendingPatch { role: Role::Leader { term, .. }, resource_version, .. }) = pending_patch {
                    self.history.unconfirmed = Some(UnconfirmedPatch { resource_version, term });
                }
                self.is_stale = true;
            }
            Err(_) => {}
        }
        match self.pods.finish_patch(Selection::Own, done).await {
            Ok(_) => Ok(true),
            Err(fault) if fault.code == ApiCode::Conflict => Ok(false),
            Err(fault) => Err(fault),
        }
    }

    async fn on_label_set(&mut self, update: &LabelUpdate) {
        self.applied_role = Some(update.role.clone());
        self.reports.send(KubernetesReport::LabelSet(update.id)).await;
        let led = match update.role {
            Role::Leader { term, .. } => Some(term),
            Role::Follower | Role::Unknown => None,
        };
        let labelled = self.own.clone().map(|pod| LabelledPod { pod, led });
        if *self.to_cost_keeper.borrow() != labelled {
            self.to_cost_keeper.send_replace(labelled);
        }
    }
}

/// Returns an error from the API server as the inner result, to be handled later. If the API server did not respond,
/// returns the outer error, because the next call would probably wait in vain too.
fn defer_refusal<T>(outcome: Result<T, ApiFault>) -> Result<Result<T, ApiFault>, ApiFault> {
    match outcome {
        Err(fault) if fault.is_unanswered() => Err(fault),
        outcome => Ok(outcome),
    }
}
