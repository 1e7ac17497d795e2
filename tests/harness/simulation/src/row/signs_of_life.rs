//! With a file, each process holds a sign of life, and so does its guardian while work is alive. Watches report the
//! end of the holder like a change, and each read checks its sign.

use std::collections::HashMap;
use std::time::Duration;

use bellwether_election::{AppHealth, Event, Holder, PublicState, RecordEvent, Settings, SharedRecord};

use super::RowWorld;
use crate::Control;
use crate::world::{InvariantResult, Node, broken};

/// A read of a standby without a watch, a cool-down of two seconds, and late timers.
const CLAIM_TIME_MAX: Duration = Duration::from_millis(3_500);

pub(super) struct SignsOfLife {
    /// The machine and the life of each process.
    processes: HashMap<Holder, (usize, u64)>,
    /// The last holder whose end the watches have reported.
    reported: Option<Holder>,
    /// Whether no fault of this run may delay a claim.
    claims_are_timed: bool,
    /// Since when each machine could claim the lock of this dead holder.
    could_claim: Vec<Option<(Holder, u64)>>,
}

impl SignsOfLife {
    pub(super) fn new(machines: usize, claims_are_timed: bool) -> Self {
        Self { processes: HashMap::new(), reported: None, claims_are_timed, could_claim: vec![None; machines] }
    }

    pub(super) fn begins(&mut self, node: usize, life: u64, settings: &Settings) {
        self.processes.insert(Holder::of(&settings.identity, settings.nonce), (node, life));
    }

    pub(super) fn ends(&mut self, node: usize) {
        self.could_claim[node] = None;
    }
}

impl RowWorld {
    fn is_gone(&self, holder: &Holder) -> bool {
        let Some(&(node, life)) = self.store.signs.processes.get(holder) else { return false };
        let machine = &self.nodes[node];
        let has_work = machine.guardians.iter().any(|guardian| guardian.life == life && guardian.is_alive());
        machine.life != life && (!has_work || self.control == Some(Control::GuardianHoldsNoSign))
    }

    /// Whether the other candidates can know that the holder of this record has ended.
    pub(super) fn holder_is_gone(&self, record: &SharedRecord) -> bool {
        self.store.is_file() && record.holder().is_some_and(|holder| self.is_gone(holder))
    }

    /// The holder of the record, if it has ended.
    fn gone_holder(&self) -> Option<&Holder> {
        self.store.data.record().filter(|record| self.holder_is_gone(record))?.holder()
    }

    /// A process reads the record, and with it the holder's sign.
    pub(super) fn reads_sign_of_life(&mut self, node: usize) {
        if let Some(holder) = self.gone_holder().filter(|_| self.control != Some(Control::NoSignOfLife)).cloned() {
            self.deliver_event_soon(node, self.nodes[node].life, Event::Record(RecordEvent::HolderGone(holder)));
        }
    }

    pub(super) fn check_signs_of_life(&mut self) {
        if let Some(holder) = self.gone_holder().filter(|holder| self.store.signs.reported.as_ref() != Some(holder)) {
            self.store.signs.reported = Some(holder.clone());
            self.notify_listeners();
        }
        if self.store.signs.claims_are_timed {
            self.check_claim_times();
        }
    }

    fn check_claim_times(&mut self) {
        let dead = self.store.data.record().filter(|record| self.holder_is_gone(record));
        let dead = dead.and_then(SharedRecord::term).cloned();
        for node in 0..self.nodes.len() {
            let could_claim = &mut self.store.signs.could_claim[node];
            let term = dead.as_ref().filter(|_| wants_to_lead(&self.nodes[node]));
            could_claim.take_if(|(holder, _)| term.is_none_or(|term| term.holder != *holder));
            let Some(term) = term else { continue };
            let (_, since) = could_claim.get_or_insert((term.holder.clone(), self.now));
            let (waited, validity) =
                (Duration::from_nanos(self.now - *since), term.answer_validity.unwrap_or_default());
            self.record_result(a_dead_holder_is_replaced_soon(node, waited, validity));
        }
    }
}

/// A Job's pod waits longer, on purpose.
fn wants_to_lead(machine: &Node) -> bool {
    machine.process.as_ref().filter(|it| it.pods_let_it_claim() && !it.is_of_job).is_some_and(|process| {
        let is_healthy = !machine.features.is_checked() || process.shown == Some(AppHealth::Healthy);
        process.published.state == PublicState::Standby && is_healthy && !machine.features.observes
    })
}

/// A standby waits only for the last answers of a dead holder, and not for its lease.
fn a_dead_holder_is_replaced_soon(node: usize, waited: Duration, validity: Duration) -> InvariantResult {
    if waited <= validity + CLAIM_TIME_MAX {
        return Ok(());
    }
    broken("a_dead_holder_is_replaced_soon", format!("{node} has waited {waited:?} for answers of {validity:?}"))
}
