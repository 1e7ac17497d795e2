//! What a run has found in its trials.

use std::collections::BTreeMap;
use std::time::Duration;

use super::fault::Strike;
use super::judge::{Findings, OverlapTime};
use super::lane::Lane;
use crate::Moment;

/// A trial that is over.
pub(super) struct Trial {
    pub faults: Vec<Strike>,
    /// Before the first fault.
    pub begin: Moment,
    /// After the last repair.
    pub healed: Moment,
    /// How long the time without a leader may be, if the run has bounds.
    pub bound: Option<Duration>,
    /// For how long after the last repair the shards were not balanced, if the run has shards.
    pub unbalanced: Option<Duration>,
    pub seen: Findings,
}

/// What all elections of a run have seen.
pub struct Results {
    pub(super) begin: Moment,
    pub(super) trials: Vec<Trial>,
    /// How long two sidecars led at once outside all trials.
    pub(super) between: OverlapTime,
    pub(super) lanes: Vec<Lane>,
    pub(super) counts: BTreeMap<String, u64>,
    pub(super) longest: BTreeMap<String, Duration>,
    pub(super) violations: Vec<String>,
}

impl Results {
    /// The sum of what the scenarios gave to [`Rig::count`](super::Rig::count).
    pub fn count(&self, what: &str) -> usize {
        self.counts.get(what).map_or(0, |count| usize::try_from(*count).unwrap_or(usize::MAX))
    }
}

/// The names of these faults, with their targets.
pub fn describe(faults: &[Strike]) -> String {
    let one = |it: &Strike| if it.whom.is_empty() { it.name.clone() } else { format!("{}: {}", it.name, it.whom) };
    faults.iter().map(one).collect::<Vec<_>>().join(" + ")
}

/// A trial in one line: its faults, and their effect.
pub fn summary(trial: &Trial) -> String {
    let Findings { failovers, leaderless, .. } = trial.seen;
    let bound = trial.bound.map_or_default(|bound| format!(" (bound {bound:.1?})"));
    let balance = trial.unbalanced.map_or_default(|it| format!("; balanced after {:.2} s", it.as_secs_f64()));
    let (faults, leaderless) = (describe(&trial.faults), leaderless.as_secs_f64());
    format!("{faults}; {failovers} failovers, {leaderless:.2} s without a leader{bound}{balance}")
}
