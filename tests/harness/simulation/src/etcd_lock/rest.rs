//! After the faults: everything is repaired, there must be a leader soon, and then nothing may change any more.

use std::time::Duration;

use bellwether_election::NotLeading;

use super::invariants::{
    label_follows_lock, leader_works_at_rest, nobody_leads_when_all_are_ill, nothing_changes_at_rest,
    observers_name_the_leader, quiet_at_rest, someone_leads_after_heal,
};
use super::{EtcdWorld, EtcdWorldEvent};
use crate::Excuse;
use crate::clock::nanos;
use crate::world::{Node, WorldEvent};

/// What the repair takes in addition to the TTL of a lease and a drain. An etcd leader is elected within 3 s, and
/// extends every lease by another election timeout. Expired leases are looked for every 500 ms. Then come a claim and
/// the renewal that confirms it, with an attempt or two each.
const HEALED_WITHIN: Duration = Duration::from_secs(6);
/// At rest a candidate renews and confirms once in each keep-alive interval, now and then with a hedge. More calls per
/// second than this are a fault of the candidate.
const CALLS_PER_SECOND: u64 = 6;
/// In addition, it observes once in each TTL, and probes up to five members every 30 s.
const EXTRA_CALLS: u64 = 12;
/// How long a candidate waits for a leader whose lease it does not know. No lease of a run is as long.
const UNKNOWN_LEASE: Duration = Duration::from_mins(1);
/// Long enough for labels, which are right within 5 s.
const REST_MIN: Duration = Duration::from_secs(8);

impl EtcdWorld {
    pub(super) fn heal_and_rest(&mut self) {
        self.heals();
        let timings = self.store.setup.timings;
        // The last lease without renewals may have its whole TTL left. A leader that stands down drains first. And an
        // attempt that began before the repair has to fail first.
        let stopping = self.store.setup.working_timings.stop_time();
        let within =
            timings.lease_ttl() + timings.drain_timeout() + stopping + timings.attempt_timeout() * 2 + HEALED_WITHIN;
        self.run_until_calm(self.now, within);
        self.wait_for_unknown_lease();
        self.let_priorities_settle();
        self.someone_leads();
        let transitions = self.transitions();
        let before = self.store.requests.clone();
        let span = if self.has_deputies() { REST_MIN } else { timings.lease_ttl().max(REST_MIN) };
        self.run_until(self.now + nanos(span));
        if let Some(leader) = self.leader().filter(|_| self.has_deputies()) {
            // An observer with a silent watch learns of the leader from its next read.
            self.run_for(timings.lease_ttl(), |world| observers_name_the_leader(&world.nodes, leader).is_ok());
        }
        self.someone_leads();
        if self.broken.is_some() {
            return;
        }
        self.record_result(nothing_changes_at_rest(transitions, self.transitions(), &self.nodes));
        let most = CALLS_PER_SECOND * span.as_secs() + EXTRA_CALLS;
        for (node, before) in before.into_iter().enumerate() {
            self.record_result(quiet_at_rest(node, self.store.requests[node] - before, most, span));
        }
        if let [leader] = self.store.judge.answering() {
            let leader = leader.node;
            let mut labelled = self.store.labels.leaders();
            // A real clone shares the pod of its original. Here it has its own, which nobody corrects after its end.
            labelled.retain(|node| self.store.setup.twin != Some(*node) || self.nodes[*node].process.is_some());
            let verdict = label_follows_lock(&labelled, leader)
                .and_then(|()| observers_name_the_leader(&self.nodes, leader))
                .and_then(|()| leader_works_at_rest(&self.nodes[leader], leader));
            self.record_result(verdict);
        }
        if self.has_succession() || self.has_deputies() {
            // Up to here the candidates had to manage with such watches. The handovers that follow are without faults.
            self.end_faulty_watches();
        }
    }

    /// The faults of a run with deputies end early. So a candidate may still wait for the leader of a deleted prefix, whose
    /// lease it does not know.
    fn wait_for_unknown_lease(&mut self) {
        let waits = |node: &Node| {
            let reason = node.process.as_ref().and_then(|process| process.published.not_leading.as_ref());
            reason == Some(&NotLeading::KeyDeleted { wait: UNKNOWN_LEASE })
        };
        if self.has_deputies() && self.nodes.iter().any(waits) {
            self.tally.excuse(Excuse::UnknownLease);
            self.run_until_calm(self.now, UNKNOWN_LEASE + HEALED_WITHIN);
        }
    }

    /// The number of transitions of all candidates so far.
    fn transitions(&self) -> u64 {
        self.tally.transitions.values().sum()
    }

    fn someone_leads(&mut self) {
        if self.broken.is_some() {
            return;
        }
        let leads = !self.store.judge.answering().is_empty();
        if self.store.all_stay_ill {
            return self.record_result(nobody_leads_when_all_are_ill(leads, &self.nodes));
        }
        let verdict = someone_leads_after_heal(leads, &self.nodes, self.store.cluster.lock());
        self.record_result(verdict);
        if let Some(since) = self.store.leaderless_since {
            self.note_leaderless(since);
        }
    }

    /// From now on the health of applications does not change. If all candidates have checked applications, all of
    /// these stay unhealthy in one run of four. Otherwise at least one candidate that may lead is healthy.
    fn applications_settle(&mut self) {
        let may_lead: Vec<usize> = (0..self.nodes.len()).filter(|node| !self.nodes[*node].features.observes).collect();
        let all_are_looked_at = may_lead.iter().all(|node| self.nodes[*node].features.is_checked());
        let nobody = all_are_looked_at && self.feature_random.once_in(4);
        // The second process on a copy may have ended for good, so it cannot be the healthy one.
        let lasting = may_lead.len() - usize::from(self.store.setup.twin.is_some());
        let spared = may_lead[self.feature_random.below(lasting)];
        for node in may_lead {
            let ill = nobody || (node != spared && self.feature_random.once_in(3));
            if self.nodes[node].features.is_checked() {
                self.nodes[node].ills = u32::from(ill);
                self.report_health(node);
            }
        }
        self.store.all_stay_ill = nobody;
    }

    fn heals(&mut self) {
        self.note("everything is repaired");
        self.healed = true;
        self.store.leaderless_since = self.store.leaderless_since.map(|_| self.now);
        self.store.network.heal();
        self.store.labels.api_server_is_back();
        self.cluster_heals();
        self.applications_settle();
        self.store.update = None;
        for node in 0..self.nodes.len() {
            self.nodes[node].starved = None;
            self.nodes[node].pause_in_turn = None;
            self.nodes[node].dies_at_release = None;
            self.nodes[node].rest = 0;
            if let Some(pause) = &mut self.nodes[node].pause {
                pause.until = self.now;
                self.after(0, WorldEvent::Wakes { node });
                if self.has_deputies() {
                    // Its labeller waits for the planned end of the pause, which such a run may not reach.
                    let (life, number) = (self.nodes[node].life, self.store.labels.next_check(node));
                    self.after(1, EtcdWorldEvent::LabelRound { node, life, number });
                }
            }
            if self.store.setup.twin != Some(node) {
                self.after(0, WorldEvent::Starts { node });
            } else if self.has_deputies() && self.nodes[node].process.is_none() {
                // The rest of such a run can begin before the planned start.
                self.nodes[node].is_away = true;
            }
            for member in 0..self.store.setup.cluster.members {
                self.after(1, EtcdWorldEvent::LinkTurns { node, member });
            }
        }
    }
}
