//! A handover to a named successor, in a record.
//!
//! The list of standbys does not show who can lead: it has room for three, and a standby that has died stays in it. So
//! the leader writes the name of the successor into the record, and that candidate writes that it accepts. Only then
//! does the leader stand down. Its release keeps the name.

use bellwether_types::ids::Identity;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::RecordLock;
use crate::contract::{LockUpdate, StandbySearch};
use crate::record::{NotedStandby, NotedSuccessor, RecordNote};
use crate::succession::{Standby, Successor};

impl RecordLock {
    fn noted_successor(&self) -> Option<&NotedSuccessor> {
        self.observed.record()?.note.successor.as_ref()
    }

    /// Tells leadership who can lead next.
    pub(super) fn report_successors(&mut self) {
        if self.link.leading_term().is_none() || self.observed.is_old() {
            return;
        }
        if self.link.desired.search != StandbySearch::None {
            let standby = |entry: &NotedStandby| {
                let NotedStandby { priority, readiness, has_worker, .. } = *entry;
                Some(Standby {
                    identity: entry.identity.clone(),
                    priority,
                    readiness,
                    has_worker,
                    registration: self.dead_standbys.nonce_of(entry)?.0,
                })
            };
            self.link.notify(LockUpdate::Standbys(self.observed.standbys().iter().filter_map(standby).collect()));
        }
        let Some(to) = self.link.proposed_successor() else { return };
        if self.noted_successor().is_some_and(|noted| noted.identity == *to && noted.has_accepted) {
            self.link.notify(LockUpdate::SuccessorChecked(Ok(())));
        }
    }

    /// The successor that a holder's next write names.
    pub(super) fn successor_to_write(&self) -> Option<NotedSuccessor> {
        let (Successor::Proposed(to) | Successor::Named(to)) = self.link.desired.successor.as_ref()?;
        let noted = self.noted_successor().filter(|noted| noted.identity == *to).cloned();
        Some(noted.unwrap_or_else(|| NotedSuccessor { identity: to.clone(), has_accepted: false }))
    }

    /// Puts that successor into the note. An earlier one that has not accepted may be dead, so it leaves the list.
    pub(super) fn write_successor(&self, note: &mut RecordNote) {
        let before = std::mem::replace(&mut note.successor, self.successor_to_write());
        if let Some(silent) = before.filter(|before| !before.has_accepted && Some(before) != note.successor.as_ref()) {
            note.standbys.retain(|standby| standby.identity != silent.identity);
        }
    }

    /// Whether a leader must renew at once, because the record does not say what it wants the standbys to know.
    pub(super) fn has_outdated_note(&self) -> bool {
        self.link.leading_term().is_some() && self.noted_successor() != self.successor_to_write().as_ref()
    }

    /// When this candidate accepts, if the leader waits for that. It must then be able to claim a released lock at once.
    pub(super) fn accept_at(&self) -> Option<Instant> {
        let is_asked = |noted: &NotedSuccessor| noted.identity == self.settings.identity && !noted.has_accepted;
        let is_invited = self.noted_successor().is_some_and(is_asked) && self.is_led() && self.wants_to_claim();
        let wait = self.observed.end_of_wait_after_deletion().filter(|_| !Sabotage::EarlyAcceptance.is_on());
        is_invited.then(|| wait.unwrap_or(self.observed.since()))
    }

    /// The candidate for which the lock was released.
    pub(super) fn released_to(&self) -> Option<&Identity> {
        self.noted_successor().filter(|_| self.observed.holder().is_none()).map(|noted| &noted.identity)
    }

    /// Whether this candidate waits for the next step of a handover. A holder that is no sidecar takes no such step, but
    /// keeps the note for as long as it leads.
    pub(super) fn takes_part_in_handover(&self) -> bool {
        let has_accepted = |noted: &NotedSuccessor| noted.identity == self.settings.identity && noted.has_accepted;
        let is_sidecar = self.observed.record().is_some_and(|record| record.term().is_some());
        self.link.proposed_successor().is_some()
            || (self.noted_successor().is_some_and(has_accepted) && is_sidecar && self.wants_to_claim())
    }
}
