//! Leaves a mark in a store that was wiped or restored. A process that starts afterwards knows no earlier revision, so
//! only the mark keeps it from repeating a term.
//!
//! The mark stops a whole election, so it needs more proof than the bar of one candidate. One stale read can bar a
//! candidate, and so can an endpoint of another store with the same cluster id. So the mark needs a second read, which
//! contradicts what the same endpoint has shown before, and it is sent to that endpoint only.

use super::calls::{Call, Operation};
use super::errors::CallError;
use super::keys::{LockKey, Vetoes};
use super::pending_requests::SentRequest;
use super::replies::Answer;
use super::{EtcdLock, failure};
use crate::election::ids::{EndpointId, LeaseId, Revision};
use crate::election::instant::Reading;
use crate::election::settings::Participation;

/// The newest lock key that this candidate has seen, of any holder.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeenLock {
    /// The store revision at which the key was seen.
    pub(super) at: Revision,
    pub(super) token: Revision,
    pub(super) lease: Option<LeaseId>,
}

impl SeenLock {
    pub(super) const NONE: Self = Self { at: Revision(0), token: Revision(0), lease: None };

    /// Whether no store can have `later` after this key: its token is lower, or the same although another lease has
    /// created it.
    pub(super) fn contradicts(&self, later: &LockKey) -> bool {
        let is_other_claim = later.is_unmodified() && later.lease != self.lease;
        later.create_revision < self.token || (later.create_revision == self.token && is_other_claim)
    }
}

/// What this candidate knew when it found that the store was reset.
#[derive(Clone, Debug)]
pub(super) struct LostHistory {
    /// The highest revision of each endpoint.
    revisions: Vec<Revision>,
    lock: SeenLock,
}

impl EtcdLock {
    /// Whether the store was wiped or restored, so that this candidate must not lead until its process is restarted.
    pub(super) const fn is_barred(&self) -> bool {
        self.lost_history.is_some()
    }

    pub(super) fn known_history(&self) -> LostHistory {
        let revisions = self.endpoints.ids().map(|id| self.endpoints.revision(id)).collect();
        LostHistory { revisions, lock: self.newest_lock }
    }

    /// Writes the mark if this observation proves the reset and shows no mark. The next one shows whether that worked.
    pub(super) fn mark_reset(&mut self, now: Reading, endpoint: EndpointId, at: Revision, vetoes: Vetoes) {
        let Some(lost) = &self.lost_history else { return };
        // With several endpoints, the known lock key may come from another one.
        let lock = self.observed_lock.lock().filter(|_| self.endpoints_total == 1);
        let is_proven = at < lost.revisions[endpoint.0] || lock.is_some_and(|lock| lost.lock.contradicts(lock));
        let epoch = self.settings.epoch;
        let is_missing = vetoes.reset_in.is_none_or(|marked| marked < epoch);
        if is_proven && is_missing && self.settings.part == Participation::Candidate {
            self.marking = Some(self.send_once(now, endpoint, Call::MarkReset { epoch }));
            self.observe_soon(now);
        }
    }

    pub(super) fn on_marked(&mut self, sent: &SentRequest, result: Result<Answer, CallError>) {
        if let Err(error) = result {
            self.report(failure(sent.endpoint, Operation::MarkReset, error));
        }
    }
}
