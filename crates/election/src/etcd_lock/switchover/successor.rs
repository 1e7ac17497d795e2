//! How a standby learns that the leader has named a successor, who then claims first.

use bellwether_types::ids::{Identity, Revision};

use crate::etcd::Call;
use crate::etcd_lock::facts::Facts;

/// What is known about the successor of the last term that this candidate has seen.
#[derive(Clone, Debug, Default)]
pub struct KnownSuccessor {
    state: SuccessorState,
    /// The last `mod_revision` of the lock key that has made this standby read the announcement.
    rewritten_at: Option<Revision>,
}

#[derive(Clone, Debug, Default)]
enum SuccessorState {
    /// Nothing suggests that there is one.
    #[default]
    None,
    /// The lock key of this term was written again, or may have been, so the announcement may name one.
    Unread { token: Revision },
    /// The announcement is known.
    Read { token: Revision, successor: Option<Identity> },
}

impl KnownSuccessor {
    /// Whether `me` leaves a free lock to another candidate at first.
    pub fn may_be_other_than(&self, me: &Identity) -> bool {
        matches!(self.state, SuccessorState::Unread { .. }) || self.named().is_some_and(|successor| successor != me)
    }

    pub fn is(&self, me: &Identity) -> bool {
        self.named() == Some(me)
    }

    pub const fn named(&self) -> Option<&Identity> {
        if let SuccessorState::Read { successor, .. } = &self.state { successor.as_ref() } else { None }
    }

    /// The lock key was seen, so the successor of an earlier term does not count any more. Returns whether the
    /// announcement must be read anew.
    pub fn on_lock_observed(&mut self, facts: &Facts) -> bool {
        let Some(lock) = facts.lock_key() else { return false };
        if let SuccessorState::Unread { token } | SuccessorState::Read { token, .. } = self.state
            && token != lock.create_revision
        {
            self.state = SuccessorState::None;
        }
        // A leader that names a successor keeps the key attached to its lease. A move looks the same.
        let is_signal = !lock.is_unmodified() && may_have_successor(facts);
        is_signal
            && self.rewritten_at.replace(lock.mod_revision) != Some(lock.mod_revision)
            && self.mark_unread(lock.create_revision)
    }

    /// A read shows the lock free at this revision. If that was not known, the read has overtaken the watch, which may
    /// not have reported a successor yet. Returns whether the announcement must be read anew.
    pub fn on_lock_read_as_free(&mut self, facts: &Facts, at: Revision) -> bool {
        let is_new = facts.observed_lock.at() < Some(at) && may_have_successor(facts);
        facts.lock_key().is_some_and(|lock| is_new && self.mark_unread(lock.create_revision))
    }

    pub fn on_read(&mut self, token: Revision, successor: Option<Identity>) {
        self.state = SuccessorState::Read { token, successor };
    }

    /// The read of the announcement, while one is needed.
    pub fn read(&self, facts: &Facts) -> Option<Call> {
        let SuccessorState::Unread { token } = self.state else { return None };
        facts.place().map(|_| Call::ReadSuccessor { token })
    }

    /// Returns `false` if the successor is known already.
    fn mark_unread(&mut self, token: Revision) -> bool {
        let is_unknown = self.named().is_none();
        if is_unknown {
            self.state = SuccessorState::Unread { token };
        }
        is_unknown
    }
}

/// Whether the lock key belongs to a term of another candidate, which can name a successor.
fn may_have_successor(facts: &Facts) -> bool {
    facts.lock_key().is_some_and(|lock| lock.lease.is_some())
        && !facts.holds_lock()
        && facts.layout().has_announcement()
}
