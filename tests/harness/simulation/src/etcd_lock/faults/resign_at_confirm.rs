//! A resignation while a confirm is under way. The answer to the confirm is outdated when it arrives.

use std::time::Duration;

use bellwether_election::Event;

use crate::clock::nanos;
use crate::etcd_lock::EtcdWorld;
use crate::etcd_lock::network::Condition;

/// Waits for the next confirm of this candidate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResignAtConfirm {
    node: usize,
    cooldown: Duration,
    /// How long the answers of that member wait in a queue from then on.
    late: Duration,
}

impl EtcdWorld {
    /// The leading candidate is asked to resign when it sends its next confirm. Returns whether there is a leader.
    pub(super) fn schedule_resign_at_confirm(&mut self, cooldown: Duration, late: Duration) -> bool {
        let Some(node) = self.store.judge.answering().first().map(|one| one.node) else { return false };
        self.store.resign_at_confirm = Some(ResignAtConfirm { node, cooldown, late });
        true
    }

    pub(crate) fn confirm_leaves(&mut self, node: usize, member: usize) {
        let Some(it) = self.store.resign_at_confirm.take_if(|it| it.node == node) else { return };
        self.add_link_condition(node, member, 0, nanos(it.late), Condition::Queued { delay: it.late });
        self.notify_process(node, Event::Resign { cooldown: it.cooldown });
    }
}
