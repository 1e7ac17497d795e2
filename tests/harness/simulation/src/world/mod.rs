//! A world: machines, a [`Store`], and the events of a run. All times are true times, in nanoseconds.

mod application;
mod deputies;
mod drains;
mod driver;
mod faults;
mod folder;
mod guardian;
mod invariants;
mod judge;
mod node;
mod proxy;
mod slow_store;
mod store;
mod succession;
mod work;

use std::time::Duration;

use bellwether_election::Event;
use bellwether_election::workers::Worker;
use bellwether_types::ids::OpId;

pub(crate) use deputies::with_lease_for_deputies;
pub(crate) use faults::MachineFault;
#[cfg(test)]
pub(crate) use guardian::{Guardian, GuardianInstant};
pub(crate) use invariants::{InvariantResult, broken};
pub(crate) use judge::{Answering, Judge, LeaderKind, LockFacts};
pub(crate) use node::{CandidateFeatures, Node, PausePoint};
#[cfg(test)]
pub(crate) use node::{NodeProcess, Pause};
pub(crate) use store::{Outage, Store, StoreFault};

use crate::agenda::Agenda;
use crate::random::SeededRandom;
use crate::{Control, FaultProfile, RunOutcome, RunTally, Scenario, Violation, panics, trace};
use deputies::{Deputies, DeputyEvent};
use succession::{HandoverFault, PodFault, Succession};

/// On a record, no sidecar has a shorter lease.
pub(crate) const SHORTEST_LEASE: Duration = Duration::from_secs(3);

/// An event that happens at its time.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "few events wait at a time, and many of them are of the large kind")]
pub(crate) enum WorldEvent<E> {
    Store(E),
    Deputies(DeputyEvent),
    /// The fault with this number happens.
    Fault(usize),
    /// The fault with this number is a handover.
    HandsOver {
        number: usize,
        fault: HandoverFault,
    },
    /// The fault with this number is one of a pod.
    PodFails {
        number: usize,
        node: usize,
        fault: PodFault,
        lasts: Duration,
    },
    /// The fault with this number ends a worker for a while.
    WorkerEnds {
        number: usize,
        node: usize,
        worker: Worker,
        lasts: Duration,
    },
    /// The second part of a fault hits this machine.
    Strikes {
        node: usize,
        fault: MachineFault,
    },
    /// The process receives an event.
    Tells {
        node: usize,
        life: u64,
        event: Event,
    },
    /// The current turn continues.
    Step {
        node: usize,
        life: u64,
    },
    /// The loop wakes, unless it has had a turn since.
    Timer {
        node: usize,
        life: u64,
        number: u64,
    },
    /// A stopped process or guest continues.
    Wakes {
        node: usize,
    },
    /// A machine's process starts, unless one runs.
    Starts {
        node: usize,
    },
    /// Answers that were given out may have expired.
    Settles {
        node: usize,
        life: u64,
        op: OpId,
    },
    /// A process of this life is killed, unless it has ended.
    Dies {
        node: usize,
        life: u64,
        rest: Duration,
    },
    /// The process of a machine is killed, and starts again at once.
    Crashes {
        node: usize,
    },
    /// The guardians of a machine look at its clocks.
    Guards {
        node: usize,
    },
    /// The first check of an application has a result.
    AppChecked {
        node: usize,
        life: u64,
    },
    /// The result of a check reaches the candidate.
    HealthArrives {
        node: usize,
        life: u64,
    },
    /// An application is unhealthy for one reason less.
    AppRecovers {
        node: usize,
    },
    /// An owner that finishes its work sends its next request.
    OwnerAsks {
        node: usize,
    },
    /// Nothing happens, but all candidates are checked.
    Look,
}

impl<E> From<E> for WorldEvent<E> {
    fn from(event: E) -> Self {
        Self::Store(event)
    }
}

/// A fault and its time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlannedFault<F> {
    pub(crate) at: u64,
    pub(crate) fault: F,
}

/// One run.
pub(crate) struct World<S: Store> {
    pub(crate) now: u64,
    pub(crate) store: S,
    pub(crate) nodes: Vec<Node>,
    pub(crate) control: Option<Control>,
    pub(crate) tally: RunTally,
    /// Everything was repaired, so faults that have begun take no further steps.
    pub(crate) healed: bool,
    /// What broke first.
    pub(crate) broken: Option<Violation>,
    /// Random numbers for the machines: how long turns take, how late timers are.
    pub(crate) random: SeededRandom,
    /// Random numbers for what candidates have besides their election.
    pub(crate) feature_random: SeededRandom,
    /// Present in the fault profile `successors`.
    succession: Option<Succession>,
    /// Present in the fault profile `deputies`.
    deputies: Option<Deputies>,
    /// It refuses requests only in the fault profile `slow`.
    proxy: proxy::Proxy,
    seeds: SeededRandom,
    plan: Vec<PlannedFault<S::Fault>>,
    agenda: Agenda<WorldEvent<S::Event>>,
    events: u64,
    /// How many requests all candidates have sent to the store.
    requests: u64,
    trace: Vec<String>,
    /// The trace has each event and effect of each candidate.
    traces_turns: bool,
}

impl<S: Store> World<S> {
    pub(crate) fn new(scenario: &Scenario, store: S, nodes: Vec<Node>) -> Self {
        Self {
            now: 0,
            store,
            nodes,
            control: scenario.control,
            tally: RunTally::default(),
            healed: false,
            broken: None,
            random: SeededRandom::of(scenario.seed, "machines"),
            feature_random: SeededRandom::of(scenario.seed, "company in the world"),
            succession: None,
            deputies: None,
            proxy: proxy::Proxy::default(),
            seeds: SeededRandom::of(scenario.seed, "candidates"),
            plan: Vec::new(),
            agenda: Agenda::new(),
            events: 0,
            requests: 0,
            trace: Vec::new(),
            traces_turns: scenario.traces_turns,
        }
    }

    /// The machines and the store of a storm, for a profile that causes its own faults.
    fn without_faults(scenario: &Scenario) -> Self {
        let storm = Scenario { profile: FaultProfile::Storm, ..scenario.clone() };
        let drawn = S::world(&storm);
        let (left_out, bare) =
            ((0..drawn.tally.faults_planned).collect(), storm.bare || drawn.store.has_other_programs());
        let mut world = S::world(&Scenario { left_out, bare, ..storm });
        world.store.calm_network();
        world
    }

    fn longest_lease(&self) -> Duration {
        self.nodes.iter().map(|node| node.timings.lease_ttl()).max().unwrap_or_default()
    }

    pub(crate) fn schedule_faults(&mut self, plan: Vec<PlannedFault<S::Fault>>, left_out: &[usize]) {
        for (number, planned) in plan.iter().enumerate().filter(|(number, _)| !left_out.contains(number)) {
            self.at(planned.at, WorldEvent::Fault(number));
        }
        self.tally.faults_planned = plan.len();
        self.plan = plan;
    }

    /// Plays until an invariant breaks, or until the end of the run.
    pub(crate) fn play(self) -> RunOutcome {
        self.play_with(|world| {
            S::play(world);
            world.play_calm_deputies();
            world.play_calm_handovers();
        })
    }

    fn play_with(mut self, steps: impl FnOnce(&mut Self)) -> RunOutcome {
        let played = panics::catch(|| steps(&mut self));
        self.record_result(played);
        self.store.count_excuses(&mut self.tally);
        self.tally.simulated = Duration::from_nanos(self.now);
        RunOutcome { verdict: self.broken.map_or(Ok(()), Err), trace: self.trace, tally: self.tally }
    }

    pub(crate) fn at(&mut self, at: u64, event: impl Into<WorldEvent<S::Event>>) {
        self.agenda.add(at.max(self.now), event.into());
    }

    pub(crate) fn after(&mut self, delay: u64, event: impl Into<WorldEvent<S::Event>>) {
        self.at(self.now + delay, event);
    }

    pub(crate) fn note(&mut self, what: impl AsRef<str>) {
        self.trace.push(trace::line(self.now, what.as_ref()));
    }

    /// Records the first violation, which ends the run.
    pub(crate) fn record_result(&mut self, verdict: InvariantResult) {
        if let Err(violation) = verdict
            && self.broken.is_none()
        {
            self.note(format!("BROKEN {violation}"));
            self.broken = Some(violation);
        }
    }

    /// Plays all events before `end`.
    pub(crate) fn run_until(&mut self, end: u64) {
        while self.broken.is_none() {
            if self.has_deputies() {
                // Each ping leaves such timers behind. Elsewhere they stay, because the judge asks for answers at each event.
                self.agenda.skip_while(|event| {
                    matches!(*event, WorldEvent::Timer { node, life, number } if !self.nodes[node].has_timer(life, number))
                });
            }
            let inside = self.store.next_at();
            let next = self.agenda.next_at().into_iter().chain(inside).min().filter(|next| *next < end);
            if next.unwrap_or(end) > self.now {
                self.now = next.unwrap_or(end);
                S::look(self);
            }
            let Some(next) = next else { return };
            self.events += 1;
            assert!(self.events < S::EVENTS_MAX, "the simulated time does not advance at {}", self.now);
            if inside == Some(next) {
                self.store.advance(self.now);
            } else if let Some((_, event)) = self.agenda.take_first() {
                self.dispatch(event);
            }
            S::look(self);
        }
    }

    fn dispatch(&mut self, event: WorldEvent<S::Event>) {
        match event {
            WorldEvent::Store(event) => S::handle_event(self, event),
            WorldEvent::Deputies(event) => self.handle_deputy_event(event),
            WorldEvent::Fault(number) => self.fault_happens(number),
            WorldEvent::HandsOver { number, fault } => self.hands_over(number, fault),
            WorldEvent::PodFails { number, node, fault, lasts } => self.pod_fails(number, node, fault, lasts),
            WorldEvent::WorkerEnds { number, node, worker, lasts } => self.worker_ends(number, node, worker, lasts),
            WorldEvent::Strikes { node, fault } => {
                self.strike(node, fault);
            }
            WorldEvent::Tells { node, life, event } => self.deliver_event(node, life, event),
            WorldEvent::Step { node, life } => self.continue_turn(node, life),
            WorldEvent::Timer { node, life, number } => self.timer_rings(node, life, number),
            WorldEvent::Wakes { node } => self.wakes(node),
            WorldEvent::Starts { node } => self.starts(node),
            WorldEvent::Settles { node, life, op } => self.settles(node, life, op),
            WorldEvent::Dies { node, life, rest } => self.dies(node, life, rest),
            WorldEvent::Crashes { node } => self.crashes(node),
            WorldEvent::Guards { node } => self.guards(node),
            WorldEvent::AppChecked { node, life } => self.application_is_checked(node, life),
            WorldEvent::HealthArrives { node, life } => self.health_arrives(node, life),
            WorldEvent::AppRecovers { node } => self.application_recovers(node),
            WorldEvent::OwnerAsks { node } => self.owner_asks(node),
            WorldEvent::Look => {}
        }
    }

    fn fault_happens(&mut self, number: usize) {
        let fault = self.plan[number].fault;
        if let Some(kind) = S::inject_fault(self, fault) {
            self.note(format!("fault {number}: {fault:?}"));
            self.tally.count_fault(kind);
        }
    }
}
