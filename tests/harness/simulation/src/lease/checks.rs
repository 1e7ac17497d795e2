//! The invariants that only a Lease has.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_types::timings::LEASE_TTL_DEFAULT;

use super::LeaseWorld;
use crate::Excuse;
use crate::clock::nanos;
use crate::world::{InvariantResult, broken};

/// How long there may be no leader: without a break, and in the whole run.
#[derive(Clone, Copy, Default)]
pub(super) struct GapLimits {
    pub(super) each: Duration,
    pub(super) all: Duration,
}

impl GapLimits {
    pub(super) const fn in_all(all: Duration) -> Self {
        Self { each: all, all }
    }
}

/// The times that the checks add up.
#[derive(Default)]
pub(super) struct Progress {
    checked_at: u64,
    /// How long in all no sidecar has led since the first one did.
    without_leader: Duration,
    /// The part of that time since the last leader.
    gap: Duration,
    limits: GapLimits,
    /// Since when a client and a sidecar have led at the same time.
    overlaps: BTreeMap<(usize, usize), u64>,
}

impl Progress {
    pub(super) fn new(limits: GapLimits) -> Self {
        Self { limits, ..Self::default() }
    }
}

impl LeaseWorld {
    /// The places of the sidecars that lead, and of the clients, which come after the sidecars.
    pub(super) fn leaders(&self) -> Vec<usize> {
        let clients = self.store.clients.iter().enumerate().filter(|(_, client)| client.leads(self.now));
        let clients = clients.map(|(place, _)| self.nodes.len() + place);
        self.store.sidecars.judge.leaders().into_iter().chain(clients).collect()
    }

    /// This comes first, while the judge still has the leaders of the last check.
    pub(super) fn check_progress(&mut self) {
        let (judge, progress) = (&self.store.sidecars.judge, &mut self.store.progress);
        if judge.answering().is_empty() && judge.terms() > 0 {
            let passed = Duration::from_nanos(self.now - progress.checked_at);
            progress.without_leader += passed;
            progress.gap += passed;
        } else {
            progress.gap = Duration::ZERO;
        }
        progress.checked_at = self.now;
        let verdict = the_election_goes_on(progress.without_leader, progress.limits.all)
            .and(the_election_goes_on(progress.gap, progress.limits.each));
        self.record_result(verdict);
    }

    pub(super) fn check_clients(&mut self) {
        for client in 0..self.store.clients.len() {
            for sidecar in 0..self.nodes.len() {
                let both = self.store.clients[client].leads(self.now)
                    && self.store.sidecars.judge.answering().iter().any(|one| one.node == sidecar);
                if !both {
                    self.store.progress.overlaps.remove(&(client, sidecar));
                    continue;
                }
                self.tally.excuse(Excuse::OverlapWithClientGo);
                let since = *self.store.progress.overlaps.entry((client, sidecar)).or_insert(self.now);
                let lasts = Duration::from_nanos(self.now - since);
                self.tally.overlap = self.tally.overlap.max(lasts);
                let lease = self.nodes[sidecar].timings.lease_ttl();
                let most = overlap_most(self.now, self.store.sidecars.judge.facts.taken_away_at, lease);
                self.record_result(a_client_overlaps_for_a_bounded_time(client, sidecar, lasts, most));
            }
        }
    }
}

/// client-go counts its time from the answer, so it leads a little longer than its lease. `most` is the limit with its
/// defaults.
fn a_client_overlaps_for_a_bounded_time(
    client: usize,
    sidecar: usize,
    lasts: Duration,
    most: Duration,
) -> InvariantResult {
    if lasts <= most {
        return Ok(());
    }
    let what = format!("client {client} and sidecar {sidecar} both lead for {lasts:?}, longer than {most:?}");
    broken("a_client_overlaps_for_a_bounded_time", what)
}

/// An API server that is slow, throttles or serves no watches still stores the lock. So there is a leader.
fn the_election_goes_on(without_leader: Duration, most: Duration) -> InvariantResult {
    if without_leader <= most {
        return Ok(());
    }
    broken("the_election_goes_on", format!("nobody has led for {without_leader:?}, longer than {most:?}"))
}

/// How long a client-go program and a sidecar may lead at the same time. This is longer after the lock was taken away.
fn overlap_most(now: u64, taken_away_at: Option<u64>, sidecars_lease: Duration) -> Duration {
    let lease = sidecars_lease.max(LEASE_TTL_DEFAULT);
    let recently = taken_away_at.is_some_and(|at| now - at < nanos(lease + Duration::from_secs(25)));
    // The answer to an earlier renewal may come 10 s later. The rest is for clocks.
    Duration::from_millis(7_500) + if recently { lease } else { Duration::ZERO }
}
