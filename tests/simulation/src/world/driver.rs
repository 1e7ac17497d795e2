//! Turns of the drivers, and the effects that concern only the machine itself.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether::election::{
    Call, Effect, Epoch, EtcdEffect, EtcdEvent, Event, Named as _, Notice, OpId, PublicState, Revision,
};

use super::{World, WorldEvent};
use crate::invariants::{effects_per_input_are_bounded, no_hot_loop, queues_are_bounded};
use crate::node::{Pause, PausePoint, TurnStep};
use crate::scenario::Control;

/// One time in this many, the adapter had read an answer before the candidate closed its stream or watch. It still
/// arrives then.
const READ_BEFORE_ONE_IN: u64 = 2;

/// One release in this many waits for an answer whose client reads slowly, up to the limit for such clients.
const SLOW_ANSWER_ONE_IN: u64 = 8;
const SLOW_ANSWER_MAX: Duration = Duration::from_secs(5);

/// The time between two looks at a folder that the guardian of an earlier life holds.
const FOLDER_CHECK_INTERVAL: u64 = 10_000_000;

impl World {
    pub(super) fn starts(&mut self, node: usize) {
        if self.nodes[node].process.is_some() || self.nodes[node].is_away {
            return;
        }
        if let Some(pause) = self.nodes[node].pause {
            return self.at(pause.until + 1, WorldEvent::Starts { node });
        }
        if self.folder_is_held(node) {
            return self.after(FOLDER_CHECK_INTERVAL, WorldEvent::Starts { node });
        }
        let seed = self.seeds.next_u64();
        let epoch = self.nodes[node].epoch;
        self.note(format!("{node} starts with epoch {epoch}"));
        let inheritance = self.inherits(node);
        let timings = match self.control {
            Some(Control::StopTimeKept) => self.setup.timings,
            Some(Control::Candidate(_) | Control::ConfirmBeside | Control::ViewAfterEffects) | None => {
                self.nodes[node].timings
            }
        };
        self.nodes[node].pod_revision = self.setup.revisions.at_start(node, self.now, self.updates);
        self.nodes[node].start(self.now, seed, timings, inheritance);
        self.judge.record_process_start(node);
        self.schedule_first_app_check(node);
        self.begin_turn(node);
    }

    /// The process ends, normally or not. Its connections are closed. What it has sent is still under way.
    pub(crate) fn ends(&mut self, node: usize) {
        let Some(process) = self.nodes[node].end() else { return };
        for watch in process.watches.values() {
            self.cluster.forget(watch.ticket);
            self.requests_in_flight.remove(&watch.ticket);
        }
        self.orphans_work(node);
    }

    pub(super) fn restarts_with_epoch(&mut self, node: usize, epoch: u64) {
        if self.nodes[node].epoch.0 >= epoch {
            return;
        }
        if let Some(pause) = self.nodes[node].pause.filter(|pause| pause.guest) {
            return self.at(pause.until + 1, WorldEvent::RestartsWithEpoch { node, epoch });
        }
        self.note(format!("{node} is restarted with epoch {epoch}"));
        self.nodes[node].epoch = Epoch(epoch);
        self.nodes[node].pause = None;
        self.ends(node);
        self.after(1, WorldEvent::Starts { node });
    }

    pub(super) fn wakes(&mut self, node: usize) {
        if self.nodes[node].pause.is_none_or(|pause| pause.until > self.now) {
            return;
        }
        self.note(format!("{node} goes on"));
        let guest = self.nodes[node].pause.take().is_some_and(|pause| pause.guest);
        let stood_still = self.nodes[node].clock.resume(self.now);
        if guest {
            self.guest_went_on(node, stood_still);
        }
        let Some(process) = &self.nodes[node].process else { return };
        let life = self.nodes[node].life;
        // A stopped turn continues where it was stopped, with nothing in between. A loop that waited takes a moment, in
        // which the listeners may answer.
        if process.turn.is_empty() {
            let number = process.timer;
            let soon = self.random.nanos(Duration::ZERO, Duration::from_millis(5));
            self.after(soon, WorldEvent::Timer { node, life, number });
        } else {
            self.continue_turn(node, life);
        }
    }

    // ---- what wakes the loop

    /// An event for the process, which handles it when its loop gets to it.
    pub(super) fn deliver_event(&mut self, node: usize, life: u64, event: impl Into<Event>) {
        let it = &mut self.nodes[node];
        let Some(process) = it.process.as_mut().filter(|_| it.life == life) else { return };
        process.inbox.push_back(event.into());
        if let Some(late) = self.nodes[node].lateness(self.now) {
            // The loop gets to it when it gets the processor.
            let (number, late) = (self.rearm(node), self.random.nanos(Duration::ZERO, late));
            self.after(late, WorldEvent::Timer { node, life, number });
        } else if self.nodes[node].is_waiting() {
            self.next_turn(node);
        }
    }

    pub(super) fn timer_rings(&mut self, node: usize, life: u64, number: u64) {
        let it = &self.nodes[node];
        let counts = it.life == life && it.process.as_ref().is_some_and(|process| process.timer == number);
        if counts && it.is_waiting() {
            self.next_turn(node);
        }
    }

    /// Earlier timers have no effect any more. Returns the number of the next one.
    fn rearm(&mut self, node: usize) -> u64 {
        let process = self.nodes[node].process.as_mut().expect("only a process arms timers");
        process.timer += 1;
        process.timer
    }

    fn next_turn(&mut self, node: usize) {
        let event = self.next_event(node);
        let one_endpoint = self.setup.cluster.members == 1;
        let process = self.nodes[node].process.as_mut().expect("only a running process waits");
        let (leads, tells_of_lock) = (
            process.published.lead.map(|lead| lead.term),
            match &event {
                Some(Event::Etcd(EtcdEvent::WatchChanged { watch, change, .. })) => {
                    process.watches.get(watch).filter(|open| open.on_lock).map(|_| change.clone())
                }
                Some(_) | None => None,
            },
        );
        for beside in process.parallel_confirms.values_mut() {
            beside.is_due = matches!(event, Some(Event::Etcd(EtcdEvent::KeepAliveAnswered { .. })));
        }
        let header = match &event {
            Some(Event::Etcd(event)) => event.header(),
            Some(_) | None => None,
        };
        // Before a candidate with several endpoints has registered, it does not know from which store an answer comes.
        let is_bound = one_endpoint || process.published.state != PublicState::Starting;
        let heard_before = if is_bound { process.heard } else { Revision(0) };
        process.heard = heard_before.max(header.map_or(Revision(0), |header| header.revision));
        self.tally.turns += 1;
        // If a deadline is handled first, this may close the watch. Then its change is not read any more.
        let change = tells_of_lock.filter(|_| !self.nodes[node].is_due(self.now));
        if let Some(change) = change {
            self.judge.record_lock_report(node, leads, &change);
        }
        let handled = self.nodes[node].handle(self.now, event);
        self.record_result(no_hot_loop(node, handled));
        self.begin_turn(node);
    }

    /// The first event in the queue that the candidate still waits for.
    fn next_event(&mut self, node: usize) -> Option<Event> {
        loop {
            let event = self.nodes[node].process.as_mut().expect("only a running process waits").inbox.pop_front()?;
            let read_before = self.random.once_in(READ_BEFORE_ONE_IN);
            if self.nodes[node].takes(&event, read_before) {
                return Some(event);
            }
        }
    }

    // ---- a turn

    /// The candidate has handled its input. The view is published next, and then the effects are carried out.
    fn begin_turn(&mut self, node: usize) {
        let steps = match self.control {
            Some(Control::ViewAfterEffects) => [TurnStep::Effects, TurnStep::Publish],
            Some(Control::Candidate(_) | Control::ConfirmBeside | Control::StopTimeKept) | None => {
                [TurnStep::Publish, TurnStep::Effects]
            }
        };
        let it = &mut self.nodes[node];
        it.process.as_mut().expect("only a running process has a turn").turn = VecDeque::from(steps);
        if let Some((PausePoint::BeforeAnything, lasts)) = it.pause_in_turn {
            it.pause_in_turn = None;
            self.stop_in_turn(node, "before its view", lasts);
            return;
        }
        let life = it.life;
        self.continue_turn(node, life);
    }

    fn stop_in_turn(&mut self, node: usize, place: &str, lasts: u64) {
        self.note(format!("{node} is stopped {place} for {:?}", Duration::from_nanos(lasts)));
        self.nodes[node].pause = Some(Pause { until: self.now + lasts, guest: false });
        self.after(lasts, WorldEvent::Wakes { node });
    }

    /// The next step of the turn under way.
    pub(super) fn continue_turn(&mut self, node: usize, life: u64) {
        let it = &mut self.nodes[node];
        if it.life != life || it.is_stopped() {
            return;
        }
        let Some(process) = &mut it.process else { return };
        match process.turn.pop_front() {
            Some(TurnStep::Publish) => it.publish(),
            Some(TurnStep::Effects) => {
                self.carry_out(node);
                if self.nodes[node].life != life {
                    return;
                }
            }
            None => return,
        }
        let it = &mut self.nodes[node];
        let done = it.process.as_ref().is_none_or(|process| process.turn.is_empty());
        if done {
            self.end_turn(node);
        } else if let Some((PausePoint::InBetween, lasts)) = it.pause_in_turn {
            it.pause_in_turn = None;
            self.stop_in_turn(node, "between view and effects", lasts);
        } else {
            let late = it.lateness(self.now);
            // Now and then another process gets the processor in between.
            let most = if self.random.once_in(8) { Duration::from_millis(20) } else { Duration::from_micros(50) };
            let gap = self.random.nanos(Duration::from_micros(1), late.unwrap_or(most));
            self.after(gap, WorldEvent::Step { node, life });
        }
    }

    fn end_turn(&mut self, node: usize) {
        let number = self.rearm(node);
        let it = &self.nodes[node];
        let (life, late) = (it.life, it.lateness(self.now));
        let process = it.process.as_ref().expect("only a running process has a turn");
        let open = [process.calls.len(), process.streams.len(), process.watches.len()];
        let more = !process.inbox.is_empty();
        self.record_result(queues_are_bounded(node, open));
        if more {
            let soon = self.random.nanos(Duration::ZERO, late.unwrap_or(Duration::from_micros(20)));
            self.after(soon, WorldEvent::Timer { node, life, number });
        } else if let Some(at) = self.nodes[node].wakes_at(self.now) {
            let most = if self.random.once_in(20) { Duration::from_millis(60) } else { Duration::from_millis(1) };
            let late = self.random.nanos(Duration::ZERO, late.unwrap_or(most));
            self.at(at + late, WorldEvent::Timer { node, life, number });
        }
    }

    // ---- effects

    fn carry_out(&mut self, node: usize) {
        let mut count = 0;
        while let Some(effect) = self.nodes[node].process.as_mut().and_then(|process| process.candidate.poll_effect()) {
            count += 1;
            self.tally.effects.note(&effect);
            let releases_lock =
                matches!(&effect, Effect::Etcd(EtcdEffect::Request(request)) if releases_lock(&request.call));
            self.carry_out_one(node, effect);
            if releases_lock && let Some(rest) = self.nodes[node].dies_at_release.take() {
                self.note(format!("{node} dies when its release has left"));
                self.ends(node);
                self.after(rest, WorldEvent::Starts { node });
                return;
            }
        }
        self.tally.effects.end_turn();
        self.looks_at_stopped_work(node);
        self.record_result(effects_per_input_are_bounded(node, count));
    }

    fn carry_out_one(&mut self, node: usize, effect: Effect) {
        let life = self.nodes[node].life;
        match effect {
            Effect::Etcd(EtcdEffect::Request(request)) => self.sends_call(node, request),
            Effect::Etcd(EtcdEffect::KeepAlive { stream, endpoint, lease }) => {
                self.sends_keep_alive(node, stream, endpoint.0, lease);
            }
            Effect::Etcd(EtcdEffect::CloseStream(stream)) => {
                self.nodes[node].process.as_mut().expect("the process is running").streams.remove(&stream);
            }
            // The confirms of this control were sent earlier, when the store may not have had the candidate's key.
            Effect::Etcd(EtcdEffect::Redial(_)) if self.control == Some(Control::ConfirmBeside) => {}
            Effect::Etcd(EtcdEffect::Redial(endpoint)) => {
                unreachable!("there is one cluster, and {endpoint:?} is of it")
            }
            Effect::Etcd(EtcdEffect::Watch { watch, endpoint, target, from }) => {
                self.opens_watch(node, watch, endpoint.0, target, from);
            }
            Effect::Etcd(EtcdEffect::Unwatch(watch)) => self.closes_watch(node, watch),
            Effect::SettleAnswers(op) => {
                // Now and then a client reads an answer slowly.
                let most = if self.random.once_in(SLOW_ANSWER_ONE_IN) { SLOW_ANSWER_MAX } else { Duration::ZERO };
                let later = self.random.nanos(Duration::ZERO, most);
                self.after(later, WorldEvent::Settles { node, life, op });
            }
            Effect::Publish(publication) => {
                let soon = self.labels.publish(node, life, publication);
                self.schedule_label_check(node, life, soon);
            }
            Effect::StartWork { id, term, until } => self.starts_work(node, id, term, until),
            Effect::ExtendWork { id, until } => self.extends_work(node, id, until),
            Effect::StopWork { id, kill_at } => self.stops_work(node, id, kill_at),
            Effect::Remember(memory) => self.remembers(node, memory),
            Effect::Forget => self.nodes[node].kept = None,
            Effect::Lease(effect) => unreachable!("the lock is in etcd, and {effect:?} is for another"),
            Effect::Tell(notice) => self.record_notice(node, &notice),
            Effect::Exit => {
                self.note(format!("{node} exits"));
                let rest = self.nodes[node].rest;
                self.ends(node);
                self.after(rest, WorldEvent::Starts { node });
            }
        }
    }

    fn record_notice(&mut self, node: usize, notice: &Notice) {
        let Notice::Transition { from, to, reason, term } = notice else { return };
        *self.tally.transitions.entry((*from, *to, *reason)).or_default() += 1;
        let term = term.map(|term| format!(", term {term}")).unwrap_or_default();
        self.note(format!("{node}: {} → {} ({}){term}", from.as_str(), to.as_str(), reason.as_str()));
    }

    /// Notifies the candidate when all answers given out have expired on the machine's own clock.
    pub(super) fn settles(&mut self, node: usize, life: u64, op: OpId) {
        let it = &self.nodes[node];
        let Some(process) = it.process.as_ref().filter(|_| it.life == life) else { return };
        if let Some(pause) = it.pause {
            return self.at(pause.until + 1, WorldEvent::Settles { node, life, op });
        }
        match process.promised.filter(|promised| *promised > it.clock.reading(self.now).boot) {
            Some(promised) => {
                let at = it.clock.true_time(promised);
                let late = self.random.nanos(Duration::ZERO, Duration::from_millis(2));
                self.at(at + late, WorldEvent::Settles { node, life, op });
            }
            None => self.after(1, WorldEvent::Tells { node, life, event: Event::AnswersSettled { id: op } }),
        }
    }
}

/// Whether this call takes the lock from its holder when etcd carries it out.
fn releases_lock(call: &Call) -> bool {
    match call {
        Call::DeleteLock { .. } | Call::Revoke { .. } => true,
        Call::Probe
        | Call::Grant { .. }
        | Call::Observe { .. }
        | Call::Register { .. }
        | Call::Unregister { .. }
        | Call::Claim { .. }
        | Call::Resume { .. }
        | Call::Announce { .. }
        | Call::MarkReset { .. }
        | Call::Confirm => false,
    }
}
