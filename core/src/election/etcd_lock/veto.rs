//! Keys that forbid this candidate to lead for as long as they exist: those of the other layout, and the reset mark.
//!
//! Every answer that can begin or extend a term shows them, and a candidate has its own key by then. So of two
//! candidates with different layouts, at least one sees the other before both lead. Candidates of a queue then remove
//! their keys, and the others keep theirs, so that one election goes on.

use super::EtcdLock;
use crate::election::contract::LockUpdate;
use crate::election::etcd::Blockers;
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::ids::{Epoch, Revision};
use crate::protections::Protection;
use crate::time::ClockReading;

/// Why this candidate must not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Veto {
    OtherLayout,
    /// The store was reset in this epoch, which is not lower than this candidate's.
    Reset(Epoch),
}

/// The veto that the newest read has shown.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KnownVeto {
    veto: Option<Veto>,
    /// The store revision of that read.
    read_at: Option<Revision>,
}

impl KnownVeto {
    pub(super) const fn get(&self) -> Option<Veto> {
        self.veto
    }

    pub(super) const fn was_read(&self) -> bool {
        self.read_at.is_some()
    }

    /// A barred candidate needs no veto.
    pub(super) const fn lift(&mut self) {
        self.veto = None;
    }

    /// Stores the veto for a candidate of this epoch, unless a newer state is known. Returns whether it was stored.
    fn update(&mut self, at: Revision, blockers: Blockers, epoch: Epoch) -> bool {
        if self.read_at.is_some_and(|known| at < known) {
            return false;
        }
        let reset = blockers.reset_in.filter(|marked| *marked >= epoch && !Protection::NoResetMark.is_off());
        let other_layout = blockers.other_layout && !Protection::NoLayoutCheck.is_off();
        self.veto = reset.map(Veto::Reset).or_else(|| other_layout.then_some(Veto::OtherLayout));
        self.read_at = Some(at);
        true
    }
}

impl EtcdLock {
    pub(super) fn on_vetoes_read(&mut self, now: ClockReading, at: Revision, blockers: Blockers) {
        if self.is_barred() || !self.veto.update(at, blockers, self.settings.epoch) {
            return;
        }
        self.on_held_key_read(now, at, blockers.held);
        match self.veto.get() {
            Some(Veto::OtherLayout) => self.report(Notice::OtherLayout),
            Some(Veto::Reset(epoch)) => self.report(Notice::ResetMarkFound { epoch }),
            None => {}
        }
    }

    /// A leader resigns, so it keeps the lock until its answers have expired. No watch reports the end of a veto, so
    /// the candidate reads more often meanwhile.
    pub(super) fn obey_veto(&mut self, now: ClockReading) {
        let Some(veto) = self.veto.get() else { return };
        self.campaign.note_ineligible(now.boot);
        self.observe_soon(now);
        if self.link.leading_term().is_some() {
            self.link.notify(LockUpdate::MustResign(match veto {
                Veto::OtherLayout => Reason::OtherLayout,
                Veto::Reset(_) => Reason::StoreReset,
            }));
        }
    }
}
