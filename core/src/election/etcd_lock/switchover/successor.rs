//! How a standby learns that the leader has named a successor, who then claims first.

use crate::election::etcd::{Call, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::{Identity, Revision};
use crate::time::ClockReading;

/// What is known about the successor of the last term that this candidate has seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KnownSuccessor {
    /// Nothing suggests that there is one.
    None,
    /// The lock key of this term was written again, or may have been, so the announcement may name one.
    Unread { token: Revision },
    /// The announcement is known.
    Read { token: Revision, successor: Option<Identity> },
}

impl KnownSuccessor {
    /// Whether `me` leaves a free lock to another candidate at first.
    pub fn may_be_other_than(&self, me: &Identity) -> bool {
        match self {
            Self::None => false,
            Self::Unread { .. } => true,
            Self::Read { successor, .. } => successor.as_ref().is_some_and(|successor| successor != me),
        }
    }

    pub fn is(&self, me: &Identity) -> bool {
        matches!(self, Self::Read { successor: Some(successor), .. } if successor == me)
    }

    pub const fn is_named(&self) -> bool {
        matches!(self, Self::Read { successor: Some(_), .. })
    }

    const fn token(&self) -> Option<Revision> {
        match self {
            Self::None => None,
            Self::Unread { token } | Self::Read { token, .. } => Some(*token),
        }
    }
}

impl EtcdLock {
    /// The lock key was seen. The successor of an earlier term does not count any more.
    pub fn note_lock_for_successor(&mut self) {
        let Some(lock) = self.observed_lock.lock() else { return };
        let token = lock.create_revision;
        if self.switchover.successor.token() != Some(token) {
            self.switchover.successor = KnownSuccessor::None;
        }
        // A leader that names a successor keeps the key attached to its lease. A move looks the same.
        let is_signal = !lock.is_unmodified() && lock.lease.is_some() && !self.holds_lock() && !self.is_queue();
        let version = Some(lock.mod_revision);
        if is_signal
            && std::mem::replace(&mut self.switchover.rewritten_at, version) != version
            && !self.switchover.successor.is_named()
        {
            self.pending.give_up(Operation::ReadSuccessor);
            self.switchover.successor = KnownSuccessor::Unread { token };
        }
    }

    /// A read shows the lock free at this revision. If that was not known, the read has overtaken the watch, which may
    /// not have reported a successor yet.
    pub fn note_free_lock_for_successor(&mut self, at: Revision) {
        let is_new = self.observed_lock.at() < Some(at) && !self.holds_lock() && !self.is_queue();
        let Some(lock) = self.observed_lock.lock().filter(|lock| is_new && lock.lease.is_some()) else { return };
        if !self.switchover.successor.is_named() {
            self.pending.give_up(Operation::ReadSuccessor);
            self.switchover.successor = KnownSuccessor::Unread { token: lock.create_revision };
        }
    }

    pub fn on_successor_read(&mut self, token: Revision, successor: Option<Identity>) {
        self.switchover.successor = KnownSuccessor::Read { token, successor };
    }

    pub(super) fn read_successor(&mut self, now: ClockReading) {
        match self.switchover.successor {
            KnownSuccessor::Unread { token } if self.place().is_some() => {
                self.request(now, Call::ReadSuccessor { token });
            }
            KnownSuccessor::None | KnownSuccessor::Unread { .. } | KnownSuccessor::Read { .. } => {
                self.pending.give_up(Operation::ReadSuccessor);
            }
        }
    }
}
