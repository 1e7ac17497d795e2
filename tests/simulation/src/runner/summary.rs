//! The results of many runs.

use std::collections::BTreeMap;
use std::time::Duration;

use super::edges::EdgeKey;
use crate::{FaultProfile, RunOutcome, RunTally, Scenario, Violation};

/// A run that broke something.
#[derive(Clone, Debug)]
pub struct FailedRun {
    /// The place of the run in its batch.
    pub place: u64,
    /// The scenario that breaks it.
    pub scenario: Scenario,
    /// What broke.
    pub violation: Violation,
    /// The events up to the violation.
    pub trace: Vec<String>,
    /// How many faults the plan has.
    pub faults_planned: usize,
}

/// The runs in one fault profile.
#[derive(Clone, Debug, Default)]
pub struct ProfileRuns {
    /// The number of runs.
    pub number: u64,
    /// For each edge of the state machine, the first seed that took it.
    pub first: BTreeMap<EdgeKey, u64>,
    /// The sum of their tallies. For times without a leader and for overlaps it is the longest one.
    pub tally: RunTally,
}

/// The results of many runs.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The runs of each profile.
    pub profiles: BTreeMap<FaultProfile, ProfileRuns>,
    /// The first run that broke something.
    pub failure: Option<FailedRun>,
    /// How long it took.
    pub took: Duration,
}

impl Summary {
    pub(super) fn add_run(&mut self, place: u64, scenario: Scenario, outcome: RunOutcome) {
        let runs = self.profiles.entry(scenario.profile).or_default();
        runs.number += 1;
        add(&mut runs.tally, &outcome.tally);
        for edge in outcome.tally.transitions.keys() {
            let first = runs.first.entry(*edge).or_insert(scenario.seed);
            *first = scenario.seed.min(*first);
        }
        if let Err(violation) = outcome.verdict {
            let (trace, faults_planned) = (outcome.trace, outcome.tally.faults_planned);
            let failure = FailedRun { place, scenario, violation, trace, faults_planned };
            if !failure.is_side_effect() && self.failure.as_ref().is_none_or(|first| place < first.place) {
                self.failure = Some(failure);
            }
        }
    }

    /// How many runs have ended.
    pub fn runs(&self) -> u64 {
        self.profiles.values().map(|runs| runs.number).sum()
    }

    /// The tally of all profiles together.
    pub fn total(&self) -> RunTally {
        let mut total = RunTally::default();
        self.profiles.values().for_each(|runs| add(&mut total, &runs.tally));
        total
    }
}

fn add(sum: &mut RunTally, one: &RunTally) {
    sum.simulated += one.simulated;
    sum.turns += one.turns;
    sum.terms += one.terms;
    for (kind, number) in &one.faults {
        *sum.faults.entry(kind).or_default() += number;
    }
    for (what, number) in &one.counts {
        sum.count(what, *number);
    }
    for (edge, number) in &one.transitions {
        *sum.transitions.entry(*edge).or_default() += number;
    }
    sum.leaderless_after_heal = sum.leaderless_after_heal.max(one.leaderless_after_heal);
    sum.overlap = sum.overlap.max(one.overlap);
    sum.digest.add(one.digest);
}
