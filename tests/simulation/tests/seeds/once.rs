//! Scheduled jobs: some hundred seeds, and the controls.

use simulation::once::{DrawJobPlan, JobPlan, JobTally, play};

/// Together they take a few seconds, and include the seeds of the controls.
const SEEDS: u64 = 800;
const FAILOVER_SEEDS: u64 = 200;
/// Seeds of [`JobPlan::failovers`] that have found a bug, and what they show.
const KEPT: [(u64, &str); 3] = [
    (202, "a start waits after a failover, although the new server has written the end of an earlier run"),
    (1956, "a machine that writes the end of its own run waits, because a takeover may have been lost"),
    (9027, "a report whose write got no answer is told, although another start of the sidecar has read it"),
];

fn play_all(seeds: u64, plan: DrawJobPlan) -> JobTally {
    let mut total = JobTally::default();
    for seed in 0..seeds {
        total +=
            play(plan(seed)).unwrap_or_else(|broken| panic!("seed {seed} broke {}: {}", broken.invariant, broken.what));
    }
    assert!(total.succeeded > total.told && total.told > 0 && total.taken_over > 0 && total.repeated > 0, "{total:?}");
    total
}

#[test]
fn with_any_faults_a_scheduled_time_is_taken_once() {
    play_all(SEEDS, JobPlan::short);
    assert_eq!(play(JobPlan::short(7)), play(JobPlan::short(7)), "the same seed gives the same result");
}

#[test]
fn a_failover_repeats_only_a_run_that_the_store_has_forgotten() {
    let total = play_all(FAILOVER_SEEDS, JobPlan::failovers);
    assert!(total.restored > total.excused_starts && total.excused_starts > 0, "{total:?}");
    for (seed, shows) in KEPT {
        assert_eq!(play(JobPlan::failovers(seed)).err(), None, "seed {seed}: {shows}");
    }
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

    for (protection, plan, seeds) in ONCE_TRIALS {
        turn_off(Some(protection));
        let found = (0..seeds).find_map(|seed| play(plan(seed)).err().map(|broken| (seed, broken.invariant)));
        turn_off(None);
        let (seed, invariant) =
            found.unwrap_or_else(|| panic!("{}: {seeds} seeds, and no violation was detected", protection.name()));
        println!("{}: {} seeds: {invariant}", protection.name(), seed + 1);
    }
}
