//! Rolling updates: every pod is replaced by one of the next revision, as Kubernetes' controllers do it.

use std::time::Duration;

use bellwether_election::etcd::Layout;
use bellwether_election::{Event, PublicState};

use super::invariants::an_update_hands_over_twice_at_most;
use super::workload::Workload;
use super::{EtcdWorld, EtcdWorldEvent};
use crate::world::WorldEvent;

/// The time from when a new pod is in line until a controller has reacted, and then the agent of a node.
const REACTION_DELAY_MIN: Duration = Duration::from_millis(200);
const REACTION_DELAY_MAX: Duration = Duration::from_millis(1500);
/// The time from the end of a pod until the pod that replaces it starts.
const RESTART_DELAY_MIN: Duration = Duration::from_millis(100);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(2);

/// An update that is under way.
#[derive(Debug)]
pub(crate) struct Update {
    /// The pods that are still to be replaced, the next one last.
    old: Vec<usize>,
    /// How many terms had been led when the update began.
    terms: u64,
}

impl EtcdWorld {
    /// An update is due. Returns false if another one is still under way.
    pub(crate) fn update_is_due(&mut self) -> bool {
        if self.store.update.is_some() {
            return false;
        }
        self.store.updates += 1;
        self.store.update = Some(Update { old: Vec::new(), terms: 0 });
        self.after(0, EtcdWorldEvent::UpdateBegins);
        true
    }

    /// The update begins when all pods are in line and there is a leader.
    pub(super) fn update_begins(&mut self) {
        // The repair cancels an update.
        if self.store.update.is_none() {
            return;
        }
        if self.in_line().len() < self.store.setup.workload.replicas() || self.store.judge.answering().is_empty() {
            return self.update_reacts(EtcdWorldEvent::UpdateBegins);
        }
        let mut old = self.in_line();
        if let Workload::Deployment { .. } = self.store.setup.workload {
            for place in (1..old.len()).rev() {
                old.swap(place, self.random.below(place + 1));
            }
        }
        self.note(format!("update {} begins, the pods go in this order, from the last: {old:?}", self.store.updates));
        self.store.update = Some(Update { old, terms: self.store.judge.terms() });
        self.update_goes_on();
    }

    pub(super) fn update_goes_on(&mut self) {
        let Some(mut update) = self.store.update.take() else { return };
        self.starts_new_pods(&update);
        let is_settled =
            self.in_line().len() >= self.store.setup.workload.replicas() && !self.store.judge.answering().is_empty();
        if update.old.is_empty() && is_settled {
            let handovers = self.store.judge.terms() - update.terms;
            self.note(format!("update {} is done after {handovers} handovers", self.store.updates));
            // In a queue the oldest key leads, whatever the revision of its pod: the other programs in the queue know
            // nothing else.
            return match self.store.setup.cluster.layout {
                Layout::Key => self.record_result(an_update_hands_over_twice_at_most(handovers)),
                Layout::Queue => (),
            };
        }
        if self.in_line().len() >= self.store.setup.workload.in_line_min()
            && let Some(next) = update.old.pop()
        {
            self.takes_pod_away(next);
        }
        self.store.update = Some(update);
        self.update_reacts(EtcdWorldEvent::UpdateGoesOn);
    }

    fn update_reacts(&mut self, what: EtcdWorldEvent) {
        let later = self.random.nanos(REACTION_DELAY_MIN, REACTION_DELAY_MAX);
        self.after(later, what);
    }

    /// The pods that are ready and will not be removed.
    fn in_line(&self) -> Vec<usize> {
        let ready = |node: &usize| {
            let process = self.nodes[*node].process.as_ref().filter(|_| !self.nodes[*node].is_away);
            process.is_some_and(|it| matches!(it.published.state, PublicState::Standby | PublicState::Leading))
        };
        (0..self.nodes.len()).filter(ready).collect()
    }

    /// Starts new pods of a Deployment on the free machines.
    fn starts_new_pods(&mut self, update: &Update) {
        let is_there = |node: &usize| !self.nodes[*node].is_away;
        let there = (0..self.nodes.len()).filter(is_there).count();
        let new = there - update.old.len();
        let wanted =
            (self.store.setup.workload.places() - there).min(self.store.setup.workload.replicas().saturating_sub(new));
        let is_free = |node: &usize| self.nodes[*node].is_away && self.nodes[*node].process.is_none();
        let free: Vec<usize> = (0..self.nodes.len()).filter(is_free).take(wanted).collect();
        for node in free {
            self.nodes[node].is_away = false;
            let soon = self.random.nanos(RESTART_DELAY_MIN, RESTART_DELAY_MAX);
            self.after(soon, WorldEvent::Starts { node });
        }
    }

    fn takes_pod_away(&mut self, node: usize) {
        self.nodes[node].is_away = matches!(self.store.setup.workload, Workload::Deployment { .. });
        self.nodes[node].rest = self.random.nanos(RESTART_DELAY_MIN, RESTART_DELAY_MAX);
        self.notify_process(node, Event::Stop);
    }
}
