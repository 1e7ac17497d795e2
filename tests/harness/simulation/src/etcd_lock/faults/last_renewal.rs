//! The leader's last renewal in a congested network. Afterwards there is no network.

use std::time::Duration;

use super::MemberTurn;
use crate::clock::nanos;
use crate::etcd_lock::network::{Condition, Ways};
use crate::etcd_lock::{EtcdWorld, EtcdWorldEvent};

/// How long after a hedge is due a member has answered its keep-alive.
const HEDGED_WITHIN: Duration = Duration::from_millis(100);
/// Time enough for a confirm on a healthy network, but not for another renewal after it.
const CONFIRMED_WITHIN: Duration = Duration::from_millis(8);

/// Waits for the next keep-alive of this candidate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastRenewal {
    node: usize,
    /// Earlier keep-alives do not count.
    from: u64,
    /// How long the network is cut afterwards.
    gone: Duration,
    /// The member whose disk stalls, and how long after the start of the attempt.
    stall: Option<(usize, Duration)>,
}

impl EtcdWorld {
    /// The network of the leading candidate is slow, at least for `slow`, until the candidate sends a keep-alive.
    /// Returns whether there is a leader.
    pub(super) fn last_renewal(
        &mut self,
        ways: Ways,
        slow: Duration,
        gone: Duration,
        stall: Option<(usize, Duration)>,
    ) -> bool {
        let Some(node) = self.store.judge.answering().first().map(|one| one.node) else { return false };
        let (interval, most) =
            (self.store.setup.timings.keepalive_interval(), self.store.setup.timings.attempt_timeout());
        let until_stalled = if stall.is_some() { interval + most * 2 } else { Duration::ZERO };
        for member in 0..self.store.setup.cluster.members {
            self.add_link_condition(node, member, 0, nanos(slow + until_stalled), Condition::Slow { ways, most });
        }
        self.store.last_renewal = Some(LastRenewal { node, from: self.now + nanos(slow), gone, stall });
        true
    }

    /// A candidate sends a keep-alive. If the fault has waited for it, this renewal attempt is the last.
    ///
    /// Without a stall, the answers to the keep-alive and to its hedge wait in a queue, and the network is cut once the
    /// confirm has had its time. With a stall, the disk of etcd's leader stalls during the attempt, while answers to
    /// keep-alives still leave, and the network is cut when the attempt is over.
    pub(crate) fn keep_alive_leaves(&mut self, node: usize) {
        let now = self.now;
        let Some(last) = self.store.last_renewal.take_if(|last| last.node == node && now >= last.from) else { return };
        let (most, hedge_delay) = (self.store.setup.timings.attempt_timeout(), self.store.setup.timings.hedge_delay());
        let queued = most * 3 / 4;
        let ends = if last.stall.is_some() { most } else { queued + CONFIRMED_WITHIN };
        for member in 0..self.store.setup.cluster.members {
            if last.stall.is_none() {
                let window = nanos(hedge_delay + HEDGED_WITHIN);
                self.add_link_condition(node, member, 0, window, Condition::Queued { delay: queued });
            }
            let cut = Condition::Cut { ways: Ways::Both, hold: false };
            self.add_link_condition(node, member, nanos(ends), nanos(last.gone), cut);
        }
        if let Some((member, into)) = last.stall {
            self.after(nanos(into), EtcdWorldEvent::MemberTurns(MemberTurn::Stalls(member)));
            self.turns_later(into + last.gone, MemberTurn::DiskWrites(member));
        }
    }
}
