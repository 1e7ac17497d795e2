//! What is checked at every instant of a run, and at its end.

use std::collections::BTreeMap;
use std::time::Duration;

use super::LeaseWorld;
use super::faults::HEAL;
use super::rules::{
    a_client_overlaps_for_a_bounded_time, nothing_changes_without_a_reason, somebody_leads_after_the_heal,
    the_election_goes_on, work_runs_on_one_machine,
};
use crate::clock::nanos;

/// How long a run continues after the time by which there must be a leader.
const QUIET: Duration = Duration::from_secs(40);
/// The time that attempts, delays and restarts add to two leases, after the last fault.
const ATTEMPTS: Duration = Duration::from_secs(25);

/// The times that the checks add up.
#[derive(Default)]
pub(super) struct Progress {
    checked_at: u64,
    /// How long in all no sidecar has led since the first one did, and the limit for that.
    without_leader: Duration,
    without_leader_max: Duration,
    /// Since when a client and a sidecar have led at the same time.
    overlaps: BTreeMap<(usize, usize), u64>,
}

impl Progress {
    pub(super) fn new(without_leader_max: Duration) -> Self {
        Self { without_leader_max, ..Self::default() }
    }
}

impl LeaseWorld {
    pub(super) fn run_until_settled(&mut self) {
        let longest = self.nodes.iter().map(|node| node.timings.lease_ttl()).max().unwrap_or_default();
        let patience = longest.max(Duration::from_secs(15)) * 2 + ATTEMPTS;
        let settled = nanos(HEAL + patience);
        self.run_until(settled);
        let leaders = self.leaders();
        self.record_result(somebody_leads_after_the_heal(!leaders.is_empty(), patience));
        self.run_until(settled + nanos(QUIET));
        self.record_result(nothing_changes_without_a_reason(&leaders, &self.leaders()));
    }

    /// The places of the sidecars that lead, and of the clients, which come after the sidecars.
    fn leaders(&self) -> Vec<usize> {
        let clients = self.store.clients.iter().enumerate().filter(|(_, client)| client.leads(self.now));
        let clients = clients.map(|(place, _)| self.nodes.len() + place);
        self.store.judge.answering().iter().map(|one| one.node).chain(clients).collect()
    }

    /// This comes first, while the judge still has the leaders of the last check.
    pub(super) fn check_progress(&mut self) {
        let (judge, progress) = (&self.store.judge, &mut self.store.progress);
        if judge.answering().is_empty() && judge.terms() > 0 {
            progress.without_leader += Duration::from_nanos(self.now - progress.checked_at);
        }
        progress.checked_at = self.now;
        let verdict = the_election_goes_on(progress.without_leader, progress.without_leader_max);
        self.record_result(verdict);
    }

    pub(super) fn check_sidecars(&mut self) {
        let verdict = self.store.judge.look(self.now, &mut self.nodes);
        self.record_result(verdict);
        let works = |node: &usize| self.nodes[*node].has_live_work() && !self.store.judge.was_excused(*node, self.now);
        let working: Vec<usize> = (0..self.nodes.len()).filter(works).collect();
        self.record_result(work_runs_on_one_machine(&working));
    }

    pub(super) fn check_clients(&mut self) {
        for client in 0..self.store.clients.len() {
            for sidecar in 0..self.nodes.len() {
                let both = self.store.clients[client].leads(self.now)
                    && self.store.judge.answering().iter().any(|one| one.node == sidecar);
                if !both {
                    self.store.progress.overlaps.remove(&(client, sidecar));
                    continue;
                }
                let since = *self.store.progress.overlaps.entry((client, sidecar)).or_insert(self.now);
                let lasts = Duration::from_nanos(self.now - since);
                self.tally.overlap = self.tally.overlap.max(lasts);
                let most = self.store.judge.overlap_most(self.now);
                self.record_result(a_client_overlaps_for_a_bounded_time(client, sidecar, lasts, most));
            }
        }
    }
}
