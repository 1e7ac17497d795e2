//! Keeps this candidate out of the election while another pod may act without its lock. That happens in a rollout that
//! changes the lock, the store or the command. This is a safety net, and no part of the guarantee.
//!
//! Each sidecar labels its pod with its lock, and then looks for such pods (`conflicts.rs`) until it finds none. Two pods
//! can miss each other. Then one sees the leader's label on the other when both lead, looks again, and stands down.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tracing::warn;

use super::CandidateInfo;
use super::backoff::ApiBackoff;
use super::conflicts::{Conflicts, Standing};
use super::cost_keeper::LabelledPod;
use super::metadata::{LabelPlan, PodMetadata};
use super::pods::{Pods, TRIES_MAX};
use super::report::{KubernetesReport, ReportSender};
use crate::backoff::Backoff;
use crate::clock;
use crate::election::{LockCheck, View};
use crate::ids::Term;
use crate::stores::kubernetes::{ApiCode, ApiFault, ApiOperation};
use crate::time::Instant;

/// How long a sidecar waits for the API server before it joins without the check. `--app-health pod` waits as long.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The same once the API server has responded. A slow one needs this time for the other requests of the check.
const SLOW_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between two looks while this candidate waits. After the last old pod, no pod leads for up to this long.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// The longest pause between two patches that are refused. An upgrade updates the admission policy only after the pods.
const REFUSED_PAUSE_MAX: Duration = Duration::from_secs(30);

/// Runs until the labeller has ended. That passes on this pod in `labelled`, and in `other_leaders` each pod that may have
/// the leader's label from another lock or store.
pub(super) async fn run(
    me: CandidateInfo,
    pods: Pods,
    reports: ReportSender,
    labelled: watch::Receiver<Option<LabelledPod>>,
    mut other_leaders: mpsc::Receiver<PodMetadata>,
) {
    let mut views = me.views.clone();
    let mut checker = LockChecker::new(me, pods, reports);
    let mut first_answer_due = pin!(wait_ends(Arc::clone(&checker.uid)));
    let mut own_deadline = pin!(deadline_passes(labelled));
    loop {
        let leader = views.borrow().leader.clone();
        let outcome = if checker.history == History::InFirstRound {
            tokio::select! {
                outcome = checker.round() => outcome,
                waited = &mut first_answer_due => {
                    checker.join_unchecked(waited).await;
                    continue;
                }
            }
        } else {
            checker.round().await
        };
        let waits = outcome.is_ok() && checker.result != LockCheck::Passed;
        let mut pause = pin!(sleep(checker.pause_after(outcome).await));
        loop {
            let has_term = checker.conflicts.highest_term.is_some();
            let is_due = |view: &Arc<View>| if waits { view.leader != leader } else { has_term && view.lead.is_some() };
            tokio::select! {
                () = &mut pause => {}
                () = &mut own_deadline, if !checker.is_overdue => checker.is_overdue = true,
                pod = other_leaders.recv() => match pod {
                    Some(pod) => checker.former_leader = Some(pod),
                    None => return,
                },
                Ok(lead) = async { views.wait_for(is_due).await.map(|view| view.lead) } => {
                    if let Some(lead) = lead.filter(|_| !waits) {
                        checker.compare_terms(lead.term).await;
                        continue;
                    }
                }
            }
            break;
        }
    }
}

/// Completes when the sidecar must join without the check, and returns how long it has waited.
async fn wait_ends(own_uid: Arc<OnceLock<String>>) -> Duration {
    let slow_check_due = sleep(SLOW_CHECK_TIMEOUT);
    sleep(FIRST_ANSWER_TIMEOUT).await;
    if own_uid.get().is_none() {
        return FIRST_ANSWER_TIMEOUT;
    }
    slow_check_due.await;
    SLOW_CHECK_TIMEOUT
}

/// Completes when the deadline of this pod's deletion has passed.
async fn deadline_passes(mut labelled: watch::Receiver<Option<LabelledPod>>) {
    loop {
        let ends_by = labelled.borrow_and_update().as_ref().and_then(|it| it.pod.ends_by);
        let left = ends_by.map(|end| end.unix_nanos().saturating_sub(clock::now().wall.unix_nanos()).max(0));
        let left = left.map_or(Duration::MAX, |nanos| Duration::from_nanos(nanos.cast_unsigned()));
        tokio::select! {
            () = sleep(left) => return,
            Ok(()) = labelled.changed() => {}
        }
    }
}

/// What the rounds have found so far.
#[derive(Clone, Copy, PartialEq, Eq)]
enum History {
    InFirstRound,
    NeverWaited,
    HasWaited,
}

struct LockChecker {
    pods: Pods,
    reports: ReportSender,
    backoff: ApiBackoff,
    /// The pauses between patches that are refused.
    refused_pauses: Backoff,
    /// What the candidate was told last.
    result: LockCheck,
    history: History,
    /// Since when all rounds have failed.
    failing_since: Option<Instant>,
    /// Identifies the first pod that was read. A later pod of the same name belongs to another process.
    uid: Arc<OnceLock<String>>,
    /// The pod shows its lock, or must not show it.
    is_labelled: bool,
    /// The deadline of the pod's deletion has passed.
    is_overdue: bool,
    /// The pod that the labeller has passed on, until a look has judged it.
    former_leader: Option<PodMetadata>,
    conflicts: Conflicts,
}

impl LockChecker {
    fn new(me: CandidateInfo, pods: Pods, reports: ReportSender) -> Self {
        Self {
            backoff: pods.backoff(),
            pods,
            reports,
            refused_pauses: Backoff::new(LOOK_INTERVAL, REFUSED_PAUSE_MAX),
            result: LockCheck::Pending,
            history: History::InFirstRound,
            failing_since: None,
            uid: Arc::default(),
            is_labelled: false,
            is_overdue: false,
            former_leader: None,
            conflicts: Conflicts::new(me),
        }
    }

    async fn join_unchecked(&mut self, waited: Duration) {
        warn!(
            "the API server has not listed the pods for {} s; this sidecar joins the election, and looks for pods with \
             another lock later",
            waited.as_secs()
        );
        self.report(LockCheck::Passed).await;
    }

    /// A candidate that has waited keeps looking until its own lock has a leader. It may have a fault that stops its rollout,
    /// and then pods of the old revision can return.
    fn has_joined(&self) -> bool {
        self.result == LockCheck::Passed
            && !(self.history == History::HasWaited && self.conflicts.me.views.borrow().recent_terms.is_empty())
    }

    /// The time until the next round, if nothing else calls for one.
    async fn pause_after(&mut self, outcome: Result<(), ApiFault>) -> Duration {
        let now = clock::now().boot;
        self.failing_since = outcome.is_err().then(|| self.failing_since.unwrap_or(now));
        match outcome {
            Ok(()) if !self.has_joined() => LOOK_INTERVAL,
            Ok(()) if self.is_labelled => Duration::MAX,
            Ok(()) => self.refused_pauses.next_wait(),
            Err(fault) => {
                let is_late = self.failing_since.is_some_and(|since| now.since(since) >= FIRST_ANSWER_TIMEOUT);
                if self.history == History::InFirstRound {
                    // To wait for a missing right or a wrong name would only delay the start.
                    if fault.code.needs_a_person() {
                        self.report(LockCheck::Passed).await;
                    }
                } else if self.result == LockCheck::Pending && is_late {
                    self.join_unchecked(FIRST_ANSWER_TIMEOUT).await;
                }
                self.backoff.after(&fault)
            }
        }
    }

    async fn round(&mut self) -> Result<(), ApiFault> {
        let result = match self.label_own_pod().await? {
            Some(own) => {
                let (is_pending, has_joined) = (self.result == LockCheck::Pending, self.has_joined());
                let standing = Standing { own: &own, is_pending, has_joined, is_overdue: self.is_overdue };
                self.conflicts.look(&mut self.pods, &standing, self.former_leader.as_ref()).await?
            }
            None => LockCheck::Passed,
        };
        self.former_leader = None;
        self.report(result).await;
        Ok(())
    }

    /// The terms of another lock or store have no order with this candidate's.
    async fn compare_terms(&mut self, mine: Term) {
        if let Some(seen) = self.conflicts.highest_term.take().filter(|seen| *seen >= mine) {
            self.reports.send(KubernetesReport::TermFell { seen, mine }).await;
        }
    }

    async fn report(&mut self, result: LockCheck) {
        let is_wait = matches!(result, LockCheck::Failed(_)) || self.history == History::HasWaited;
        self.history = if is_wait { History::HasWaited } else { History::NeverWaited };
        if self.result != result {
            self.reports.send(KubernetesReport::LockChecked(result.clone())).await;
            self.result = result;
        }
    }

    /// Returns the pod, unless its labels are those of another election. A patch that fails does not prevent the check.
    async fn label_own_pod(&mut self) -> Result<Option<PodMetadata>, ApiFault> {
        let mut own = self.pods.own_for_lock_check().await?;
        for _ in 0..TRIES_MAX {
            let is_replaced = *self.uid.get_or_init(|| own.uid.clone()) != own.uid;
            let patched = match own.plan_for_lock(self.pods.labels()) {
                LabelPlan::Foreign(_) => {
                    self.is_labelled = true;
                    return Ok(None);
                }
                LabelPlan::Leave | LabelPlan::Newer(_) => Ok(()),
                LabelPlan::Patch(_) if is_replaced => Ok(()),
                LabelPlan::Patch(patch) => self.pods.patch_own(ApiOperation::LockLabel, patch).await,
            };
            self.is_labelled = patched.is_ok();
            if !patched.is_err_and(|fault| fault.code == ApiCode::Conflict) {
                break;
            }
            own = self.pods.own_for_lock_check().await?;
        }
        Ok(Some(own))
    }
}
