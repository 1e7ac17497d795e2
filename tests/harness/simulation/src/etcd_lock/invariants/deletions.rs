//! A lock key that somebody has removed: which candidates must wait for its leader all the same.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_election::etcd::Call;
use bellwether_types::ids::{LeaseId, Revision};

use crate::Excuse;

/// One stay of a process in the line. It ends when the process ends, leaves the line or registers with a new lease.
#[derive(Clone, Debug, Default)]
struct Stay {
    number: u64,
    /// The lease with which it has registered, and those to which it has moved.
    leases: BTreeSet<LeaseId>,
    /// Whether it knows that it has a key.
    is_registered: bool,
    /// Whether a registration has no answer yet. The process ignores a second answer.
    is_registering: bool,
}

/// The key `held` protects every term that is not in here.
#[derive(Debug)]
pub(super) struct ExposedTerms {
    stays: Vec<Stay>,
    /// For each such term its excuse, and the machines that must wait for as long as this stay of theirs lasts.
    terms: BTreeMap<Revision, (Excuse, BTreeMap<usize, u64>)>,
}

impl ExposedTerms {
    pub(super) fn new(candidates: usize) -> Self {
        Self { stays: vec![Stay::default(); candidates], terms: BTreeMap::new() }
    }

    /// Why this machine need not wait for the term.
    pub(super) fn excuse(&self, node: usize, token: Revision) -> Option<Excuse> {
        let (excuse, waiting) = self.terms.get(&token)?;
        (waiting.get(&node) != Some(&self.stays[node].number)).then_some(*excuse)
    }

    /// No candidate can know that this term may go on. Only a deleted prefix leaves a trace, for the candidates in line.
    pub(super) fn expose(&mut self, token: Revision, excuse: Excuse) {
        if excuse == Excuse::JoinedAfterDeletion {
            let in_line = self.stays.iter().enumerate().filter(|(_, stay)| stay.is_registered);
            let waiting = in_line.map(|(node, stay)| (node, stay.number)).collect();
            self.terms.entry(token).or_insert((excuse, waiting));
        } else if self.terms.get(&token).is_none_or(|(first, _)| *first == Excuse::JoinedAfterDeletion) {
            self.terms.insert(token, (excuse, BTreeMap::new()));
        }
    }

    pub(super) fn protect(&mut self, token: Revision) {
        self.terms.remove(&token);
    }

    pub(super) fn forget_terms(&mut self) {
        self.terms.clear();
    }

    pub(super) fn end_stay(&mut self, node: usize) {
        self.stays[node] = Stay { number: self.stays[node].number + 1, ..Stay::default() };
    }

    pub(super) fn record_registration(&mut self, node: usize, lease: Option<LeaseId>) {
        let stay = &mut self.stays[node];
        stay.is_registered |=
            std::mem::take(&mut stay.is_registering) && lease.is_some_and(|lease| stay.leases.contains(&lease));
    }

    pub(super) fn record_call(&mut self, node: usize, call: &Call) {
        match call {
            Call::Unregister { .. } => self.end_stay(node),
            Call::Register { lease, .. } => {
                if !self.stays[node].leases.contains(lease) {
                    self.end_stay(node);
                }
                self.stays[node].leases.insert(*lease);
                self.stays[node].is_registering = true;
            }
            Call::Move { to, .. } => {
                self.stays[node].leases.insert(*to);
            }
            _ => {}
        }
    }
}
