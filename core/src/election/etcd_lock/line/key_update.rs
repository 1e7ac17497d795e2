//! Keeps the value of this candidate's key up to date: its pod's readiness, whether it has a worker, and its acceptance
//! of a switchover. The key is rewritten in place (`Call::Amend`), because a second registration would put the
//! candidate at the end of the line, where it no longer counts as a pod of the newest revision.

use crate::election::contract::DesiredState;
use crate::election::etcd::{Call, CandidateKey, CandidateRecord, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::LeaseId;
use crate::time::ClockReading;

impl EtcdLock {
    pub fn update_own_record(&mut self, now: ClockReading) {
        match self.own_record_update() {
            // A write in flight is not given up, because etcd could still apply it without this candidate noticing.
            _ if self.pending.is_pending(Operation::Amend) && self.place().is_some() => {}
            // A move and the naming of a deputy compare the key's version, so this write waits for them.
            Some(_) if self.is_moving() || self.pending.is_pending(Operation::Appoint) => {}
            Some(call) => self.request(now, call),
            None => self.pending.give_up(Operation::Amend),
        }
    }

    /// The write that corrects the candidate key, if its value is outdated. A key in a queue has no such value.
    fn own_record_update(&self) -> Option<Call> {
        let leads = self.link.leading_term().is_some();
        let key = self.own_key.stored().filter(|_| leads || (self.link.is_standing_by() && !self.holds_lock()))?;
        let DesiredState { readiness, has_worker, .. } = self.link.desired;
        let accepts = key.is_invited() && (leads || (self.wants_to_claim() && !self.waits_for_own_key()));
        let has_changed = key.readiness() != readiness || key.has_worker() != has_worker;
        let outdated = key.record.as_ref().filter(|_| has_changed || accepts)?;
        // A key with another nonce belongs to a process that has taken over this lease.
        let lease = self.held_lease().filter(|_| outdated.nonce == Some(self.settings.nonce))?.id();
        let leading_since = outdated.leading_since.filter(|_| leads);
        let invited = Some(key.is_invited() && !accepts);
        let record = CandidateRecord { leading_since, readiness, has_worker, invited, ..outdated.clone() };
        Some(Call::Amend { lease, replaces: key.mod_revision, record })
    }

    pub fn on_own_record_updated(&mut self, lease: LeaseId, key: Option<CandidateKey>) {
        if !self.has_lease(lease) || self.place().is_none() {
            return;
        }
        self.on_own_key_returned(key);
        self.forget_ahead();
    }
}
