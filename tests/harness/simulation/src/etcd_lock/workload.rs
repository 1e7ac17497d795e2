//! The workload whose pods the candidates are: which revision a pod has, and how an update replaces all pods.
//!
//! This is drawn from separate random numbers. So [`Scenario::bare`] can remove it without a change to what else the
//! seed decides.

use bellwether_types::ids::PodRevision;

use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::scenario::{FaultProfile, Scenario};

/// One seed in this many has candidates that know no revision.
const UNKNOWN_ONE_IN: u64 = 3;

/// Which revision a pod has that starts at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Revisions {
    /// No candidate knows its revision.
    Unknown,
    /// Pods that start from then on have a new revision. One candidate may not know its revision.
    Change { at: u64, unknown_to: Option<usize> },
    /// Each update brings a revision of its own.
    ByUpdate,
}

impl Revisions {
    pub(crate) fn of(scenario: &Scenario, candidates: usize, storm: std::time::Duration) -> Self {
        let mut random = SeededRandom::of(scenario.seed, "revisions");
        if scenario.profile == FaultProfile::Updates {
            Self::ByUpdate
        } else if scenario.bare || random.once_in(UNKNOWN_ONE_IN) {
            Self::Unknown
        } else {
            let unknown_to = random.once_in(3).then(|| random.below(candidates));
            Self::Change { at: random.next_u64() % nanos(storm), unknown_to }
        }
    }

    /// The revision of a process of this candidate that starts now, after this many updates.
    pub(crate) fn at_start(self, node: usize, now: u64, updates: u32) -> Option<PodRevision> {
        let number = match self {
            Self::Unknown => return None,
            Self::Change { unknown_to, .. } if unknown_to == Some(node) => return None,
            Self::Change { at, .. } => u32::from(now >= at),
            Self::ByUpdate => updates,
        };
        Some(PodRevision::new(&format!("web-{number}")))
    }
}

/// What the pods belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// Pods are replaced one at a time, the last first, each under its own name.
    StatefulSet { replicas: usize },
    /// New pods start first: up to a quarter more than `replicas`, rounded up. Up to a quarter may be missing, rounded
    /// down. Which old pod goes next is random.
    Deployment { replicas: usize },
}

impl Workload {
    /// A workload with three or five pods.
    pub(crate) fn of(scenario: &Scenario) -> Self {
        let mut random = SeededRandom::of(scenario.seed, "workload");
        let replicas = [3, 5][random.below(2)];
        if random.coin() { Self::StatefulSet { replicas } } else { Self::Deployment { replicas } }
    }

    pub(crate) const fn replicas(self) -> usize {
        match self {
            Self::StatefulSet { replicas } | Self::Deployment { replicas } => replicas,
        }
    }

    /// How many pods there are at most, without those that are shutting down.
    pub(crate) const fn places(self) -> usize {
        match self {
            Self::StatefulSet { replicas } => replicas,
            Self::Deployment { replicas } => replicas + replicas.div_ceil(4),
        }
    }

    /// Enough machines for all pods, including those that are shutting down.
    pub(crate) const fn machines(self) -> usize {
        match self {
            Self::StatefulSet { replicas } => replicas,
            Self::Deployment { replicas } => replicas * 2,
        }
    }

    /// How many pods must be in line before another one may be removed.
    pub(crate) const fn in_line_min(self) -> usize {
        match self {
            Self::StatefulSet { replicas } => replicas,
            Self::Deployment { replicas } => replicas - replicas / 4 + 1,
        }
    }
}
