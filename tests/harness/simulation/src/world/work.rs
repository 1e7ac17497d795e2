//! Commands that run only while their candidate leads, and the guardians that stop them.

use std::time::Duration;

use bellwether_election::Event;
use bellwether_types::ids::{OpId, Term};
use bellwether_types::time::{Instant, Until};

use super::guardian::{Guardian, GuardianInstant, GuardianOutcome};
use super::invariants::stops_within_the_stop_time;
use super::{Store, World, WorldEvent};
use crate::Control;
use crate::clock::nanos;

/// The time from the order to start until the command runs.
const STARTS_WITHIN: Duration = Duration::from_millis(200);
/// By how much a guardian's timer may be late. A guardian only waits for its timer, so this is a small part of the
/// smallest margin.
const TIMER_DELAY_MAX: Duration = Duration::from_millis(20);
/// A guardian notices at most this late that the wall clock has run ahead, because no timer fires for that.
const GUARDIAN_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// One command in this many takes its whole stop time to end, or longer.
const SLOW_ONE_IN: u64 = 4;

impl<S: Store> World<S> {
    pub(super) fn starts_work(&mut self, node: usize, id: OpId, term: Term, until: Until) {
        let life = self.nodes[node].life;
        let stop_time = self.nodes[node].timings.stop_time();
        let starts = self.now + self.feature_random.nanos(Duration::ZERO, STARTS_WITHIN);
        let earlier = self.nodes[node].guardians.iter().any(|guardian| guardian.life == life);
        assert!(!earlier, "{node} starts work before its earlier work has ended");
        self.nodes[node].guardians.push(Guardian::new(life, (id, term, until), stop_time, starts));
        self.guards(node);
    }

    pub(super) fn extends_work(&mut self, node: usize, id: OpId, until: Until) {
        let (life, at) = (self.nodes[node].life, self.moment(node));
        if let Some(guardian) = self.nodes[node].guardians.iter_mut().find(|it| it.life == life && it.id == id) {
            guardian.extend(at, until);
        }
        self.guards(node);
    }

    pub(super) fn stops_work(&mut self, node: usize, id: OpId, kill_at: Instant) {
        let (life, at) = (self.nodes[node].life, self.moment(node));
        let stop_time = self.nodes[node].timings.stop_time();
        let kept = self.control == Some(Control::StopTimeKept);
        let kill_at = if kept { kill_at.after(stop_time) } else { kill_at };
        self.record_result(stops_within_the_stop_time(node, at.reading.boot, kill_at, stop_time));
        if let Some(guardian) = self.nodes[node].guardians.iter_mut().find(|it| it.life == life && it.id == id) {
            guardian.stop(at, kill_at);
        }
        self.guards(node);
    }

    pub(super) fn drains_work(&mut self, node: usize, id: OpId, kill_at: Instant) {
        let it = &self.nodes[node];
        let drawn = self.feature_random.nanos(Duration::ZERO, it.timings.drain_timeout());
        let (life, takes) = (it.life, it.drain_takes.map_or(drawn, nanos));
        let at = GuardianInstant { takes, ..self.moment(node) };
        if let Some(guardian) = self.nodes[node].guardians.iter_mut().find(|it| it.life == life && it.id == id) {
            guardian.drain(at, kill_at);
        }
        self.guards(node);
    }

    /// The process of this life has ended. Its guardians notice it at once.
    pub(super) fn orphans_work(&mut self, node: usize) {
        let at = self.moment(node);
        for guardian in &mut self.nodes[node].guardians {
            guardian.orphan(at);
        }
        self.guards(node);
    }

    /// The command ends by itself, and its guardian reports it. `fails`: the guardian reports that a hook has failed
    /// instead. Returns whether a command was running.
    pub(super) fn work_ends(&mut self, node: usize, fails: bool) -> bool {
        let life = self.nodes[node].life;
        let running = self.nodes[node].guardians.iter_mut().find(|it| it.life == life && it.is_running());
        let Some(guardian) = running else { return false };
        guardian.ends_by_itself();
        let id = guardian.id;
        let event = if fails { Event::WorkFailed { id } } else { Event::WorkFinished { id } };
        if !fails {
            self.end_application(node);
        }
        self.deliver_event_soon(node, life, event);
        true
    }

    fn moment(&mut self, node: usize) -> GuardianInstant {
        let stop_time = self.nodes[node].timings.stop_time();
        let takes = if self.feature_random.once_in(SLOW_ONE_IN) {
            self.feature_random.nanos(stop_time / 2, stop_time * 2)
        } else {
            self.feature_random.nanos(Duration::ZERO, stop_time / 4)
        };
        GuardianInstant { now: self.now, reading: self.nodes[node].clock.reading(self.now), takes }
    }

    /// The guardians of a machine look at its clocks, unless the whole guest is stopped.
    pub(super) fn guards(&mut self, node: usize) {
        if self.nodes[node].guardians.is_empty() || self.nodes[node].is_in_stopped_guest() {
            return;
        }
        let at = self.moment(node);
        let mut left = std::mem::take(&mut self.nodes[node].guardians);
        left.retain_mut(|guardian| match guardian.look(at) {
            GuardianOutcome::Lives => {
                let (true_time, boot) = guardian.wakes_at();
                let boot = boot.map(|boot| self.nodes[node].clock.true_time(boot));
                if let Some(next) = true_time.into_iter().chain(boot).min().map(|next| next.max(self.now + 1)) {
                    let late = self.feature_random.nanos(Duration::ZERO, TIMER_DELAY_MAX);
                    // Each look plans the next one. So without this, each promise would add a look in every second.
                    if !self.has_deputies() || !(self.now + 1..=next + late).contains(&self.nodes[node].guards_at) {
                        self.nodes[node].guards_at = next + late;
                        self.at(next + late, WorldEvent::Guards { node });
                    }
                }
                true
            }
            GuardianOutcome::Reports => {
                self.deliver_event_soon(node, guardian.life, Event::WorkStopped { id: guardian.id });
                false
            }
            GuardianOutcome::Vanishes => false,
        });
        self.nodes[node].guardians = left;
    }

    /// The guest continues after it stood still for so long. Its guardians look at the clocks when their timers fire,
    /// or a moment later at the latest. Commands stood still too, so after a stop long enough to be noticed, they
    /// are excused until that check, and then for their stop time.
    pub(super) fn guest_went_on(&mut self, node: usize, stood_still: u64) {
        if self.nodes[node].guardians.is_empty() {
            return;
        }
        let margin = self.nodes[node].margin();
        let mut looks_within = GUARDIAN_CHECK_INTERVAL;
        if stood_still > nanos(margin / 4) {
            let most = GUARDIAN_CHECK_INTERVAL + self.nodes[node].timings.stop_time() + TIMER_DELAY_MAX;
            let it = &mut self.nodes[node];
            it.guest_excused_until = self.now + it.clock.true_span(most);
        } else if (self.now - stood_still..=self.now).contains(&self.nodes[node].guards_at) {
            // The planned look fell into the stop. A real timer is only delayed by that.
            looks_within = TIMER_DELAY_MAX;
        }
        let soon = self.feature_random.nanos(Duration::ZERO, looks_within);
        self.after(soon, WorldEvent::Guards { node });
    }
}
