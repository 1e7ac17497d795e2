//! Finds a pod that this candidate must wait for, because the candidate's lock would not stop that pod's work.
//!
//! | The other pod | How that shows |
//! |---|---|
//! | uses a lock of another name | Its label with the lock has another value. |
//! | uses another store | It is of another revision, and shows none of this pod's addresses. |
//! | has a higher epoch | It is of another revision, and its term has that epoch. |
//! | runs the program without `bellwether exec` | Its containers or its labels lack Bellwether. |

use bellwether_election::{ConflictCause, PodConflict};
use bellwether_kubernetes_client::ApiFault;
use bellwether_process::clock;
use bellwether_types::ids::{Epoch, Term};

use super::metadata::PodMetadata;
use super::pods::{PodSearch, Pods};
use super::revision::TemplateRevision;

/// How far this candidate has come. It decides to which of the pods that differ the candidate gives way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    /// Its pod does not show its lock, so nobody waits for it. It gives way to all.
    Hidden,
    /// Its pod shows its lock. It gives way to older pods, and to one that has missed it and leads.
    Shown,
    /// It takes part in the election. It gives way only to older pods, or two that see each other would both stand down.
    Joined,
}

impl Standing {
    fn gives_way(self, own: &PodMetadata, pod: &PodMetadata, leads: bool) -> bool {
        let now = clock::now().wall;
        let is_older = (pod.created, &pod.name) < (own.created, &own.name);
        let goes_first = match self {
            Self::Hidden => true,
            Self::Shown => is_older || leads,
            Self::Joined => is_older,
        };
        pod.uid != own.uid && !pod.is_overdue(now) && (goes_first || own.is_overdue(now))
    }
}

/// Compares this candidate's pod with the others.
pub(super) struct Conflicts {
    epoch: Epoch,
    runs_command: bool,
    /// A pod of this revision has led at the same time as this candidate, so it has another store whatever it shows.
    pub(super) second_leader: Option<TemplateRevision>,
    /// The highest term of the pods that this candidate has waited for, and the pod that had it.
    pub(super) highest_term: Option<(Term, String)>,
}

impl Conflicts {
    pub(super) const fn new(epoch: Epoch, runs_command: bool) -> Self {
        Self { epoch, runs_command, second_leader: None, highest_term: None }
    }

    /// Finds a pod to wait for.
    pub(super) async fn find(
        &mut self,
        pods: &mut Pods,
        own: &PodMetadata,
        standing: Standing,
    ) -> Result<Option<PodConflict>, ApiFault> {
        let labels = pods.labels().clone();
        let in_election = format!("{}={}", labels.election_key, labels.election);
        let mut others = pods.sample(&format!("{in_election},{}", labels.of_other_lock())).await?;
        if let Some(revision) = &own.revision {
            let of_other_revisions = if pods.template_names_election(own) {
                revision.others_of_workload()
            } else {
                format!("{in_election},{}", revision.others())
            };
            let found = pods.sample(&format!("{of_other_revisions},{}", labels.lock_key)).await?;
            others.extend(found.into_iter().filter(|pod| own.is_other_revision(pod)));
        }
        self.second_leader.take_if(|it| Some(&*it) == own.revision.as_ref());
        if let Some(revision) = &self.second_leader {
            others.extend(pods.sample(&format!("{in_election},{},{}", revision.same(), labels.lock_key)).await?);
        }
        let mut conflict = None;
        for pod in &others {
            let is_second_leader = pod.revision.is_some() && pod.revision == self.second_leader;
            // In a copy of the store, that pod has succeeded this one and written its term here. It cannot notice more.
            let is_superseded = is_second_leader && pod.seen_term == own.seen_term;
            let standing = if is_superseded { standing.min(Standing::Shown) } else { standing };
            if !standing.gives_way(own, pod, pod.leads(&labels)) {
                continue;
            }
            let cause = match pod.seen_term.map(|term| term.epoch).filter(|epoch| *epoch > self.epoch) {
                Some(epoch) => ConflictCause::HigherEpoch(epoch),
                None if pod.has_other_lock(&labels) => ConflictCause::OtherLock,
                None if pod.has_other_addresses(&labels) || is_second_leader => ConflictCause::OtherStore,
                None => continue,
            };
            self.highest_term = self.highest_term.take().max(pod.seen_term.map(|term| (term, pod.name.clone())));
            conflict.get_or_insert_with(|| conflict_with(&pod.name, cause));
        }
        match &own.revision {
            Some(revision) if conflict.is_none() && self.runs_command => {
                find_unwrapped(pods, own, standing, revision).await
            }
            Some(_) | None => Ok(conflict),
        }
    }

    /// The conflict if this candidate's next term, which is above `floor`, may not be above all that it has waited for.
    pub(super) fn falling_token(&self, floor: Term) -> Option<PodConflict> {
        let (seen, pod) = self.highest_term.as_ref().filter(|(seen, _)| *seen > floor)?;
        let is_higher_epoch = seen.epoch > floor.epoch;
        let cause =
            if is_higher_epoch { ConflictCause::HigherEpoch(seen.epoch) } else { ConflictCause::HigherTerm(*seen) };
        Some(conflict_with(pod, cause))
    }
}

/// Finds a pod of this workload whose program runs whether or not the pod leads.
async fn find_unwrapped(
    pods: &mut Pods,
    own: &PodMetadata,
    standing: Standing,
    revision: &TemplateRevision,
) -> Result<Option<PodConflict>, ApiFault> {
    let mut search = PodSearch::new(&revision.others_of_workload());
    let (mut own_summary, mut wrapped_revisions) = (None, Vec::new());
    while let Some(pod) = pods.next(&mut search).await? {
        let counts = own.is_other_revision(&pod) && standing.gives_way(own, &pod, true);
        if !counts || wrapped_revisions.contains(&pod.revision) {
            continue;
        }
        if own_summary.is_none() {
            own_summary = pods.summary(own).await?;
        }
        let Some(other) = pods.summary(&pod).await? else { continue };
        if own_summary.as_ref().and_then(|own| own.is_unwrapped_in(&other)).unwrap_or(!pod.has_election()) {
            return Ok(Some(conflict_with(&pod.name, ConflictCause::Unwrapped)));
        }
        wrapped_revisions.push(pod.revision);
    }
    Ok(None)
}

fn conflict_with(pod: &str, cause: ConflictCause) -> PodConflict {
    PodConflict { pod: pod.into(), cause }
}
