//! Handles a store that was wiped or restored, where fencing tokens could repeat. A candidate that notices this does
//! not lead again until its process is restarted, and it leaves a mark in the store. A process that starts afterwards
//! knows no earlier revision, so only the mark keeps it from repeating a term.
//!
//! The mark stops a whole election, so it needs more proof. One stale read can look like a reset, and so can an
//! endpoint of another store with the same cluster id. So the mark needs a second read, which contradicts what the same
//! endpoint has shown before, and it is sent to that endpoint only.

use crate::election::etcd::{Blockers, Call, CallResult, EtcdEvent, Header, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::requests::{DirectPurpose, SentRequest, failure_notice};
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::election::settings::Participation;
use crate::ids::{EndpointId, Revision};
use crate::time::ClockReading;

impl EtcdLock {
    /// Whether the store was wiped or restored, so that this candidate must not lead until its process is restarted.
    pub const fn has_seen_reset(&self) -> bool {
        self.damage.history.is_lost()
    }

    /// Writes the mark if this observation proves the reset and shows no mark. The next one shows whether that worked.
    pub fn mark_reset(&mut self, now: ClockReading, endpoint: EndpointId, at: Revision, blockers: Blockers) {
        // With several endpoints, the known lock key may come from another one.
        let lock = self.observed_lock.lock().filter(|_| self.etcd.endpoints == 1);
        let is_proven = self.damage.history.is_loss_proven(endpoint, at, lock);
        let epoch = self.settings.epoch;
        let is_missing = blockers.reset_in.is_none_or(|marked| marked < epoch);
        if is_proven && is_missing && self.settings.part == Participation::Candidate {
            let sent = self.send_once(now, endpoint, Call::MarkReset { epoch });
            self.direct.add(DirectPurpose::ResetMark, sent);
            self.observe_soon(now);
        }
    }

    pub fn on_reset_mark_written(&mut self, sent: &SentRequest, result: CallResult) {
        if let Err(error) = result {
            self.report(failure_notice(sent.endpoint, Operation::MarkReset, error));
        }
    }

    /// Remembers the revision of each response from this candidate's store, even of one that was given up. If the store
    /// shows a lower revision later, it was reset, and a candidate that knew the higher one must not lead in it.
    pub fn note_revision(&mut self, event: &EtcdEvent, header: Header) {
        if !self.endpoints.is_pinned_cluster(header.cluster) {
            return;
        }
        let source_endpoint = self.source_endpoint(event);
        if let Some(endpoint) = source_endpoint {
            self.endpoints.note_revision(endpoint, header.revision);
        }
        if self.is_from_own_store(source_endpoint) {
            self.damage.history.note_revision(header.revision);
        }
    }

    /// Handles a linearizable response with a lower revision than was known before its request: the store was reset.
    /// Returns whether the response may be used. Only a candidate that has seen a reset before may use it, because that
    /// candidate cannot lead.
    pub fn on_store_reset(&mut self, now: ClockReading, seen: Revision, shows: Revision) -> bool {
        let had_seen_reset = self.has_seen_reset();
        if had_seen_reset {
            self.observed_lock.forget(Revision(0));
        } else {
            self.report(Notice::StoreReset { seen, now: shows });
            self.give_up_store(now);
        }
        self.damage.history.restart_at(shows);
        self.endpoints.forget_revisions();
        had_seen_reset
    }

    /// Detects a restored store by the token of its lock key. Each new lock key has a higher token than the one before.
    /// Any other token shows that the store was restored and has since reached every revision that this candidate knew.
    /// Nothing else shows this.
    pub fn detect_store_restore(&mut self, now: ClockReading, at: Revision) -> bool {
        let Some(lock) = self.observed_lock.lock() else { return false };
        let Err(newest) = self.damage.history.note_lock(at, lock) else { return false };
        self.report(Notice::StoreReset { seen: newest, now: lock.create_revision });
        self.give_up_store(now);
        true
    }

    /// Keeps this candidate from leading until its process is restarted. It releases everything and only follows the
    /// leader. If clients may still rely on its 200 responses, it lets the lease expire instead of revoking it.
    fn give_up_store(&mut self, now: ClockReading) {
        self.damage.history.lose(&self.endpoints);
        self.damage.blocker.clear();
        self.damage.deleted.forget_store();
        let must_expire =
            self.must_keep_keys() || self.link.term().is_some() || (self.link.is_follower() && self.is_resuming());
        if self.link.term().is_some() {
            self.link.report_lost(Reason::StoreReset);
        }
        self.pending.give_up_all();
        self.watches.close_all(&mut self.out);
        // The revisions of a reset store start again from a lower number.
        self.observed_lock.forget(Revision(0));
        self.forget_ahead();
        self.own_key.forget();
        if must_expire {
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
        self.reads.read_at(now.boot);
    }
}
