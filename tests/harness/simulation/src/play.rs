//! Plays a scenario in its world.

use bellwether_types::protections::Sabotage;

use crate::etcd_lock::Etcd;
use crate::lease::Kubernetes;
use crate::random::SeededRandom;
use crate::row::Rows;
use crate::scenario::{Control, FaultProfile, Lock, RunOutcome, Scenario, Simulated, name_of};
use crate::world::{Store, World};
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
    use FaultProfile::{Deputies, Successors};
    if scenario.profile == FaultProfile::Slow {
        return World::<S>::play_slow_store(scenario);
    }
    if scenario.profile == FaultProfile::Drains {
        return World::<S>::play_drains(scenario);
    }
    let has_deputies = scenario.profile == Deputies;
    let profile =
        if has_deputies { other_profile(scenario, "weather of deputies", Deputies) } else { scenario.profile };
    let has_successors = profile == Successors;
    let profile = if has_successors { other_profile(scenario, "other weather", Successors) } else { profile };
    let mut world = S::world(&Scenario { profile, has_deputies, ..scenario.clone() });
    if profile != scenario.profile {
        world.note(format!("the other faults are those of {}", name_of(&profile)));
    }
    world.add_owners(scenario);
    if has_successors {
        world.add_succession(scenario);
    }
    if has_deputies {
        world.add_deputies(scenario, profile);
    }
    world.play()
}

/// The profile to whose faults `adding` adds its own. `purpose` is mixed into the seed. With another text, the kept seeds
/// would play other faults.
fn other_profile(scenario: &Scenario, purpose: &str, adding: FaultProfile) -> FaultProfile {
    use FaultProfile::{Deputies, Drains, Overload, Slow, Updates};
    let mut others = scenario.lock.profiles();
    // The last four limit the number of handovers, or the time without a leader.
    others.retain(|profile| ![adding, Deputies, Updates, Overload, Slow, Drains].contains(profile));
    SeededRandom::of(scenario.seed, purpose).pick(&others)
}

/// Turns one protection of the core off on this thread. `None` turns all of them on again.
pub fn turn_off(protection: Option<Sabotage>) {
    #[cfg(feature = "sabotage")]
    Sabotage::turn_on(protection);
    #[cfg(not(feature = "sabotage"))]
    assert!(protection.is_none(), "this build cannot turn off a protection: build with the feature sabotage");
}
