//! Leaves a mark in a store that was wiped or restored. A process that starts afterwards knows no earlier revision, so
//! only the mark keeps it from repeating a term.
//!
//! The mark stops a whole election, so it needs more proof than the bar of one candidate. One stale read can bar a
//! candidate, and so can an endpoint of another store with the same cluster id. So the mark needs a second read, which
//! contradicts what the same endpoint has shown before, and it is sent to that endpoint only.

use super::direct_requests::Direct;
use super::pending_requests::SentRequest;
use super::{EtcdLock, failure};
use crate::election::etcd::{Blockers, Call, CallError, Operation, Response};
use crate::election::settings::Participation;
use crate::ids::{EndpointId, Revision};
use crate::time::ClockReading;

impl EtcdLock {
    /// Whether the store was wiped or restored, so that this candidate must not lead until its process is restarted.
    pub(super) const fn is_barred(&self) -> bool {
        self.history.is_lost()
    }

    /// Writes the mark if this observation proves the reset and shows no mark. The next one shows whether that worked.
    pub(super) fn mark_reset(&mut self, now: ClockReading, endpoint: EndpointId, at: Revision, blockers: Blockers) {
        // With several endpoints, the known lock key may come from another one.
        let lock = self.observed_lock.lock().filter(|_| self.keys.endpoints == 1);
        let is_proven = self.history.is_loss_proven(endpoint, at, lock);
        let epoch = self.settings.epoch;
        let is_missing = blockers.reset_in.is_none_or(|marked| marked < epoch);
        if is_proven && is_missing && self.settings.part == Participation::Candidate {
            let sent = self.send_once(now, endpoint, Call::MarkReset { epoch });
            self.direct.add(Direct::Mark, sent);
            self.observe_soon(now);
        }
    }

    pub(super) fn on_marked(&mut self, sent: &SentRequest, result: Result<Response, CallError>) {
        if let Err(error) = result {
            self.report(failure(sent.endpoint, Operation::MarkReset, error));
        }
    }
}
