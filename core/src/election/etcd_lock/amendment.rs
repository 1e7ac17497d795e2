//! Keeps readiness and worker in this candidate's key up to date, and accepts an invitation. The key is written again in
//! its place: a new pod becomes ready after it has registered, and a second registration would not count as one of the newest
//! revision.

use super::EtcdLock;
use crate::election::contract::DesiredState;
use crate::election::etcd::{Call, CandidateKey, CandidateRecord, Operation};
use crate::ids::LeaseId;
use crate::time::ClockReading;

impl EtcdLock {
    pub(super) fn advance_amendment(&mut self, now: ClockReading) {
        match self.amendment() {
            // One that is given up may still be applied, and then the key would differ from what is known of it.
            _ if self.pending.is_pending(Operation::Amend) && self.place().is_some() => {}
            // Both compare the key.
            Some(_) if self.is_moving() || self.pending.is_pending(Operation::Appoint) => {}
            Some(call) => self.request(now, call),
            None => self.pending.give_up(Operation::Amend),
        }
    }

    /// The call that corrects the key, if it is outdated. In a queue a key has no record.
    fn amendment(&self) -> Option<Call> {
        let leads = self.link.leading_term().is_some();
        let key = self.own_key.stored().filter(|_| leads || (self.link.is_standing_by() && !self.is_held()))?;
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

    pub(super) fn on_amended(&mut self, lease: LeaseId, key: Option<CandidateKey>) {
        if self.held_lease().is_none_or(|held| held.id() != lease) || self.place().is_none() {
            return;
        }
        self.on_own_key_returned(key);
        self.forget_ahead();
    }
}
