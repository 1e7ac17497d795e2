//! The life of a process, the turns of its driver, and the effects that concern only the machine itself.
//!
//! In a turn the driver reads the clock. The candidate first handles its deadline, if that has passed, and then the
//! event. Then the driver publishes the view and carries out the effects. The process can be stopped between any two of
//! these steps.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_election::etcd::{Call, EtcdEffect};
use bellwether_election::{Effect, Event, Notice, Participation, RecordCall, RecordEffect, Settings};
use bellwether_types::ids::OpId;
use bellwether_types::named::Named as _;
use bellwether_types::timings::{Timings, TimingsRequest};

use super::invariants::{effects_per_input_are_bounded, no_hot_loop};
use super::node::{PausePoint, TurnStep};
use super::{Store, World, WorldEvent};
use crate::Control;

/// After this time at most, a process learns of something that has happened on its own machine.
const LOCAL_DELAY_MAX: Duration = Duration::from_micros(200);

/// One release in this many waits for an answer whose client reads slowly, up to the limit for such clients.
const SLOW_ANSWER_ONE_IN: u64 = 8;
const SLOW_ANSWER_MAX: Duration = Duration::from_secs(5);

/// The time between two looks at a folder that the guardian of an earlier life holds.
const FOLDER_CHECK_INTERVAL: u64 = 10_000_000;

impl<S: Store> World<S> {
    pub(crate) fn starts(&mut self, node: usize) {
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
        let recovery = self.inherits(node);
        if let Some(deputies) = &mut self.deputies {
            let may_change = self.now < self.store.faults_end();
            self.nodes[node].timings = deputies.timings_of(node, self.nodes[node].timings, may_change);
        }
        let timings = self.nodes[node].timings;
        let timings = if self.control == Some(Control::StopTimeKept) { without_stop_time(timings) } else { timings };
        let features = self.nodes[node].features;
        let mut settings = Settings {
            epoch,
            works: features.works,
            saves_state: features.saves_state,
            part: if features.observes { Participation::Observer } else { Participation::Candidate },
            application: features.application,
            recovery,
            ..S::process_starts(self, node, timings, seed)
        };
        if let Some(succession) = &mut self.succession {
            settings = succession.add_to(node, self.now, settings);
        }
        if let Some(deputies) = &mut self.deputies {
            settings = deputies.add_to(node, settings);
        }
        self.nodes[node].start(self.now, settings);
        self.note_view(node);
        self.schedule_first_app_check(node);
        self.pod_is_read(node);
        self.worker_starts(node);
        self.begin_turn(node);
    }

    /// The process ends, normally or not.
    pub(crate) fn ends(&mut self, node: usize) {
        if self.nodes[node].end().is_some() {
            S::process_ends(self, node);
            self.close_heartbeats(node);
            self.orphans_work(node);
        }
    }

    /// The process ends, and the next one starts after `rest`.
    pub(crate) fn restarts(&mut self, node: usize, rest: u64) {
        self.ends(node);
        self.after(rest, WorldEvent::Starts { node });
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
    pub(crate) fn deliver_event(&mut self, node: usize, life: u64, event: impl Into<Event>) {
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

    pub(crate) fn deliver_event_soon(&mut self, node: usize, life: u64, event: impl Into<Event>) {
        self.soon(WorldEvent::Tells { node, life, event: event.into() });
    }

    pub(super) fn soon(&mut self, event: WorldEvent<S::Event>) {
        let soon = self.random.nanos(Duration::from_micros(10), LOCAL_DELAY_MAX);
        self.after(soon, event);
    }

    pub(super) fn timer_rings(&mut self, node: usize, life: u64, number: u64) {
        let it = &self.nodes[node];
        if it.has_timer(life, number) && it.is_waiting() {
            self.next_turn(node);
        }
    }

    /// Earlier timers have no effect any more. Returns the number of the next one.
    fn rearm(&mut self, node: usize) -> u64 {
        let process = self.nodes[node].running_mut();
        process.timer += 1;
        process.timer
    }

    fn next_turn(&mut self, node: usize) {
        let event = self.next_event(node);
        S::turn_begins(self, node, event.as_ref());
        self.tally.turns += 1;
        if let Some(event) = event.as_ref().filter(|_| self.traces_turns) {
            self.note(format!("{node} ← {event:?}"));
        }
        if let Some(succession) = &mut self.succession {
            succession.on_event(node, self.nodes[node].clock.reading(self.now).boot, event.as_ref());
        }
        if let Some(deputies) = &mut self.deputies {
            deputies.on_event(self.now, node, event.as_ref());
        }
        self.nodes[node].handle(self.now, event);
        self.check_succession(node);
        let process = self.nodes[node].running();
        self.record_result(no_hot_loop(node, process.turn_began, process.deadline));
        self.begin_turn(node);
    }

    /// The first event in the queue that the candidate still waits for.
    fn next_event(&mut self, node: usize) -> Option<Event> {
        loop {
            let event = self.nodes[node].running_mut().inbox.pop_front()?;
            if S::takes(self, node, &event) {
                return Some(event);
            }
        }
    }

    // ---- a turn

    /// The candidate has handled its input. The view is published next, and then the effects are carried out.
    fn begin_turn(&mut self, node: usize) {
        let mut steps = [TurnStep::Publish, TurnStep::Effects];
        if self.control == Some(Control::ViewAfterEffects) {
            steps.reverse();
        }
        let it = &mut self.nodes[node];
        it.running_mut().turn = VecDeque::from(steps);
        if let Some((PausePoint::BeforeAnything, lasts)) = it.pause_in_turn {
            return self.stop_in_turn(node, "before its view", lasts);
        }
        let life = it.life;
        self.continue_turn(node, life);
    }

    fn stop_in_turn(&mut self, node: usize, place: &str, lasts: Duration) {
        self.nodes[node].pause_in_turn = None;
        self.note(format!("{node} is stopped {place} for {lasts:?}"));
        self.pauses(node, lasts, false);
    }

    /// The next step of the turn under way.
    pub(super) fn continue_turn(&mut self, node: usize, life: u64) {
        let it = &mut self.nodes[node];
        if it.life != life || it.is_stopped() {
            return;
        }
        let Some(process) = &mut it.process else { return };
        match process.turn.pop_front() {
            Some(TurnStep::Publish) => {
                if it.publish() {
                    self.note_view(node);
                }
                S::view_is_published(self, node);
            }
            Some(TurnStep::Effects) => {
                self.carry_out_all(node);
                if self.nodes[node].life != life {
                    return;
                }
            }
            None => return,
        }
        let it = &self.nodes[node];
        if it.running().turn.is_empty() {
            self.end_turn(node);
        } else if let Some((PausePoint::InBetween, lasts)) = it.pause_in_turn {
            self.stop_in_turn(node, "between view and effects", lasts);
        } else {
            let late = it.lateness(self.now);
            // Now and then another process gets the processor in between.
            let most = if self.random.once_in(8) { Duration::from_millis(20) } else { Duration::from_micros(50) };
            let gap = self.random.nanos(Duration::from_micros(1), late.unwrap_or(most));
            self.after(gap, WorldEvent::Step { node, life });
        }
    }

    fn note_view(&mut self, node: usize) {
        let view = &self.nodes[node].running().published;
        self.tally.digest.note(&(self.now, node, view));
        if self.traces_turns {
            self.note(format!("{node} publishes {view:?}"));
        }
    }

    fn end_turn(&mut self, node: usize) {
        let number = self.rearm(node);
        let it = &self.nodes[node];
        let (life, late) = (it.life, it.lateness(self.now));
        if !it.running().inbox.is_empty() {
            let soon = self.random.nanos(Duration::ZERO, late.unwrap_or(Duration::from_micros(20)));
            self.after(soon, WorldEvent::Timer { node, life, number });
        } else if let Some(at) = self.nodes[node].wakes_at(self.now) {
            let most = if self.random.once_in(20) { Duration::from_millis(60) } else { Duration::from_millis(1) };
            let late = self.random.nanos(Duration::ZERO, late.unwrap_or(most));
            self.at(at + late, WorldEvent::Timer { node, life, number });
        }
    }

    // ---- effects

    fn carry_out_all(&mut self, node: usize) {
        let mut count = 0;
        while let Some(effect) = self.nodes[node].process.as_mut().and_then(|process| process.candidate.poll_effect()) {
            // A leader may hang up on all its callers at once. `messages_are_paced` limits the heartbeat.
            count += usize::from(!matches!(effect, Effect::Heartbeat(_)));
            self.tally.digest.note_effect(&effect);
            let releases_lock = releases_lock(&effect);
            self.carry_out_one(node, effect);
            if releases_lock && let Some(rest) = self.nodes[node].dies_at_release.take() {
                self.note(format!("{node} dies when its release has left"));
                return self.restarts(node, rest);
            }
        }
        self.tally.digest.end_turn(self.now, node);
        S::effects_are_done(self, node);
        self.record_result(effects_per_input_are_bounded(node, count, S::EFFECTS_MAX));
    }

    fn carry_out_one(&mut self, node: usize, effect: Effect) {
        let life = self.nodes[node].life;
        if self.traces_turns {
            self.note(format!("{node} → {effect:?}"));
        }
        if let Effect::Record(RecordEffect::Request(request)) = &effect
            && let RecordCall::Write(write) = &request.call
            && let Some(before) = self.store.shared_record().filter(|record| record.version == write.version)
        {
            self.record_result(
                self.check_acceptance(node, before, write).and(self.check_removed_standbys(before, write)),
            );
        }
        if let Some(succession) = &mut self.succession {
            succession.on_effect(node, &effect);
        }
        self.requests += u64::from(matches!(effect, Effect::Etcd(_) | Effect::Record(_)));
        self.note_effect_for_deputies(node, &effect);
        match effect {
            Effect::Etcd(_) | Effect::Record(_) | Effect::SetLabel(_) => S::carry_out(self, node, effect),
            Effect::Heartbeat(effect) => self.carry_out_heartbeat(node, effect),
            Effect::AwaitResponseExpiry(op) => {
                // Now and then a client reads an answer slowly.
                let most = if self.random.once_in(SLOW_ANSWER_ONE_IN) { SLOW_ANSWER_MAX } else { Duration::ZERO };
                let later = self.random.nanos(Duration::ZERO, most);
                self.after(later, WorldEvent::Settles { node, life, op });
                self.owner_asks(node);
            }
            Effect::StartWork { id, term, until } => self.starts_work(node, id, term, until),
            Effect::ExtendWork { id, until } => self.extends_work(node, id, until),
            Effect::DrainWork { id, kill_at } => self.drains_work(node, id, kill_at),
            Effect::StopWork { id, kill_at } => self.stops_work(node, id, kill_at),
            Effect::SaveState(memory) => self.saves_state(node, memory),
            Effect::DeleteState => self.nodes[node].kept = None,
            Effect::Tell(notice) => self.record_notice(node, &notice),
            Effect::Exit => {
                self.note(format!("{node} exits"));
                self.restarts(node, self.nodes[node].rest);
            }
        }
    }

    fn record_notice(&mut self, node: usize, notice: &Notice) {
        S::is_told(self, node, notice);
        self.check_succession_notice(node, notice);
        self.note_notice_for_deputies(node, notice);
        if let Notice::StoreReset { seen, now } = notice {
            self.note(format!("{node} notices that the store was restored: {now} after {seen}"));
        }
        let Notice::Transition { from, to, reason, term } = notice else { return };
        *self.tally.transitions.entry((*from, *to, *reason)).or_default() += 1;
        let term = term.map_or_default(|term| format!(", term {term}"));
        self.note(format!("{node}: {} → {} ({}){term}", from.as_str(), to.as_str(), reason.as_str()));
    }

    /// Notifies the candidate when all answers given out have expired on the machine's own clock.
    pub(super) fn settles(&mut self, node: usize, life: u64, op: OpId) {
        let it = &self.nodes[node];
        let Some(process) = it.process.as_ref().filter(|_| it.life == life) else { return };
        if let Some(pause) = it.pause {
            return self.at(pause.until + 1, WorldEvent::Settles { node, life, op });
        }
        match process
            .promised
            .max(process.acting.promised())
            .filter(|promised| *promised > it.clock.reading(self.now).boot)
        {
            Some(promised) => {
                let at = it.clock.true_time(promised);
                let late = self.random.nanos(Duration::ZERO, Duration::from_millis(2));
                self.at(at + late, WorldEvent::Settles { node, life, op });
            }
            None => self.after(1, WorldEvent::Tells { node, life, event: Event::ResponsesExpired { id: op } }),
        }
    }
}

/// Whether this request takes the lock from its holder when the store carries it out.
fn releases_lock(effect: &Effect) -> bool {
    match effect {
        Effect::Etcd(EtcdEffect::Request(request)) => {
            matches!(request.call, Call::DeleteLock { .. } | Call::Revoke { .. } | Call::ReleaseFor { .. })
        }
        Effect::Record(RecordEffect::Request(request)) => {
            matches!(&request.call, RecordCall::Write(write) if write.spec.holder.is_none())
        }
        _ => false,
    }
}

fn without_stop_time(timings: Timings) -> Timings {
    Timings::new(request_of(timings)).expect("the same timings are valid with a stop time")
}

/// The flags that give these timings, without work and without a deputy.
pub(super) fn request_of(timings: Timings) -> TimingsRequest {
    TimingsRequest {
        lease_ttl: Some(timings.lease_ttl()),
        keepalive_interval: Some(timings.keepalive_interval()),
        attempt_timeout: Some(timings.attempt_timeout()),
        safety_margin: Some(timings.safety_margin()),
        reconnect_window: Some(timings.reconnect_window()),
        answer_validity: Some(timings.answer_validity()),
        drain_timeout: Some(timings.drain_timeout()),
        ..TimingsRequest::default()
    }
}
