//! Keeps the readiness in this candidate's key up to date, and accepts an invitation. The key is written again in its
//! place: a new pod becomes ready after it has registered, and a second registration would not count as one of the newest
//! revision.

use super::EtcdLock;
use super::calls::{Call, Operation};
use super::keys::{CandidateKey, CandidateRecord};
use crate::election::ids::LeaseId;
use crate::election::instant::ClockReading;

impl EtcdLock {
    pub(super) fn advance_amendment(&mut self, now: ClockReading) {
        match self.amendment() {
            // One that is given up may still be applied, and then the key would differ from what is known of it.
            _ if self.pending.is_pending(Operation::Amend) && self.place().is_some() => {}
            Some(call) => self.request(now, call),
            None => self.pending.give_up(Operation::Amend),
        }
    }

    /// The call that corrects the key, if it is outdated. In a queue a key has no record.
    fn amendment(&self) -> Option<Call> {
        let leads = self.link.leading_term().is_some();
        let key = self.own_key.stored().filter(|_| leads || (self.link.is_standing_by() && !self.is_held()))?;
        let readiness = self.link.directive.readiness;
        let outdated = key.record.as_ref().filter(|record| record.readiness != readiness || key.is_invited())?;
        // A key with another nonce belongs to a process that has taken over this lease.
        let lease = self.held_lease().filter(|_| outdated.nonce == Some(self.settings.nonce))?.id;
        let leading_since = outdated.leading_since.filter(|_| leads);
        let record = CandidateRecord { leading_since, readiness, invited: Some(false), ..outdated.clone() };
        Some(Call::Amend { lease, replaces: key.mod_revision, record })
    }

    pub(super) fn on_amended(&mut self, lease: LeaseId, key: Option<CandidateKey>) {
        let is_of_this_lease = self.held_lease().is_some_and(|held| held.id == lease);
        let Some(place) = self.place().filter(|_| is_of_this_lease) else { return };
        match key.filter(|key| key.create_revision == place && key.lease == Some(lease)) {
            Some(key) => self.own_key.on_read(&key),
            // Another writer has deleted or replaced the key.
            None => self.own_key.forget(),
        }
        self.forget_ahead();
    }
}
