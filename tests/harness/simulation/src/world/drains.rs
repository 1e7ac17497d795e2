//! The fault profile `drains`: planned stops that take longer than a lease, with at most one fault in the middle of each.
//! An owner also gets its time after a failed health check.
//!
//! The usual judge checks that the old work has ended before the next leader begins. This file adds the opposite: without
//! a fault, the work has its time.

use std::time::Duration;

use bellwether_types::timings::{RELEASE_RESERVE, StopTime, Timings, TimingsRequest};

use super::driver::request_of;
use super::{MachineFault, Outage, Store, StoreFault, World, WorldEvent, broken};
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::{FaultProfile, Lock, RunOutcome, Scenario};

const STOPS: usize = 4;
/// The drain timeout, in leases. The work needs two of them, and the rest is for a fast clock.
const DRAIN_LEASES: u32 = 3;
/// Enough for a start, a health check and the naming of a deputy.
const CALM_TIME: Duration = Duration::from_secs(5);

/// What happens in the middle of a stop.
#[derive(Clone, Copy, Debug)]
enum Interruption {
    None,
    Machine(MachineFault),
    Store(StoreFault),
}

impl<S: Store> World<S> {
    pub(crate) fn play_drains(scenario: &Scenario) -> RunOutcome {
        let mut random = SeededRandom::of(scenario.seed, "drains");
        let has_deputies = scenario.lock.profiles().contains(&FaultProfile::Deputies) && random.coin();
        let mut world = Self::without_faults(&Scenario { has_deputies, ..scenario.clone() });
        let (lease, works) = (world.longest_lease(), random.coin());
        for node in world.nodes.iter_mut().filter(|node| !node.features.observes) {
            let drain_timeout = Some(lease * DRAIN_LEASES + RELEASE_RESERVE + node.timings.answer_validity());
            let stop_time = if works { StopTime::Default } else { StopTime::NoWork };
            let request = TimingsRequest { drain_timeout, stop_time, ..request_of(node.timings) };
            node.timings = Timings::new(request).expect("the default stop time fits");
            (node.features.works, node.features.saves_state) = (works, node.features.saves_state && !works);
            (node.stop_within, node.drain_takes) = (drain_timeout.filter(|_| !works), Some(lease * 2));
        }
        if has_deputies {
            world.add_deputies(scenario, FaultProfile::Storm);
        }
        world.tally.faults_planned = STOPS;
        world.play_with(|world| {
            for stop in 0..STOPS {
                world.await_successor(lease);
                if let Some(leader) = world.leader().filter(|_| !scenario.left_out.contains(&stop)) {
                    world.stop_slowly(leader, scenario.lock, &mut random);
                }
            }
            world.await_successor(lease);
        })
    }

    /// In half of the runs whose drain timeout is long enough to matter, each application asks for time to stop.
    pub(crate) fn add_owners(&mut self, scenario: &Scenario) {
        let mut random = SeededRandom::of(scenario.seed, "stop_within");
        if random.coin() && !scenario.bare {
            for node in self.nodes.iter_mut().filter(|node| node.timings.drain_timeout() > RELEASE_RESERVE) {
                node.stop_within = Some(random.between(Duration::ZERO, node.timings.drain_timeout() * 2));
            }
        }
    }

    /// The judge makes the request, as it does at every event.
    pub(super) fn owner_asks(&mut self, node: usize) {
        let it = &self.nodes[node];
        let pause = it.timings.answer_validity() / 3;
        if !pause.is_zero() && it.process.as_ref().is_some_and(|it| it.candidate.view().owner_drain.is_some()) {
            self.after(nanos(pause), WorldEvent::OwnerAsks { node });
        }
    }

    fn await_successor(&mut self, lease: Duration) {
        let most = lease * DRAIN_LEASES * 3 + CALM_TIME * 4;
        self.run_for(most, |world| world.leader().is_some());
        if self.leader().is_none() {
            self.record_result(broken("somebody_leads_after_the_heal", format!("nobody does after {most:?}")));
        }
        self.tally.terms += 1;
        self.run_for(CALM_TIME + lease, |_| false);
    }

    fn stop_slowly(&mut self, leader: usize, lock: Lock, random: &mut SeededRandom) {
        let lease = self.longest_lease();
        if self.has_deputies() && random.coin() {
            self.tally.count_fault("standbys that return during a planned stop");
            for standby in (0..self.nodes.len()).filter(|node| *node != leader) {
                self.strike(
                    standby,
                    MachineFault::Terminate { rest: CALM_TIME + random.between(Duration::ZERO, lease) },
                );
            }
            self.run_for(CALM_TIME, |_| false);
        }
        let mut stops = vec![MachineFault::Terminate { rest: CALM_TIME }, MachineFault::Resign { cooldown: lease }];
        if self.nodes[leader].stop_within.is_some() && self.nodes[leader].features.is_checked() {
            stops.push(MachineFault::AppIll { lasts: lease });
        }
        let stop = random.pick(&stops);
        let lasts = random.between(lease / 4, lease * 2);
        let interruption = random.pick(&[
            Interruption::None,
            Interruption::Machine(MachineFault::Pause { lasts }),
            Interruption::Machine(MachineFault::Kill { rest: lasts }),
            Interruption::Machine(MachineFault::Terminate { rest: lasts }),
            Interruption::Machine(MachineFault::WallJump { by: nanos(lasts).cast_signed() }),
            Interruption::Store(StoreFault::FailsOver { lost: 2, isolates_holder: Some(lasts) }),
            Interruption::Store(StoreFault::Cut { loses_requests: true, lasts }),
            Interruption::Store(StoreFault::Outage { kind: Outage::Stopped, lasts }),
        ]);
        let had_work = self.leader() == Some(leader) && self.is_working(leader);
        self.note(format!("{leader} stops slowly: {stop:?}"));
        self.tally.count_fault("planned stop");
        self.strike(leader, stop);
        self.run_for(random.between(lease / 10, lease * 3 / 2), |_| false);
        if had_work && !self.is_working(leader) {
            self.record_result(broken("a_planned_stop_waits_for_the_work", format!("{leader} has cut its work short")));
        }
        self.note(format!("in the middle of the stop: {interruption:?}"));
        match interruption {
            Interruption::None => return,
            // A file has no second server.
            Interruption::Store(StoreFault::FailsOver { .. }) if lock == Lock::File => return,
            Interruption::Machine(fault) => _ = self.strike(leader, fault),
            Interruption::Store(fault) => S::strike_store(self, leader, fault),
        }
        self.run_for(lasts, |_| false);
    }

    fn is_working(&self, node: usize) -> bool {
        let it = &self.nodes[node];
        let promised = it.process.as_ref().and_then(|process| process.acting.promised());
        it.has_live_work() || promised > Some(it.clock.reading(self.now).boot)
    }
}
