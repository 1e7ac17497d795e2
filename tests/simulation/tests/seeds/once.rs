//! Scheduled jobs: some hundred seeds, and the controls.

use simulation::once::{JobPlan, JobTally, play};

const SEEDS: u64 = 1000;

fn play_all(seeds: u64, plan: fn(u64) -> JobPlan) {
    let mut total = JobTally::default();
    for seed in 0..seeds {
        total +=
            play(plan(seed)).unwrap_or_else(|broken| panic!("seed {seed} broke {}: {}", broken.invariant, broken.what));
    }
    assert!(total.succeeded > total.told && total.told > 0 && total.taken_over > 0 && total.repeated > 0, "{total:?}");
}

#[test]
fn with_any_faults_a_scheduled_time_is_taken_once() {
    play_all(SEEDS, JobPlan::short);
    assert_eq!(play(JobPlan::short(7)), play(JobPlan::short(7)), "the same seed gives the same result");
}

#[test]
fn in_a_year_each_scheduled_time_has_one_run_or_a_message() {
    play_all(6, JobPlan::year);
}

#[cfg(feature = "sabotage")]
#[test]
fn every_missing_rule_of_jobs_is_detected() {
    use simulation::once::ONCE_TRIALS;
    use simulation::turn_off;

    for (protection, seeds) in ONCE_TRIALS {
        turn_off(Some(protection));
        let found = (0..seeds).find_map(|seed| play(JobPlan::short(seed)).err().map(|broken| (seed, broken.invariant)));
        turn_off(None);
        let (seed, invariant) =
            found.unwrap_or_else(|| panic!("{}: {seeds} seeds, and no violation was detected", protection.name()));
        println!("{}: {} seeds: {invariant}", protection.name(), seed + 1);
    }
}
