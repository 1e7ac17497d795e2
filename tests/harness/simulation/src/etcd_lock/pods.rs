//! The labellers in a run.

use bellwether_election::{Event, LabelUpdate};

use super::labels::{LabellerStep, Patch};
use super::{EtcdWorld, EtcdWorldEvent};
use crate::world::WorldEvent;

impl EtcdWorld {
    pub(super) fn labels_pod(&mut self, node: usize, publication: LabelUpdate) {
        let life = self.nodes[node].life;
        let soon = self.store.labels.publish(node, life, publication);
        self.schedule_label_check(node, life, soon);
    }

    /// The labeller checks the labels after this many nanoseconds, instead of at the time that was planned before.
    fn schedule_label_check(&mut self, node: usize, life: u64, later: u64) {
        let number = self.store.labels.next_check(node);
        self.after(later, EtcdWorldEvent::LabelRound { node, life, number });
    }

    pub(super) fn label_round(&mut self, node: usize, life: u64, number: u64) {
        let it = &self.nodes[node];
        if it.life != life || it.process.is_none() || !self.store.labels.is_latest_check(node, number) {
            return;
        }
        if let Some(pause) = it.pause {
            self.at(pause.until + 1, EtcdWorldEvent::LabelRound { node, life, number });
            return;
        }
        for next in self.store.labels.round(self.now, node, life) {
            match next {
                LabellerStep::Lands(later, patch) => self.after(later, EtcdWorldEvent::PatchLands(patch)),
                LabellerStep::Looks(later) => self.schedule_label_check(node, life, later),
                LabellerStep::Seen(Some((later, id))) => {
                    self.after(later, WorldEvent::Tells { node, life, event: Event::LabelSet { id } });
                }
                LabellerStep::Seen(None) => {}
            }
        }
    }

    pub(super) fn deliver_patch(&mut self, patch: &Patch) {
        self.store.labels.apply_patch(self.now, patch);
        if self.nodes[patch.by].life == patch.life {
            self.schedule_label_check(patch.by, patch.life, 1);
        }
    }
}
