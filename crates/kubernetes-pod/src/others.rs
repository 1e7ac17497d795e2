//! Removes the leader's label from the other pods of the election. Only a leader does this.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_kubernetes_client::{ApiCode, ApiFault, ApiOperation};
use bellwether_process::input::check_pod_name;
use bellwether_types::ids::{Identity, Term};
use bellwether_types::protections::Sabotage;
use futures_util::FutureExt;
use tokio::sync::mpsc;

use super::changes::ObjectChange;
use super::metadata::{LabelPlan, PodMetadata};
use super::pods::{Pods, Selection, TRIES_MAX, WatchState};
use super::report::{KubernetesReport, ReportSender};
use super::revision::TemplateRevision;

/// The most pods that `OtherPods::unlabelled` remembers. Only a program that keeps creating pods reaches this limit.
const UNLABELLED_PODS_MAX: usize = 256;

pub(super) struct OtherPods {
    reports: ReportSender,
    /// Sends `lock_check.rs` the pods that seem to lead beside this one, with another lock or store.
    to_lock_check: mpsc::Sender<PodMetadata>,
    /// The template revision of this sidecar's pod. Set only while this candidate leads.
    revision: Option<TemplateRevision>,
    /// The term that this candidate leads, if it does.
    term: Option<Term>,
    predecessor: Option<Identity>,
    /// The pods that may still need a patch: the previous leader's pod, and the pods that were seen with the leader's
    /// label. Their number is bounded by the size of a list, plus the pods that the watch adds.
    suspects: BTreeMap<String, SuspectPod>,
    /// Pods that carry the leader's label but have seen a higher term, so that this leader must not change them.
    contested: BTreeSet<String>,
    /// Whether the previous leader's pod has been tried ahead of the other pods, which happens once in each term.
    is_predecessor_tried: bool,
    /// The watch on the pods that carry the leader's label.
    watch_state: Option<WatchState>,
    /// The pods that lost the leader's label in this term. If the label comes back, another writer is active.
    unlabelled: BTreeSet<String>,
}

struct SuspectPod {
    pod: PodMetadata,
    /// Pods with fewer tries are patched first, so that a pod that cannot be changed does not hold up the others.
    tries: u32,
}

/// The result of removing the leader's label from one pod.
enum Removal {
    /// The pod does not carry the leader's label. `had_label` says whether this leader has just removed it.
    Done { had_label: bool },
    /// The pod carries the leader's label but has seen a higher term, so this leader must not change it.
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
            unlabelled: BTreeSet::new(),
        }
    }

    /// Records that this candidate leads `term`. If the term is new, the state of the previous term is cleared.
    pub(super) fn begin(&mut self, term: Term, predecessor: Option<&Identity>, own: Option<&PodMetadata>) {
        if self.term != Some(term) {
            self.forget();
            self.term = Some(term);
            self.predecessor = predecessor.cloned();
            self.revision = own.and_then(|own| own.revision.clone());
        }
    }

    /// Clears all state and closes the watch. Call this when the candidate does not lead.
    pub(super) fn forget(&mut self) {
        *self = Self::new(self.reports.clone(), self.to_lock_check.clone());
    }

    /// Whether another pod carries the leader's label but has seen a higher term, so that its label must stay.
    pub(super) fn is_contested(&self) -> bool {
        !self.contested.is_empty()
    }

    /// Removes the leader's label from all other pods, and makes delayed patches of an earlier leader fail. Returns
    /// whether the label had come back on a pod that had already lost it in this term.
    pub(super) async fn remove_labels(&mut self, pods: &mut Pods, term: Term) -> Result<bool, ApiFault> {
        if Sabotage::NoStripping.is_on() {
            return Ok(false);
        }
        // The previous leader's pod comes first, because slow calls may leave no time for the others. It comes first
        // only once, because it may be a pod that cannot be changed.
        if !std::mem::replace(&mut self.is_predecessor_tried, true) {
            self.find_predecessor(pods).await.and(self.unlabel_suspect_pods(pods, term).await).ok();
        }
        self.find_leaders(pods).await?;
        let seen = self.find_predecessor(pods).await;
        if seen.as_ref().is_err_and(ApiFault::is_unanswered) {
            return seen.map(|()| false);
        }
        let again = self.unlabel_suspect_pods(pods, term).await?;
        seen?;
        Ok(again)
    }

    async fn unlabel_suspect_pods(&mut self, pods: &mut Pods, term: Term) -> Result<bool, ApiFault> {
        let mut again = false;
        let mut outcome = Ok(());
        let mut suspects: Vec<_> = self.suspects.values().map(|suspect| (suspect.tries, suspect.pod.clone())).collect();
        suspects.sort_by_key(|(tries, _)| *tries);
        for (_, pod) in suspects {
            // Without a response, further calls would take as long, and the sidecar's own pod still needs its label.
            if outcome.as_ref().is_err_and(ApiFault::is_unanswered) {
                break;
            }
            let name = pod.name.clone();
            self.suspects.entry(name.clone()).and_modify(|suspect| suspect.tries = suspect.tries.saturating_add(1));
            match self.remove_label(pods, pod, term).await {
                Ok(Removal::Done { had_label }) => {
                    self.mark_done(&name);
                    again |= had_label && self.is_repeated_removal(name);
                }
                Ok(Removal::Contested) => {
                    self.mark_done(&name);
                    self.contested.insert(name);
                }
                Err(fault) => outcome = Err(fault),
            }
        }
        outcome.map(|()| again)
    }

    /// Adds the pods that carry the leader's label to the suspects, from the open watch or else from a new list.
    async fn find_leaders(&mut self, pods: &mut Pods) -> Result<(), ApiFault> {
        let own_name = pods.own_name().to_owned();
        while let Some(WatchState::Open(watch)) = &mut self.watch_state {
            match watch.next().now_or_never() {
                None => return Ok(()),
                Some(change) => drop(self.apply_change(change, &own_name)),
            }
        }
        // No watch is open, so a list from an earlier round may be outdated.
        let listed = pods.list_leaders().await?;
        self.contested.clear();
        for pod in listed.pods {
            self.apply_change(Some(ObjectChange::Updated(pod)), &own_name);
        }
        self.watch_state = Some(WatchState::NotOpen(listed.version));
        Ok(())
    }

    /// Adds the previous leader's pod to the suspects even without the leader's label, which a delayed patch may set.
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
            Some(pod) => self.add_suspect_pod(pod),
            None => self.mark_done(&name),
        }
        Ok(())
    }

    async fn remove_label(&mut self, pods: &mut Pods, mut pod: PodMetadata, term: Term) -> Result<Removal, ApiFault> {
        let had_label = pod.leads(pods.labels());
        let is_other_revision = had_label && pod.revision.is_some() && pod.revision != self.revision;
        let is_predecessor = self.predecessor.as_ref().is_some_and(|it| it.as_str() == pod.name);
        let may_use_other_store = is_other_revision && !is_predecessor;
        // With this candidate's store, no other pod could have a higher term, or would want its label back.
        let is_second_leader = pod.seen_term > Some(term) || self.unlabelled.contains(&pod.name);
        if (is_other_revision && is_second_leader) || (had_label && pod.has_other_lock(pods.labels())) {
            // If the channel is full, a check for another lock is already due.
            self.to_lock_check.try_send(pod.clone()).ok();
        }
        for _ in 0..TRIES_MAX {
            let patch = match pod.plan_removal(term, pods.labels(), may_use_other_store) {
                LabelPlan::Leave | LabelPlan::Foreign(_) => return Ok(Removal::Done { had_label: false }),
                LabelPlan::Newer(seen) => {
                    self.reports.send(KubernetesReport::Newer { pod: pod.name.clone(), seen, mine: term }).await;
                    let leads = pod.leads(pods.labels());
                    return Ok(if leads { Removal::Contested } else { Removal::Done { had_label: false } });
                }
                LabelPlan::Patch(patch) => patch,
            };
            let done = pods.send_patch(ApiOperation::Patch, &pod.name, patch).await?.await;
            match pods.finish_patch(Selection::Others, done).await {
                Ok(now) if now.leads(pods.labels()) => pod = now,
                Ok(_) => {
                    if had_label {
                        self.reports.send(KubernetesReport::LabelRemoved { pod: pod.name }).await;
                    }
                    return Ok(Removal::Done { had_label });
                }
                // The pod was deleted. If a new pod with its name gets the leader's label, the watch reports that.
                Err(fault) if fault.is_missing() => return Ok(Removal::Done { had_label: false }),
                Err(fault) if fault.code == ApiCode::Conflict => match pods.get(Selection::Others, &pod.name).await? {
                    Some(fresh) => pod = fresh,
                    None => return Ok(Removal::Done { had_label: false }),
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
            match pods.watch_leaders(version).await {
                Ok(watch) => self.watch_state = Some(WatchState::Open(Box::new(watch))),
                // The API server may no longer have the changes since the list, so the next round lists the pods again.
                Err(fault) => {
                    self.watch_state = None;
                    return Err(fault);
                }
            }
        }
        Ok(())
    }

    /// Whether no other pod is known to carry the leader's label, and the watch that would report such a pod is open.
    /// Also true when this candidate does not lead.
    pub(super) fn are_correct(&self) -> bool {
        let watched = matches!(self.watch_state, Some(WatchState::Open(_)));
        self.term.is_none() || (watched && self.suspects.is_empty() && self.contested.is_empty())
    }

    /// Applies a watch event, or the watch's end (`None`). Returns whether the labeller needs another round.
    fn apply_change(&mut self, change: Option<ObjectChange<PodMetadata>>, own_name: &str) -> bool {
        match change {
            Some(ObjectChange::Updated(pod)) if pod.name == own_name => false,
            Some(ObjectChange::Updated(pod)) => {
                self.add_suspect_pod(pod);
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

    fn add_suspect_pod(&mut self, pod: PodMetadata) {
        let suspect =
            self.suspects.entry(pod.name.clone()).or_insert_with(|| SuspectPod { pod: pod.clone(), tries: 0 });
        suspect.pod = pod;
    }

    /// Records that the pod has lost the leader's label, and returns whether that has happened before in this term.
    fn is_repeated_removal(&mut self, name: String) -> bool {
        if self.unlabelled.len() >= UNLABELLED_PODS_MAX {
            self.unlabelled.clear();
        }
        !self.unlabelled.insert(name)
    }

    fn mark_done(&mut self, name: &str) {
        self.suspects.remove(name);
        self.contested.remove(name);
        self.predecessor.take_if(|predecessor| predecessor.as_str() == name);
    }

    /// Waits until the labeller needs another round, and returns whether the cause is a watch that ended too soon to be
    /// useful. Waits forever when this candidate does not lead.
    pub(super) async fn wait_for_change(&mut self, own_name: &str) -> bool {
        loop {
            let Some(WatchState::Open(watch)) = &mut self.watch_state else {
                if self.term.is_some() && !Sabotage::NoStripping.is_on() {
                    return false;
                }
                return std::future::pending().await;
            };
            let change = watch.next().await;
            let was_short = change.is_none() && watch.was_short();
            if self.apply_change(change, own_name) {
                return was_short;
            }
        }
    }
}
