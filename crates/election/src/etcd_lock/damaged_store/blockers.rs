//! Keys that forbid this candidate to lead for as long as they exist: those of the other layout, and the reset mark.
//!
//! Every response that can begin or extend a term shows them, and a candidate has its own key by then. So of two
//! candidates with different layouts, at least one sees the other before both lead. Candidates of a queue then remove
//! their keys, and the others keep theirs, so that one election goes on.

use bellwether_types::ids::{Epoch, Revision};
use bellwether_types::protections::Sabotage;

use crate::etcd::Blockers;
use crate::not_leading::NotLeading;
use crate::notice::Notice;
use crate::reason::Reason;

/// Why this candidate must not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocker {
    OtherLayout,
    /// The store was reset in this epoch, which is not lower than this candidate's.
    Reset(Epoch),
}

impl Blocker {
    pub const fn notice(self) -> Notice {
        match self {
            Self::OtherLayout => Notice::OtherLayout,
            Self::Reset(epoch) => Notice::ResetMarkFound { epoch },
        }
    }

    pub const fn reason_to_resign(self) -> Reason {
        match self {
            Self::OtherLayout => Reason::OtherLayout,
            Self::Reset(_) => Reason::StoreReset,
        }
    }

    pub const fn not_leading(self) -> NotLeading {
        match self {
            Self::OtherLayout => NotLeading::OtherLayout,
            Self::Reset(_) => NotLeading::StoreReset { is_replicated: false },
        }
    }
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
    pub fn update(&mut self, at: Revision, blockers: Blockers, epoch: Epoch) -> bool {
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
