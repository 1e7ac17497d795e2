//! Enters the line and leaves it.

use std::time::Duration;

use super::EtcdLock;
use super::endpoints::Agreement;
use super::lease::Lease;
use super::own_key::Registration;
use super::pending_requests::SentRequest;
use super::watches::Watched;
use crate::election::contract::LockTask;
use crate::election::etcd::{Call, CandidateKey, CandidateRecord, Header, Operation};
use crate::election::notice::Notice;
use crate::ids::{LeaseId, Revision};
use crate::time::{ClockReading, WallTime};

/// How long etcd may take to remove an expired lease. It checks every half second.
const EXPIRY_SLACK: Duration = Duration::from_secs(1);

impl EtcdLock {
    /// This candidate's place in the line, if it is registered.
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
        if let Some(lease) = self.held_lease().map(Lease::id) {
            self.update_registration(now, lease);
        }
        if self.link.is_starting() && self.may_stand_by() {
            self.enter(now);
        }
    }

    fn update_registration(&mut self, now: ClockReading, lease: LeaseId) {
        match self.own_key.state() {
            Registration::None if self.lease_in_doubt().is_some() || self.has_lease_of_a_term() => {}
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
                let record = self.record(now, None);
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

    /// Whether it must register again, because its cool-down has ended. It does not while it may be about to claim.
    fn has_outdated_priority(&self) -> bool {
        let is_led = self.link.is_standing_by() && self.observed_lock.lock().is_some() && !self.is_held();
        is_led && !self.is_queue() && self.own_key.priority() < self.link.shown_priority(self.settings.priority)
    }

    /// Whether this candidate belongs in the line: it leads, or it may lead.
    pub(super) fn belongs_in_line(&self) -> bool {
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
        if self.is_queue() && self.is_held() && !self.link.is_starting() {
            // In a queue this key is the lock, so it is deleted with `DeleteLock`. A candidate that is still starting
            // has never led with it.
            return;
        }
        if let Some(place) = self.place() {
            self.own_key.leave(place);
        }
    }

    /// Handles a version of the key with this candidate's name, whoever has written it.
    pub(super) fn on_own_key_seen(&mut self, key: &CandidateKey) {
        // Up to this process's own first write, the key has the nonce of the process whose term it resumes.
        if self.has_own_lease(key) && self.own_key.is_current(key) && self.is_superseded(key.writer()) {
            self.on_superseded();
        } else if self.place() == Some(key.create_revision) {
            self.own_key.on_read(key);
        }
    }

    pub(super) fn has_own_lease(&self, key: &CandidateKey) -> bool {
        key.lease.is_some() && [self.held_lease().map(Lease::id), self.lease_in_doubt()].contains(&key.lease)
    }

    /// A write has returned the key with this candidate's name, as it is now.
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
                // The watch has missed the invitation.
                self.watches.close(Watched::OwnKey, &mut self.out);
            }
            self.on_own_key_seen(key);
        }
        let is_kept_out = self.is_queue() && self.link.is_follower() && self.is_kept_out() && !self.must_keep_keys();
        if self.own_key.state() == Registration::None && (!self.belongs_in_line() || is_kept_out) {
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

    /// A late claim can write this candidate's key although the candidate is not in line any more. This deletes such a
    /// key.
    fn remove_late_key(&mut self, listed: &[CandidateKey]) {
        let Some(lease) = self.held_lease().map(Lease::id) else { return };
        let name = self.key_name();
        let mine = |key: &&CandidateKey| key.identity == name && key.lease == Some(lease);
        if let Some(create_revision) = listed.iter().find(mine).map(|key| key.create_revision) {
            self.own_key.leave(create_revision);
        }
    }

    /// Whether the start is complete: the candidate is in line if it belongs there, the lock was read, and all
    /// reachable endpoints belong to one store.
    fn may_stand_by(&self) -> bool {
        let placed = match self.own_key.state() {
            Registration::Registered { .. } => self.comparison.agreement() == Agreement::Agreed,
            Registration::None => {
                let stays_out = !self.may_lead() || self.gives_way;
                stays_out && !self.endpoints.has_other_store() && !self.link.desired.is_lock_check_pending
            }
            Registration::Taken { .. } | Registration::Leaving { .. } => false,
        };
        placed && !self.is_recovering() && self.observed_lock.is_known() && self.endpoints.are_all_tried()
    }

    pub(super) fn record(&self, now: ClockReading, leading_since: Option<WallTime>) -> CandidateRecord {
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

    /// The key is deleted. A late answer to its registration would show it as this candidate's place again.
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
        if self.held_lease().is_none_or(|held| held.id() != lease) {
            return;
        }
        if key.lease == Some(lease) {
            if self.link.is_starting() && self.keys.endpoints > 1 {
                self.forget_store();
                self.pending.give_up(Operation::Observe);
                self.history.note_revision(header.revision);
            }
            if self.own_key.on_registered(key) {
                self.on_own_key_deleted(now, key.create_revision);
            }
            self.on_new_place(sent.endpoint);
            self.check_refused_endpoints(now);
            self.forget_ahead();
        } else {
            // The key of an earlier process of this candidate disappears when its lease expires. The key of another pod
            // stays.
            let retry_at = now.boot.after(self.standby_timings().keepalive_interval());
            let since = self.own_key.on_taken(now.boot, key.lease, retry_at);
            let is_alive = now.boot >= since.after(self.lease_ttl() + EXPIRY_SLACK);
            let is_of_standby = key.record.as_ref().is_some_and(|record| record.leading_since.is_none());
            let ttl = if is_of_standby { self.standby_timings().lease_ttl() } else { self.lease_ttl() };
            self.report(Notice::IdentityTaken { lease: key.lease, lasts: (!is_alive).then_some(ttl) });
        }
    }
}
