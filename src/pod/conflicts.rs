//! Finds a pod that this candidate must wait for, because the candidate's lock would not stop that pod's work.
//!
//! | The other pod | How that shows |
//! |---|---|
//! | uses a lock of another name | Its label with the lock has another value. |
//! | runs the program without `bellwether exec` | Its containers or its labels lack Bellwether. |
//! | uses another store | It leads with a term that this candidate's lock does not show. |
//! | has a higher epoch | It leads with such a term. |
//!
//! If two pods have missed each other and both have joined, only the younger one gives way. A pod does not count beyond the
//! deadline of its deletion. If it still runs then, it gives way to all others.

use std::time::Duration;

use tokio::time::timeout;
use tracing::info;

use super::CandidateInfo;
use super::metadata::PodMetadata;
use super::pods::{PodSearch, Pods};
use super::revision::TemplateRevision;
use crate::clock;
use crate::election::{ConflictCause, LockCheck, PodConflict, RecentTerm, StoreContact, View};
use crate::ids::{Revision, Term};
use crate::stores::kubernetes::ApiFault;
use crate::time::Instant;

/// A pod counts for this long after the deadline of its deletion. The deadline is rounded down to a second, and its
/// leader's last answer is valid for another one.
const DEADLINE_SLACK: Duration = Duration::from_secs(3);
/// The candidate usually reads its lock within this time, which spares a second round of lists.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A failover of the old pods takes up to this long with the default lease.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);
/// A sidecar that can lead passes the rollout gate sooner.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// What is remembered between two looks.
pub(super) struct Conflicts {
    pub(super) me: CandidateInfo,
    /// The revisions whose leader has shown a conflict. Each of their pods can be the next leader, so all of them count.
    /// A revision is forgotten with its last pod.
    revisions: Vec<(TemplateRevision, ConflictCause)>,
    /// Since when this candidate has waited for the old pods' next leader.
    failover_began: Option<Instant>,
    /// The highest term on a pod with a conflict.
    pub(super) highest_term: Option<Term>,
}

/// Where this candidate stands at the start of a look.
pub(super) struct Standing<'a> {
    pub(super) own: &'a PodMetadata,
    /// It has had no other result yet.
    pub(super) is_pending: bool,
    /// It takes part in the election, and would not look again by itself.
    pub(super) has_joined: bool,
    /// The deadline of its pod's deletion has passed.
    pub(super) is_overdue: bool,
}

impl Standing<'_> {
    /// `is_active`: the pod may act although it is younger. That counts only until this candidate has joined, because two
    /// leaders would otherwise both stand down.
    fn gives_way_to(&self, pod: &PodMetadata, is_active: bool) -> bool {
        let is_older = (pod.created, &pod.name) < (self.own.created, &self.own.name);
        // The pod of a lost node stays for ever.
        let may_run = pod.ends_by.is_none_or(|end| clock::now().wall < end.after(DEADLINE_SLACK));
        pod.uid != self.own.uid && may_run && (is_older || self.is_overdue || (is_active && !self.has_joined))
    }
}

impl Conflicts {
    pub(super) const fn new(me: CandidateInfo) -> Self {
        Self { me, revisions: Vec::new(), failover_began: None, highest_term: None }
    }

    /// `former_leader` had the leader's label until this candidate removed it.
    pub(super) async fn look(
        &mut self,
        pods: &mut Pods,
        standing: &Standing<'_>,
        former_leader: Option<&PodMetadata>,
    ) -> Result<LockCheck, ApiFault> {
        if let Some(conflict) = self.find_other_lock(pods, standing).await? {
            return Ok(LockCheck::Failed(conflict));
        }
        let Some(revision) = &standing.own.revision else { return Ok(LockCheck::Passed) };
        if self.me.runs_command
            && let Some(conflict) = find_unwrapped(pods, standing, revision).await?
        {
            return Ok(LockCheck::Failed(conflict));
        }
        let mut leaders = pods.leaders().await?;
        leaders.extend(former_leader.cloned());
        let is_of_own_revision = |pod: &PodMetadata| pod.revision.as_ref().is_some_and(|it| it.hash == revision.hash);
        let (of_own_revision, of_others): (Vec<_>, Vec<_>) = leaders.into_iter().partition(is_of_own_revision);
        self.judge_leaders(pods, standing, &of_others).await?;
        self.forget_replaced_leaders(standing.own, &of_own_revision, &of_others);
        if let Some(conflict) = self.find_pod_of_revisions(pods, standing).await? {
            self.failover_began = None;
            // A candidate that cannot read its lock has a fault of its own, which a guess about the store would hide.
            let is_guess = conflict.cause == ConflictCause::OtherStore && !reads_lock(&self.me.views.borrow());
            return Ok(if is_guess && standing.is_pending { LockCheck::Pending } else { LockCheck::Failed(conflict) });
        }
        let waits = of_own_revision.is_empty() && self.waits_for_failover(pods, standing, revision).await?;
        Ok(if waits { LockCheck::Pending } else { LockCheck::Passed })
    }

    async fn find_other_lock(
        &mut self,
        pods: &mut Pods,
        standing: &Standing<'_>,
    ) -> Result<Option<PodConflict>, ApiFault> {
        let labels = pods.labels().clone();
        let mut searches = vec![(PodSearch::in_election(&labels, &labels.of_other_lock()), None)];
        if let Some(revision) = standing.own.revision.as_ref().filter(|_| pods.template_names_election(standing.own)) {
            let selector = format!("{},{}", revision.others_of_workload(), labels.of_other_lock());
            searches.push((PodSearch::outside_election(&labels, &selector), Some(revision)));
        }
        let mut conflict = None;
        for (mut search, workload) in searches {
            while let Some(pod) = pods.next(&mut search).await? {
                if workload.is_none_or(|it| it.shares_workload(pod.revision.as_ref())) {
                    self.highest_term = self.highest_term.max(pod.seen_term);
                    // A move to another lock raises the epoch, so its rollback lowers it.
                    let higher_epoch = standing.own.higher_epoch_of(&pod, self.me.epoch);
                    if let Some(epoch) = higher_epoch.filter(|_| standing.gives_way_to(&pod, pod.leads(&labels))) {
                        return Ok(Some(conflict_with(&pod, ConflictCause::HigherEpoch(epoch))));
                    }
                    if conflict.is_none()
                        && standing.gives_way_to(&pod, pod.leads(&labels))
                        && !is_stuck(pods, &pod).await?
                    {
                        conflict = Some(conflict_with(&pod, ConflictCause::OtherLock));
                    }
                }
                if conflict.is_some() && search.is_at_end_of_page() {
                    return Ok(conflict);
                }
            }
        }
        Ok(None)
    }

    /// Remembers the revisions of those leaders that this candidate's lock does not explain.
    async fn judge_leaders(
        &mut self,
        pods: &mut Pods,
        standing: &Standing<'_>,
        leaders: &[PodMetadata],
    ) -> Result<(), ApiFault> {
        let (me, mut views) = (&self.me, self.me.views.clone());
        let shares_store = |view: &View, revision: &TemplateRevision| {
            let mut of_revision = leaders.iter().filter(|pod| pod.revision.as_ref() == Some(revision));
            of_revision.any(|pod| shows_term_of(view, pod, is_named_after_pod(me, standing.own, pod)))
        };
        for pod in leaders.iter().filter(|pod| standing.gives_way_to(pod, true)) {
            let Some(revision) = &pod.revision else { continue };
            if self.revisions.iter().any(|(known, _)| known == revision) {
                continue;
            }
            if let Some(epoch) = standing.own.higher_epoch_of(pod, self.me.epoch) {
                self.revisions.push((revision.clone(), ConflictCause::HigherEpoch(epoch)));
                continue;
            }
            let is_explained = shares_store(&views.borrow(), revision);
            if !is_explained && pods.summary(pod).await?.is_some_and(|it| it.runs()) {
                self.revisions.push((revision.clone(), ConflictCause::OtherStore));
                if !standing.has_joined {
                    timeout(FIRST_READ_TIMEOUT, views.wait_for(|view| shares_store(view, revision))).await.ok();
                }
            }
        }
        let view = views.borrow();
        self.revisions
            .retain(|(revision, cause)| *cause != ConflictCause::OtherStore || !shares_store(&view, revision));
        Ok(())
    }

    /// The old leader may have handed over to a pod of this revision before this candidate read its lock. A candidate that
    /// has stood down knows better.
    fn forget_replaced_leaders(
        &mut self,
        own: &PodMetadata,
        of_own_revision: &[PodMetadata],
        of_others: &[PodMetadata],
    ) {
        let view = self.me.views.borrow();
        if own.seen_term.is_none()
            && of_own_revision.iter().any(|pod| shows_term_of(&view, pod, is_named_after_pod(&self.me, own, pod)))
        {
            let keeps = |(revision, cause): &(TemplateRevision, ConflictCause)| {
                *cause != ConflictCause::OtherStore
                    || of_others.iter().any(|pod| pod.revision.as_ref() == Some(revision))
            };
            self.revisions.retain(keeps);
        }
    }

    async fn find_pod_of_revisions(
        &mut self,
        pods: &mut Pods,
        standing: &Standing<'_>,
    ) -> Result<Option<PodConflict>, ApiFault> {
        while let Some((revision, cause)) = self.revisions.last() {
            let (mut search, mut conflict) = (PodSearch::in_election(pods.labels(), &revision.same()), None);
            while let Some(pod) = pods.next(&mut search).await? {
                self.highest_term = self.highest_term.max(pod.seen_term);
                if conflict.is_none()
                    && standing.gives_way_to(&pod, true)
                    && pods.summary(&pod).await?.is_some_and(|it| !it.is_lost())
                {
                    conflict = Some(conflict_with(&pod, *cause));
                }
                if conflict.is_some() && search.is_at_end_of_page() {
                    return Ok(conflict);
                }
            }
            self.revisions.pop();
        }
        Ok(None)
    }

    /// The old pods do not show their store between two leaders, and a leader loses its label before its work has ended. If
    /// they use this candidate's store, its lock shows that leader or the next one, which ends the wait.
    async fn waits_for_failover(
        &mut self,
        pods: &mut Pods,
        standing: &Standing<'_>,
        revision: &TemplateRevision,
    ) -> Result<bool, ApiFault> {
        let knows_leader = standing.own.seen_term.is_some() || !self.me.views.borrow().recent_terms.is_empty();
        if knows_leader || standing.has_joined {
            return Ok(false);
        }
        let labels = pods.labels().clone();
        let others = || PodSearch::in_election(&labels, &revision.others());
        let is_of_workload = |pod: &PodMetadata| revision.shares_workload(pod.revision.as_ref());
        let (mut search, mut have_led, mut is_draining) = (others(), false, false);
        while !is_draining && let Some(pod) = pods.next(&mut search).await? {
            if is_of_workload(&pod) && pod.seen_term.is_some() {
                have_led = true;
                is_draining = pod.ends_by.is_some()
                    && standing.gives_way_to(&pod, true)
                    && pods.summary(&pod).await?.is_some_and(|it| it.runs());
            }
        }
        let now = clock::now().boot;
        let may_fail_over = have_led && self.failover_began.is_none_or(|began| now.since(began) < FAILOVER_TIMEOUT);
        let waits = is_draining
            || (may_fail_over
                && pods.any_is_ready(others(), |pod| is_of_workload(pod) && pod.stands_by(&labels)).await?);
        if waits && self.failover_began.is_none() {
            self.failover_began = Some(now);
            info!("waiting for the older pods' leader, to see whether they use this sidecar's store");
        }
        Ok(waits)
    }
}

/// Whether this is the first pod of a stopped rollout. It may stay for days, so it must not keep the replacements of the good
/// pods from leading. It gives way to them instead, because it has not joined.
async fn is_stuck(pods: &mut Pods, pod: &PodMetadata) -> Result<bool, ApiFault> {
    if pod.seen_term.is_some() || pod.ends_by.is_some() {
        return Ok(false);
    }
    let held_since = pods.summary(pod).await?.and_then(|it| it.held_since());
    Ok(held_since.is_some_and(|since| clock::now().wall > since.after(STUCK_AFTER)))
}

/// Finds a pod of this workload whose program runs whether or not the pod leads.
async fn find_unwrapped(
    pods: &mut Pods,
    standing: &Standing<'_>,
    revision: &TemplateRevision,
) -> Result<Option<PodConflict>, ApiFault> {
    let mut search = PodSearch::new(&revision.others_of_workload());
    let (mut own, mut wrapped_revisions) = (None, Vec::new());
    while let Some(pod) = pods.next(&mut search).await? {
        let counts = revision.shares_workload(pod.revision.as_ref()) && standing.gives_way_to(&pod, true);
        if !counts || wrapped_revisions.contains(&pod.revision) {
            continue;
        }
        if own.is_none() {
            own = pods.summary(standing.own).await?;
        }
        let Some(other) = pods.summary(&pod).await? else { continue };
        if own.as_ref().and_then(|own| own.is_unwrapped_in(&other)).unwrap_or(!pod.has_election()) {
            return Ok(Some(conflict_with(&pod, ConflictCause::Unwrapped)));
        }
        wrapped_revisions.push(pod.revision);
    }
    Ok(None)
}

fn conflict_with(pod: &PodMetadata, cause: ConflictCause) -> PodConflict {
    PodConflict { pod: pod.name.as_str().into(), cause }
}

fn reads_lock(view: &View) -> bool {
    view.contact == StoreContact::Connected && view.ability.blocked().is_none()
}

/// Whether the sidecar of `other` can be expected to have the name of its pod.
fn is_named_after_pod(me: &CandidateInfo, own: &PodMetadata, other: &PodMetadata) -> bool {
    me.identity.as_str() == own.name
        && own.revision.as_ref().is_some_and(|it| it.shares_workload(other.revision.as_ref()))
}

/// Two new stores can issue the same term, so the name counts too where it can. A record hides the term of a lower epoch,
/// and a pod has none after a change of its annotation's key.
fn shows_term_of(view: &View, pod: &PodMetadata, is_named_after_pod: bool) -> bool {
    view.recent_terms.iter().any(|RecentTerm { leader, .. }| {
        let is_same_term = pod.seen_term.map(|seen| seen.token == leader.term.token);
        if leader.identity.as_str() == pod.name {
            is_same_term != Some(false) || leader.term.token == Revision(0)
        } else {
            is_same_term == Some(true) && !is_named_after_pod
        }
    })
}
