//! Plays a scenario in its world.

use bellwether_core::protections::Protection;

use crate::etcd_lock::Etcd;
use crate::lease::Kubernetes;
use crate::random::SeededRandom;
use crate::row::Rows;
use crate::scenario::{Control, FaultProfile, Lock, RunOutcome, Scenario, Simulated, name_of};
use crate::world::Store;
use crate::{locks, once};

/// Plays a scenario.
#[must_use]
pub fn run(scenario: &Scenario) -> RunOutcome {
    turn_off(if let Some(Control::Core(protection)) = scenario.control { Some(protection) } else { None });
    let outcome = match (scenario.what, scenario.lock) {
        (Simulated::Election, Lock::Etcd | Lock::Queue) => play::<Etcd>(scenario),
        (Simulated::Election, Lock::Lease) => play::<Kubernetes>(scenario),
        (Simulated::Election, Lock::Postgres | Lock::File) => play::<Rows>(scenario),
        (Simulated::Once, _) => once::play(scenario),
        (Simulated::Locks | Simulated::Shards, _) => locks::play(scenario),
    };
    turn_off(None);
    outcome
}

fn play<S: Store>(scenario: &Scenario) -> RunOutcome {
    if scenario.profile != FaultProfile::Successors {
        return S::world(scenario).play();
    }
    // `updates` and `overload` limit the number of handovers, or the time without a leader.
    let mut others = scenario.lock.profiles();
    others.retain(|profile| {
        !matches!(profile, FaultProfile::Successors | FaultProfile::Updates | FaultProfile::Overload)
    });
    // The text is mixed into the seed. With another one, the kept seeds would play other faults.
    let profile = others[SeededRandom::of(scenario.seed, "other weather").below(others.len())];
    let mut world = S::world(&Scenario { profile, ..scenario.clone() });
    world.note(format!("the other faults are those of {}", name_of(&profile)));
    world.add_succession(scenario);
    world.play()
}

/// Turns one protection of the core off on this thread. `None` turns all of them on again.
pub fn turn_off(protection: Option<Protection>) {
    #[cfg(feature = "sabotage")]
    Protection::turn_off(protection);
    #[cfg(not(feature = "sabotage"))]
    assert!(protection.is_none(), "this build cannot turn off a protection: build with the feature sabotage");
}
