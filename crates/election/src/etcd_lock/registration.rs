//! Gives this candidate its key: it registers in the line, or takes over the key of an earlier process (`resume/`). The
//! start of a candidate ends here.

use std::time::Duration;

use bellwether_types::ids::LeaseId;
use bellwether_types::time::ClockReading;

use super::facts::Registration;
use super::lease::{Lease, LeaseState, LeaseUse};
use super::line::own_record;
use super::requests::{SentRequest, StoreAgreement};
use super::resume::RecoveryAction;
use super::{EtcdLock, deputy, queue};
use crate::contract::LockUpdate;
use crate::etcd::{Call, CandidateKey, Header, LockKey, Operation};
use crate::notice::Notice;
use crate::reason::Reason;

/// How long etcd may take to remove an expired lease. It checks every half second.
/// A standby that was killed and restarted registers only after its previous lease has expired: up to 20 s by default.
const LEASE_EXPIRY_SLACK: Duration = Duration::from_secs(1);

impl EtcdLock {
    pub(super) fn advance_registration(&mut self, now: ClockReading) {
        if self.facts.own_key.retry_at().is_some_and(|at| now.boot >= at) {
            self.facts.own_key.forget();
        }
        if self.facts.link.desired.task.is_standing_down() {
            return;
        }
        if let Some(lease) = self.facts.lease.id() {
            self.update_registration(now, lease);
        }
        if self.facts.link.is_starting() && self.is_start_complete() {
            self.finish_start(now);
        }
    }

    fn update_registration(&mut self, now: ClockReading, lease: LeaseId) {
        let facts = &self.facts;
        match facts.own_key.state() {
            Registration::None
                if facts.lease.pending_move_target().is_some() || deputy::lease::is_of_past_term(facts) => {}
            Registration::None if queue::has_moved(facts) => {
                if !facts.must_keep_keys() {
                    self.revoke_lease(now);
                }
            }
            Registration::None if let Some(term) = self.recovery.resumed_term() => {
                if !self.requests.is_pending(Operation::Resume) {
                    let record = own_record::for_term(facts, now.wall);
                    self.request(now, Call::Resume { lease, token: term.token, record });
                }
            }
            Registration::None if self.may_register() && !self.requests.is_pending(Operation::Register) => {
                self.request(now, Call::Register { lease, record: own_record::for_registration(facts, now.wall) });
            }
            Registration::Registered { create_revision } if own_record::has_outdated_priority(facts) => {
                self.facts.own_key.leave(create_revision);
                self.request(now, Call::Unregister { create_revision });
            }
            Registration::Leaving { create_revision } => self.request(now, Call::Unregister { create_revision }),
            Registration::None | Registration::Registered { .. } | Registration::Taken { .. } => {}
        }
    }

    /// `key` has this candidate's identity, but another process may have written it.
    pub(super) fn on_registered(
        &mut self,
        now: ClockReading,
        sent: &SentRequest,
        header: Header,
        lease: LeaseId,
        key: &CandidateKey,
    ) {
        if !self.facts.lease.is(lease) {
            return;
        }
        if key.lease != Some(lease) {
            return self.on_identity_taken(now, key);
        }
        self.bind_to_store(header);
        if self.facts.own_key.on_registered(key)
            && let Some(notice) = self.deleted_lock.on_own_key_deleted(now.boot, &self.facts, key.create_revision)
        {
            self.out.report(notice);
        }
        self.requests.on_registered_through(sent.endpoint);
        for endpoint in self.requests.endpoints.ids() {
            // In a queue, the new key may be gone again before the next probe of a refused endpoint.
            if self.facts.layout().is_queue() && self.requests.endpoints.is_refused(endpoint) {
                self.check_store(now, endpoint);
            }
        }
        self.forget_ahead();
    }

    /// If the key is from an earlier process of this candidate, it expires within a lease TTL. If it lasts longer, another
    /// replica uses the same identity.
    fn on_identity_taken(&mut self, now: ClockReading, key: &CandidateKey) {
        let (of_standby, lease_ttl) = (self.facts.standby_timings(), self.facts.lease_ttl());
        let retry_at = now.boot.after(of_standby.keepalive_interval());
        let since = self.facts.own_key.on_identity_taken(now.boot, key.lease, retry_at);
        let is_alive = now.boot >= since.after(lease_ttl + LEASE_EXPIRY_SLACK);
        let is_of_standby = key.record.as_ref().is_some_and(|record| record.leading_since.is_none());
        let ttl = if is_of_standby { of_standby.lease_ttl() } else { lease_ttl };
        self.out.report(Notice::IdentityTaken { lease: key.lease, lasts: (!is_alive).then_some(ttl) });
    }

    pub(super) fn update_own_record(&mut self, now: ClockReading) {
        match own_record::amendment(&self.facts, || self.wants_lock() && !self.deleted_lock.waits_for_own_key()) {
            // A write in flight is not given up, because etcd could still apply it without this candidate noticing.
            _ if self.requests.is_pending(Operation::Amend) && self.facts.place().is_some() => {}
            // A move and the naming of a deputy compare the key's version, so this write waits for them.
            Some(_) if self.facts.lease.is_moving() || self.requests.is_pending(Operation::Appoint) => {}
            call => self.request_or_give_up(now, Operation::Amend, call),
        }
    }

    pub(super) fn on_own_record_updated(&mut self, lease: LeaseId, key: Option<CandidateKey>) {
        if !self.facts.lease.is(lease) || self.facts.place().is_none() {
            return;
        }
        self.facts.on_own_key_returned(key);
        self.forget_ahead();
    }

    /// Withdraws the claim and the registration of a candidate that may not lead.
    pub(super) fn withdraw_if_ineligible(&mut self, now: ClockReading) {
        self.queue.update_for_job(now.boot, &self.facts);
        if queue::absent_until(&self.facts).is_some_and(|end| now.boot >= end) {
            self.facts.link.end_cool_down();
        }
        if self.facts.link.is_follower() && (!self.may_lead() || self.must_stay_out()) {
            self.campaign.note_ineligible(now.boot);
            self.requests.give_up(Operation::Claim);
            self.facts.leave_line();
        }
    }

    /// The candidate key is deleted. A late response to its registration would show it as this candidate's place again.
    pub(super) fn on_unregistered(&mut self) {
        self.facts.own_key.forget();
        self.requests.give_up(Operation::Register);
    }

    /// Takes over the lease of an earlier process, or revokes it.
    pub(super) fn advance_recovery(&mut self, now: ClockReading) {
        if let Some(term) = self.recovery.expire(now.boot, &self.facts) {
            self.out.report(Notice::NotResumed { term });
            self.drop_lease();
        }
        let Some(action) = self.recovery.advance(now.boot, &self.facts, &self.requests) else { return };
        match action {
            RecoveryAction::Forget(term) => {
                self.out.report(Notice::NotResumed { term });
                self.on_nothing_to_release();
            }
            RecoveryAction::RevokeSecond(lease) => {
                self.may_hold_lock = true;
                self.request(now, Call::Revoke { lease });
            }
            RecoveryAction::Revoke(lease) => {
                (self.facts.lease, self.may_hold_lock) = (LeaseState::Revoking(lease), true);
                self.request(now, Call::Revoke { lease });
            }
            RecoveryAction::TakeOver { lease, term, validity } => {
                self.facts.link.notify(LockUpdate::Resuming { validity });
                self.facts.lease = LeaseState::Held(Lease::new(lease, LeaseUse::Leader, None, now.boot));
                self.out.report(Notice::Resuming { term });
            }
        }
    }

    pub(super) fn on_resumed(
        &mut self,
        now: ClockReading,
        sent: &SentRequest,
        header: Header,
        lease: LeaseId,
        candidate: Option<CandidateKey>,
        lock: Option<LockKey>,
    ) {
        let Some(term) = self.recovery.resumed_term().filter(|_| self.facts.lease.is(lease)) else { return };
        if let Some(key) = candidate {
            self.facts.own_key.on_resumed(key);
            self.requests.on_registered_through(sent.endpoint);
            self.facts.lease.change(|lease| lease.on_resumed(lock.as_ref()));
            self.facts.lease.renew_by(now.boot);
            self.on_lock_observed(now, header.revision, lock);
            return;
        }
        self.out.report(Notice::NotResumed { term });
        if lock.as_ref().is_some_and(|lock| lock.lease == Some(lease)) {
            // Clients may still rely on the earlier process's responses, so the lease is left to expire.
            self.out.report(Notice::Released { confirmed: false });
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
        self.on_lock_observed(now, header.revision, lock);
    }

    /// Whether the start is complete: the candidate is in line if it belongs there, the lock was read, and all
    /// reachable endpoints belong to one store.
    fn is_start_complete(&self) -> bool {
        let placed = match self.facts.own_key.state() {
            Registration::Registered { .. } => self.stores.agreement() == StoreAgreement::Agreed,
            Registration::None => {
                let stays_out = !self.may_lead() || self.queue.yields_as_job();
                let has_store =
                    !self.requests.endpoints.has_other_store() || self.requests.endpoints.has_mostly_pinned_cluster();
                stays_out && has_store && !self.facts.link.desired.is_lock_check_pending
            }
            Registration::Taken { .. } | Registration::Leaving { .. } => false,
        };
        placed
            && !self.recovery.is_pending()
            && self.facts.observed_lock.is_known()
            && self.requests.endpoints.are_all_tried()
    }

    /// Ends the start of this candidate. It resumes the earlier process's term as soon as a renewal is confirmed. If
    /// there is no such term, or it is over, the candidate stands by.
    fn finish_start(&mut self, now: ClockReading) {
        if !self.recovery.is_resuming() {
            let reason = if self.may_lead() { Reason::Registered } else { Reason::NotEligible };
            self.facts.link.report_ready(reason);
            return;
        }
        let Some(token) = self.token_to_lead_with() else {
            self.recovery.end_resuming();
            self.facts.link.report_ready(Reason::Registered);
            return;
        };
        if self.facts.lease.deadlines().is_some_and(|deadlines| !deadlines.earliest().passed(now)) {
            self.start_term(now, token, Reason::Inherited);
            self.recovery.end_resuming();
        }
    }
}
