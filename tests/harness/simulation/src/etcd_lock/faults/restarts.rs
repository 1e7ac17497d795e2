//! Faults of what candidates have besides their election: restarts, unhealthy applications, work that ends, a second
//! process on a copy of a folder.

use std::time::Duration;

use bellwether_types::time::Instant;

use super::{CandidateTarget, PlannedFault, SimulatedFault};
use crate::clock::nanos;
use crate::etcd_lock::EtcdWorld;
use crate::etcd_lock::setup::Setup;
use crate::random::SeededRandom;
use crate::scenario::{FaultProfile, Scenario};
use crate::world::MachineFault;

/// More faults, for candidates that have something besides their election. They are drawn with separate random numbers
/// and come after the other faults in the plan, so the others do not change.
pub(super) fn plan_feature_faults(scenario: &Scenario, setup: &Setup) -> Vec<PlannedFault> {
    let ttl = setup.timings.lease_ttl();
    let (least, most) = match scenario.profile {
        FaultProfile::Storm | FaultProfile::Operators | FaultProfile::OldRevokes | FaultProfile::LongLines => {
            (ttl / 3, ttl * 3 / 2)
        }
        FaultProfile::Handovers => (ttl / 2, ttl * 2),
        FaultProfile::Fading => (ttl * 2, ttl * 4),
        // These have a mix of faults of their own.
        FaultProfile::Restarts
        | FaultProfile::Copies
        | FaultProfile::Updates
        | FaultProfile::Overload
        | FaultProfile::Slow
        | FaultProfile::Drains
        | FaultProfile::Failovers
        | FaultProfile::Successors
        | FaultProfile::Deputies
        | FaultProfile::Year => {
            return Vec::new();
        }
    };
    if scenario.bare {
        return Vec::new();
    }
    let mut draw = RestartPlanner::new(SeededRandom::of(scenario.seed, "plan of company"), setup);
    let mut plan = Vec::new();
    let mut at = nanos(ttl.min(Duration::from_secs(5)));
    while at < nanos(setup.storm) {
        plan.push(PlannedFault { at, fault: draw.fault() });
        at += draw.random.nanos(least, most);
    }
    plan
}

/// Draws faults of this kind.
pub(super) struct RestartPlanner {
    pub(super) random: SeededRandom,
    ttl: Duration,
    candidates: usize,
}

impl RestartPlanner {
    pub(super) fn new(random: SeededRandom, setup: &Setup) -> Self {
        Self { random, ttl: setup.timings.lease_ttl(), candidates: setup.candidates }
    }

    fn somebody(&mut self) -> CandidateTarget {
        if self.random.once_in(4) {
            CandidateTarget::Candidate(self.random.below(self.candidates))
        } else {
            CandidateTarget::Leader
        }
    }

    /// How long the process is gone: not at all, for less than a lease, or for longer.
    fn rest(&mut self) -> Duration {
        match self.random.below(8) {
            0 | 1 => Duration::ZERO,
            2..5 => self.random.between(Duration::from_millis(1), Duration::from_millis(300)),
            5 | 6 => self.random.between(Duration::ZERO, self.ttl),
            _ => self.random.between(self.ttl, self.ttl * 2),
        }
    }

    fn some_time(&mut self) -> Duration {
        self.random.between(Duration::from_millis(20), self.ttl)
    }

    pub(super) fn restart(&mut self) -> SimulatedFault {
        match self.random.below(8) {
            0..3 => SimulatedFault::Machine(self.somebody(), MachineFault::Kill { rest: self.rest() }),
            3 | 4 => SimulatedFault::Machine(self.somebody(), MachineFault::DiesAtRelease { rest: self.rest() }),
            5 => SimulatedFault::Machine(
                self.somebody(),
                MachineFault::StopsHard {
                    after: self.random.between(Duration::ZERO, Duration::from_secs(2)),
                    rest: self.rest(),
                },
            ),
            6 => SimulatedFault::Machine(self.somebody(), MachineFault::Terminate { rest: self.rest() }),
            _ => SimulatedFault::Machine(
                CandidateTarget::Leader,
                MachineFault::CrashLoop {
                    times: 2 + u32::try_from(self.random.below(8)).expect("the number is small"),
                    lives: self.random.between(Duration::from_millis(1), self.ttl / 2),
                },
            ),
        }
    }

    pub(super) fn fault(&mut self) -> SimulatedFault {
        match self.random.below(12) {
            0 | 1 => SimulatedFault::Machine(self.somebody(), MachineFault::AppIll { lasts: self.some_time() }),
            2 => SimulatedFault::Machine(CandidateTarget::Everybody, MachineFault::AppIll { lasts: self.some_time() }),
            3 => SimulatedFault::Machine(CandidateTarget::Leader, MachineFault::WorkEnds { fails: true }),
            4 => SimulatedFault::Machine(CandidateTarget::Leader, MachineFault::WorkEnds { fails: false }),
            _ => self.restart(),
        }
    }
}

impl EtcdWorld {
    /// Starts a second process of the first candidate, on a copy of the first one's folder. `back`: it is the other way
    /// round. The copy says that its process has lived long enough for its term to be resumed.
    pub(super) fn copies_folder(&mut self, back: bool) -> bool {
        let Some(twin) = self.store.setup.twin else { return false };
        let (from, to) = if back { (twin, 0) } else { (0, twin) };
        // The copy must resume. A release would take the lock from the original, which no rule can prevent.
        let Some(mut kept) = self.nodes[from].kept.clone() else { return false };
        if !kept.is_resumable() {
            return false;
        }
        kept.began = Instant::from_nanos(0);
        if self.nodes[to].pause.is_some() {
            return false;
        }
        self.nodes[to].kept = Some(kept);
        self.restarts(to, 1);
        true
    }
}
