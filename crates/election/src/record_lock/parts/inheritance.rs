//! What an earlier process of this candidate has left in the store, according to the state that it saved.

use bellwether_types::time::Instant;

use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::record::SharedRecord;
use crate::settings::{Held, Recovery, SavedState};

#[derive(Clone, Debug)]
pub struct Inheritance {
    state: State,
    /// When the last 200 response of the earlier process expires.
    answers_until: Instant,
}

#[derive(Clone, Debug)]
enum State {
    Nothing,
    /// This process will lead the earlier term.
    Resume(SavedState),
    /// This process will release the lock when the earlier responses have expired.
    Release(SavedState),
    /// The record does not show the earlier claim, but the store may still carry it out.
    PendingClaim(SavedState),
}

impl Inheritance {
    pub fn new(now: Instant, recovery: &Recovery) -> Self {
        let state = match recovery.clone() {
            Recovery::Nothing => State::Nothing,
            Recovery::Resume(saved) => State::Resume(saved),
            Recovery::Release { saved, .. } => State::Release(saved),
        };
        Self { state, answers_until: recovery.responses_valid_until(now) }
    }

    /// The term must not be resumed after all, or the pending claim may have succeeded.
    pub fn decide_to_release(&mut self) {
        if let State::Resume(saved) | State::PendingClaim(saved) = &self.state {
            self.state = State::Release(saved.clone());
        }
    }

    /// This process holds the lock, so nothing of the earlier one is left or can still arrive.
    pub fn on_lock_held(&mut self) {
        self.state = State::Nothing;
    }

    /// The earlier lock can be neither resumed nor released. `is_shown`: the record still shows it. `record` is the
    /// current record, if it can be trusted.
    pub fn abandon(&mut self, is_shown: bool, record: Option<&SharedRecord>, out: &mut Outbox) {
        match std::mem::replace(&mut self.state, State::Nothing) {
            State::Resume(SavedState { term, .. }) => out.report(Notice::NotResumed { term }),
            State::Release(_) if is_shown => out.report(Notice::Released { confirmed: false }),
            State::Release(claim) if record.is_some_and(|record| may_succeed(&claim, record)) => {
                self.state = State::PendingClaim(claim);
            }
            State::Release(_) | State::PendingClaim(_) | State::Nothing => {}
        }
    }

    /// The saved state of a lock that must still be resumed or released.
    pub const fn lock(&self) -> Option<&SavedState> {
        if let State::Resume(saved) | State::Release(saved) = &self.state { Some(saved) } else { None }
    }

    pub const fn term_to_resume(&self) -> Option<&SavedState> {
        if let State::Resume(saved) = &self.state { Some(saved) } else { None }
    }

    pub const fn pending_claim(&self) -> Option<&SavedState> {
        if let State::PendingClaim(saved) = &self.state { Some(saved) } else { None }
    }

    pub const fn answers_until(&self) -> Instant {
        self.answers_until
    }
}

/// Whether the record may still have the version that a saved claim replaces. Its token is at least that version.
fn may_succeed(claim: &SavedState, record: &SharedRecord) -> bool {
    let Held::Record { uid, .. } = &claim.held else { return false };
    claim.is_for_release && record.uid == *uid && record.version <= claim.term.token
}
