//! Batches, coverage and shrinking, with runs that break on purpose.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;

use bellwether_election::{PublicState, Reason};
use simulation::runner::{Batch, Coverage, EDGES, EdgeKey, Play, SEEDS_FOR_ALL, Shrunk, shrink};
use simulation::{Check, FaultProfile, Lock, RunOutcome, RunTally, Scenario, Violation};

const OPERATORS: Scenario = Scenario::of_seed(Lock::Etcd, 0, FaultProfile::Operators);

/// The outcome of a run with 40 faults, which breaks this invariant or none.
fn outcome(broken: Option<&'static str>) -> RunOutcome {
    let verdict = broken.map_or(Ok(()), |invariant| Err(Violation { invariant, what: "on purpose".into() }));
    RunOutcome { verdict, trace: Vec::new(), tally: RunTally { faults_planned: 40, ..RunTally::default() } }
}

#[test]
fn every_seed_is_played_once_in_every_profile() {
    let played = Mutex::new(BTreeSet::new());
    let run = |scenario: &Scenario| {
        assert!(
            (100..200).contains(&scenario.seed) && played.lock().unwrap().insert((scenario.seed, scenario.profile))
        );
        outcome(None)
    };
    let summary = Batch { profiles: Lock::Etcd.profiles(), ..Batch::of(OPERATORS, 100..200) }.play(&run);
    assert_eq!(summary.runs(), 1300);
}

#[test]
fn the_first_failing_seed_does_not_depend_on_the_number_of_cores() {
    for jobs in [1, 2, 7] {
        let batch = Batch { jobs: NonZeroUsize::new(jobs).unwrap(), ..Batch::of(OPERATORS, 0..1_000_000) };
        let summary = batch.play(&|scenario| outcome((scenario.seed >= 17).then_some("this_one")));
        assert!(summary.runs() < 1_000_000, "the batch continued after the failure");
        assert_eq!(summary.failure.unwrap().scenario.seed, 17);
    }
}

#[test]
fn edges_that_are_never_taken_or_not_in_the_list_are_reported() {
    let due = EDGES.iter().filter(|edge| edge.profiles.contains(&FaultProfile::Operators));
    let mut taken: Vec<EdgeKey> = due.map(|edge| edge.key).collect();
    let odd = (PublicState::Stopped, PublicState::Leading, Reason::Claimed);
    let missing = std::mem::replace(&mut taken[0], odd);
    let tally = RunTally { transitions: taken.iter().map(|edge| (*edge, 1)).collect(), ..RunTally::default() };
    let summary = Batch::of(OPERATORS, 0..1).play(&|_| RunOutcome { tally: tally.clone(), ..outcome(None) });
    let coverage = Coverage::of(&summary, &OPERATORS).unwrap();
    assert_eq!(coverage.unseen.iter().map(|(_, edge)| edge.key).collect::<Vec<_>>(), [missing]);
    assert_eq!(coverage.unlisted, [(FaultProfile::Operators, odd, 0)]);
}

#[test]
fn a_check_that_every_run_of_a_large_batch_skips_is_reported() {
    let checks = [(Check::WritesAtRest, 1), (Check::JobPods, 1)].into();
    let tally = RunTally { checks, ..RunTally::default() };
    let batch = Batch::of(Scenario::of_seed(Lock::Queue, 0, FaultProfile::Successors), 0..SEEDS_FOR_ALL);
    let summary = batch.play(&|_| RunOutcome { tally: tally.clone(), ..outcome(None) });
    assert_eq!(summary.missing_checks(Lock::Queue), [Check::NamedSuccessor]);
}

fn shrunk(run: Play<'_>, left_out: Vec<usize>, is_stopped: bool) -> Shrunk {
    let failure = Batch::of(Scenario { left_out, ..OPERATORS }, 0..1).play(run).failure;
    shrink(run, &failure.expect("the whole scenario fails"), &AtomicBool::new(is_stopped))
}

#[test]
fn only_the_necessary_faults_are_left() {
    /// Which invariant breaks, given which faults happen.
    type Breaks = fn(&dyn Fn(usize) -> bool) -> Option<&'static str>;
    let cases: [(Breaks, &[usize]); 4] = [
        (|has| (has(0) && has(17) && has(31)).then_some("this_one"), &[0, 17, 31]),
        (|_| Some("this_one"), &[]),
        // Without fault 0 another invariant breaks, so this fault has to stay.
        (|has| if has(0) { has(17).then_some("this_one") } else { Some("another") }, &[0, 17]),
        // Fault 5 can be left out only if fault 9 is.
        (|has| (has(30) && (has(5) || !has(9))).then_some("this_one"), &[30]),
    ];
    for (breaks, necessary) in cases {
        let run = |scenario: &Scenario| outcome(breaks(&|fault| !scenario.left_out.contains(&fault)));
        let shrunk = shrunk(&run, vec![1, 2, 39], false);
        assert_eq!((shrunk.faults_left.as_slice(), shrunk.is_minimal), (necessary, true));
        let others: Vec<usize> = (0..40).filter(|fault| !necessary.contains(fault)).collect();
        assert_eq!(shrunk.failure.scenario.left_out, others);
    }
}

#[test]
fn shrinking_ends_at_its_limit_or_when_it_is_stopped() {
    let needs_all = |scenario: &Scenario| RunOutcome {
        tally: RunTally { faults_planned: 1000, ..RunTally::default() },
        ..outcome(scenario.left_out.is_empty().then_some("this_one"))
    };
    for (is_stopped, runs) in [(true, 0), (false, 400)] {
        let shrunk = shrunk(&needs_all, Vec::new(), is_stopped);
        assert_eq!((shrunk.runs, shrunk.is_minimal, shrunk.faults_left.len()), (runs, false, 1000));
    }
}
