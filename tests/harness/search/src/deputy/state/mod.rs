//! One state of the search, and what happens in it without a fault.

mod faults;
mod network;
mod replica;
mod steps;
mod words;

use bellwether_election::{Effect, Peer};
use bellwether_types::ids::DeputyId;
use bellwether_types::time::{ClockReading, Instant};
use bellwether_types::timings::FAILOVER_TIME_DEFAULT;

use self::network::{Awaited, Body, Message, Network};
use self::replica::{Replica, Work};
use crate::deputy::Violation;
use crate::deputy::bounds::{Fault, Order, Sight};
use crate::deputy::hashed::Hashed;
use crate::deputy::process::{self, Input, Output, Reaction};
use crate::deputy::search::Search;
use crate::deputy::step::Step;
use crate::deputy::store::{Call, Deed, Reply, Store};
use crate::memo::Unhashed;

/// Stands for the candidates that are not among the replicas. Its clock is also that of the store.
const STRANGER: u8 = u8::MAX;
/// A failover in etcd takes less than half as many. Without a limit, calls that repeat at once would never end a search.
const STEPS_PER_TICK_MAX: u8 = 200;

#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct State {
    ticks: u8,
    /// The tick at which the search began.
    began: u8,
    steps_in_tick: Unhashed<u8>,
    faults_left: u8,
    replicas: Vec<Replica>,
    network: Network,
    store: Hashed<Store>,
    /// Whose claim the store has carried out last. A failover does not undo that: its sender may have led.
    claimer: u8,
    /// The first deputy that the lock has named.
    first_deputy: Option<DeputyId>,
    /// The last release was a deputy's, and the lease lasts until then.
    lease_ends: Option<Instant>,
    /// What the last step has shown.
    sight: Option<Sight>,
    pub violation: Option<Violation>,
}

impl State {
    /// The first state of the search. Replica A leads when the bound's own steps begin.
    pub fn first(search: &Search) -> Self {
        let mut state = Self {
            ticks: 0,
            began: 0,
            steps_in_tick: Unhashed(0),
            faults_left: u8::MAX,
            replicas: Vec::new(),
            network: Network::default(),
            store: Store::empty(search.bound.kind, search.bound.clock(STRANGER, 0)),
            claimer: 0,
            first_deputy: None,
            lease_ends: None,
            sight: None,
            violation: None,
        };
        for step in [Step::Join, Step::Tick, Step::Tick].iter().chain(search.bound.start) {
            state =
                if *step == Step::Join { state.before_next_call(search) } else { state.at_rest_after(search, *step) };
        }
        Self { began: state.ticks, faults_left: search.bound.faults, ..state }
    }

    /// Another replica has started. A standby is about to call the leader, which it may do after a random time.
    fn before_next_call(&self, search: &Search) -> Self {
        let mut state = self.clone().at_rest(search);
        let links = state.network.links.len();
        state.take(search, Step::Join);
        let has_called = |it: &Self| it.replicas.len() == 1 || it.network.links.len() > links || it.violation.is_some();
        let mut later = state.clone().at_rest(search);
        while !has_called(&later) {
            state = later;
            later = state.at_rest_after(search, Step::Tick);
        }
        state
    }

    fn at_rest_after(&self, search: &Search, step: Step) -> Self {
        let mut state = self.clone().at_rest(search);
        if state.violation.is_none() {
            state.take(search, step);
        }
        state.at_rest(search)
    }

    fn at_rest(mut self, search: &Search) -> Self {
        loop {
            let Some(step) = self.deliveries(search.bound).next().filter(|_| self.violation.is_none()) else { break };
            self.take(search, step);
        }
        self
    }

    /// Takes the step, and judges the result.
    pub fn take(&mut self, search: &Search, step: Step) {
        self.sight = None;
        let result = match step {
            Step::Tick => {
                self.tick(search);
                Ok(())
            }
            Step::Wake(replica) => self.turn(search, replica, None),
            Step::Deliver(place) => self.deliver(search, place.into()),
            other => self.disturb(search, other),
        };
        self.drop_useless_messages(search);
        // Runs can meet again only where equal processes have equal hashes. In a fixed order that is rare within a tick.
        if step == Step::Tick || search.bound.order == Order::Any {
            self.replicas.iter_mut().for_each(|it| it.process = search.known_by_text(&it.process));
        }
        self.steps_in_tick.0 = if step == Step::Tick { 0 } else { self.steps_in_tick.0 + 1 };
        let is_endless = (self.steps_in_tick.0 == STEPS_PER_TICK_MAX).then_some(Violation::HotLoop);
        let harm = || self.acting_besides(search, self.claimer).or_else(|| self.needless_dismissal(search));
        self.violation = result.err().or_else(harm).or(is_endless);
    }

    fn needless_dismissal(&self, search: &Search) -> Option<Violation> {
        let is_only_deaf = search.bound.kinds == [Fault::Deafness] && self.claimer == 0 && self.replicas[0].is_deaf;
        (is_only_deaf && self.store.deputy().is_none() && !self.store.is_free(self.now(search, STRANGER).boot))
            .then_some(Violation::NeedlessDismissal)
    }

    /// The invariant, if `claimer` has claimed last.
    fn acting_besides(&self, search: &Search, claimer: u8) -> Option<Violation> {
        let others = (0..).zip(&self.replicas).filter(|(replica, _)| *replica != claimer);
        others.into_iter().find_map(|(replica, it)| it.acts(self.now(search, replica)))
    }

    pub fn shows(&self, search: &Search, sight: Sight) -> bool {
        let Some(first) = self.replicas.first() else { return false };
        let view = first.view();
        let leads = view.leads(self.now(search, 0));
        let deputy = self.store.deputy().filter(|_| leads && view.deputy.is_some());
        match sight {
            Sight::OldRenewal => {
                let left = self.store.lease_end().map(|end| end.since(self.now(search, STRANGER).boot));
                deputy.is_some()
                    && left.is_some_and(|left| {
                        left + search.bound.failover_time.unwrap_or(FAILOVER_TIME_DEFAULT) < search.bound.lease
                    })
            }
            Sight::SecondDeputy => deputy.is_some() && deputy != self.first_deputy,
            Sight::ResumedTerm => leads && first.generation > 0,
            Sight::EarlySuccessor | Sight::LateWrite | Sight::Rewrite => self.sight == Some(sight),
        }
    }

    fn now(&self, search: &Search, replica: u8) -> ClockReading {
        search.bound.clock(replica, self.ticks)
    }

    fn replica(&mut self, replica: u8) -> &mut Replica {
        &mut self.replicas[usize::from(replica)]
    }

    fn tick(&mut self, search: &Search) {
        self.ticks += 1;
        if let Some(store) = self.store.expire(self.now(search, STRANGER).boot) {
            self.store = store;
            self.report_changes();
        }
        for (replica, it) in (0..).zip(&mut self.replicas) {
            let now = search.bound.clock(replica, self.ticks);
            if !it.is_frozen {
                it.send_order();
            }
            it.answer(now, search.bound.answer_validity);
            while let Some(report) = it.take_report(now) {
                self.network.send(replica, Body::Local(report));
            }
        }
    }

    fn deliver(&mut self, search: &Search, place: usize) -> Result<(), Violation> {
        let Message { replica, body, .. } = self.network.messages.remove(place);
        let input = match body {
            Body::Call(call, awaited) => {
                let reply = self.land(search, replica, &call);
                match awaited {
                    Some(it) => self.network.send(replica, Body::Answer(Input::Answered(it.id, reply), it)),
                    None => self.sight = self.sight.or(Some(Sight::LateWrite)),
                }
                self.report_changes();
                return Ok(());
            }
            Body::Heartbeat(_, event) => Input::Heartbeat(event),
            Body::Answer(input, _) | Body::Watch(input) | Body::Local(input) => input,
        };
        self.turn(search, replica, Some(&input))
    }

    fn land(&mut self, search: &Search, sender: u8, call: &Hashed<Call>) -> Hashed<Reply> {
        let now = self.now(search, STRANGER);
        let landing = search.landings.get((&self.store, call, now), || self.store.land(call, now));
        match landing.deed {
            Some(Deed::Release) => self.lease_ends = self.store.lease_end().filter(|_| sender != self.claimer),
            Some(Deed::Claim) => {
                self.claimer = sender;
                self.sight = self.lease_ends.take().filter(|end| now.boot < *end).map(|_| Sight::EarlySuccessor);
            }
            Some(Deed::Rewrite) => self.sight = Some(Sight::Rewrite),
            None => {}
        }
        if let Some(store) = landing.store {
            self.first_deputy = self.first_deputy.or(store.deputy());
            self.store = store;
        }
        landing.reply
    }

    fn report_changes(&mut self) {
        for (replica, it) in (0..).zip(&mut self.replicas) {
            for watch in &mut it.watches {
                for event in self.store.report(watch) {
                    self.network.send_report(replica, watch.id, event);
                }
            }
        }
    }

    fn turn(&mut self, search: &Search, replica: u8, input: Option<&Input>) -> Result<(), Violation> {
        let now = self.now(search, replica);
        let process = &self.replicas[usize::from(replica)].process;
        let reaction = search.turns.get((process, now, input), || process::turn(process, now, input));
        self.carry_out(search, replica, reaction)
    }

    fn carry_out(&mut self, search: &Search, replica: u8, reaction: Reaction) -> Result<(), Violation> {
        let ((process, outputs), now) = (reaction?, self.now(search, replica));
        let it = self.replica(replica);
        it.send_order();
        it.process = process;
        it.answer(now, search.bound.answer_validity);
        for output in outputs.iter() {
            match output {
                Output::Call { .. } if self.replica(replica).is_isolated => {}
                Output::Call { id, call, timeout_at } => {
                    let awaited = Awaited { id: *id, timeout_at: *timeout_at };
                    self.network.send(replica, Body::Call(call.clone(), Some(awaited)));
                }
                Output::CloseStream(id) => self.network.close_stream(replica, *id),
                Output::Watch(watch) => {
                    self.replica(replica).watches.push(watch.clone());
                    self.report_changes();
                }
                Output::Unwatch(id) => {
                    self.replica(replica).watches.retain(|watch| watch.id != *id);
                    self.network.drop_reports(replica, *id);
                }
                Output::Remember(memory) => self.replica(replica).saved = Some(memory.clone()),
                Output::Other(effect) => self.carry_out_effect(search, replica, effect),
            }
        }
        Ok(())
    }

    fn carry_out_effect(&mut self, search: &Search, replica: u8, effect: &Effect) {
        let (it, stop_time) = (&mut self.replicas[usize::from(replica)], search.bound.stop_time());
        match effect {
            Effect::Heartbeat(effect) => {
                let sender = (replica, it.generation);
                let listener = |peer: &Peer| {
                    let mut all = (0..).zip(&self.replicas);
                    all.find(|(replica, it)| process::key_of(*replica, it.generation) == peer.key)
                        .map(|(found, _)| found)
                };
                self.network.carry_out(sender, effect.clone(), listener);
            }
            Effect::StartWork { id, until, .. } => it.work = Some(Work::new(*id, until.boot().after(stop_time))),
            Effect::ExtendWork { until, .. } => {
                it.work.iter_mut().for_each(|work| work.extend(until.boot().after(stop_time)));
            }
            Effect::StopWork { kill_at, .. } => it.work.iter_mut().for_each(|work| work.stop(*kill_at)),
            Effect::AwaitResponseExpiry(id) => it.settling = Some(*id),
            Effect::DeleteState => it.saved = None,
            other => unreachable!("no candidate of a search asks for {other:?}"),
        }
    }

    /// The core ignores an answer after its timeout. So only a write that can still succeed outlasts that.
    fn drop_useless_messages(&mut self, search: &Search) {
        self.network.messages.retain_mut(|message| {
            let now = search.bound.clock(message.replica, self.ticks).boot;
            match &mut message.body {
                Body::Call(call, awaited) => {
                    awaited.take_if(|awaited| now >= awaited.timeout_at);
                    awaited.is_some() || self.store.may_accept(call)
                }
                Body::Answer(_, awaited) => now < awaited.timeout_at,
                Body::Watch(_) | Body::Heartbeat(..) | Body::Local(_) => true,
            }
        });
    }
}
