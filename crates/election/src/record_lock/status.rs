//! What this candidate can report about the election.

use bellwether_types::ids::{Address, Revision, Term};
use bellwether_types::time::{ClockReading, Instant};

use super::RecordLock;
use crate::not_leading::NotLeading;
use crate::record::{FOREIGN_SILENCE_MAX, RecordKind, SharedRecord};
use crate::view::{CandidateView, KnownLeader, RecordWait, StoreContact};

impl RecordLock {
    /// When the leader becomes unknown, unless the record changes.
    pub(crate) fn leader_expires_at(&self) -> Option<Instant> {
        self.observed.holder()?;
        let (free_from, is_sidecar) = (self.observed.free_from()?, self.observed.record()?.term().is_some());
        Some(if is_sidecar { free_from } else { free_from.min(self.observed.since().after(FOREIGN_SILENCE_MAX)) })
    }

    /// The leader, if it is another candidate. An old record may name an earlier one.
    pub(crate) fn other_leader(&self, now: ClockReading) -> Option<KnownLeader> {
        let record = self.observed.record().filter(|_| !self.observed.is_old())?;
        if record.holder() == Some(&self.me) || now.boot >= self.leader_expires_at()? {
            return None;
        }
        self.leader_of(record)
    }

    /// The holder that this record names, with its term.
    pub(super) fn leader_of(&self, record: &SharedRecord) -> Option<KnownLeader> {
        let holder = record.holder()?;
        // A term of an earlier epoch would look higher than the terms of this one.
        let token =
            record.term().filter(|term| term.epoch >= self.settings.epoch).map_or(Revision(0), |term| term.token);
        Some(KnownLeader { identity: holder.identity(), term: Term { epoch: self.settings.epoch, token } })
    }

    pub(crate) fn leader_address(&self) -> Option<&Address> {
        self.observed.record()?.term()?.address.as_ref()
    }

    pub(crate) const fn last_round_trip(&self) -> Option<Instant> {
        self.contact.last_round_trip()
    }

    pub(crate) const fn contact(&self) -> StoreContact {
        self.contact.state()
    }

    /// Why no candidate can lead with this record, or why this one must not with this store.
    pub(crate) fn obstacle(&self) -> Option<NotLeading> {
        if self.history.is_barred() {
            return Some(NotLeading::StoreReset { is_replicated: self.kind == RecordKind::Replicated });
        }
        NotLeading::of_record(self.observed.record()?, self.kind, self.settings.timings)
    }

    /// Why a candidate that wants to lead does not.
    pub(crate) fn why_not_leading(&self, now: ClockReading) -> NotLeading {
        if let Some(fault) = self.contact.why_not_leading(self.kind) {
            return fault;
        }
        if self.link.is_starting() || self.is_recovering() {
            return NotLeading::Starting;
        }
        match self.other_leader(now) {
            _ if self.is_held() => NotLeading::Unconfirmed,
            Some(leader) if leader.identity == self.settings.identity => NotLeading::IdentityTaken,
            Some(leader) => {
                // A sidecar that wants to hand over to this candidate refers to the wait. If another program leads, only
                // `LockHeld` tells the alerts that somebody does.
                let is_sidecar = self.observed.record().is_some_and(|record| record.term().is_some());
                self.wait_after_deletion(now).filter(|_| is_sidecar).unwrap_or(NotLeading::LockHeld(leader.identity))
            }
            None => self.why_waiting(now).unwrap_or(NotLeading::LockFree),
        }
    }

    pub(crate) fn wait(&self) -> Option<RecordWait> {
        let is_old = self.observed.is_old();
        let ends =
            self.observed.free_from().filter(|_| !self.is_held() && (is_old || self.observed.holder().is_some()))?;
        Some(RecordWait { unchanged_since: self.observed.since(), ends, is_old })
    }

    /// Why the lock is not free, although no leader is known.
    fn why_waiting(&self, now: ClockReading) -> Option<NotLeading> {
        if self.observed.is_old() && now.boot < self.observed.free_from()? {
            return Some(NotLeading::ServerChanged { wait: self.observed.wait_for_old_record() });
        }
        if self.observed.holder() == Some(&self.me) && now.boot < self.observed.free_from()? {
            // Somebody else has written the name of this process.
            return Some(NotLeading::IdentityTaken);
        }
        let silent = self.observed.holder().filter(|_| Some(now.boot) < self.observed.free_from());
        self.wait_after_deletion(now).or_else(|| Some(NotLeading::SilentHolder(silent?.identity())))
    }

    fn wait_after_deletion(&self, now: ClockReading) -> Option<NotLeading> {
        let (holder, wait) = self.observed.wait_after_deletion(now.boot)?;
        Some(if self.kind.is_lease() {
            NotLeading::LeaseDeleted { holder, wait }
        } else {
            NotLeading::RecordDeleted { holder, wait }
        })
    }

    /// The leader, if it is a Bellwether sidecar, and the listed standbys. The record names no other candidates.
    pub(crate) fn candidates(&self) -> Vec<CandidateView> {
        self.observed.record().map_or_else(Vec::new, |record| CandidateView::in_record(record, !self.observed.is_old()))
    }
}
