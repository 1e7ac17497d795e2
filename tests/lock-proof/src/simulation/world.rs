//! The state of a run, and its loop.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Arguments;
use std::time::Duration;

use bellwether_core::election::{Random, Term};
use bellwether_core::locks::{SessionId, Slot, WatchReport};
use bellwether_core::model::{ClaimStore, StoreKind};

use super::clients::Client;
use super::machines::Machine;
use super::network::Sent;
use super::phases::Phase;
use super::plan::Plan;
use super::workers::Workers;
use super::{Run, Tally};
use crate::rights::Rights;
use crate::{Outcome, Promise, Verdict};

/// Twenty times as many as the busiest run needs.
const STEPS_MAX: u64 = 5_000_000;

pub(super) enum Event {
    /// A call reaches the store.
    Arrives(Sent),
    /// A call ends for its process, unless it has ended before.
    Ends(Sent, Outcome),
    /// The watch with this number reports to this machine.
    Reports(usize, u64, WatchReport),
    Thaws(usize),
    Starts(usize),
    /// The client acts, unless it has made another plan since the one with this number.
    Acts(usize, u64),
    /// The same for a worker.
    Works(usize, u64),
    Fault,
    /// etcd looks for leases that have ended.
    Expiry,
    /// A former leader of etcd does so.
    FormerLeaderRevokes,
    /// etcd gets another leader while claims move.
    Elects,
    /// The run looks whether its phase is over.
    Review,
}

pub(super) struct World<'a> {
    pub plan: Plan,
    pub random: Random,
    /// The true time.
    pub now: Duration,
    pub phase: Phase,
    pub phase_began: Duration,
    pub store: ClaimStore,
    /// Earlier states of the store that a replica server or a cache may have, each with the time of its end.
    pub history: VecDeque<(Duration, ClaimStore)>,
    /// The store before the last raise of the longest lease. A replica server can lag that far.
    pub before_raise: Option<ClaimStore>,
    pub store_down_until: Duration,
    /// Rewrites that reach the store only after a release of their slot.
    pub held_back: Vec<Sent>,
    pub machines: Vec<Machine>,
    pub clients: Vec<Client>,
    pub workers: Workers,
    pub rights: Rights,
    /// When an operator has deleted the record of a term.
    pub deleted: BTreeMap<(Slot, Term), Duration>,
    /// The same for sessions. Their processes can claim until they notice it.
    pub deleted_sessions: BTreeMap<SessionId, Duration>,
    agenda: BTreeMap<(Duration, u64), Event>,
    last_number: u64,
    tally: &'a mut Tally,
    lines: Option<&'a mut Vec<String>>,
}

impl<'a> World<'a> {
    pub fn new(
        Run { kind, has_shards, seed, .. }: Run,
        tally: &'a mut Tally,
        lines: Option<&'a mut Vec<String>>,
    ) -> Self {
        let mut random = Random::from_seed(seed);
        let mut plan = Plan::draw(kind, &mut random);
        if has_shards {
            plan.add_shards(&mut random);
        }
        let of_machines = plan.machines.iter().enumerate();
        Self {
            machines: plan.machines.iter().map(|_| Machine::default()).collect(),
            clients: of_machines.flat_map(|(at, it)| (0..it.clients).map(move |_| Client::on(at))).collect(),
            workers: Workers::draw(&plan, &mut random),
            plan,
            random,
            now: Duration::ZERO,
            phase: Phase::Faults,
            phase_began: Duration::ZERO,
            store: ClaimStore::new(kind),
            history: VecDeque::new(),
            before_raise: None,
            store_down_until: Duration::ZERO,
            held_back: Vec::new(),
            rights: Rights::default(),
            deleted: BTreeMap::new(),
            deleted_sessions: BTreeMap::new(),
            agenda: BTreeMap::new(),
            last_number: 0,
            tally,
            lines,
        }
    }

    pub fn play(&mut self) -> Verdict {
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{:?}", self.plan));
        }
        for at in 0..self.machines.len() {
            self.start(at);
        }
        self.schedule(Duration::from_secs(1), Event::Fault);
        self.schedule(Duration::ZERO, Event::Review);
        if self.plan.kind == StoreKind::Etcd {
            self.schedule(Duration::ZERO, Event::Expiry);
        }
        for _ in 0..STEPS_MAX {
            if self.phase == Phase::Over {
                return Ok(());
            }
            self.step()?;
        }
        Promise::NoSpin.unless(false, || format!("{STEPS_MAX} steps in {:?}", self.now))
    }

    fn step(&mut self) -> Verdict {
        let next = self.agenda.first_entry().expect("a review is always planned");
        let timeouts = self.machines.iter().enumerate().filter_map(|(at, machine)| Some((machine.wakes_at()?, at)));
        if let Some((time, at)) = timeouts.min().filter(|(time, _)| *time < next.key().0) {
            self.now = self.now.max(time);
            return self.hand_in(at, None);
        }
        self.now = next.key().0;
        match next.remove() {
            Event::Arrives(sent) => self.arrive(sent)?,
            Event::Ends(sent, outcome) => self.end_call(sent, outcome)?,
            Event::Reports(at, watch, report) => self.report(at, watch, report)?,
            Event::Thaws(at) => self.thaw(at)?,
            Event::Starts(at) => self.start(at),
            Event::Acts(client, plan) => self.act(client, plan)?,
            Event::Works(worker, plan) => self.work(worker, plan)?,
            Event::Fault => self.cause_fault()?,
            Event::Expiry => self.expire_leases(),
            Event::FormerLeaderRevokes => self.revoke_as_former_leader(),
            Event::Elects => {
                self.count("elections during a move");
                self.elect();
            }
            Event::Review => self.review()?,
        }
        Ok(())
    }

    pub fn schedule(&mut self, time: Duration, event: Event) {
        let number = self.number();
        self.agenda.insert((time.max(self.now), number), event);
    }

    /// A number that nothing else in this run has.
    pub const fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub fn count(&mut self, what: &'static str) {
        *self.tally.entry(what).or_default() += 1;
    }

    pub fn log(&mut self, text: Arguments<'_>) {
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{:>10.6} {text}", self.now.as_secs_f64()));
        }
    }
}
