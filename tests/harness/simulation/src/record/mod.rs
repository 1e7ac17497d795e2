//! What all locks on a shared record have in common: a Lease object, a row in PostgreSQL, and a file.
//!
//! `setup` draws the machines, and `faults` what hits them. `wire` carries requests and answers. `facts` adds the
//! `rules` to the judge.

mod facts;
mod faults;
mod rules;
mod setup;
mod wire;

use std::time::Duration;

use bellwether_election::{RecordKind, SharedRecord};

pub(crate) use facts::{as_claimed, open_term};
pub(crate) use faults::{CALM, FaultDraw, HEAL, HolderEdit, LAST, MachineTarget, SidecarFault, SidecarFaultKind};
pub(crate) use setup::{draw_machines, timings_request};
pub(crate) use wire::{Delay, RecordAdapter, SentRequest};

use crate::clock::nanos;
use crate::world::{Store, World, WorldEvent};
use facts::RecordJudge;
use rules::{nothing_changes_without_a_reason, somebody_leads_after_the_heal};
use wire::MachineNetwork;

/// How long a run continues after the time by which there must be a leader.
const QUIET: Duration = Duration::from_secs(40);
/// The time that attempts, delays and restarts add to two leases, after the last fault.
const ATTEMPTS: Duration = Duration::from_secs(25);

/// A store that keeps one record.
pub(crate) trait RecordStore: Store {
    fn sidecars(&mut self) -> &mut Sidecars;

    /// Until when the server of this machine responds to nothing.
    fn frozen_until(&self, node: usize) -> u64;

    /// The record, if it exists.
    fn record(&self) -> Option<&SharedRecord>;
}

/// What a store keeps for its sidecars.
pub(crate) struct Sidecars {
    /// That of each machine.
    pub(crate) networks: Vec<MachineNetwork>,
    /// That of each machine's process.
    pub(crate) adapters: Vec<RecordAdapter>,
    pub(crate) judge: RecordJudge,
    /// When the claims of the last second were carried out, in true time.
    claims: Vec<u64>,
}

impl Sidecars {
    pub(crate) fn new(kind: RecordKind, machines: usize, has_deputies: bool) -> Self {
        Self {
            networks: vec![MachineNetwork::default(); machines],
            adapters: vec![RecordAdapter::default(); machines],
            judge: RecordJudge::new(kind, machines, has_deputies),
            claims: Vec::new(),
        }
    }
}

impl<S: RecordStore> World<S> {
    pub(crate) fn start_sidecars(&mut self) {
        for node in 0..self.nodes.len() {
            let soon = self.random.nanos(Duration::ZERO, Duration::from_secs(2));
            self.at(soon, WorldEvent::Starts { node });
        }
    }

    /// Plays the faults, and then a time without faults.
    pub(crate) fn run_until_settled(&mut self, leaders: fn(&Self) -> Vec<usize>) {
        let longest = self.nodes.iter().map(|node| node.timings.lease_ttl()).max().unwrap_or_default();
        let patience = longest.max(Duration::from_secs(15)) * 2 + ATTEMPTS;
        self.run_until_calm(nanos(HEAL), patience);
        self.let_priorities_settle();
        let first = leaders(self);
        self.record_result(somebody_leads_after_the_heal(!first.is_empty(), patience));
        // A run with deputies goes on with a rest of its own.
        self.run_until(self.now + if self.has_deputies() { 0 } else { nanos(QUIET) });
        self.record_result(nothing_changes_without_a_reason(&first, &leaders(self)));
        self.tally.terms = self.store.sidecars().judge.terms();
    }

    pub(crate) fn check_sidecars(&mut self) {
        let verdict = self.store.sidecars().judge.look(self.now, &mut self.nodes);
        self.record_result(verdict);
    }
}
