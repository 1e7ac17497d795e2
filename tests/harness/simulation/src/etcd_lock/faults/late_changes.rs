//! Changes of the leader that the candidates learn of late, and in another order than they happened.
//!
//! Independent faults rarely meet within the milliseconds of a handover. So these episodes put them together: a member
//! lags, responses overtake watch events, and often the standbys are just moving to new leases.

use std::time::Duration;

use super::members::ELECTED_WITHIN;
use super::{CandidateTarget, MemberFault, MemberTarget, PlannedFault, SimulatedFault};
use crate::clock::nanos;
use crate::etcd_lock::setup::Setup;
use crate::random::SeededRandom;
use crate::scenario::{FaultProfile, Scenario};
use crate::world::MachineFault;

/// The faults of all episodes. They have their own random numbers, so the other faults do not depend on them.
pub(super) fn plan_late_changes(scenario: &Scenario, setup: &Setup) -> Vec<PlannedFault> {
    // `updates` has no faults, and in `fading` each fault must end before the next begins.
    if scenario.bare || matches!(scenario.profile, FaultProfile::Updates | FaultProfile::Fading) {
        return Vec::new();
    }
    let mut random = SeededRandom::of(scenario.seed, "late changes");
    let (ttl, end) = (setup.timings.lease_ttl(), nanos(setup.storm));
    let (mut plan, mut begins) = (Vec::new(), random.nanos(ttl / 2, ttl * 3));
    while begins < end {
        let faults = episode(&mut random, setup).into_iter();
        plan.extend(faults.map(|(after, fault)| PlannedFault { at: begins + nanos(after), fault }));
        begins += random.nanos(ttl * 3, ttl * 8);
    }
    plan.retain(|planned| planned.at < end);
    plan
}

/// Each fault comes with its time from the start of the episode.
fn episode(random: &mut SeededRandom, setup: &Setup) -> Vec<(Duration, SimulatedFault)> {
    let (ttl, attempt) = (setup.timings.lease_ttl(), setup.timings.attempt_timeout());
    let away = random.between(Duration::ZERO, ttl);
    let change = random.pick(&[
        MachineFault::Terminate { rest: away },
        MachineFault::Resign { cooldown: away },
        MachineFault::Kill { rest: ttl + away },
    ]);
    // A standby moves to a new lease when its next keep-alive has shown the new raft term.
    let changes_after = random.between(Duration::ZERO, ELECTED_WITHIN + setup.timings.keepalive_interval());
    let lasts = changes_after + ttl + attempt;
    let which = MemberTarget::Member(random.below(setup.cluster.members));
    let mut faults = vec![
        (Duration::ZERO, SimulatedFault::LateEvents { most: attempt * 2, lasts }),
        (
            Duration::ZERO,
            SimulatedFault::Member(MemberFault::Lag { which, lag: random.between(attempt / 8, attempt), lasts }),
        ),
        (changes_after, SimulatedFault::Machine(CandidateTarget::Leader, change)),
    ];
    if random.coin() {
        faults.push((Duration::ZERO, SimulatedFault::Member(MemberFault::Elect)));
    }
    faults
}
