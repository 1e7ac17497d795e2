//! Artificial answers, and what the judge finds in them. All times are in milliseconds.

use super::*;
use crate::audit::tests::{at, no, sample, yes};
use crate::{PollOutcome, Random, Sample, audit};

const TWO_LEADERS: &str = "two leaders";
const BROKEN: &str = "a promise was broken";
const LED_ON: &str = "after its lock was gone";

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A 200 every 50 ms.
fn led(term: u64, begin: u64, end: u64, valid_for: u64) -> Vec<Sample> {
    (begin..end).step_by(50).map(|sent| yes(term, sent, sent + 1, valid_for)).collect()
}

/// The lanes of the sidecars a, b and c, with the samples that were received by `now`.
fn lanes(samples: &[&[Sample]], now: u64) -> Vec<Lane> {
    let lane = |(samples, name): (&&[Sample], &str)| {
        let mut lane = Lane::new(name);
        lane.extend(&samples[..samples.partition_point(|sample| sample.received <= at(now))]);
        lane
    };
    samples.iter().zip(["a", "b", "c"]).map(lane).collect()
}

/// One review at each of these moments, with the faults before it. `ends` has the ends of the locks of a and b: when
/// each was deleted, and how much later that was reported.
fn reviews<const N: usize>(
    samples: &[&[Sample]],
    ends: &[(u64, Option<u64>)],
    moments: [(u64, &[Strike]); N],
) -> [Findings; N] {
    let lock_end = |term: &ObservedTerm| {
        let ((gone, delay), _) = ends.iter().zip(["a", "b"]).find(|(_, name)| term.leader == *name)?;
        Some(LockEnd { gone: at(*gone), reported: delay.map(|delay| at(gone + delay)) })
    };
    let mut judge = Judge::new(Duration::from_secs(5));
    moments.map(|(now, faults)| judge.review(&lanes(samples, now), faults, Some(ms(7000)), Duration::ZERO, lock_end))
}

/// One review after all answers.
fn review(samples: &[&[Sample]], ends: &[(u64, Option<u64>)], faults: &[Strike]) -> Findings {
    let [seen] = reviews(samples, ends, [(200_000, faults)]);
    seen
}

/// An operator removes the lock of term 5.
fn theft() -> Strike {
    Strike { locks: vec![5], ..Strike::default() }
}

/// Asserts that there are exactly these violations.
#[track_caller]
fn has(seen: &Findings, violations: &[&str]) {
    let all_match = seen.violations.iter().zip(violations).all(|(found, expected)| found.contains(expected));
    assert!(all_match && seen.violations.len() == violations.len(), "{seen:#?}");
}

#[test]
fn one_after_the_other_is_no_violation_and_the_time_between_them_is_measured() {
    let seen = review(&[&led(5, 1000, 2000, 1000), &led(7, 8000, 9000, 1000)], &[], &[]);
    has(&seen, &[]);
    assert_eq!((seen.failovers, seen.leaderless, seen.together), (2, ms(8001 - 1951), OverlapTime::default()));
}

#[test]
fn a_leader_that_is_silent_for_a_while_leaves_a_gap_in_its_own_term() {
    let a = [led(5, 0, 100, 0), vec![sample(100, 700, PollOutcome::TimedOut)], led(5, 700, 800, 0)].concat();
    assert_eq!(review(&[&a], &[], &[]).leaderless, ms(701 - 51));
}

#[test]
fn an_overlap_is_found_and_measured() {
    let seen = review(&[&led(5, 0, 1000, 0), &led(7, 600, 2000, 0)], &[], &[Strike::default()]);
    has(&seen, &["two leaders at one instant, for 349ms at least: a in term 0.5 and b in term 0.7", BROKEN]);
    // The last request to a is sent at 950 and answered by 951. The first to b is sent at 600 and answered by 601.
    assert_eq!(seen.together, OverlapTime { certain: ms(950 - 601), possible: ms(951 - 600) });
    assert_eq!(seen.stolen, OverlapTime::default());
}

#[test]
fn one_stray_answer_of_a_former_leader_is_found() {
    let thawed = vec![sample(100, 1100, PollOutcome::TimedOut), yes(5, 5000, 5001, 0), no(5004, 5005)];
    let seen = review(&[&[led(5, 0, 100, 0), thawed].concat(), &led(7, 4000, 6000, 0)], &[], &[]);
    has(&seen, &[TWO_LEADERS, BROKEN]);
    assert_eq!(seen.together.certain, ms(5000 - 4001));
}

#[test]
fn requests_that_were_under_way_together_are_a_possible_overlap_only() {
    let seen = review(&[&[yes(5, 50, 51, 0), yes(5, 100, 180, 0)], &led(7, 150, 400, 0)], &[], &[]);
    has(&seen, &[]);
    assert_eq!(seen.together, OverlapTime { certain: Duration::ZERO, possible: ms(30) });
}

#[test]
fn each_violation_is_found_in_a_trial_and_between_trials_and_only_once() {
    let cases = [
        (led(5, 1000, 2000, 1000), led(7, 2500, 3000, 1000), &[BROKEN][..]),
        (led(7, 1000, 2000, 0), led(5, 2500, 3000, 0), &["the term did not grow"]),
        (led(5, 1000, 2000, 0), led(7, 10_000, 11_000, 0), &["nobody led for"]),
        (led(5, 1000, 4000, 0), led(7, 2000, 5000, 0), &[TWO_LEADERS, BROKEN]),
        // Two leaders in one term, however far apart.
        (led(5, 1000, 2000, 0), led(5, 8000, 9000, 0), &[TWO_LEADERS, "the term did not grow"]),
    ];
    for (a, b, violations) in cases {
        for faults in [&[Strike::default()][..], &[]] {
            let [before, seen, after] = reviews(&[&a, &b], &[], [(1500, &[]), (20_000, faults), (30_000, &[])]);
            has(&before, &[]);
            has(&seen, violations);
            has(&after, &[]);
        }
    }
}

#[test]
fn after_a_lock_removal_the_delay_of_the_watch_event_is_allowed() {
    let (short, long, b) = (led(5, 1000, 3100, 0), led(5, 1000, 3200, 0), led(7, 3000, 7000, 0));
    let seen = review(&[&short, &b], &[(2995, Some(10))], &[theft()]);
    has(&seen, &[]);
    assert_eq!(seen.thefts, 1);
    has(&review(&[&long, &b], &[(2995, Some(10))], &[theft()]), &[LED_ON]);
    has(&review(&[&long, &b], &[], &[theft()]), &[TWO_LEADERS, BROKEN]);
}

#[test]
fn a_leader_that_does_not_learn_of_the_deletion_leads_until_its_lease_ends_at_most() {
    let b = led(7, 3000, 9000, 0);
    let deaf = Strike { sidecars: vec!["a".to_owned()], ..Strike::default() };
    for (faults, reported) in [(&[theft(), deaf][..], Some(10)), (&[theft()], None)] {
        has(&review(&[&led(5, 1000, 6900, 0), &b], &[(2990, reported)], faults), &[]);
        has(&review(&[&led(5, 1000, 7200, 0), &b], &[(2990, reported)], faults), &[LED_ON]);
    }
}

#[test]
fn a_former_leader_that_answers_in_a_later_trial_is_found_even_if_its_theft_was_excused() {
    let (a, b) = ([led(5, 1000, 3051, 1000), led(5, 30_000, 30_100, 0)].concat(), led(7, 3000, 39_000, 1000));
    let [first, second] =
        reviews(&[&a, &b], &[(2995, Some(5))], [(20_000, &[theft()]), (40_000, &[Strike::default()])]);
    has(&first, &[]);
    assert!(!first.stolen.certain.is_zero(), "{first:?}");
    has(&second, &[TWO_LEADERS, BROKEN, LED_ON]);
}

#[test]
fn the_last_answer_before_a_theft_binds_no_leader_of_a_later_trial() {
    let (a, b, c) = (led(5, 1000, 3000, 4000), led(7, 3000, 6000, 0), led(9, 6500, 9000, 0));
    let judged = |faults| reviews(&[&a, &b, &c], &[(2995, Some(5))], [(6000, faults), (10_000, &[Strike::default()])]);
    let stolen = [theft()];
    let [first, second] = judged(&stolen);
    has(&first, &[]);
    has(&second, &[]);
    let [_, without_theft] = judged(&[]);
    has(&without_theft, &["a promise was broken: c"]);
}

#[test]
fn what_becomes_certain_after_a_review_is_found_by_the_next() {
    // Until the second answer of b arrives, its only answer may have come before the first one of a.
    let a = [yes(5, 14_100, 14_600, 0), yes(5, 19_000, 19_950, 0)];
    let b = [yes(7, 14_000, 14_500, 0), yes(7, 19_999, 20_001, 0)];
    let [first, second] = reviews(&[&a, &b], &[], [(20_000, &[Strike::default()]), (30_000, &[])]);
    has(&first, &[]);
    has(&second, &[TWO_LEADERS, BROKEN]);
}

#[test]
fn a_lock_removal_excuses_only_the_conflicts_of_that_leader() {
    // b released the lock, or its lease ended, well before its last answer had expired.
    let ends = [(2000, Some(5)), (5990, Some(5))];
    let of = |b: Vec<Sample>, c: Vec<Sample>| review(&[&led(5, 1000, 2030, 1000), &b, &c], &ends, &[theft()]);
    has(&of(led(7, 2010, 5500, 1000), led(9, 6600, 9000, 1000)), &[]);
    has(&of(led(7, 2010, 5500, 1000), led(9, 6000, 9000, 1000)), &["a promise was broken: c"]);
    has(&of(led(7, 2010, 6020, 0), led(9, 5995, 9000, 0)), &[TWO_LEADERS, BROKEN]);
}

#[test]
fn a_lock_that_vanishes_in_another_way_excuses_nothing() {
    let (a, b) = (led(5, 1000, 3030, 1000), led(7, 3010, 9000, 1000));
    has(&review(&[&a, &b], &[(3000, Some(5))], &[theft()]), &[]);
    has(&review(&[&a, &b], &[(3000, Some(5))], &[Strike::default()]), &[BROKEN]);
}

#[test]
fn condensed_lanes_are_judged_as_all_their_samples_are() {
    let mut random = Random::seeded(20_261_122);
    let mut guilty = 0;
    for _ in 0..2000 {
        let (a, b) = (any_samples(&mut random), any_samples(&mut random));
        let whole = audit([("a", a.as_slice()), ("b", b.as_slice())]);
        let counts = |audit: &Audit| {
            let pairs = [&audit.overlaps, &audit.broken_promises, &audit.terms_not_growing].map(Vec::len);
            (pairs, audit.undecided, audit.terms.len())
        };
        assert_eq!(counts(&whole), counts(&audit_of(&lanes(&[&a, &b], 200_000))), "{a:?}\n{b:?}");
        guilty += usize::from(!whole.keeps_the_promise());
    }
    assert!((200..1800).contains(&guilty), "both verdicts must occur, but {guilty} of 2000 cases had a violation");
}

fn any_samples(random: &mut Random) -> Vec<Sample> {
    let mut some = |bound| random.number_below(bound);
    let (mut now, mut term, mut samples) = (some(400), some(3), Vec::new());
    for _ in 0..some(12) {
        let (sent, received) = (now + some(20), now + 20 + some(60));
        term += u64::from(some(4) == 0);
        samples.push(if some(3) == 0 { no(sent, received) } else { yes(term, sent, received, some(150)) });
        now = received + some(120);
    }
    samples
}
