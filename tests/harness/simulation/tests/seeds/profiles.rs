//! What a seed decides, and what is left of a run without its faults.

use simulation::{FaultProfile, Lock, Scenario, Simulated, run};

fn assert_repeats(what: Simulated, lock: Lock, seed: u64) {
    for profile in what.profiles(lock) {
        let scenario = Scenario { what, ..Scenario::of_seed(lock, seed, profile) };
        let (first, again) = (run(&scenario), run(&scenario));
        assert!(!first.trace.is_empty() && !first.tally.faults.is_empty(), "nothing happens in {scenario:?}");
        assert_eq!((&first.trace, &first.tally), (&again.trace, &again.tally), "{scenario:?}");
        let calm = run(&Scenario { left_out: (0..first.tally.faults_planned).collect(), ..scenario });
        assert_eq!((calm.verdict, calm.tally.faults_planned), (Ok(()), first.tally.faults_planned));
        assert!(calm.tally.faults.is_empty());
        assert!(what == Simulated::Election || calm.tally.digest != first.tally.digest, "the digest misses the faults");
    }
}

#[test]
fn the_same_seed_gives_the_same_run_of_a_job() {
    assert_repeats(Simulated::Once, Lock::Postgres, 7);
}

/// Without this protection only the field `second_lock` of the view differs.
#[cfg(feature = "sabotage")]
#[test]
fn a_change_of_the_view_alone_changes_the_digest() {
    let planted = simulation::Control::Core(bellwether_types::protections::Sabotage::HiddenSecondLock);
    let scenario = Scenario { traces_turns: true, ..Scenario::of_seed(Lock::File, 0, FaultProfile::Successors) };
    let (before, after) = (run(&scenario), run(&Scenario { control: Some(planted), ..scenario }));
    let [old, new] = [&before, &after].map(|it| it.trace.iter().filter(|line| !line.contains(" publishes View ")));
    assert!(old.eq(new), "an event or an effect has changed too");
    assert_ne!(before.tally.digest, after.tally.digest);
}

mod slow {
    use super::*;

    #[test]
    fn the_same_seed_gives_the_same_trace_and_has_the_same_plan_without_its_faults() {
        for lock in [Lock::Etcd, Lock::Lease, Lock::Postgres, Lock::File] {
            for what in [Simulated::Election, Simulated::Locks, Simulated::Shards] {
                assert_repeats(what, lock, 5);
            }
        }
    }
}

#[test]
fn without_faults_the_first_leader_of_a_record_stays() {
    for (seed, lock) in (0..30).zip([Lock::Lease, Lock::Postgres, Lock::File].into_iter().cycle()) {
        let storm = Scenario::of_seed(lock, seed, FaultProfile::Storm);
        let calm = run(&Scenario { left_out: (0..100).collect(), bare: true, ..storm });
        assert_eq!((calm.verdict, calm.tally.terms), (Ok(()), 1), "{lock:?}, seed {seed}");
    }
}
