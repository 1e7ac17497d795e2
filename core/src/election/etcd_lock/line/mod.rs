//! The *line* is the order in which the candidates claim a free lock, and the *heir* is the first in it.
//!
//! Each candidate that may lead *registers*: it creates a candidate key that is attached to its lease. The key's
//! `create_revision` is the candidate's *place*. This file registers and unregisters, and `order.rs` says who is ahead
//! of whom. The first few candidates, the *front*, watch the lock key (`announcement.rs`).

mod announcement;
mod key_update;
mod long_line_reads;
mod observed_line;
mod order;
mod own_key;

use std::time::Duration;

use super::EtcdLock;
use super::requests::{SentRequest, StoreAgreement, WatchPurpose};
use crate::election::contract::LockTask;
use crate::election::etcd::{Call, CandidateKey, CandidateRecord, Header, Operation};
use crate::election::notice::Notice;
use crate::ids::{LeaseId, Revision};
use crate::time::{ClockReading, WallTime};
pub use announcement::Announcement;
pub use long_line_reads::SkippableReads;
pub use observed_line::{Ahead, ObservedLine};
pub use order::{Rank, candidate_ahead, order_of_claims};
pub use own_key::{OwnKey, Registration};

/// How long etcd may take to remove an expired lease. It checks every half second.
const LEASE_EXPIRY_SLACK: Duration = Duration::from_secs(1);

impl EtcdLock {
    /// The `create_revision` of this candidate's key, if it is registered.
    pub(super) const fn place(&self) -> Option<Revision> {
        self.own_key.place()
    }

    pub(super) fn advance_registration(&mut self, now: ClockReading) {
        if self.own_key.retry_at().is_some_and(|at| now.boot >= at) {
            self.own_key.forget();
        }
        if self.link.desired.task.is_standing_down() {
            return;
        }
        if let Some(lease) = self.lease_id() {
            self.update_registration(now, lease);
        }
        if self.link.is_starting() && self.is_start_complete() {
            self.finish_start(now);
        }
    }

    fn update_registration(&mut self, now: ClockReading, lease: LeaseId) {
        match self.own_key.state() {
            Registration::None if self.pending_move_target().is_some() || self.has_lease_of_past_term() => {}
            Registration::None if self.has_moved_in_queue() => {
                if !self.must_keep_keys() {
                    self.revoke_lease(now);
                }
            }
            Registration::None if self.is_resuming() => {
                if let Some(call) = self.resume_call(now, lease).filter(|_| !self.pending.is_pending(Operation::Resume))
                {
                    self.request(now, call);
                }
            }
            Registration::None
                if self.belongs_in_line() && self.may_register() && !self.pending.is_pending(Operation::Register) =>
            {
                let record = self.own_record(now, None);
                let pod_revision = record.pod_revision.filter(|_| !self.own_key.was_in_line());
                let priority = self.link.shown_priority(record.priority);
                self.request(
                    now,
                    Call::Register { lease, record: CandidateRecord { pod_revision, priority, ..record } },
                );
            }
            Registration::Registered { create_revision } if self.has_outdated_priority() => {
                self.own_key.leave(create_revision);
                self.request(now, Call::Unregister { create_revision });
            }
            Registration::Leaving { create_revision } => {
                self.request(now, Call::Unregister { create_revision });
            }
            Registration::None | Registration::Registered { .. } | Registration::Taken { .. } => {}
        }
    }

    /// Whether this standby must register again to show its priority, which it has hidden during a cool-down. It does
    /// so only while another candidate leads, so that no claim is delayed.
    fn has_outdated_priority(&self) -> bool {
        let is_led = self.link.is_standing_by() && self.observed_lock.lock().is_some() && !self.holds_lock();
        is_led && !self.is_queue() && self.own_key.priority() < self.link.shown_priority(self.settings.priority)
    }

    /// Whether this candidate belongs in the line: it leads, or it may lead.
    fn belongs_in_line(&self) -> bool {
        self.link.term().is_some() || (self.link.is_follower() && self.may_lead())
    }

    /// Whether leadership wants this candidate to lead, or to resume an earlier term.
    pub(in crate::election) const fn may_lead(&self) -> bool {
        match self.link.desired.task {
            LockTask::Contend { .. } | LockTask::Lead | LockTask::Regain => true,
            LockTask::Resume => self.is_resuming(),
            LockTask::Watch | LockTask::Keep | LockTask::Release { .. } => false,
        }
    }

    /// Withdraws the claim and the registration of a candidate that may not lead.
    pub(super) fn withdraw_if_ineligible(&mut self, now: ClockReading) {
        self.update_absence(now);
        if self.link.is_follower() && (!self.may_lead() || self.must_stay_out()) {
            self.campaign.note_ineligible(now.boot);
            self.pending.give_up(Operation::Claim);
            self.leave_line();
        }
    }

    /// Leaves the line. The next registration is at its end.
    pub(super) fn leave_line(&mut self) {
        if self.is_queue() && self.holds_lock() && !self.link.is_starting() {
            // In a queue the candidate key is the lock, so only `delete_lock` may delete it. A candidate that is still
            // starting has never led with its key.
            return;
        }
        if let Some(place) = self.place() {
            self.own_key.leave(place);
        }
    }

    /// Handles a version of the key with this candidate's name, whoever has written it.
    pub(super) fn on_own_key_seen(&mut self, key: &CandidateKey) {
        // Old versions do not count: until a restarted process writes the key, it has the earlier process's nonce.
        if self.has_own_lease(key) && self.own_key.is_current(key) && self.is_superseded(key.writer()) {
            self.on_superseded();
        } else if self.place() == Some(key.create_revision) {
            self.own_key.on_read(key);
        }
    }

    pub(super) fn has_own_lease(&self, key: &CandidateKey) -> bool {
        key.lease.is_some() && [self.lease_id(), self.pending_move_target()].contains(&key.lease)
    }

    /// Handles the current version of this candidate's key, as a transaction has returned it.
    pub(super) fn on_own_key_returned(&mut self, key: Option<CandidateKey>) {
        let Some(place) = self.place() else { return };
        match key.filter(|key| key.create_revision == place && self.has_own_lease(key)) {
            Some(key) => self.own_key.on_read(&key),
            // Another writer has deleted or replaced the key.
            None => self.own_key.forget(),
        }
    }

    /// The watch has shown that the key with this candidate's name was deleted at this revision.
    pub(super) fn on_own_key_gone(&mut self, at: Revision) {
        if self.link.is_standing_by() && self.place().is_some_and(|place| place < at) {
            self.own_key.forget();
        }
    }

    /// Notices when another writer has changed or deleted this candidate's own key.
    pub(super) fn check_registration(&mut self, at: Revision, listed: &[CandidateKey], total: u64) {
        let name = self.key_name();
        let mine = listed.iter().find(|candidate| candidate.identity == name);
        if let Some(key) = mine {
            if key.is_invited() && self.own_key.stored().is_some_and(|known| known.mod_revision < key.mod_revision) {
                // The watch has missed a leader's invitation to a switchover, so it is opened again.
                self.watches.close(WatchPurpose::OwnKey, &mut self.out);
            }
            self.on_own_key_seen(key);
        }
        let is_blocked = self.is_queue() && self.link.is_follower() && self.is_blocked() && !self.must_keep_keys();
        if self.own_key.state() == Registration::None && (!self.belongs_in_line() || is_blocked) {
            self.remove_late_key(listed);
        }
        let Some(create_revision) = self.place() else { return };
        if at < create_revision {
            return;
        }
        let complete = u64::try_from(listed.len()).is_ok_and(|listed| listed == total);
        if mine.map_or(complete, |key| key.create_revision != create_revision) {
            self.own_key.forget();
        }
    }

    /// Deletes a candidate key that a delayed claim has written after this candidate had left the line.
    fn remove_late_key(&mut self, listed: &[CandidateKey]) {
        let Some(lease) = self.lease_id() else { return };
        let name = self.key_name();
        let mine = |key: &&CandidateKey| key.identity == name && key.lease == Some(lease);
        if let Some(create_revision) = listed.iter().find(mine).map(|key| key.create_revision) {
            self.own_key.leave(create_revision);
        }
    }

    /// Whether the start is complete: the candidate is in line if it belongs there, the lock was read, and all
    /// reachable endpoints belong to one store.
    fn is_start_complete(&self) -> bool {
        let placed = match self.own_key.state() {
            Registration::Registered { .. } => self.damage.agreement() == StoreAgreement::Agreed,
            Registration::None => {
                let stays_out = !self.may_lead() || self.queue.yields_as_job();
                let has_store = !self.endpoints.has_other_store() || self.endpoints.has_mostly_pinned_cluster();
                stays_out && has_store && !self.link.desired.is_lock_check_pending
            }
            Registration::Taken { .. } | Registration::Leaving { .. } => false,
        };
        placed && !self.is_recovery_pending() && self.observed_lock.is_known() && self.endpoints.are_all_tried()
    }

    /// The value of this candidate's key.
    pub(super) fn own_record(&self, now: ClockReading, leading_since: Option<WallTime>) -> CandidateRecord {
        CandidateRecord {
            epoch: self.settings.epoch,
            registered_at: now.wall,
            leading_since,
            nonce: Some(self.settings.nonce),
            pod_revision: self.settings.pod_revision.clone(),
            priority: self.settings.priority,
            readiness: self.link.desired.readiness,
            has_worker: self.link.desired.has_worker && leading_since.is_none(),
            keepalive_interval: self.settings.timings.slow_keepalive_interval(),
            address: self.settings.address.clone(),
            peer: self.settings.peer().filter(|_| leading_since.is_some()).cloned(),
            deputy: None,
            invited: Some(false),
        }
    }

    /// The candidate key is deleted. A late response to its registration would show it as this candidate's place again.
    pub(super) fn on_unregistered(&mut self) {
        self.own_key.forget();
        self.pending.give_up(Operation::Register);
    }

    pub(super) fn on_registered(
        &mut self,
        now: ClockReading,
        sent: &SentRequest,
        header: Header,
        lease: LeaseId,
        key: &CandidateKey,
    ) {
        if !self.has_lease(lease) {
            return;
        }
        if key.lease == Some(lease) {
            self.bind_to_store(header);
            if self.own_key.on_registered(key) {
                self.on_own_key_deleted(now, key.create_revision);
            }
            self.on_registered_through(sent.endpoint);
            self.check_refused_endpoints(now);
            self.forget_ahead();
        } else {
            // Another lease has a key with this identity. If the key is from an earlier process of this candidate, it
            // expires within a lease TTL. If it lasts longer, another replica uses the same identity.
            let retry_at = now.boot.after(self.standby_timings().keepalive_interval());
            let since = self.own_key.on_identity_taken(now.boot, key.lease, retry_at);
            let is_alive = now.boot >= since.after(self.lease_ttl() + LEASE_EXPIRY_SLACK);
            let is_of_standby = key.record.as_ref().is_some_and(|record| record.leading_since.is_none());
            let ttl = if is_of_standby { self.standby_timings().lease_ttl() } else { self.lease_ttl() };
            self.report(Notice::IdentityTaken { lease: key.lease, lasts: (!is_alive).then_some(ttl) });
        }
    }

    pub(super) fn is_at_front(&self) -> bool {
        !self.line.is_behind_front(self.etcd.front, &self.settings.identity)
    }
}
