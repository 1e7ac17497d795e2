//! Plans the episodes, and carries them out.

use std::time::Duration;

use super::episodes::{Cue, EpisodeDraw, Role, Step, Steps};
use super::event::{DeputyEvent, Firewall};
use super::wire::Link;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::world::store::StoreFault;
use crate::world::{MachineFault, Store, World, WorldEvent};
use crate::{FaultProfile, Lock, Scenario};

/// The times between two episodes. Most episodes have ended before the next one.
const EPISODE_INTERVALS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(16));
/// An episode waits this long for its cue, which is more than any failover time.
const CUE_TIMEOUT: Duration = Duration::from_secs(8);
/// In one run in this many a firewall blocks the heartbeat ports for good.
const FIREWALL_ONE_IN: u64 = 10;

/// The leader and the deputy of an episode.
#[derive(Clone, Copy, Debug)]
struct Cast {
    leader: usize,
    deputy: Option<usize>,
}

/// The second part of an episode.
#[derive(Debug)]
pub(super) struct AwaitedCue {
    cue: Cue,
    until: u64,
    cast: Cast,
    steps: Steps,
}

impl<S: Store> World<S> {
    pub(super) fn plan_episodes(&mut self, scenario: &Scenario) {
        let mut draw = EpisodeDraw {
            random: SeededRandom::of(scenario.seed, "episodes"),
            candidates: self.nodes.len(),
            lease: self.nodes[0].timings.lease_ttl(),
            // A limit: an operator hides a holder, and a failover must not hide the next one as well.
            loses_writes: scenario.lock == Lock::Postgres
                && !matches!(self.others(), FaultProfile::Operators | FaultProfile::Copies),
        };
        let (end, (least, most)) = (self.store.faults_end(), EPISODE_INTERVALS);
        let mut at = draw.random.nanos(least, most);
        while at < end {
            let place = self.deputies().episodes.len();
            self.deputies().episodes.push(draw.episode());
            self.plan_fault(at, &scenario.left_out, |number| {
                WorldEvent::Deputies(DeputyEvent::Episode { number, place })
            });
            at += draw.random.nanos(least, most);
        }
        if draw.random.once_in(FIREWALL_ONE_IN) {
            let (at, firewall) = (draw.random.number(0, end), draw.random.pick(&[Firewall::Refuses, Firewall::Drops]));
            self.plan_fault(at, &scenario.left_out, |number| {
                WorldEvent::Deputies(DeputyEvent::Blocks { number, firewall })
            });
        }
    }

    pub(in crate::world) fn handle_deputy_event(&mut self, event: DeputyEvent) {
        match event {
            DeputyEvent::Arrives { id, to } => self.heartbeat_arrives(id, to),
            DeputyEvent::Episode { number, place } => self.episode_begins(number, place),
            DeputyEvent::Step { node, step } => self.take_step(node, step),
            DeputyEvent::Blocks { number, firewall } => {
                self.note(format!("fault {number}: a firewall {firewall:?} for good"));
                self.tally.count_fault("heartbeat ports blocked");
                self.deputies().wires.firewall = Some(firewall);
                (0..self.nodes.len()).for_each(|node| self.reset_heartbeats(node));
            }
        }
    }

    fn episode_begins(&mut self, number: usize, place: usize) {
        let Some(leader) = self.leader() else { return };
        let (cast, episode) = (Cast { leader, deputy: self.deputy() }, self.deputies().episodes[place].clone());
        self.note(format!("fault {number}: {}, {cast:?}", episode.kind));
        self.tally.count_fault(episode.kind);
        let until = self.now + nanos(CUE_TIMEOUT);
        self.deputies().awaited = episode.then.map(|(cue, steps)| AwaitedCue { cue, until, cast, steps });
        self.plan_steps(cast, episode.steps);
    }

    /// A write is about to leave. `named` is the deputy that it names.
    pub(super) fn cue(&mut self, cue: Cue, named: Option<usize>) {
        let now = self.now;
        if let Some(AwaitedCue { cast, steps, .. }) =
            self.deputies().awaited.take_if(|it| it.cue == cue && now < it.until)
        {
            self.plan_steps(Cast { deputy: named.or(cast.deputy), ..cast }, steps);
        }
    }

    /// Steps that would outlast the time of faults are left out.
    fn plan_steps(&mut self, cast: Cast, steps: Steps) {
        for (after, role, step) in steps {
            let node = match role {
                Role::Leader => Some(cast.leader),
                Role::Deputy => cast.deputy,
                Role::Candidate(node) => Some(node),
            };
            let Some(node) = node.filter(|_| self.now + nanos(after + step.lasts()) < self.store.faults_end()) else {
                continue;
            };
            // A slow network must apply to the write of the cue. Other faults would end a process within its turn.
            if after.is_zero() && matches!(step, Step::Store(StoreFault::Slow { .. })) {
                self.take_step(node, step);
            } else {
                self.after(nanos(after), WorldEvent::Deputies(DeputyEvent::Step { node, step }));
            }
        }
    }

    pub(super) fn take_step(&mut self, node: usize, step: Step) {
        self.note(format!("{node}: {step:?}"));
        let now = self.now;
        match step {
            Step::Cut { sent, received, lasts } => {
                self.change_links(node, (sent, received), |link| {
                    link.cut_until = link.cut_until.max(now + nanos(lasts));
                });
            }
            Step::Slow { most, lasts } => {
                self.change_links(node, (true, true), |link| link.slow = (now + nanos(lasts), most));
            }
            Step::Deaf { lasts } => {
                self.take_step(node, Step::Cut { sent: false, received: true, lasts });
                self.take_step(node, Step::Store(StoreFault::Cut { loses_requests: false, lasts }));
            }
            Step::Mend => self.change_links(node, (true, true), |link| link.cut_until = 0),
            Step::Reset => self.reset_heartbeats(node),
            Step::Machine(fault) => drop(self.strike(node, fault)),
            Step::Lost { rest } => {
                for lost in self.on_machine_of(node) {
                    if !self.nodes[lost].is_in_stopped_guest() {
                        self.deputies().wires.forget(lost);
                        self.change_links(lost, (true, true), |link| {
                            link.cut_until = link.cut_until.max(now + nanos(rest));
                        });
                        self.strike(lost, MachineFault::Kill { rest });
                    }
                }
            }
            Step::Store(fault) => S::strike_store(self, node, fault),
        }
    }

    pub(super) fn on_machine_of(&self, node: usize) -> Vec<usize> {
        (0..self.nodes.len()).filter(|other| self.member(*other).machine == self.member(node).machine).collect()
    }

    fn change_links(&mut self, node: usize, (sent, received): (bool, bool), change: impl Fn(&mut Link)) {
        for (from, links) in self.deputies().wires.links.iter_mut().enumerate() {
            for (to, link) in links.iter_mut().enumerate() {
                if (sent && from == node) || (received && to == node) {
                    change(link);
                }
            }
        }
    }
}
