//! Removes the leader's label from the other pods of the election. Only a leader does this.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt;
use tokio::sync::mpsc;

use super::changes::ObjectChange;
use super::metadata::{LabelPlan, PodMetadata};
use super::pods::{Pods, Selection, TRIES_MAX, WatchState};
use super::report::{KubernetesReport, ReportSender};
use super::revision::TemplateRevision;
use crate::ids::{Identity, Term};
use crate::input::check_pod_name;
use crate::protections::Protection;
use crate::stores::kubernetes::{ApiCode, ApiFault, ApiOperation};

/// How many pods `stripped` has at most. An election does not have so many in its life, unless another program creates
/// them.
const STRIPPED_MAX: usize = 256;

pub(super) struct OtherPods {
    reports: ReportSender,
    /// Gets the pods that carry the leader's label, and may have it from another lock or store.
    to_lock_check: mpsc::Sender<PodMetadata>,
    /// The revision of this sidecar's pod, while it leads.
    revision: Option<TemplateRevision>,
    /// The term that this candidate leads, if it does.
    term: Option<Term>,
    predecessor: Option<Identity>,
    /// The pods that must still be handled: the predecessor's, and those that were seen with the leader's label. There
    /// are at most as many as a list may have, and those that the watch adds.
    suspects: BTreeMap<String, Suspect>,
    /// Pods that carry the leader's label but have seen a higher term, so that this leader must not change them.
    contested: BTreeSet<String>,
    /// The predecessor's pod has had its turn before all others, once in this term.
    is_predecessor_tried: bool,
    /// Follows the pods that carry the leader's label.
    watch_state: Option<WatchState>,
    /// The pods that lost the leader's label in this term. If one carries it again, another writer is active.
    stripped: BTreeSet<String>,
}

struct Suspect {
    pod: PodMetadata,
    /// The number of tries so far. Pods with fewer tries come first, so that one that cannot be changed does not hold
    /// up the others.
    tries: u32,
}

/// The result of removing the leader's label from one pod.
enum Stripped {
    /// The pod does not carry the leader's label. `led` says whether it did before.
    Done { led: bool },
    /// The pod carries the label, and this leader must not change it.
    Contested,
}

impl OtherPods {
    pub(super) const fn new(reports: ReportSender, to_lock_check: mpsc::Sender<PodMetadata>) -> Self {
        Self {
            reports,
            to_lock_check,
            revision: None,
            term: None,
            predecessor: None,
            suspects: BTreeMap::new(),
            contested: BTreeSet::new(),
            is_predecessor_tried: false,
            watch_state: None,
            stripped: BTreeSet::new(),
        }
    }

    /// This candidate leads this term from now on.
    pub(super) fn begin(&mut self, term: Term, predecessor: Option<&Identity>, own: Option<&PodMetadata>) {
        if self.term != Some(term) {
            self.forget();
            self.term = Some(term);
            self.predecessor = predecessor.cloned();
            self.revision = own.and_then(|own| own.revision.clone());
        }
    }

    /// This candidate does not lead: clears everything.
    pub(super) fn forget(&mut self) {
        *self = Self::new(self.reports.clone(), self.to_lock_check.clone());
    }

    /// Whether a pod carries the leader's label that this leader must not change.
    pub(super) fn is_contested(&self) -> bool {
        !self.contested.is_empty()
    }

    /// Removes the leader's label from all other pods, and makes late patches of an earlier leader fail. Returns
    /// whether a pod had the label again that had lost it in this term.
    pub(super) async fn strip(&mut self, pods: &mut Pods, term: Term) -> Result<bool, ApiFault> {
        if Protection::NoStripping.is_off() {
            return Ok(false);
        }
        // The predecessor's pod comes first: when calls take long, there may be no time for the others. But only once,
        // because this may be the pod that cannot be changed.
        if !std::mem::replace(&mut self.is_predecessor_tried, true) {
            self.find_predecessor(pods).await.and(self.strip_suspects(pods, term).await).ok();
        }
        self.find_leaders(pods).await?;
        let seen = self.find_predecessor(pods).await;
        if seen.as_ref().is_err_and(ApiFault::is_unanswered) {
            return seen.map(|()| false);
        }
        let again = self.strip_suspects(pods, term).await?;
        seen?;
        Ok(again)
    }

    async fn strip_suspects(&mut self, pods: &mut Pods, term: Term) -> Result<bool, ApiFault> {
        let mut again = false;
        let mut outcome = Ok(());
        let mut suspects: Vec<_> = self.suspects.values().map(|suspect| (suspect.tries, suspect.pod.clone())).collect();
        suspects.sort_by_key(|(tries, _)| *tries);
        for (_, pod) in suspects {
            // The other pods would take as long, and this sidecar's own pod needs its label too.
            if outcome.as_ref().is_err_and(ApiFault::is_unanswered) {
                break;
            }
            let name = pod.name.clone();
            self.suspects.entry(name.clone()).and_modify(|suspect| suspect.tries = suspect.tries.saturating_add(1));
            match self.strip_one(pods, pod, term).await {
                Ok(Stripped::Done { led }) => {
                    self.mark_done(&name);
                    again |= led && self.has_been_stripped(name);
                }
                Ok(Stripped::Contested) => {
                    self.mark_done(&name);
                    self.contested.insert(name);
                }
                Err(fault) => outcome = Err(fault),
            }
        }
        outcome.map(|()| again)
    }

    /// Finds the pods that carry the leader's label.
    async fn find_leaders(&mut self, pods: &mut Pods) -> Result<(), ApiFault> {
        let me = pods.own_name().to_owned();
        while let Some(WatchState::Open(watch)) = &mut self.watch_state {
            match watch.next().now_or_never() {
                None => return Ok(()),
                Some(change) => drop(self.take(change, &me)),
            }
        }
        // A list without a watch is from an earlier round, so this lists again.
        let listed = pods.list(Selection::Others).await?;
        self.contested.clear();
        for pod in listed.pods {
            self.take(Some(ObjectChange::Updated(pod)), &me);
        }
        self.watch_state = Some(WatchState::NotOpen(listed.version));
        Ok(())
    }

    /// Adds the predecessor's pod to the suspects. Even if its label is removed already, another patch may still be on
    /// its way.
    async fn find_predecessor(&mut self, pods: &mut Pods) -> Result<(), ApiFault> {
        let Some(name) = self.predecessor.as_ref().map(|identity| identity.as_str().to_owned()) else {
            return Ok(());
        };
        if self.suspects.contains_key(&name) {
            return Ok(());
        }
        let other = check_pod_name(&name).is_ok() && name != pods.own_name();
        let found = if other { pods.get(Selection::Others, &name).await? } else { None };
        match found {
            Some(pod) => self.suspect(pod),
            None => self.mark_done(&name),
        }
        Ok(())
    }

    async fn strip_one(&mut self, pods: &mut Pods, mut pod: PodMetadata, term: Term) -> Result<Stripped, ApiFault> {
        let led = pod.leads(pods.labels());
        let is_predecessor = self.predecessor.as_ref().is_some_and(|it| it.as_str() == pod.name);
        let may_use_other_store = led && !is_predecessor && pod.revision.is_some() && pod.revision != self.revision;
        if may_use_other_store || (led && pod.has_other_lock(pods.labels())) {
            // If the channel is full, a check is due already.
            self.to_lock_check.try_send(pod.clone()).ok();
        }
        for _ in 0..TRIES_MAX {
            let patch = match pod.strip(term, pods.labels(), may_use_other_store) {
                LabelPlan::Leave | LabelPlan::Foreign(_) => return Ok(Stripped::Done { led: false }),
                LabelPlan::Newer(seen) => {
                    self.reports.send(KubernetesReport::Newer { pod: pod.name.clone(), seen, mine: term }).await;
                    let leads = pod.leads(pods.labels());
                    return Ok(if leads { Stripped::Contested } else { Stripped::Done { led: false } });
                }
                LabelPlan::Patch(patch) => patch,
            };
            let done = pods.send_patch(&pod.name, patch).await?.await;
            match pods.finish_patch(Selection::Others, done).await {
                Ok(now) if now.leads(pods.labels()) => pod = now,
                Ok(_) => {
                    if led {
                        self.reports.send(KubernetesReport::Stripped { pod: pod.name }).await;
                    }
                    return Ok(Stripped::Done { led });
                }
                // The pod was deleted. If there is a new one with its name, the watch reports it.
                Err(fault) if fault.code == ApiCode::NotFound => return Ok(Stripped::Done { led: false }),
                Err(fault) if fault.code == ApiCode::Conflict => match pods.get(Selection::Others, &pod.name).await? {
                    Some(fresh) => pod = fresh,
                    None => return Ok(Stripped::Done { led: false }),
                },
                Err(fault) => return Err(fault),
            }
        }
        let message = format!("another client keeps changing the pod {}", pod.name);
        Err(pods
            .report_failure(Selection::Others, ApiFault::new(ApiOperation::Patch, ApiCode::Conflict, message))
            .await)
    }

    /// Opens the watch that reports pods that get the leader's label.
    pub(super) async fn watch(&mut self, pods: &mut Pods) -> Result<(), ApiFault> {
        if let Some(WatchState::NotOpen(version)) = &self.watch_state {
            match pods.watch(Selection::Others, version).await {
                Ok(watch) => self.watch_state = Some(WatchState::Open(watch)),
                // The changes since the list are not known, and the API server may not have them any more: list again.
                Err(fault) => {
                    self.watch_state = None;
                    return Err(fault);
                }
            }
        }
        Ok(())
    }

    /// Whether no other pod is known to carry the leader's label, and a watch will report one that does. Also true when
    /// this candidate does not lead.
    pub(super) fn are_settled(&self) -> bool {
        let watched = matches!(self.watch_state, Some(WatchState::Open(_)));
        self.term.is_none() || (watched && self.suspects.is_empty() && self.contested.is_empty())
    }

    /// Handles a change. Returns whether there is a pod to handle, or everything must be listed again.
    fn take(&mut self, change: Option<ObjectChange<PodMetadata>>, me: &str) -> bool {
        match change {
            Some(ObjectChange::Updated(pod)) if pod.name == me => false,
            Some(ObjectChange::Updated(pod)) => {
                self.suspect(pod);
                true
            }
            Some(ObjectChange::Gone(pod)) => {
                self.suspects.remove(&pod.name);
                self.contested.remove(&pod.name)
            }
            None => {
                self.watch_state = None;
                true
            }
        }
    }

    fn suspect(&mut self, pod: PodMetadata) {
        let suspect = self.suspects.entry(pod.name.clone()).or_insert_with(|| Suspect { pod: pod.clone(), tries: 0 });
        suspect.pod = pod;
    }

    /// Whether this pod has already lost the leader's label in this term. Also adds it to those pods.
    fn has_been_stripped(&mut self, name: String) -> bool {
        if self.stripped.len() >= STRIPPED_MAX {
            self.stripped.clear();
        }
        !self.stripped.insert(name)
    }

    /// This pod needs nothing more.
    fn mark_done(&mut self, name: &str) {
        self.suspects.remove(name);
        self.contested.remove(name);
        self.predecessor.take_if(|predecessor| predecessor.as_str() == name);
    }

    /// Waits until there is something to do. Returns whether the cause is a watch that was too short to be useful.
    /// Waits forever when this candidate does not lead.
    pub(super) async fn wait_for_change(&mut self, me: &str) -> bool {
        loop {
            let Some(WatchState::Open(watch)) = &mut self.watch_state else {
                if self.term.is_some() && !Protection::NoStripping.is_off() {
                    return false;
                }
                return std::future::pending().await;
            };
            let change = watch.next().await;
            let short = change.is_none() && watch.was_short();
            if self.take(change, me) {
                return short;
            }
        }
    }
}
