//! The results of many runs.

use std::collections::BTreeMap;
use std::time::Duration;

use strum::VariantArray as _;

use super::edges::{EdgeKey, SEEDS_FOR_ALL};
use crate::{Check, FaultProfile, Lock, RunOutcome, RunTally, Scenario, Violation};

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

    /// The checks that no run with this lock has had, although their profile was played often enough.
    pub fn missing_checks(&self, lock: Lock) -> Vec<Check> {
        let is_missing = |check: &Check| {
            self.profiles.iter().any(|(profile, runs)| {
                runs.number >= SEEDS_FOR_ALL && is_due(*check, lock, *profile) && !runs.tally.checks.contains_key(check)
            })
        };
        Check::VARIANTS.iter().copied().filter(is_missing).collect()
    }

    /// The tally of all profiles together.
    pub fn total(&self) -> RunTally {
        let mut total = RunTally::default();
        self.profiles.values().for_each(|runs| add(&mut total, &runs.tally));
        total
    }
}

fn add_each<K: Copy + Ord>(sums: &mut BTreeMap<K, u64>, numbers: &BTreeMap<K, u64>) {
    for (key, number) in numbers {
        *sums.entry(*key).or_default() += number;
    }
}

fn add(sum: &mut RunTally, one: &RunTally) {
    sum.simulated += one.simulated;
    sum.turns += one.turns;
    sum.terms += one.terms;
    add_each(&mut sum.faults, &one.faults);
    add_each(&mut sum.counts, &one.counts);
    add_each(&mut sum.excuses, &one.excuses);
    add_each(&mut sum.checks, &one.checks);
    add_each(&mut sum.transitions, &one.transitions);
    sum.leaderless_after_heal = sum.leaderless_after_heal.max(one.leaderless_after_heal);
    sum.overlap = sum.overlap.max(one.overlap);
    sum.digest.add(one.digest);
}

/// Whether a large batch of this lock and profile must have the check.
fn is_due(check: Check, lock: Lock, profile: FaultProfile) -> bool {
    match check {
        Check::WritesAtRest | Check::NamedSuccessor | Check::JobPods => profile == FaultProfile::Successors,
        Check::DeadSuccessor | Check::LostWorker | Check::UnreadyPods | Check::SilentKubelet | Check::UnreadyLeader => {
            profile == FaultProfile::Successors && lock != Lock::Queue
        }
        Check::NamedDeputy
        | Check::RequestsAtRest
        | Check::Outage
        | Check::DeadDeputy
        | Check::SilentLeader
        | Check::FormerLeaderAlone
        | Check::ForcedRelease => profile == FaultProfile::Deputies,
    }
}
