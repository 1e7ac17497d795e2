//! Keeps the pod's label equal to the candidate's last publication, even when others change it.
//!
//! One round reads the current state and sends the changes that are missing. A new publication cancels what the
//! labeller is reading or waiting for. It does not cancel a patch of this pod, which may already be on its way: the
//! next round first waits a moment for its result.

use std::time::Duration;

use futures_util::FutureExt;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::backoff::ApiBackoff;
use super::changes::ObjectChange;
use super::conflict_backoff::ConflictBackoff;
use super::cost_keeper::LabelledPod;
use super::events::EventRecorder;
use super::metadata::{LabelPlan, OwnPodHistory, PodMetadata, UnconfirmedPatch};
use super::others::OtherPods;
use super::pods::{PatchFuture, Pods, Selection, TRIES_MAX, WatchState};
use super::report::{KubernetesReport, PodLife, ReportSender};
use crate::clock;
use crate::election::{LabelUpdate, Role};
use crate::stores::kubernetes::{ApiCode, ApiFault, ApiOperation};

/// How long the new leader removes the label from other pods before it sets its own. There may be many pods, or
/// conflicts.
const STRIP_FIRST_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a new round waits for an earlier patch. A patch takes milliseconds: one that takes longer is delayed
/// somewhere.
const PATCH_RESULT_TIMEOUT: Duration = Duration::from_millis(100);
/// How long the ending process waits until the pod shows the last publication.
const LAST_ROUND_TIMEOUT: Duration = Duration::from_millis(400);
/// A new Role or admission policy is in force within this time, so a shorter refusal deserves no event.
const REFUSAL_DELAY: Duration = Duration::from_secs(20);

/// The last publication. `None` before the first.
pub(super) type PublicationReceiver = watch::Receiver<Option<LabelUpdate>>;

/// Runs until the sender of publications is dropped.
pub(super) async fn run(mut labeller: Labeller, mut wanted: PublicationReceiver) {
    while let Some(publication) = next(&mut wanted).await {
        labeller.begin(&publication).await;
        tokio::select! {
            biased;
            changed = wanted.changed() => if changed.is_err() {
                timeout(LAST_ROUND_TIMEOUT, labeller.round(&publication)).await.ok();
                break;
            },
            () = labeller.keep(&publication) => {}
        }
    }
    labeller.send_pending_events();
}

/// The publication to carry out now. `None` when there will be no more.
async fn next(wanted: &mut PublicationReceiver) -> Option<LabelUpdate> {
    wanted.wait_for(Option::is_some).await.ok()?.clone()
}

pub(super) struct Labeller {
    pods: Pods,
    reports: ReportSender,
    event_recorder: EventRecorder,
    to_cost_keeper: watch::Sender<Option<LabelledPod>>,
    backoff: ApiBackoff,
    /// For watches that can be opened but end too soon to be useful.
    watch_backoff: ApiBackoff,
    conflict_backoff: ConflictBackoff,
    own: Option<ObservedPod>,
    /// The uid of the first pod that was seen, which is this process's own. A later pod of the same name has another
    /// uid.
    uid: Option<String>,
    /// A patch of this pod whose result is not known yet.
    pending_patch: Option<PendingPatch>,
    history: OwnPodHistory,
    others: OtherPods,
    /// The role that the pod last showed. A new role clears it, so a patch while it is set is a repair.
    shown: Option<Role>,
    synced: Option<bool>,
    /// What was last reported about the pod.
    life: PodLife,
}

/// This pod as it was last seen.
struct ObservedPod {
    pod: PodMetadata,
    /// Another writer has changed the pod since.
    stale: bool,
    watch_state: WatchState,
}

struct PendingPatch {
    role: Role,
    /// The version of the pod that the patch was made for.
    resource_version: String,
    patching: PatchFuture,
}

/// The result of one round.
struct RoundResult {
    /// The pod shows what it should, and no other pod wrongly carries the leader's label.
    is_correct: bool,
    /// Another writer had undone a change that an earlier round made to this pod.
    repaired: bool,
    /// The same for another pod.
    stripped_again: bool,
}

/// The result of labelling this pod.
struct LabelResult {
    is_correct: bool,
    repaired: bool,
}

impl Labeller {
    pub(super) fn new(
        pods: Pods,
        reports: ReportSender,
        event_recorder: EventRecorder,
        to_cost_keeper: watch::Sender<Option<LabelledPod>>,
        to_lock_check: mpsc::Sender<PodMetadata>,
    ) -> Self {
        let (backoff, watch_backoff) = (pods.backoff(), pods.backoff());
        Self {
            others: OtherPods::new(reports.clone(), to_lock_check),
            pods,
            reports,
            event_recorder,
            to_cost_keeper,
            backoff,
            watch_backoff,
            conflict_backoff: ConflictBackoff::new(),
            own: None,
            uid: None,
            pending_patch: None,
            history: OwnPodHistory::default(),
            shown: None,
            synced: None,
            life: PodLife::default(),
        }
    }

    async fn begin(&mut self, publication: &LabelUpdate) {
        self.event_recorder.record_role(&publication.role);
        if self.shown.as_ref() != Some(&publication.role) {
            self.shown = None;
            self.to_cost_keeper.send_replace(None);
            self.report_synced(false).await;
        }
    }

    /// Makes the pod show this publication, and repairs the label until there is a new publication.
    async fn keep(&mut self, publication: &LabelUpdate) {
        let (mut may_warn, mut refused_since) = (matches!(publication.role, Role::Leader { .. }), None);
        loop {
            match self.round(publication).await {
                Ok(round) => {
                    self.backoff.reset();
                    self.report_synced(round.is_correct).await;
                    if round.repaired || round.stripped_again {
                        self.pause_before_next_repair(&round, publication).await;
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
                    self.report_synced(false).await;
                    let now = clock::now().boot;
                    let is_refused =
                        self.shown.is_none() && matches!(fault.code, ApiCode::Forbidden | ApiCode::Rejected);
                    refused_since = is_refused.then(|| refused_since.unwrap_or(now));
                    if may_warn && refused_since.is_some_and(|since| now.since(since) >= REFUSAL_DELAY) {
                        may_warn = false;
                        self.reports.send(KubernetesReport::LeaderUnlabelled(fault.clone())).await;
                    }
                    sleep(self.backoff.after(&fault)).await;
                }
            }
        }
    }

    /// Waits before the next repair. If a label becomes wrong in this time, that is only reported.
    async fn pause_before_next_repair(&mut self, round: &RoundResult, publication: &LabelUpdate) {
        let over = sleep(self.conflict_backoff.next_pause());
        tokio::pin!(over);
        if self.conflict_backoff.must_report_contention() {
            self.reports.send(KubernetesReport::Contended).await;
        } else if self.conflict_backoff.must_log_repair() && round.repaired {
            self.reports.send(KubernetesReport::Repaired).await;
        }
        while self.is_right(publication) {
            tokio::select! {
                _ = self.wait_for_change() => {}
                () = &mut over => return,
            }
        }
        self.report_synced(false).await;
        over.await;
    }

    /// Whether all labels are right as far as is known, and watches will report a change.
    fn is_right(&self, publication: &LabelUpdate) -> bool {
        let Some(ObservedPod { pod, stale: false, watch_state: WatchState::Open(_) }) = &self.own else { return false };
        let plan = pod.plan_for_role(&publication.role, self.pods.labels(), &self.history);
        plan == LabelPlan::Leave && self.others.are_settled()
    }

    async fn report_synced(&mut self, synced: bool) {
        if self.synced != Some(synced) {
            self.reports.send(KubernetesReport::Synced(synced)).await;
            self.synced = Some(synced);
        }
    }

    async fn report_life(&mut self) {
        if let Some(own) = self.own.as_ref().filter(|own| self.uid.as_ref() == Some(&own.pod.uid))
            && std::mem::replace(&mut self.life, own.pod.life) != own.pod.life
        {
            self.reports.send(KubernetesReport::Life(self.life)).await;
        }
    }

    async fn round(&mut self, publication: &LabelUpdate) -> Result<RoundResult, ApiFault> {
        self.check_pending_patch().await;
        self.refresh_own_pod().await?;
        let stripped = match &publication.role {
            Role::Leader { term, predecessor } => {
                self.others.begin(*term, predecessor.as_ref(), self.own.as_ref().map(|own| &own.pod));
                let stripping = self.others.strip(&mut self.pods, *term);
                timeout(STRIP_FIRST_TIMEOUT, stripping).await.ok().and_then(Result::ok)
            }
            Role::Follower | Role::Unknown => {
                self.others.forget();
                // Services do not send to a pod that is being deleted, so the release need not wait for its label. The
                // next leader removes that label before it sets its own.
                if self.shown.is_none() && self.own.as_ref().is_some_and(|own| own.pod.ends_by.is_some()) {
                    self.reports.send(KubernetesReport::Published(publication.id)).await;
                }
                Some(false)
            }
        };
        // Open the watches even when a call is refused: only they report what others change.
        let shown = defer_refusal(self.label_own_pod(publication).await)?;
        self.report_life().await;
        self.watch_own_pod().await?;
        let stripped = match (stripped, &publication.role) {
            (None, Role::Leader { term, .. }) => defer_refusal(self.others.strip(&mut self.pods, *term).await)?,
            (stripped, _) => Ok(stripped.unwrap_or_default()),
        };
        self.others.watch(&mut self.pods).await?;
        let (shown, stripped_again) = (shown?, stripped?);
        Ok(RoundResult {
            is_correct: shown.is_correct && !self.others.is_contested(),
            repaired: shown.repaired,
            stripped_again,
        })
    }

    /// Waits until something has changed that may matter. Returns whether the cause is a watch that was too short to be
    /// useful. Cancel-safe.
    async fn wait_for_change(&mut self) -> bool {
        let me = self.pods.own_name().to_owned();
        tokio::select! {
            short = wait_for_own_change(&mut self.own) => short,
            short = self.others.wait_for_change(&me) => short,
        }
    }

    // ---- this pod

    /// Reads this pod if its state is not known.
    async fn refresh_own_pod(&mut self) -> Result<(), ApiFault> {
        if self.own.as_mut().is_some_and(|own| !own.catch_up()) {
            self.own = None;
        }
        match &mut self.own {
            Some(own) if !own.stale => return Ok(()),
            Some(own) => match self.pods.get(Selection::Own, &own.pod.name).await {
                Ok(Some(pod)) => (own.pod, own.stale) = (pod, false),
                Ok(None) => self.own = None,
                // A Role may allow only the list, which the next round tries.
                Err(fault) => {
                    self.own.take_if(|_| fault.code == ApiCode::Forbidden);
                    return Err(fault);
                }
            },
            None => {}
        }
        if self.own.is_none() {
            let listed = self.pods.list(Selection::Own).await?;
            let pod = listed.pods.into_iter().next().expect("a list of the own pod has it, or fails");
            self.own = Some(ObservedPod { pod, stale: false, watch_state: WatchState::NotOpen(listed.version) });
        }
        Ok(())
    }

    async fn watch_own_pod(&mut self) -> Result<(), ApiFault> {
        if let Some(own) = &mut self.own
            && let WatchState::NotOpen(version) = &own.watch_state
        {
            match self.pods.watch(Selection::Own, version).await {
                Ok(watch) => own.watch_state = WatchState::Open(watch),
                // The changes since the list are not known, and the API server may not have them any more: list again.
                Err(fault) => {
                    self.own = None;
                    return Err(fault);
                }
            }
        }
        Ok(())
    }

    async fn label_own_pod(&mut self, publication: &LabelUpdate) -> Result<LabelResult, ApiFault> {
        let mut repaired = false;
        // The last pass only checks the result of the last patch.
        for tries in 0..=TRIES_MAX {
            self.refresh_own_pod().await?;
            let Some(ObservedPod { pod, .. }) = &self.own else { break };
            if *self.uid.get_or_insert_with(|| pod.uid.clone()) != pod.uid {
                self.reports.send(KubernetesReport::Replaced).await;
                return Ok(LabelResult { is_correct: false, repaired: false });
            }
            self.history.was_labelled |= pod.is_of(self.pods.labels());
            match pod.plan_for_role(&publication.role, self.pods.labels(), &self.history) {
                // No new patch is needed, so nothing makes the earlier patch fail. Wait for its result.
                LabelPlan::Leave if self.pending_patch.is_some() => drop(self.await_pending_patch().await?),
                LabelPlan::Leave => {
                    self.shown(publication).await;
                    return Ok(LabelResult { is_correct: true, repaired });
                }
                LabelPlan::Patch(_) if tries == TRIES_MAX => break,
                LabelPlan::Patch(patch) => {
                    let patching = self.pods.send_patch(&pod.name, patch).await?;
                    let resource_version = pod.resource_version.clone();
                    self.pending_patch =
                        Some(PendingPatch { role: publication.role.clone(), resource_version, patching });
                    repaired |= self.await_pending_patch().await? && self.shown.is_some();
                }
                LabelPlan::Newer(seen) => {
                    if let Role::Leader { term: mine, .. } = publication.role {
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

    /// Handles the result of a patch that an earlier publication sent. `await_pending_patch` already reports a failure, so it is
    /// ignored here. If the patch is delayed, the next patch gives the pod a new version, and the delayed one fails.
    async fn check_pending_patch(&mut self) {
        let held_up = timeout(PATCH_RESULT_TIMEOUT, self.await_pending_patch()).await.is_err();
        if let Some(PendingPatch { role: Role::Leader { term, .. }, resource_version, .. }) = &self.pending_patch
            && held_up
        {
            self.history.unconfirmed =
                Some(UnconfirmedPatch { resource_version: resource_version.clone(), term: *term });
        }
    }

    /// Waits for the result of a patch of this pod. Returns whether the patch was applied. Updates what is known of the
    /// pod before anything else is awaited, so that a cancellation cannot lose the result.
    async fn await_pending_patch(&mut self) -> Result<bool, ApiFault> {
        let Some(pending_patch) = &mut self.pending_patch else { return Ok(false) };
        let done = pending_patch.patching.as_mut().await;
        let pending_patch = self.pending_patch.take();
        match &done {
            Ok(pod) => {
                self.history.unconfirmed = None;
                let now = PodMetadata::read(&pod.metadata, self.pods.labels());
                match (&mut self.own, now) {
                    (Some(own), Some(now)) if !now.is_older_than(&own.pod) => own.pod = now,
                    (Some(_), Some(_)) => {}
                    (Some(_), None) | (None, _) => self.own = None,
                }
            }
            Err(fault) if fault.code == ApiCode::Conflict => {
                if let Some(own) = &mut self.own {
                    own.stale = true;
                }
            }
            Err(fault) if fault.code.is_ambiguous() => {
                if let Some(PendingPatch { role: Role::Leader { term, .. }, resource_version, .. }) = pending_patch {
                    self.history.unconfirmed = Some(UnconfirmedPatch { resource_version, term });
                }
                self.own = None;
            }
            Err(fault) if fault.code == ApiCode::NotFound => self.own = None,
            Err(_) => {}
        }
        match self.pods.finish_patch(Selection::Own, done).await {
            Ok(_) => Ok(true),
            Err(fault) if fault.code == ApiCode::Conflict => Ok(false),
            Err(fault) => Err(fault),
        }
    }

    async fn shown(&mut self, publication: &LabelUpdate) {
        self.shown = Some(publication.role.clone());
        self.send_pending_events();
        self.reports.send(KubernetesReport::Published(publication.id)).await;
        let led = match publication.role {
            Role::Leader { term, .. } => Some(term),
            Role::Follower | Role::Unknown => None,
        };
        let labelled = self.own.as_ref().map(|own| LabelledPod {
            pod: own.pod.clone(),
            namespace: self.pods.namespace().to_owned(),
            led,
        });
        if *self.to_cost_keeper.borrow() != labelled {
            self.to_cost_keeper.send_replace(labelled);
        }
    }

    fn send_pending_events(&mut self) {
        // A later pod of the same name belongs to another process.
        if let Some(own) = self.own.as_ref().filter(|own| self.uid.as_ref() == Some(&own.pod.uid)) {
            self.event_recorder.send_pending(&own.pod, self.pods.namespace());
        }
    }
}

impl ObservedPod {
    /// Handles the changes that have arrived, without waiting. Returns `false` when the pod must be listed again.
    fn catch_up(&mut self) -> bool {
        while let WatchState::Open(watch) = &mut self.watch_state {
            match watch.next().now_or_never() {
                None => return true,
                Some(Some(ObjectChange::Updated(pod))) => self.take(pod),
                Some(Some(ObjectChange::Gone(_)) | None) => return false,
            }
        }
        true
    }

    fn take(&mut self, pod: PodMetadata) {
        if !pod.is_older_than(&self.pod) {
            self.pod = pod;
        }
    }
}

/// Passes a refusal on as the inner result, to be handled later. A missing answer is returned as an error at once,
/// because the next call would probably wait in vain too.
fn defer_refusal<T>(outcome: Result<T, ApiFault>) -> Result<Result<T, ApiFault>, ApiFault> {
    match outcome {
        Err(fault) if fault.is_unanswered() => Err(fault),
        outcome => Ok(outcome),
    }
}

async fn wait_for_own_change(own: &mut Option<ObservedPod>) -> bool {
    let Some(ObservedPod { watch_state: WatchState::Open(watch), .. }) = own else { return false };
    match watch.next().await {
        Some(ObjectChange::Updated(pod)) => {
            if let Some(own) = own {
                own.take(pod);
            }
            false
        }
        Some(ObjectChange::Gone(_)) => {
            *own = None;
            false
        }
        None => {
            let short = watch.was_short();
            *own = None;
            short
        }
    }
}
