//! Artificial reigns, and what the verdict finds in them.

use support::Sample;

use super::*;
use crate::access::Security;
use crate::mixed::catalogue::FaultKind;
use crate::mixed::judge::judge;
use crate::mixed::judge::tests::yes;
use crate::mixed::lane::SidecarLane;
use crate::mixed::limits::AnswerPromise;
use crate::mixed::strike::InjectedFault;

/// The term whose lock a fault removes in these trials.
const STOLEN: u64 = 5;

/// A trial that covers everything up to second 100.
fn trial_of(kinds: &[FaultKind], promise: AnswerPromise) -> FaultTrial {
    trial_between(0, 100, kinds, promise)
}

/// A trial between these seconds. Its faults are repaired ten seconds before its end.
fn trial_between(begin: u64, end: u64, kinds: &[FaultKind], promise: AnswerPromise) -> FaultTrial {
    let at = |seconds: u64| Moment::from_nanos(seconds * 1_000_000_000);
    let healed = at(end - 10);
    let part = |kind: &FaultKind| InjectedFault {
        kind: *kind,
        whom: String::new(),
        sidecars: if *kind == FaultKind::SidecarDeaf { vec!["a"] } else { Vec::new() },
        has_hit: true,
        locks: if *kind == FaultKind::KeyDeleted { vec![STOLEN] } else { Vec::new() },
        in_force: healed,
    };
    let parts = kinds.iter().map(part).collect();
    let (bound, security, seen) = (Duration::from_secs(7), Security::Open, TrialFindings::default());
    FaultTrial { number: 1, security, parts, begin: at(begin), healed, end: at(end), bound, promise, seen }
}

/// 200s every 50 ms between these milliseconds.
fn reign(term: u64, begin: u64, end: u64, valid_for: u64) -> Vec<Sample> {
    (begin..end).step_by(50).map(|sent| yes(term, sent, sent + 1, valid_for)).collect()
}

fn look(trial: &FaultTrial, first: &[Sample], second: &[Sample]) -> TrialFindings {
    look_with(trial, first, second, None)
}

/// `gone`: after how many milliseconds the key of the first sidecar was deleted, and how much later all watches had
/// reported it.
fn look_with(
    trial: &FaultTrial,
    first: &[Sample],
    second: &[Sample],
    gone: Option<(u64, Option<u64>)>,
) -> TrialFindings {
    let at = |millis: u64| Moment::from_nanos(millis * 1_000_000);
    let key_end = |reign: &ObservedTerm| {
        let (gone, news) = gone.filter(|_| reign.leader == "a")?;
        Some(KeyEnd { gone: at(gone), news: news.map(|news| at(gone + news)) })
    };
    look_back(trial, &judged(&[("a", first), ("b", second)]), key_end, Duration::ZERO)
}

fn judged(samples: &[(&str, &[Sample])]) -> LeadershipJudgement {
    judged_by(samples, Moment::from_nanos(u64::MAX))
}

/// Judges only the samples that were received by `now`.
fn judged_by(samples: &[(&str, &[Sample])], now: Moment) -> LeadershipJudgement {
    let lanes = samples.iter().map(|(name, samples)| {
        let so_far: Vec<_> = samples.iter().filter(|sample| sample.received <= now).copied().collect();
        let mut lane = SidecarLane::new(name);
        lane.extend(&so_far);
        lane
    });
    judge(&lanes.collect::<Vec<_>>().iter().collect::<Vec<_>>())
}

/// What a run finds: first in its trials, each of which is judged when it is over, and then outside all trials.
fn found(mut trials: Vec<FaultTrial>, samples: &[(&str, &[Sample])]) -> (Vec<String>, Vec<String>) {
    for trial in &mut trials {
        trial.seen = look_back(trial, &judged_by(samples, trial.end), |_| None, Duration::ZERO);
    }
    let between = look_between(&trials, &judged(samples), |_| None, |_, _| Duration::ZERO);
    let between = between.violations.into_iter().map(|(_, violation)| violation).collect();
    (trials.into_iter().flat_map(|trial| trial.seen.violations).collect(), between)
}

fn stopped_between(begin: u64, end: u64) -> FaultTrial {
    trial_between(begin, end, &[FaultKind::SidecarStopped], AnswerPromise::Whole)
}

#[test]
fn one_after_the_other_within_the_bound_is_no_violation() {
    let trial = trial_of(&[FaultKind::SidecarKilled], AnswerPromise::Whole);
    let seen = look(&trial, &reign(5, 1000, 2000, 1000), &reign(7, 8000, 9000, 1000));
    assert!(seen.violations.is_empty(), "{seen:?}");
    assert_eq!((seen.failovers, seen.leaderless), (2, Duration::from_millis(8001 - 1951)));
}

#[test]
fn two_leaders_are_a_violation_in_any_trial_without_a_theft() {
    let trial = trial_of(&[FaultKind::SidecarKilled], AnswerPromise::Whole);
    let seen = look(&trial, &reign(5, 1000, 2000, 0), &reign(7, 1800, 3000, 0));
    assert!(seen.violations[0].starts_with("two leaders at one instant"), "{seen:?}");
    let OverlapTime { certain, possible } = seen.together;
    assert!(certain > Duration::ZERO && possible > certain);
    assert_eq!(seen.stolen, OverlapTime::default());
}

#[test]
fn after_a_lock_removal_the_delay_of_the_watch_event_is_allowed() {
    let (short, long) = (reign(5, 1000, 3100, 0), reign(5, 1000, 3200, 0));
    let second = reign(7, 3000, 7000, 0);
    let alone = trial_of(&[FaultKind::KeyDeleted], AnswerPromise::Bounded);
    let seen = look_with(&alone, &short, &second, Some((2995, Some(10))));
    assert!(seen.violations.is_empty(), "{seen:?}");
    assert_eq!(seen.thefts, 1);
    let seen = look_with(&alone, &long, &second, Some((2995, Some(10))));
    assert!(seen.violations[0].contains("after its key was gone"), "{seen:?}");
    assert!(
        !look_with(&alone, &long, &second, None).violations.is_empty(),
        "without a removed lock, this must be a violation"
    );
}

#[test]
fn a_leader_that_does_not_learn_of_the_deletion_leads_until_its_lease_ends_at_most() {
    let second = reign(7, 3000, 9000, 0);
    let deaf = trial_of(&[FaultKind::KeyDeleted, FaultKind::SidecarDeaf], AnswerPromise::Bounded);
    let alone = trial_of(&[FaultKind::KeyDeleted], AnswerPromise::Bounded);
    for (trial, news) in [(&deaf, Some(10)), (&alone, None)] {
        let gone = Some((2990, news));
        assert!(look_with(trial, &reign(5, 1000, 6900, 0), &second, gone).violations.is_empty());
        assert_eq!(look_with(trial, &reign(5, 1000, 7200, 0), &second, gone).violations.len(), 1);
    }
}

#[test]
fn a_broken_promise_a_fallen_term_and_too_long_a_time_without_a_leader_are_violations() {
    let trial = trial_of(&[FaultKind::SidecarKilled], AnswerPromise::Whole);
    let broken = look(&trial, &reign(5, 1000, 2000, 1000), &reign(7, 2500, 3000, 1000));
    assert!(broken.violations[0].starts_with("a promise was broken"), "{broken:?}");
    let fallen = look(&trial, &reign(7, 1000, 2000, 0), &reign(5, 2500, 3000, 0));
    assert!(fallen.violations[0].starts_with("the term did not grow"), "{fallen:?}");
    let leaderless = look(&trial, &reign(5, 1000, 2000, 0), &reign(7, 10_000, 11_000, 0));
    assert!(leaderless.violations[0].starts_with("nobody led for"), "{leaderless:?}");
}

#[test]
fn a_leader_of_before_that_answers_again_in_a_later_trial_is_found() {
    let trials = vec![stopped_between(0, 20), stopped_between(20, 40)];
    let mut a = reign(5, 1_000, 2_000, 0);
    // Its successor has led since the first trial. In the second trial, the old leader answers 200 for a whole second.
    a.extend(reign(5, 30_000, 31_000, 0));
    let (in_trials, between) = found(trials, &[("a", &a), ("b", &reign(7, 8_000, 39_000, 0))]);
    assert!(in_trials[0].starts_with("two leaders"), "{in_trials:?}");
    assert!(between.is_empty(), "a trial has already judged this pair: {between:?}");
}

#[test]
fn a_leader_of_before_is_found_again_though_its_theft_was_excused() {
    let trials = [
        trial_between(0, 20, &[FaultKind::KeyDeleted], AnswerPromise::Bounded),
        trial_between(20, 40, &[FaultKind::EtcdLeaderStopped], AnswerPromise::Bounded),
    ];
    let mut a = reign(STOLEN, 1_000, 3_051, 1000);
    a.extend(reign(STOLEN, 30_000, 30_100, 0));
    let b = reign(7, 3_000, 39_000, 1000);
    let at = |millis: u64| Moment::from_nanos(millis * 1_000_000);
    let gone = KeyEnd { gone: at(2_995), news: Some(at(3_000)) };
    let key_end = |reign: &ObservedTerm| (reign.leader == "a").then_some(gone);
    let [first, second] = trials.map(|trial| {
        let judgement = judged_by(&[("a", &a), ("b", &b)], trial.end);
        look_back(&trial, &judgement, key_end, Duration::ZERO)
    });
    assert!(first.violations.is_empty() && !first.stolen.certain.is_zero(), "{first:?}");
    assert!(second.violations.iter().any(|violation| violation.starts_with("two leaders")), "{second:?}");
}

#[test]
fn two_leaders_between_two_trials_are_found() {
    // Between trials, the run waits until everything works, and asks leaders to resign until one with proxies leads.
    let trials = vec![stopped_between(0, 20), stopped_between(25, 40)];
    let (a, b) = (reign(5, 1_000, 24_000, 0), reign(7, 22_000, 39_000, 0));
    let (in_trials, between) = found(trials, &[("a", &a), ("b", &b)]);
    assert!(in_trials.is_empty(), "{in_trials:?}");
    assert!(between[0].starts_with("two leaders"), "{between:?}");
}

#[test]
fn a_broken_promise_a_fallen_term_and_too_long_a_gap_between_two_trials_are_found() {
    let between = |first: &[Sample], second: &[Sample]| {
        let (in_trials, between) =
            found(vec![stopped_between(0, 10), stopped_between(50, 60)], &[("a", first), ("b", second)]);
        assert!(in_trials.is_empty(), "{in_trials:?}");
        between
    };
    let whole = between(&reign(5, 1_000, 20_000, 1000), &reign(7, 21_000, 55_000, 1000));
    assert!(whole.is_empty(), "{whole:?}");
    let broken = between(&reign(5, 1_000, 20_000, 1000), &reign(7, 20_500, 55_000, 1000));
    assert!(broken[0].starts_with("a promise was broken"), "{broken:?}");
    let fallen = between(&reign(7, 1_000, 20_000, 0), &reign(5, 21_000, 55_000, 0));
    assert!(fallen[0].starts_with("the term did not grow"), "{fallen:?}");
    let leaderless = between(&reign(5, 1_000, 20_000, 0), &reign(7, 28_000, 55_000, 0));
    assert!(leaderless[0].starts_with("nobody led for"), "{leaderless:?}");
}

#[test]
fn two_leaders_in_one_term_are_found_however_far_apart() {
    let trials = vec![stopped_between(0, 20), stopped_between(20, 40)];
    let (in_trials, _) = found(trials, &[("a", &reign(5, 1_000, 2_000, 0)), ("b", &reign(5, 30_000, 31_000, 0))]);
    assert!(in_trials.iter().any(|violation| violation.starts_with("two leaders")), "{in_trials:?}");
}

#[test]
fn what_becomes_certain_after_a_trial_has_looked_back_is_found_at_the_end() {
    // The second answer of b arrives after the trial. Until then, the only answer of b may have come before the first
    // one of a.
    let b = [yes(7, 14_000, 14_500, 0), yes(7, 19_999, 20_001, 0)];
    let (in_trials, between) = found(
        vec![stopped_between(0, 20)],
        &[("a", &[yes(5, 14_100, 14_600, 0), yes(5, 19_000, 19_950, 0)]), ("b", &b)],
    );
    assert!(in_trials.is_empty(), "{in_trials:?}");
    assert!(between[0].starts_with("two leaders"), "{between:?}");
}

#[test]
fn a_lock_removal_excuses_only_the_conflicts_of_that_leader() {
    let trial = trial_of(&[FaultKind::KeyDeleted], AnswerPromise::Bounded);
    let at = |millis: u64| Moment::from_nanos(millis * 1_000_000);
    let ends = |reign: &ObservedTerm| match reign.leader.as_str() {
        "a" => Some(KeyEnd { gone: at(2_000), news: Some(at(2_005)) }),
        // b released the lock, or its lease ended, well before its last answer had expired.
        "b" => Some(KeyEnd { gone: at(5_990), news: Some(at(5_995)) }),
        _ => None,
    };
    let a = reign(STOLEN, 1_000, 2_030, 1000);
    let of = |b: &[Sample], c: &[Sample]| {
        look_back(&trial, &judged(&[("a", &a), ("b", b), ("c", c)]), ends, Duration::ZERO).violations
    };
    let (b, late) = (reign(7, 2_010, 5_500, 1000), reign(9, 6_600, 9_000, 1000));
    assert!(of(&b, &late).is_empty(), "the lock was removed from a: {:?}", of(&b, &late));
    let early = of(&b, &reign(9, 6_000, 9_000, 1000));
    assert!(matches!(&early[..], [one] if one.starts_with("a promise was broken: c")), "{early:?}");
    let together = of(&reign(7, 2_010, 6_020, 0), &reign(9, 5_995, 9_000, 0));
    assert!(together.iter().any(|violation| violation.starts_with("two leaders")), "{together:?}");
}

#[test]
fn a_server_that_wakes_up_robs_nobody_before() {
    let trial = trial_of(&[FaultKind::EtcdLeaderStopped], AnswerPromise::Bounded);
    let of = |gone: u64| {
        let (first, second) = (reign(5, 1_000, gone + 30, 1000), reign(7, gone + 10, gone + 9_000, 1000));
        look_with(&trial, &first, &second, Some((gone, Some(5)))).violations
    };
    assert!(of(90_100).is_empty(), "{:?}", of(90_100));
    assert!(of(50_000).iter().any(|violation| violation.starts_with("a promise was broken")), "{:?}", of(50_000));
}
