//! Keys that forbid this candidate to lead for as long as they exist: those of the other layout, and the reset mark.
//!
//! Every response that can begin or extend a term shows them, and a candidate has its own key by then. So of two
//! candidates with different layouts, at least one sees the other before both lead. Candidates of a queue then remove
//! their keys, and the others keep theirs, so that one election goes on.

use crate::election::contract::LockUpdate;
use crate::election::etcd::Blockers;
use crate::election::etcd_lock::EtcdLock;
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::ids::{Epoch, Revision};
use crate::protections::Sabotage;
use crate::time::ClockReading;

/// Why this candidate must not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocker {
    OtherLayout,
    /// The store was reset in this epoch, which is not lower than this candidate's.
    Reset(Epoch),
}

/// The blocker that the newest read has shown.
#[derive(Clone, Copy, Debug, Default)]
pub struct KnownBlocker {
    blocker: Option<Blocker>,
    /// The store revision of that read.
    read_at: Option<Revision>,
}

impl KnownBlocker {
    pub const fn get(&self) -> Option<Blocker> {
        self.blocker
    }

    pub const fn was_read(&self) -> bool {
        self.read_at.is_some()
    }

    /// A candidate that has seen a reset itself needs no blocker.
    pub const fn clear(&mut self) {
        self.blocker = None;
    }

    /// Stores the blocker for a candidate of this epoch, unless a newer state is known. Returns whether it was stored.
    fn update(&mut self, at: Revision, blockers: Blockers, epoch: Epoch) -> bool {
        if self.read_at.is_some_and(|known| at < known) {
            return false;
        }
        let reset = blockers.reset_in.filter(|marked| *marked >= epoch && !Sabotage::NoResetMark.is_on());
        let other_layout = blockers.other_layout && !Sabotage::NoLayoutCheck.is_on();
        self.blocker = reset.map(Blocker::Reset).or_else(|| other_layout.then_some(Blocker::OtherLayout));
        self.read_at = Some(at);
        true
    }
}

impl EtcdLock {
    pub fn on_blockers_read(&mut self, now: ClockReading, at: Revision, blockers: Blockers) {
        if self.has_seen_reset() || !self.damage.blocker.update(at, blockers, self.settings.epoch) {
            return;
        }
        self.on_held_key_read(now, at, blockers.held);
        match self.damage.blocker.get() {
            Some(Blocker::OtherLayout) => self.report(Notice::OtherLayout),
            Some(Blocker::Reset(epoch)) => self.report(Notice::ResetMarkFound { epoch }),
            None => {}
        }
    }

    /// A leader resigns, so it keeps the lock until its responses have expired. No watch reports the end of a blocker,
    /// so the candidate reads more often meanwhile.
    pub fn resign_if_blocked(&mut self, now: ClockReading) {
        let Some(blocker) = self.damage.blocker.get() else { return };
        self.campaign.note_ineligible(now.boot);
        self.observe_soon(now);
        if self.link.leading_term().is_some() {
            self.link.notify(LockUpdate::MustResign(match blocker {
                Blocker::OtherLayout => Reason::OtherLayout,
                Blocker::Reset(_) => Reason::StoreReset,
            }));
        }
    }
}
