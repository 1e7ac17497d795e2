//! Checks whether an answer of etcd may be used, and passes it to the code that waits for it.

use super::direct_requests::Direct;
use super::endpoints::Membership;
use super::pending_requests::SentRequest;
use super::{EtcdLock, failure, timeout_error};
use crate::election::etcd::{Body, Call, CallError, CallErrorKind, EtcdEvent, Header, Operation, Response};
use crate::election::notice::{ClaimResult, Notice};
use crate::election::reason::Reason;
use crate::ids::{EndpointId, LeaseId, OpId, Revision};
use crate::time::ClockReading;

impl EtcdLock {
    pub(super) fn on_answered(&mut self, now: ClockReading, id: OpId, result: Result<Response, CallError>) {
        if let Some((purpose, sent)) =
            self.direct.finish(id, result.as_ref().is_err_and(|error| error.kind == CallErrorKind::Timeout))
        {
            self.on_direct_answer(now, purpose, &sent, result);
        } else if self.is_awaiting_confirm(id) {
            self.on_confirm_answered(now, id, result);
        } else {
            match result {
                Ok(answer) => self.on_request_answered(now, id, answer),
                Err(error) => {
                    match self.pending.attached_lease(id).filter(|_| error.kind == CallErrorKind::LeaseNotFound) {
                        Some(lease) => self.on_request_lease_missing(id, lease, error),
                        None => self.on_request_failed(now, id, error),
                    }
                }
            }
        }
    }

    pub(super) fn on_direct_answer(
        &mut self,
        now: ClockReading,
        purpose: Direct,
        sent: &SentRequest,
        result: Result<Response, CallError>,
    ) {
        match purpose {
            Direct::Probe => self.on_probed(now, sent, result),
            Direct::StoreCheck => self.on_store_checked(now, sent, result),
            Direct::Mark => self.on_marked(sent, result),
        }
    }

    fn on_request_answered(&mut self, now: ClockReading, id: OpId, answer: Response) {
        let Some((call, sent)) = self.pending.finish(id) else { return };
        self.contact.denied.take_if(|denied| *denied == call.operation());
        let floor = linearizable_floor(&call, &sent);
        if !self.accept_header(now, sent.endpoint, answer.header, floor) {
            if !self.is_barred() {
                self.request(now, call);
            }
            return;
        }
        self.contact.note_round_trip(sent.at.boot);
        self.response_time.note(now.boot.since(sent.at.boot));
        let header = answer.header;
        if floor.is_some() {
            self.note_raft_term(now, sent.at.boot, header.raft_term);
        }
        match (call, answer.body) {
            (Call::Grant { lease, .. }, Body::Granted { ttl }) => self.on_granted(now, lease, ttl),
            (Call::Observe { place }, Body::Observed { lock, candidates, candidates_total, around, blockers }) => {
                self.on_vetoes_read(now, header.revision, blockers);
                let asked = place.filter(|place| Some(place.at) == self.place());
                let around = asked.map(|_| around);
                self.on_observed(now, header, lock, around, &candidates, candidates_total);
                self.note_leader_key(sent.at.boot, header.revision, None, &candidates);
                self.mark_reset(now, sent.endpoint, header.revision, blockers);
                self.lead_if_in_front(now, &sent, header);
            }
            (Call::Observe { .. }, Body::PlaceKept { lock, blockers }) => {
                self.on_vetoes_read(now, header.revision, blockers);
                self.on_place_kept(now, header, lock);
            }
            (Call::Register { lease, .. }, Body::Registered(key)) => {
                self.on_registered(now, &sent, header, lease, &key);
            }
            (Call::Amend { lease, .. }, Body::Amended(key)) => self.on_amended(lease, key),
            (Call::Invite { .. }, Body::Amended(key)) => self.on_invited(now, key),
            (Call::Unregister { .. }, Body::Gone) => self.on_unregistered(),
            (Call::Resume { lease, .. }, Body::Resumed { candidate, lock }) => {
                self.on_resumed(now, &sent, header, lease, candidate, lock);
            }
            (Call::Claim { lease, guard, .. }, Body::Claimed { won, lock, blockers }) => {
                self.on_vetoes_read(now, header.revision, blockers);
                if let Some(lock) = lock {
                    self.on_claimed(now, lease, &sent, header, won, lock);
                } else {
                    self.on_claim_refused(now, guard, blockers.held);
                }
            }
            (Call::Move { .. }, Body::Moved { lock, candidate }) => self.on_move_answered(now, header, lock, candidate),
            (Call::Announce { token, .. }, Body::Announced) => self.on_announced(token),
            (Call::NameSuccessor { .. }, Body::Announced) => self.on_successor_written(now),
            (Call::ReadSuccessor { token }, Body::Successor(successor)) => self.on_successor_read(token, successor),
            (Call::Find { only: None }, Body::Found(keys)) => self.on_standbys_found(now, &keys),
            (Call::Find { only: Some(_) }, Body::Found(keys)) => self.on_leader_found(&keys),
            (Call::Appoint { .. }, Body::Appointed { lock, candidate }) => {
                self.on_appointed(now, header, lock, candidate);
            }
            (Call::ReadLeader(leader), Body::Found(keys)) => {
                self.note_leader_key(sent.at.boot, header.revision, Some(&leader), &keys);
            }
            (Call::ReleaseFor { version, .. }, Body::Gone) => self.on_released_for_leader(now, version),
            (Call::DeleteLock { create_revision, lease, .. }, Body::Gone) => {
                self.on_lock_deleted_by_me(now, create_revision, lease);
            }
            (Call::Hold { .. }, Body::Holding { is_permitted }) => self.on_hold_answered(is_permitted),
            (Call::DeleteHeld(_), Body::Gone) => self.on_held_key_gone(now),
            (Call::Revoke { lease }, Body::Gone) => self.on_revoked(lease),
            (call, body) => unreachable!("{:?} answered with {body:?}", call.operation()),
        }
    }

    fn on_request_failed(&mut self, now: ClockReading, id: OpId, error: CallError) {
        if let Some((endpoint, operation)) = self.pending.note_failure(now, &mut self.out.random, id) {
            if matches!(error.kind, CallErrorKind::Unauthenticated | CallErrorKind::PermissionDenied) {
                self.contact.denied = Some(operation);
            }
            self.note_failure(now, endpoint, operation, error);
        }
    }

    /// Handles etcd's error that the lease of this request does not exist. This error is definite.
    fn on_request_lease_missing(&mut self, id: OpId, lease: LeaseId, error: CallError) {
        let Some((call, sent)) = self.pending.finish(id) else { return };
        let operation = call.operation();
        self.report(failure(sent.endpoint, operation, error));
        if operation == Operation::Claim {
            self.report(Notice::ClaimFinished(ClaimResult::LeaseGone));
        }
        self.on_lease_missing(lease);
    }

    /// Notes a failure of something that is repeated until it works. These failures show whether etcd answers.
    pub(super) fn note_failure(
        &mut self,
        now: ClockReading,
        endpoint: EndpointId,
        operation: Operation,
        error: CallError,
    ) {
        // "Out of space" is an answer: reads and renewals still work.
        if error.kind != CallErrorKind::NoSpace {
            self.contact.note_failure(now.boot);
        }
        self.endpoints.note_failure(now.boot, endpoint, operation, error.kind);
        if error.kind == CallErrorKind::Timeout {
            self.watches.close_on(endpoint, &mut self.out);
        }
        self.report(failure(endpoint, operation, error));
    }

    /// Whether this candidate repeats a request that etcd has refused for lack of a login or a permission.
    pub(in crate::election) fn is_denied(&self) -> bool {
        self.contact.denied.is_some_and(|operation| self.pending.is_pending(operation))
    }

    /// Updates whether etcd is reachable, and reports each change.
    pub(super) fn advance_contact(&mut self, now: ClockReading) {
        if let Some(change) = self.contact.advance(now.boot, self.attempt_timeout()) {
            self.report(change);
        }
        let renewal = self.settings.timings.keepalive_interval() + self.attempt_timeout();
        if self.contact.is_unreachable() && self.contact.is_silent_for(now.boot, renewal) {
            // A lock counts as idle only while etcd answers. If one operation fails again and again but keep-alives are
            // answered, the count goes on.
            self.campaign.end_idle_time();
        }
    }

    pub(super) fn expire_requests(&mut self, now: ClockReading) {
        let timeouts = self.timeouts();
        for (endpoint, operation) in self.pending.expire(now.boot, &mut self.out.random, timeouts) {
            self.note_failure(now, endpoint, operation, timeout_error());
        }
    }

    /// Checks the header of an answer. Returns false if the answer must not be used: it comes from another store, or it
    /// shows that the store was reset. Only linearizable answers have a `floor`.
    pub(super) fn accept_header(
        &mut self,
        now: ClockReading,
        endpoint: EndpointId,
        header: Header,
        floor: Option<Revision>,
    ) -> bool {
        if self.endpoints.is_refused(endpoint) {
            return false;
        }
        match self.endpoints.note_answer(endpoint, header.cluster) {
            Membership::Ours => {}
            Membership::Foreign => {
                self.on_other_store(now, endpoint, header);
                return false;
            }
        }
        if self.has_no_recent_answer(now) {
            self.renew_by(now.boot);
        }
        self.contact.note_answer(now.boot);
        match floor {
            Some(floor) if header.revision < floor => self.on_store_reset(now, floor, header.revision),
            Some(_) | None => true,
        }
    }

    /// Handles a linearizable answer with a lower revision than was known before its request: the store was reset.
    /// Returns whether the answer may be used. Only a candidate that is already barred may use it, because it cannot
    /// lead.
    pub(super) fn on_store_reset(&mut self, now: ClockReading, seen: Revision, shows: Revision) -> bool {
        let was_barred = self.is_barred();
        if was_barred {
            self.observed_lock.forget(Revision(0));
        } else {
            self.report(Notice::StoreReset { seen, now: shows });
            self.bar(now);
        }
        self.history.restart_at(shows);
        self.endpoints.forget_revisions();
        was_barred
    }

    /// Remembers the revision of each answer from this candidate's store, also if no code waits for the answer any
    /// more. If the store shows a lower revision later, it was reset, and a candidate that knew the higher one must not
    /// lead in it.
    pub(super) fn note_revision(&mut self, event: &EtcdEvent, header: Header) {
        if !self.endpoints.is_pinned_cluster(header.cluster) {
            return;
        }
        let origin = self.origin(event);
        if let Some(endpoint) = origin {
            self.endpoints.note_revision(endpoint, header.revision);
        }
        if self.is_of_own_store(origin) {
            self.history.note_revision(header.revision);
        }
    }

    /// Bars this candidate from leading until its process is restarted. It releases everything and only follows the
    /// leader. If clients may still rely on its answers, it lets the lease expire instead of revoking it.
    pub(super) fn bar(&mut self, now: ClockReading) {
        self.history.lose(&self.endpoints);
        self.veto.lift();
        self.deleted.forget_store();
        let must_expire =
            self.must_keep_keys() || self.link.term().is_some() || (self.link.is_follower() && self.is_resuming());
        if self.link.term().is_some() {
            self.link.lose(Reason::StoreReset);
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

/// The lowest revision that a linearizable answer to this call can have; `None` if its answer is not linearizable.
fn linearizable_floor(call: &Call, sent: &SentRequest) -> Option<Revision> {
    match call {
        Call::Observe { .. }
        | Call::Register { .. }
        | Call::Amend { .. }
        | Call::Invite { .. }
        | Call::Unregister { .. }
        | Call::Claim { .. }
        | Call::Move { .. }
        | Call::Hold { .. }
        | Call::Resume { .. }
        | Call::Announce { .. }
        | Call::NameSuccessor { .. }
        | Call::ReadSuccessor { .. }
        | Call::Find { .. }
        | Call::Appoint { .. }
        | Call::ReadLeader(_)
        | Call::ReleaseFor { .. }
        | Call::MarkReset { .. }
        | Call::Confirm
        | Call::DeleteHeld(_)
        | Call::DeleteLock { .. } => Some(sent.floor),
        Call::Probe | Call::Grant { .. } | Call::Revoke { .. } => None,
    }
}
