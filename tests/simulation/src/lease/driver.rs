//! Turns of the drivers. In a turn the candidate first handles its deadline, if that has passed, and then the event.
//! Then the driver publishes the view and carries out the effects. The process can be stopped between any two of these
//! steps.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether::election::{
    AppHealth, Effect, Epoch, Event, LeaseAnswer, LeaseEffect, LeaseEvent, Named as _, Notice, Revision,
};

use super::LeaseRule;
use super::machine::{LeasePausePoint, LeaseTurnStep, MachinePause};
use super::rules::{effects_per_input_are_bounded, no_hot_loop};
use super::world::{LeaseWorld, LeaseWorldEvent};

/// One release in this many waits for an answer whose client reads slowly.
const SLOW_ANSWER_ONE_IN: u64 = 8;
/// One write in this many to the folder does not happen.
const NOT_WRITTEN_ONE_IN: u64 = 10;

impl LeaseWorld {
    pub(super) fn starts(&mut self, place: usize) {
        let machine = &mut self.machines[place];
        if machine.process.is_some() {
            return;
        }
        if let Some(pause) = machine.pause {
            return self.at(pause.until + 1, LeaseWorldEvent::Starts { place });
        }
        let mut timings = machine.timings;
        if self.without == Some(LeaseRule::StopTime) {
            let request = bellwether::election::TimingsRequest {
                lease_ttl: Some(timings.lease_ttl()),
                keepalive_interval: Some(timings.keepalive_interval()),
                attempt_timeout: Some(timings.attempt_timeout()),
                safety_margin: Some(timings.safety_margin()),
                answer_validity: Some(timings.answer_validity()),
                drain_timeout: Some(timings.drain_timeout()),
                ..Default::default()
            };
            timings = bellwether::election::Timings::new(request).expect("the same timings are valid with a stop time");
        }
        machine.start(self.now, self.seeds.next_u64(), timings);
        let (life, is_ill, has_application) = (machine.life, machine.ills > 0, machine.has_application);
        self.note(&format!("{place} starts"));
        if has_application {
            let health = if is_ill { AppHealth::Unhealthy } else { AppHealth::Healthy };
            let soon = self.random.nanos(Duration::ZERO, Duration::from_secs(1));
            self.after(soon, LeaseWorldEvent::Tells { place, life, event: Event::AppHealth(health) });
        }
        self.begin_turn(place);
    }

    /// The process ends, normally or not. Its watches are closed. What it has sent is still under way.
    pub(super) fn ends(&mut self, place: usize) {
        let life = self.machines[place].life;
        for server in &mut self.servers {
            server.watches.retain(|watch| watch.machine != place || watch.life != life);
        }
        self.machines[place].end();
    }

    /// The operator has stopped all sidecars, and starts them with a higher epoch.
    pub(super) fn raises_epoch(&mut self) {
        self.epoch += 1;
        self.note(&format!("all sidecars are restarted with epoch {}", self.epoch));
        for place in 0..self.machines.len() {
            self.ends(place);
            self.machines[place].epoch = Epoch(self.epoch);
            let soon = self.random.nanos(Duration::from_millis(1), Duration::from_secs(3));
            self.after(soon, LeaseWorldEvent::Starts { place });
        }
    }

    pub(super) fn stops(&mut self, place: usize, lasts: u64, guest: bool) {
        let machine = &mut self.machines[place];
        if machine.pause.is_some() {
            return;
        }
        if guest {
            machine.clock.stop(self.now);
        }
        machine.pause = Some(MachinePause { until: self.now + lasts, guest });
        self.note(&format!(
            "{place} is stopped for {:?}{}",
            Duration::from_nanos(lasts),
            if guest { " with its clock" } else { "" }
        ));
        self.after(lasts, LeaseWorldEvent::Wakes { place });
    }

    pub(super) fn wakes(&mut self, place: usize) {
        let machine = &mut self.machines[place];
        if machine.pause.is_none_or(|pause| pause.until > self.now) {
            return;
        }
        if machine.pause.take().is_some_and(|pause| pause.guest) {
            machine.clock.resume(self.now);
        }
        self.note(&format!("{place} goes on"));
        let machine = &self.machines[place];
        let life = machine.life;
        let Some(process) = &machine.process else { return };
        let number = process.timer;
        if process.turn.is_empty() {
            let soon = self.random.nanos(Duration::ZERO, Duration::from_millis(5));
            self.after(soon, LeaseWorldEvent::Timer { place, life, number });
        } else {
            // The listeners run on the same thread: they answer nothing before the turn continues.
            self.continue_turn(place, life);
        }
    }

    pub(super) fn recovers(&mut self, place: usize) {
        let machine = &mut self.machines[place];
        machine.ills -= 1;
        if machine.ills == 0 {
            let life = machine.life;
            self.deliver_event(place, life, Event::AppHealth(AppHealth::Healthy));
        }
    }

    // ---- what wakes the loop

    /// An event for the process, which handles it when its loop gets to it.
    pub(super) fn deliver_event(&mut self, place: usize, life: u64, event: Event) {
        let machine = &mut self.machines[place];
        let Some(process) = machine.process.as_mut().filter(|_| machine.life == life) else { return };
        process.inbox.push_back(event);
        if self.machines[place].is_waiting() {
            self.next_turn(place);
        }
    }

    pub(super) fn timer_rings(&mut self, place: usize, life: u64, number: u64) {
        let machine = &self.machines[place];
        let counts = machine.life == life && machine.process.as_ref().is_some_and(|process| process.timer == number);
        if counts && machine.is_waiting() {
            self.next_turn(place);
        }
    }

    fn next_turn(&mut self, place: usize) {
        let process = self.machines[place].process.as_mut().expect("only a running process waits for events");
        let mut event = None;
        while let Some(next) = process.inbox.pop_front() {
            if process.takes(&next) {
                event = Some(next);
                break;
            }
        }
        process.knows = event.as_ref().and_then(version_of).max(process.knows);
        let handled = self.machines[place].handle(self.now, event);
        self.record_result(no_hot_loop(place, handled));
        self.begin_turn(place);
    }

    // ---- a turn

    fn begin_turn(&mut self, place: usize) {
        let steps = if self.without == Some(LeaseRule::ViewFirst) {
            [LeaseTurnStep::Effects, LeaseTurnStep::Publish]
        } else {
            [LeaseTurnStep::Publish, LeaseTurnStep::Effects]
        };
        let machine = &mut self.machines[place];
        let life = machine.life;
        machine.process.as_mut().expect("only a running process has a turn").turn = VecDeque::from(steps);
        if let Some((LeasePausePoint::BeforeView, lasts)) = machine.pause_in_turn {
            machine.pause_in_turn = None;
            return self.stops(place, lasts, false);
        }
        self.continue_turn(place, life);
    }

    /// The next step of the turn under way.
    pub(super) fn continue_turn(&mut self, place: usize, life: u64) {
        let machine = &mut self.machines[place];
        if machine.life != life || machine.pause.is_some() {
            return;
        }
        let Some(process) = &mut machine.process else { return };
        match process.turn.pop_front() {
            Some(LeaseTurnStep::Publish) => self.publishes(place),
            Some(LeaseTurnStep::Effects) => self.carries_out(place),
            None => return,
        }
        let machine = &mut self.machines[place];
        if machine.life != life {
            return;
        }
        if machine.process.as_ref().is_none_or(|process| process.turn.is_empty()) {
            self.end_turn(place);
        } else if let Some((LeasePausePoint::BeforeEffects, lasts)) = machine.pause_in_turn {
            machine.pause_in_turn = None;
            self.stops(place, lasts, false);
        } else {
            // Now and then another process gets the processor in between.
            let most = if self.random.once_in(8) { Duration::from_millis(20) } else { Duration::from_micros(50) };
            let gap = self.random.nanos(Duration::from_micros(1), most);
            self.after(gap, LeaseWorldEvent::Step { place, life });
        }
    }

    /// Shows the candidate's current view to the listeners.
    fn publishes(&mut self, place: usize) {
        let process = self.machines[place].process.as_mut().expect("only a running process has a turn");
        process.published = process.candidate.view().clone();
        let term = process.published.leader.as_ref().map(|leader| leader.term).filter(|term| term.token.0 > 0);
        process.named = process.named.max(term);
        if let Some(version) = process.knows {
            self.judge.knows(place, version);
        }
    }

    fn end_turn(&mut self, place: usize) {
        let machine = &mut self.machines[place];
        let life = machine.life;
        let Some(process) = &mut machine.process else { return };
        process.timer += 1;
        let number = process.timer;
        if !process.inbox.is_empty() {
            let soon = self.random.nanos(Duration::ZERO, Duration::from_micros(20));
            self.after(soon, LeaseWorldEvent::Timer { place, life, number });
        } else if let Some(at) = self.machines[place].wakes_at(self.now) {
            let most = if self.random.once_in(20) { Duration::from_millis(60) } else { Duration::from_millis(1) };
            let late = self.random.nanos(Duration::ZERO, most);
            self.at(at + late, LeaseWorldEvent::Timer { place, life, number });
        }
    }

    // ---- effects

    fn carries_out(&mut self, place: usize) {
        let (life, mut count) = (self.machines[place].life, 0);
        while self.machines[place].life == life {
            let process = self.machines[place].process.as_mut().expect("only a running process has a turn");
            let Some(effect) = process.candidate.poll_effect() else { break };
            count += 1;
            self.tally.effects.note(&effect);
            self.carries_out_one(place, effect);
        }
        self.tally.effects.end_turn();
        self.record_result(effects_per_input_are_bounded(place, count));
    }

    fn carries_out_one(&mut self, place: usize, effect: Effect) {
        let life = self.machines[place].life;
        match effect {
            Effect::Lease(LeaseEffect::Request(request)) => self.sends(place, request),
            Effect::Lease(LeaseEffect::Watch { watch, from }) => self.asks_for_watch(place, watch, from),
            Effect::Lease(LeaseEffect::Unwatch(watch)) => {
                self.machines[place].process.as_mut().expect("the process is running").watches.remove(&watch);
            }
            Effect::SettleAnswers(id) => {
                let most =
                    if self.random.once_in(SLOW_ANSWER_ONE_IN) { Duration::from_secs(5) } else { Duration::ZERO };
                let later = self.random.nanos(Duration::ZERO, most);
                self.after(later, LeaseWorldEvent::Settles { place, life, id });
            }
            Effect::StartWork { id, until, .. } | Effect::ExtendWork { id, until } => {
                self.starts_work(place, id, until);
            }
            Effect::StopWork { id, kill_at } => self.stops_work(place, id, kill_at),
            // Now and then the disk is full, or slow. Saved state is always removed when it must be: the candidate
            // relies on it.
            Effect::Remember(memory) if self.random.once_in(NOT_WRITTEN_ONE_IN) => drop(memory),
            Effect::Remember(memory) => self.machines[place].remembers(memory),
            Effect::Forget => self.machines[place].folder = None,
            Effect::Tell(notice) => self.record_notice(place, &notice),
            Effect::Exit => {
                self.note(&format!("{place} exits"));
                let rest = self.machines[place].rest;
                self.ends(place);
                self.after(rest, LeaseWorldEvent::Starts { place });
            }
            other => unreachable!("{other:?} is another lock's, or for who publishes"),
        }
    }

    fn record_notice(&mut self, place: usize, notice: &Notice) {
        if let Notice::StoreReset { seen, now } = notice {
            self.note(&format!("{place} notices that the store was restored: {now} after {seen}"));
        }
        let Notice::Transition { from, to, reason, term } = notice else { return };
        *self.tally.transitions.entry((*from, *to, *reason)).or_default() += 1;
        let term = term.map(|term| format!(", term {term}")).unwrap_or_default();
        self.note(&format!("{place}: {} → {} ({}){term}", from.as_str(), to.as_str(), reason.as_str()));
    }
}

/// The version of the store that an event shows.
fn version_of(event: &Event) -> Option<Revision> {
    let Event::Lease(event) = event else { return None };
    match event {
        LeaseEvent::Answered { result: Ok(LeaseAnswer::Read { at, .. }), .. } | LeaseEvent::Deleted { at, .. } => {
            Some(*at)
        }
        LeaseEvent::Answered { result: Ok(LeaseAnswer::Written(object)), .. } | LeaseEvent::Changed { object, .. } => {
            Some(object.version)
        }
        LeaseEvent::Answered { result: Err(_), .. } | LeaseEvent::WatchEnded { .. } => None,
    }
}
