//! Keeps this candidate out of the election while another pod may act without its lock. That happens in a rollout that
//! changes the lock, the store or the command. This is a safety net, and no part of the guarantee.
//!
//! A candidate that has read its lock looks for such pods (`conflicts.rs`). If there is none, it shows its lock and its
//! store on its pod, looks again, and joins. So nobody waits for a pod that waits itself, or cannot use its store. Two pods
//! can still miss each other. Then each sees the leader's label on the other when both lead, and one stands down.
//!
//! A candidate that has waited defers all this until it could lead, or until its application asks for a named lock.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bellwether_election::{LockCheck, NotLeading, StoreContact, View};
use bellwether_kubernetes_client::{ApiCode, ApiFault, ApiOperation};
use bellwether_process::clock;
use bellwether_store::Surveyor;
use bellwether_types::backoff::Backoff;
use bellwether_types::ids::{Revision, Term};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::CandidateInfo;
use super::backoff::ApiBackoff;
use super::conflicts::{Conflicts, Standing};
use super::follower::FollowedPod;
use super::metadata::{LabelPlan, PodMetadata};
use super::pods::{Pods, TRIES_MAX};
use super::report::{KubernetesReport, ReportSender};

/// How long a sidecar waits for the API server before it joins without the check. `--app-health pod` waits as long.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The same once the API server has responded. A slow one needs this time for the other requests of the check.
const SLOW_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between two looks while this candidate waits. After the last old pod, no pod leads for up to this long.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// The longest pause between two patches that are refused. An upgrade updates the admission policy only after the pods.
const REFUSED_PAUSE_MAX: Duration = Duration::from_secs(30);
/// For each server of the store. It is long enough for a slow name server, a login and a read.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the labeller has ended. That passes on in `second_leaders` each pod that seems to lead beside this one.
pub(super) async fn run(
    me: CandidateInfo,
    pods: Pods,
    followed: FollowedPod,
    reports: ReportSender,
    mut second_leaders: mpsc::Receiver<PodMetadata>,
) {
    let mut views = me.views.clone();
    let mut checker = LockChecker::new(me, pods, followed, reports);
    let mut next = NextRound::First;
    loop {
        let is_due = async {
            match next {
                NextRound::First => drop(views.wait_for(|view| has_read_lock(view)).await),
                NextRound::After(pause) => sleep(pause).await,
                NextRound::Deferred => drop(timeout(LOOK_INTERVAL, views.wait_for(|view| could_lead(view))).await),
            }
        };
        tokio::select! {
            biased;
            pod = second_leaders.recv() => match pod {
                // A leader that was replaced in its own store sees the same for a moment.
                Some(pod) if checker.me.views.borrow().leads(clock::now()) => checker.conflicts.second_leader = pod.revision,
                Some(_) => {}
                None => return,
            },
            () = is_due => {}
        }
        next = checker.check().await;
    }
}

#[derive(Clone, Copy)]
enum NextRound {
    /// When the candidate has read its lock.
    First,
    After(Duration),
    /// As soon as the candidate could lead. Until then it keeps looking, for the terms of other pods.
    Deferred,
}

fn has_read_lock(view: &View) -> bool {
    view.contact == StoreContact::Connected
}

/// A pod that cannot lead may stop its rollout, and stay for days. It must not keep the replacements of old pods from leading.
fn could_lead(view: &View) -> bool {
    let is_hindered = matches!(
        view.not_leading,
        Some(NotLeading::AppStarting(_) | NotLeading::AppUnhealthy(_) | NotLeading::OtherLock(_))
    );
    has_read_lock(view) && view.ability.blocked().is_none() && !is_hindered
}

async fn within<T>(limit: Duration, calls: impl Future<Output = Result<T, ApiFault>>) -> Result<T, ApiFault> {
    let late = |_elapsed| ApiFault::new(ApiOperation::LockCheck, ApiCode::Timeout, "no response in time");
    timeout(limit, calls).await.map_err(late)?
}

struct LockChecker {
    me: CandidateInfo,
    pods: Pods,
    followed: FollowedPod,
    reports: ReportSender,
    backoff: ApiBackoff,
    /// The pauses between patches that are refused.
    refused_pauses: Backoff,
    /// What the candidate was told last.
    result: LockCheck,
    standing: Standing,
    /// Identifies the first pod that was read. A later pod of the same name belongs to another process.
    uid: Option<String>,
    conflicts: Conflicts,
    /// The store's next term is above this one.
    floor: Term,
    /// It keeps its connection only while the floor is too low.
    surveyor: Option<Box<dyn Surveyor>>,
}

impl LockChecker {
    fn new(me: CandidateInfo, pods: Pods, followed: FollowedPod, reports: ReportSender) -> Self {
        Self {
            backoff: pods.backoff(),
            pods,
            followed,
            reports,
            refused_pauses: Backoff::new(LOOK_INTERVAL, REFUSED_PAUSE_MAX),
            result: LockCheck::Pending,
            standing: Standing::Hidden,
            uid: None,
            conflicts: Conflicts::new(me.epoch, me.runs_command),
            floor: Term { epoch: me.epoch, token: Revision(0) },
            surveyor: None,
            me,
        }
    }

    /// Runs a round. A candidate that knows of no conflict does not wait long for an API server that fails.
    async fn check(&mut self) -> NextRound {
        let began = clock::now().boot;
        loop {
            let limit = if self.may_join_unchecked() { SLOW_CHECK_TIMEOUT } else { Duration::MAX };
            let fault = match within(limit, self.round()).await {
                Ok(next) => {
                    self.backoff.reset();
                    return next;
                }
                Err(fault) => fault,
            };
            let (pause, waited) = (self.backoff.after(&fault), clock::now().boot.since(began));
            if !self.may_join_unchecked() {
                return NextRound::After(pause);
            }
            if waited >= FIRST_RESPONSE_TIMEOUT {
                warn!(
                    "the API server has not listed the pods for {} s; this sidecar joins the election, and looks for pods \
                     with another lock later",
                    waited.as_secs()
                );
            } else if !fault.code.needs_a_person() {
                // To wait for a missing right or a wrong name would only delay the start.
                sleep(pause).await;
                continue;
            }
            self.report(LockCheck::Passed).await;
            return NextRound::After(pause);
        }
    }

    fn may_join_unchecked(&self) -> bool {
        match self.result {
            LockCheck::Pending => self.conflicts.highest_term.is_none(),
            LockCheck::Deferred => self.could_act(),
            LockCheck::Passed | LockCheck::Failed(_) => false,
        }
    }

    /// An application that is not healthy can still hold a named lock, as for a migration.
    fn could_act(&self) -> bool {
        let view = self.me.views.borrow();
        could_lead(&view) || (has_read_lock(&view) && self.me.lock_check_demand.load(Ordering::Relaxed))
    }

    async fn round(&mut self) -> Result<NextRound, ApiFault> {
        let limit = if self.may_join_unchecked() { FIRST_RESPONSE_TIMEOUT } else { Duration::MAX };
        let mut own = within(limit, self.followed.latest()).await?;
        if self.conflicts.second_leader.is_some() {
            // The follower may not have seen yet what that leader has written.
            own = self.pods.read_own().await?;
        }
        let is_replaced = *self.uid.get_or_insert_with(|| own.uid.clone()) != own.uid;
        if let LabelPlan::Foreign(_) = own.plan_for_lock(self.pods.labels(), true) {
            self.report(LockCheck::Passed).await;
            return Ok(NextRound::After(Duration::MAX));
        }
        if self.standing == Standing::Hidden && !own.shows_lock(self.pods.labels()) {
            if !self.look(&own).await? {
                return Ok(NextRound::After(LOOK_INTERVAL));
            }
            if self.result != LockCheck::Pending && !self.could_act() {
                self.report(LockCheck::Deferred).await;
                return Ok(NextRound::Deferred);
            }
        }
        self.standing = self.standing.max(Standing::Shown);
        // A patch that fails does not prevent the check.
        let is_shown = is_replaced || self.show(&mut own).await?;
        if !self.look(&own).await? {
            return Ok(NextRound::After(LOOK_INTERVAL));
        }
        self.report(LockCheck::Passed).await;
        Ok(NextRound::After(if is_shown { Duration::MAX } else { self.refused_pauses.next_wait() }))
    }

    /// Returns whether nothing is in the way. Otherwise it has told the candidate what is.
    async fn look(&mut self, own: &PodMetadata) -> Result<bool, ApiFault> {
        let conflict = self.conflicts.find(&mut self.pods, own, self.standing).await?;
        // A candidate that may act must not wait for the store before it stops.
        if let Some(conflict) = conflict.clone().filter(|_| self.result == LockCheck::Passed) {
            self.report(LockCheck::Failed(conflict)).await;
        }
        if let Some((highest, _)) = self.conflicts.highest_term.as_ref().filter(|(highest, _)| *highest > self.floor) {
            let is_first_try = self.surveyor.is_none();
            let surveyor = self.surveyor.get_or_insert_with(|| self.me.store.surveyor(STORE_TIMEOUT));
            match surveyor.token_floor(highest.token).await {
                Ok(token) => self.floor.token = token,
                Err(error) if is_first_try => {
                    warn!(%error, "the store's revision cannot be read, so its next fencing token counts as too low");
                }
                Err(_) => {}
            }
        }
        let falling_token = self.conflicts.falling_token(self.floor);
        self.surveyor.take_if(|_| falling_token.is_none());
        let Some(conflict) = falling_token.or(conflict) else { return Ok(true) };
        self.report(LockCheck::Failed(conflict)).await;
        Ok(false)
    }

    async fn report(&mut self, result: LockCheck) {
        if result == LockCheck::Passed {
            self.standing = Standing::Joined;
        }
        if self.result != result {
            // A request counts only for the deferral in which it came.
            self.me.lock_check_demand.store(false, Ordering::Relaxed);
            self.reports.send(KubernetesReport::LockChecked(result.clone())).await;
            self.result = result;
        }
    }

    /// Returns whether the pod shows its lock and its store. If an admission policy refuses the store, it shows the lock.
    async fn show(&mut self, own: &mut PodMetadata) -> Result<bool, ApiFault> {
        let mut with_store = true;
        for _ in 0..=TRIES_MAX {
            let LabelPlan::Patch(patch) = own.plan_for_lock(self.pods.labels(), with_store) else {
                return Ok(with_store);
            };
            match self.pods.patch_own(ApiOperation::LockLabel, patch).await.map_err(|fault| fault.code) {
                Ok(()) => return Ok(with_store),
                Err(ApiCode::Conflict) => *own = self.pods.read_own().await?,
                Err(ApiCode::Rejected) if with_store => with_store = false,
                Err(_) => break,
            }
        }
        Ok(false)
    }
}
