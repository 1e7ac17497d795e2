//! Keeps this candidate out of the election while another of its pods may lead with another lock. That happens when a
//! rollout changes a setting that names the lock. This is a safety net, and no part of the guarantee.
//!
//! Each sidecar labels its pod with its lock, and then looks for pods with another value. It waits for those that are
//! older or lead. Two pods that start together can miss each other. Then the younger one sees the leader's label on the
//! older one when both lead, looks again, and stands down. A pod does not count beyond the deadline of its deletion. If
//! it still runs then, it gives way to all others.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tracing::warn;

use super::backoff::ApiBackoff;
use super::cost_keeper::LabelledPod;
use super::metadata::{LabelPlan, PodMetadata};
use super::pods::{Pods, TRIES_MAX};
use super::report::{KubernetesReport, ReportSender};
use crate::backoff::Backoff;
use crate::clock;
use crate::election::LockCheck;
use crate::ids::Term;
use crate::stores::kubernetes::{ApiCode, ApiFault, ApiOperation};
use crate::time::WallTime;

/// How long a sidecar waits for the API server before it joins without the check. `--app-health pod` waits as long.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The same once the API server has responded. A slow one needs this time for the other requests of the check.
const SLOW_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between two looks while this candidate waits. After the last old pod, no pod leads for up to this long.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// A pod counts for this long after the deadline of its deletion. The deadline is rounded down to a second, and its
/// leader's last answer is valid for another one.
const DEADLINE_SLACK: Duration = Duration::from_secs(3);
/// The longest pause between two patches that are refused. An upgrade updates the admission policy only after the pods.
const REFUSED_PAUSE_MAX: Duration = Duration::from_secs(30);

/// Runs until the labeller has ended. That passes on this pod in `labelled`, and says on `other_leaders` when a pod with
/// another lock has the leader's label.
pub(super) async fn run(
    pods: Pods,
    reports: ReportSender,
    labelled: watch::Receiver<Option<LabelledPod>>,
    mut other_leaders: mpsc::Receiver<()>,
) {
    let mut checker = LockChecker::new(pods, reports);
    let mut first_answer_due = pin!(wait_ends(Arc::clone(&checker.uid)));
    let mut own_deadline = pin!(deadline_passes(labelled));
    loop {
        let outcome = if checker.result == LockCheck::Pending {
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
        let pause = checker.pause_after(outcome).await;
        tokio::select! {
            () = sleep(pause) => {}
            () = &mut own_deadline, if !checker.is_overdue => checker.is_overdue = true,
            told = other_leaders.recv() => if told.is_none() { return },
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

struct LockChecker {
    pods: Pods,
    reports: ReportSender,
    backoff: ApiBackoff,
    /// The pauses between patches that are refused.
    refused_pauses: Backoff,
    /// What the candidate was told last.
    result: LockCheck,
    /// Identifies the first pod that was read. A later pod of the same name belongs to another process.
    uid: Arc<OnceLock<String>>,
    /// The pod shows its lock, or must not show it.
    is_labelled: bool,
    /// The deadline of the pod's deletion has passed.
    is_overdue: bool,
    /// The highest term that a pod with another lock has shown.
    highest_term: Option<Term>,
}

impl LockChecker {
    fn new(pods: Pods, reports: ReportSender) -> Self {
        Self {
            backoff: pods.backoff(),
            pods,
            reports,
            refused_pauses: Backoff::new(LOOK_INTERVAL, REFUSED_PAUSE_MAX),
            result: LockCheck::Pending,
            uid: Arc::default(),
            is_labelled: false,
            is_overdue: false,
            highest_term: None,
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

    /// The time until the next round, if nothing else calls for one.
    async fn pause_after(&mut self, outcome: Result<(), ApiFault>) -> Duration {
        match outcome {
            Ok(()) if self.result != LockCheck::Passed => LOOK_INTERVAL,
            Ok(()) if self.is_labelled => Duration::MAX,
            Ok(()) => self.refused_pauses.next_wait(),
            Err(fault) => {
                // To wait for a missing right or a wrong name would only delay the start.
                if self.result == LockCheck::Pending && fault.code.needs_a_person() {
                    self.report(LockCheck::Passed).await;
                }
                self.backoff.after(&fault)
            }
        }
    }

    async fn round(&mut self) -> Result<(), ApiFault> {
        let result = match self.label_own_pod().await? {
            Some(own) => self.look(&own).await?,
            None => LockCheck::Passed,
        };
        self.report(result).await;
        Ok(())
    }

    async fn report(&mut self, result: LockCheck) {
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

    /// Looks for a pod that this candidate must wait for. Once it has joined, another pod's leader label does not
    /// count. Otherwise two leaders would both stand down.
    async fn look(&mut self, own: &PodMetadata) -> Result<LockCheck, ApiFault> {
        let mut next = None;
        loop {
            let page = self.pods.with_other_lock(next).await?;
            let highest = page.pods.iter().filter_map(|pod| pod.stamp).max();
            if let Some(term) = highest.filter(|_| highest > self.highest_term) {
                self.highest_term = highest;
                self.reports.send(KubernetesReport::TermOfOtherLock(term)).await;
            }
            let (now, has_joined) = (clock::now().wall, self.result == LockCheck::Passed);
            let goes_first = |pod: &&PodMetadata| {
                let is_older = (pod.created, &pod.name) < (own.created, &own.name);
                let leads_already = !has_joined && pod.leads(self.pods.labels());
                pod.uid != own.uid && may_run(pod, now) && (is_older || leads_already || self.is_overdue)
            };
            if let Some(pod) = page.pods.iter().find(goes_first) {
                return Ok(LockCheck::Failed(pod.name.as_str().into()));
            }
            next = page.next;
            if next.is_none() {
                return Ok(LockCheck::Passed);
            }
        }
    }
}

/// The pod of a lost node stays for ever, so it must not count beyond the deadline of its deletion.
fn may_run(pod: &PodMetadata, now: WallTime) -> bool {
    pod.ends_by.is_none_or(|end| now < end.after(DEADLINE_SLACK))
}
