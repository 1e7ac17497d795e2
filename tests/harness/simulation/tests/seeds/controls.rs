//! The simulation without one of the protections. It must find a violation, or it does not test this protection.

use simulation::Simulated;
use simulation::runner::{ControlTrial, TRIALS};

fn assert_detected(trial: &ControlTrial) {
    let name = trial.control.name();
    let first = trial.batch().play(&simulation::run).failure.unwrap_or_else(|| panic!("nothing broke: {trial:?}"));
    assert!(first.is_proof(), "{name} broke an invariant that proves nothing: {}", first.violation);
    println!("{} seeds until {}: {}", first.place + 1, first.scenario.command(), first.violation.invariant);
}

fn of(what: Simulated) -> impl Iterator<Item = &'static ControlTrial> {
    TRIALS.iter().filter(move |trial| trial.what == what)
}

#[test]
fn every_missing_rule_of_jobs_is_detected() {
    of(Simulated::Once).for_each(assert_detected);
}

#[test]
fn every_missing_protection_of_locks_by_name_is_detected() {
    of(Simulated::Locks).for_each(assert_detected);
}

#[test]
fn every_missing_protection_of_shards_is_detected() {
    of(Simulated::Shards).for_each(assert_detected);
}

mod slow {
    use simulation::{FaultProfile, Lock};

    use super::*;

    fn trial_of_etcd(name: &str) -> ControlTrial {
        let found = of(Simulated::Election).find(|trial| trial.lock == Lock::Etcd && trial.control.name() == name);
        found.expect("the trial is in the list").clone()
    }

    #[test]
    fn every_missing_protection_is_detected_with_etcd() {
        of(Simulated::Election).filter(|trial| trial.lock.is_in_etcd()).for_each(assert_detected);
    }

    #[test]
    fn every_missing_protection_is_detected_with_a_lease() {
        of(Simulated::Election).filter(|trial| trial.lock == Lock::Lease).for_each(assert_detected);
    }

    #[test]
    fn every_missing_protection_is_detected_with_postgres_and_with_a_file() {
        of(Simulated::Election)
            .filter(|trial| matches!(trial.lock, Lock::Postgres | Lock::File))
            .for_each(assert_detected);
    }

    #[test]
    fn a_missing_protection_is_detected_in_a_queue() {
        for name in ["no-request-check", "no-margin", "no-confirm", "latest-send", "confirm-beside", "no-work-wait"] {
            assert_detected(&ControlTrial { lock: Lock::Queue, ..trial_of_etcd(name) });
        }
    }

    /// With old servers, only leases that they revoke on their own are excused. Everything else that a storm finds must be
    /// found here too. Faults lead to the loss of a lock less often than in a storm, so it may take more seeds.
    /// In a lower seed, a missing margin first breaks the limit of an excused term, which is not what this test is to show.
    #[test]
    fn a_missing_protection_is_detected_with_old_servers() {
        for name in ["no-request-check", "no-margin", "no-confirm"] {
            assert_detected(&ControlTrial {
                profile: FaultProfile::OldRevokes,
                seeds: 100..500,
                ..trial_of_etcd(name)
            });
        }
    }
}
