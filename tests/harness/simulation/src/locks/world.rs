//! The start of a run, and its loop.

use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::time::Duration;

use bellwether_types::time::ClockReading;

use super::clients::Client;
use super::event::Event;
use super::machines::{Machine, Troubles};
use super::phases::Phase;
use super::plan::{MachinePlan, Plan};
use super::store::{Cluster, SingleServer, Store};
use super::workers::Workers;
use super::{Promise, Rights, Verdict, World};
use crate::agenda::Agenda;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::{RunOutcome, RunTally, Scenario, panics, trace};

/// Twenty times as many as the busiest run needs.
const STEPS_MAX: u64 = 20_000_000;

pub(crate) fn play(scenario: &Scenario) -> RunOutcome {
    let (mut world, mut verdict) = (World::new(scenario), Ok(()));
    let verdict = panics::catch(|| verdict = world.play()).and(verdict);
    if let Err(violation) = &verdict {
        world.note(format_args!("BROKEN {violation}"));
    }
    RunOutcome { verdict, trace: world.trace, tally: RunTally { simulated: world.now, ..world.tally } }
}

impl<'a> World<'a> {
    fn new(scenario: &'a Scenario) -> Self {
        let (plan, mut random) = (Plan::draw(scenario), SeededRandom::of(scenario.seed, "machines"));
        let of_machines = plan.machines.iter().enumerate();
        Self {
            scenario,
            store: if plan.lock.is_in_etcd() {
                Store::Cluster(Box::new(Cluster::draw(scenario.seed)))
            } else {
                Store::Server(Box::new(SingleServer::new(plan.kind())))
            },
            machines: plan.machines.iter().map(|_| Machine::default()).collect(),
            clocks: plan.machines.iter().map(MachinePlan::clock).collect(),
            clock_trouble_until: vec![Duration::ZERO; plan.machines.len()],
            troubles: vec![Troubles::default(); plan.machines.len()],
            clients: of_machines.flat_map(|(at, it)| (0..it.clients).map(move |_| Client::on(at))).collect(),
            workers: Workers::draw(&plan, &mut random),
            plan,
            random,
            network_random: SeededRandom::of(scenario.seed, "network"),
            now: Duration::ZERO,
            phase: Phase::Faults,
            phase_began: Duration::ZERO,
            has_faults: false,
            bad_calls_until: Duration::ZERO,
            rights: Rights::default(),
            deleted: BTreeMap::new(),
            deleted_sessions: BTreeMap::new(),
            claims_returned_at: Duration::ZERO,
            tally: RunTally::default(),
            agenda: Agenda::new(),
            last_number: 0,
            trace: Vec::new(),
        }
    }

    fn play(&mut self) -> Verdict {
        self.trace.push(trace::line(0, format_args!("{:?}", self.plan)));
        if let Store::Cluster(cluster) = &self.store {
            self.trace.push(trace::line(0, format_args!("{:?}", cluster.options)));
        }
        let (faults, left_out) = (self.plan.draw_faults(self.scenario.seed), &self.scenario.left_out);
        self.tally.faults_planned = faults.len();
        for (number, fault) in faults.into_iter().enumerate().filter(|(number, _)| !left_out.contains(number)) {
            self.has_faults = true;
            self.schedule(fault.at, Event::Fault(number, fault));
        }
        for at in 0..self.machines.len() {
            self.start(at);
        }
        self.schedule(Duration::ZERO, Event::Review);
        for _ in 0..STEPS_MAX {
            if self.phase == Phase::Over {
                return Ok(());
            }
            self.step()?;
            if let Store::Cluster(_) = self.store {
                self.forward_outputs()?;
            }
        }
        Promise::NoSpin.unless(false, || format!("{STEPS_MAX} steps in {:?}", self.now))
    }

    /// Plays what is due first: a step inside etcd, the timeout of a process, or an event.
    fn step(&mut self) -> Verdict {
        let next = Duration::from_nanos(self.agenda.next_at().expect("a review is always planned"));
        let timeouts = self.machines.iter().enumerate().filter_map(|(at, machine)| Some((machine.wakes_at()?, at)));
        let timeout = timeouts.min().filter(|(time, _)| *time < next);
        let outside = timeout.map_or(next, |(time, _)| time);
        let inside = self.store_is_due().filter(|due| *due <= outside);
        self.now = self.now.max(inside.unwrap_or(outside));
        if inside.is_some() {
            self.store.cluster().etcd.advance(nanos(self.now));
            return Ok(());
        }
        if let Some((_, at)) = timeout {
            return self.hand_in(at, None);
        }
        match *self.agenda.take_first().expect("it was there just now").1 {
            Event::Arrives(sent) => self.arrive(sent)?,
            Event::Ends(sent, outcome) => self.end_call(sent, outcome)?,
            Event::Reports(at, watch, report) => self.report(at, watch, report)?,
            Event::Thaws(at) => self.thaw(at)?,
            Event::Starts(at) => self.start(at),
            Event::Acts(client, plan) => self.act(client, plan)?,
            Event::Works(worker, plan) => self.work(worker, plan)?,
            Event::Fault(number, fault) => self.cause_fault(number, fault)?,
            Event::Repairs(member) => self.repair(member),
            Event::Elects => self.elect_during_move(),
            Event::Review => self.review()?,
        }
        Ok(())
    }

    fn store_is_due(&self) -> Option<Duration> {
        let Store::Cluster(cluster) = &self.store else { return None };
        cluster.etcd.next_at().map(Duration::from_nanos)
    }

    pub fn schedule(&mut self, time: Duration, event: Event) {
        self.agenda.add(nanos(time.max(self.now)), Box::new(event));
    }

    pub fn reading(&self, machine: usize) -> ClockReading {
        self.clocks[machine].reading(nanos(self.now))
    }

    /// A number that nothing else in this run has.
    pub const fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub fn count(&mut self, what: &'static str) {
        self.tally.count(what, 1);
    }

    pub fn note(&mut self, what: Arguments<'_>) {
        self.trace.push(trace::line(nanos(self.now), what));
    }

    pub fn note_turn(&mut self, what: Arguments<'_>) {
        if self.scenario.traces_turns {
            self.note(what);
        }
    }
}
