//! Labels on pods. Each process has a small model of the labeller, which sets them through an API server that may be
//! away.
//!
//! Each patch is for the version of the pod that the labeller has read. It arrives later, or not at all. A new leader
//! first writes its term to the pods that have the leader's label, and then labels its own pod.

use std::time::Duration;

use bellwether_election::{LabelUpdate, Role};
use bellwether_types::ids::{OpId, Term};

use crate::random::SeededRandom;

/// How often a labeller checks the labels.
pub(crate) const LABEL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long it waits if the API server is away.
const LABEL_RETRY_DELAY: Duration = Duration::from_millis(500);
/// One publication in this many is never acknowledged.
const SILENT_ONE_IN: u64 = 8;

/// The labels of a pod, as the API server has them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PodLabels {
    version: u64,
    pub(crate) leads: bool,
    term: Option<Term>,
}

/// What one labeller has to publish, for one life of its process.
#[derive(Clone, Debug)]
struct WantedLabels {
    life: u64,
    publication: LabelUpdate,
    acknowledged: bool,
}

/// A patch on its way.
#[derive(Clone, Debug)]
pub(crate) struct Patch {
    pub(crate) by: usize,
    pub(crate) life: u64,
    pod: usize,
    version: u64,
    leads: bool,
    term: Option<Term>,
}

/// What a labeller does next.
#[derive(Clone, Debug)]
pub(crate) enum LabellerStep {
    /// This patch arrives after this many nanoseconds.
    Lands(u64, Patch),
    /// The labeller checks again after this many nanoseconds.
    Looks(u64),
    /// The publication is visible. The candidate is notified after this many nanoseconds, or never.
    Seen(Option<(u64, OpId)>),
}

/// All pods and labellers.
#[derive(Debug)]
pub(crate) struct LabellerModel {
    pub(crate) pods: Vec<PodLabels>,
    wanted: Vec<Option<WantedLabels>>,
    /// The number of each labeller's latest check. Earlier ones do not count.
    looks: Vec<u64>,
    away_until: u64,
    random: SeededRandom,
}

impl LabellerModel {
    pub(crate) fn new(seed: u64, pods: usize) -> Self {
        Self {
            pods: vec![PodLabels::default(); pods],
            wanted: vec![None; pods],
            looks: vec![0; pods],
            away_until: 0,
            random: SeededRandom::of(seed, "labels"),
        }
    }

    pub(crate) fn api_server_goes_away(&mut self, until: u64) {
        self.away_until = self.away_until.max(until);
    }

    pub(crate) fn api_server_is_back(&mut self) {
        self.away_until = 0;
    }

    pub(crate) fn next_check(&mut self, node: usize) -> u64 {
        self.looks[node] += 1;
        self.looks[node]
    }

    pub(crate) fn is_latest_check(&self, node: usize, number: u64) -> bool {
        self.looks[node] == number
    }

    /// A candidate publishes. Returns after how many nanoseconds its labeller reacts.
    pub(crate) fn publish(&mut self, node: usize, life: u64, publication: LabelUpdate) -> u64 {
        self.wanted[node] = Some(WantedLabels { life, publication, acknowledged: false });
        self.random.nanos(Duration::from_micros(100), Duration::from_millis(20))
    }

    /// One round of a labeller: the patches that it sends, and when it checks again.
    pub(crate) fn round(&mut self, now: u64, node: usize, life: u64) -> Vec<LabellerStep> {
        let again = self.random.nanos(LABEL_CHECK_INTERVAL / 2, LABEL_CHECK_INTERVAL);
        let Some(wanted) = self.wanted[node].clone().filter(|wanted| wanted.life == life) else { return Vec::new() };
        if now < self.away_until {
            return vec![LabellerStep::Looks(self.random.nanos(LABEL_RETRY_DELAY, LABEL_RETRY_DELAY * 2))];
        }
        let mut next = Vec::new();
        let mut patch = |labels: &mut Self, pod: usize, leads: bool, term: Option<Term>, most: Duration| {
            let version = labels.pods[pod].version;
            let lands = labels.random.nanos(Duration::from_millis(1), most);
            next.push(LabellerStep::Lands(lands, Patch { by: node, life, pod, version, leads, term }));
        };
        let slow = if self.random.once_in(10) { Duration::from_secs(2) } else { Duration::from_millis(40) };
        match wanted.publication.role {
            Role::Leader { term, .. } => {
                for other in (0..self.pods.len()).filter(|other| *other != node) {
                    if self.pods[other].leads && self.pods[other].term < Some(term) {
                        patch(self, other, false, Some(term), slow);
                    }
                }
                if !(self.pods[node].leads && self.pods[node].term == Some(term)) && self.pods[node].term <= Some(term)
                {
                    patch(self, node, true, Some(term), slow);
                }
            }
            Role::Follower | Role::Unknown if self.pods[node].leads => {
                let term = self.pods[node].term;
                patch(self, node, false, term, slow);
            }
            Role::Follower | Role::Unknown => {}
        }
        if next.is_empty() && !wanted.acknowledged {
            next.push(self.acknowledge(node));
        }
        // The labeller checks again anyway when a patch has arrived.
        if !next.iter().any(|one| matches!(one, LabellerStep::Lands(..))) {
            next.push(LabellerStep::Looks(again));
        }
        next
    }

    fn acknowledge(&mut self, node: usize) -> LabellerStep {
        let wanted = self.wanted[node].as_mut().expect("a round starts only for a wanted label");
        wanted.acknowledged = true;
        let id = wanted.publication.id;
        let most = if self.random.once_in(10) { Duration::from_secs(1) } else { Duration::from_millis(10) };
        let told = self.random.nanos(Duration::from_micros(100), most);
        LabellerStep::Seen((!self.random.once_in(SILENT_ONE_IN)).then_some((told, id)))
    }

    /// A patch arrives at the API server, which refuses it when the pod has changed since.
    pub(crate) fn apply_patch(&mut self, now: u64, patch: &Patch) {
        let pod = &mut self.pods[patch.pod];
        if now >= self.away_until && pod.version == patch.version {
            *pod = PodLabels { version: pod.version + 1, leads: patch.leads, term: patch.term };
        }
    }

    /// Which pods carry the leader's label.
    pub(crate) fn leaders(&self) -> Vec<usize> {
        (0..self.pods.len()).filter(|pod| self.pods[*pod].leads).collect()
    }
}
