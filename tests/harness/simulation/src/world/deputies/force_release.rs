//! After the faults, an operator runs `bellwether force-release`: once by mistake, and once after all replicas are lost.

use std::time::Duration;

use bellwether_election::{NotLeading, RenewalWatch, WatchVerdict};

use super::episodes::Step;
use super::rules;
use crate::clock::nanos;
use crate::world::store::{Outage, StoreFault};
use crate::world::{MachineFault, Store, World};
use crate::{Check, Excuse, Lock};

/// As in the command.
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// All processes and their work have ended after this time, also if they stop in order.
const ENDED_WITHIN: Duration = Duration::from_secs(30);
/// A new process claims within this time after a release, also behind dead standbys.
const CLAIMED_WITHIN: Duration = Duration::from_secs(5);

impl<S: Store> World<S> {
    pub(super) fn play_force_release(&mut self, leader: usize) {
        // The command rounds the interval up to whole seconds.
        let interval = self.nodes[leader].timings.keepalive_interval().max(READ_INTERVAL);
        let verdict = self.force_release(interval);
        self.record_result(rules::a_live_leader_is_not_released(leader, verdict == WatchVerdict::Renewed));
        let heirs: Vec<_> = (0..self.nodes.len()).filter(|it| *it != leader && self.is_ready_to_claim(*it)).collect();
        self.lose_all_replicas();
        for &node in &heirs {
            self.nodes[node].is_away = false;
            self.starts(node);
        }
        if heirs.is_empty() || !matches!(self.force_release(interval), WatchVerdict::Release(_)) {
            return;
        }
        // In etcd, a new process first waits for the key of its predecessor.
        let sessions = self.nodes.iter().map(|it| it.timings.of_sessions().lease_ttl()).max().unwrap_or_default();
        let most = CLAIMED_WITHIN + if self.deputies().lock == Lock::Etcd { sessions } else { Duration::ZERO };
        self.run_for(most, |world| world.leader().is_some());
        let reason = |it: &usize| self.nodes[*it].process.as_ref()?.published.not_leading.clone();
        let is_raised = heirs.iter().all(|it| matches!(reason(it), Some(NotLeading::LeaseRaised { .. })));
        if !self.tally.excuse_if(is_raised, Excuse::RaisedLease) {
            self.tally.count_check(Check::ForcedRelease);
            self.record_result(rules::a_forced_release_ends_the_wait(self.leader(), most));
        }
    }

    /// All are killed. Or PostgreSQL restarts after they have stopped, in order or not.
    fn lose_all_replicas(&mut self) {
        let restarts = self.deputies().lock == Lock::Postgres && self.deputies().random.coin();
        let (is_orderly, rest) = (restarts && self.deputies().random.coin(), Duration::ZERO);
        for node in 0..self.nodes.len() {
            self.nodes[node].is_away = true;
            self.strike(node, if is_orderly { MachineFault::Terminate { rest } } else { MachineFault::Kill { rest } });
        }
        self.run_for(ENDED_WITHIN, |world| world.nodes.iter().all(|it| it.process.is_none() && !it.has_live_work()));
        if restarts {
            self.take_step(0, Step::Store(StoreFault::Outage { kind: Outage::Stopped, lasts: READ_INTERVAL }));
        }
        // The operator's assertion includes the clients that still rely on a response.
        let validity = self.nodes.iter().map(|it| it.timings.answer_validity()).max().unwrap_or_default();
        self.run_until(self.now + nanos(validity + READ_INTERVAL * 2));
    }

    fn force_release(&mut self, renewal_interval: Duration) -> WatchVerdict {
        let Some(asserted) = self.store.blocking_lock(self.now) else { return WatchVerdict::Changed };
        let mut watch = RenewalWatch::new(asserted, renewal_interval);
        loop {
            let now = self.nodes[0].clock.reading(self.now);
            match watch.judge(now.boot, now, self.store.blocking_lock(self.now).as_ref()) {
                WatchVerdict::Wait(_) if self.broken.is_none() => self.run_until(self.now + nanos(READ_INTERVAL)),
                verdict => {
                    self.note(format!("force-release: {verdict:?}"));
                    if let WatchVerdict::Release(write) = verdict.clone() {
                        S::force(self, write);
                    }
                    return verdict;
                }
            }
        }
    }
}
