//! Checks whether a response of etcd may be used, and passes it to the code that waits for it.

use super::direct::DirectPurpose;
use super::pending::SentRequest;
use super::{failure_notice, timeout_error};
use crate::election::etcd::{Alarms, Body, Call, CallError, CallErrorKind, CallResult, Header, Operation, Response};
use crate::election::etcd_lock::EtcdLock;
use crate::election::notice::{ClaimResult, Notice};
use crate::ids::{EndpointId, LeaseId, OpId, Revision};
use crate::time::ClockReading;

impl EtcdLock {
    pub fn on_response(&mut self, now: ClockReading, id: OpId, result: CallResult) {
        let error_kind = result.as_ref().err().map(|error| error.kind);
        if let Some((purpose, sent)) = self.direct.finish(id, error_kind == Some(CallErrorKind::Timeout)) {
            return self.on_direct_response(now, purpose, &sent, result);
        }
        match result {
            _ if self.is_awaiting_confirm(id) => self.on_confirm_response(now, id, result),
            Ok(response) => self.on_request_succeeded(now, id, response),
            Err(error) => {
                match self.pending.attached_lease(id).filter(|_| error.kind == CallErrorKind::LeaseNotFound) {
                    Some(lease) => self.on_request_lease_missing(id, lease, error),
                    None => self.on_request_failed(now, id, error),
                }
            }
        }
    }

    pub(super) fn on_direct_response(
        &mut self,
        now: ClockReading,
        purpose: DirectPurpose,
        sent: &SentRequest,
        result: CallResult,
    ) {
        match purpose {
            DirectPurpose::Probe => self.on_probed(now, sent, result),
            DirectPurpose::StoreCheck => self.on_store_checked(now, sent, result),
            DirectPurpose::ResetMark => self.on_reset_mark_written(sent, result),
        }
    }

    fn on_request_succeeded(&mut self, now: ClockReading, id: OpId, response: Response) {
        let Some((call, sent)) = self.pending.finish(id) else { return };
        self.reachability.denied.take_if(|denied| *denied == call.operation());
        let min_revision = is_linearizable(&call).then_some(sent.min_revision);
        if !self.accept_header(now, sent.endpoint, response.header, min_revision) {
            if !self.has_seen_reset() {
                self.request(now, call);
            }
            return;
        }
        if self.link.desired.deputy.is_urgent(now) {
            // The preferred member may have been lost with the deputy, and no request to it has timed out yet.
            self.endpoints.prefer(sent.endpoint);
        }
        self.reachability.note_round_trip(sent.at.boot);
        self.response_time.note(now.boot.since(sent.at.boot));
        let (header, at) = (response.header, response.header.revision);
        if min_revision.is_some() {
            self.note_raft_term(now, sent.at.boot, header.raft_term);
        }
        match (call, response.body) {
            (Call::Grant { lease, .. }, Body::Granted { ttl }) => self.on_granted(now, lease, ttl),
            (Call::Observe { place }, Body::Observed { lock, candidates, candidates_total, around, blockers }) => {
                self.on_blockers_read(now, at, blockers);
                let asked = place.filter(|place| Some(place.at) == self.place());
                let around = asked.map(|_| around);
                self.on_observed(now, header, lock, around, &candidates, candidates_total);
                self.note_leader_key(sent.at.boot, at, None, &candidates);
                self.mark_reset(now, sent.endpoint, at, blockers);
            }
            (Call::Observe { .. }, Body::PlaceKept { lock, blockers }) => {
                self.on_blockers_read(now, at, blockers);
                self.on_line_read_skipped(now, header, lock);
            }
            (Call::Register { lease, .. }, Body::Registered(key)) => {
                self.on_registered(now, &sent, header, lease, &key);
            }
            (Call::Amend { lease, .. }, Body::Amended(key)) => self.on_own_record_updated(lease, key),
            (Call::Invite { .. }, Body::Amended(key)) => self.on_invited(now, key),
            (Call::Unregister { .. }, Body::Gone) => self.on_unregistered(),
            (Call::Resume { lease, .. }, Body::Resumed { candidate, lock }) => {
                self.on_resumed(now, &sent, header, lease, candidate, lock);
            }
            (Call::Claim { lease, guard, .. }, Body::Claimed { won, lock, blockers }) => {
                self.on_blockers_read(now, at, blockers);
                if let Some(lock) = lock {
                    self.on_claimed(now, lease, &sent, header, won, lock);
                } else {
                    self.on_claim_refused(now, guard, blockers.held);
                }
            }
            (Call::Move { .. }, Body::Moved { lock, candidate }) => self.on_move_response(now, header, lock, candidate),
            (Call::Announce { token, .. }, Body::Announced) => self.on_announced(token),
            (Call::NameSuccessor { .. }, Body::Announced) => self.on_successor_written(now),
            (Call::ReadSuccessor { token }, Body::Successor(successor)) => self.on_successor_read(token, successor),
            (Call::Find { only: None }, Body::Found(keys)) => self.on_standbys_found(now, &keys),
            (Call::Find { only: Some(_) }, Body::Found(keys)) => self.on_leader_found(&keys),
            (Call::Appoint { .. }, Body::Appointed { lock, candidate }) => {
                self.on_appointed(now, at, lock, candidate);
            }
            (Call::ReadLeader(leader), Body::Found(keys)) => {
                self.on_leader_read(now.boot, sent.at.boot, at, &leader, &keys);
            }
            (Call::ReleaseFor { version, .. }, Body::Gone) => self.on_released_for_leader(now, version),
            (Call::DeleteLock { create_revision, lease, .. }, Body::Gone) => {
                self.on_own_delete_succeeded(now, create_revision, lease);
            }
            (Call::Hold { .. }, Body::Holding { is_permitted }) => self.on_hold_response(is_permitted),
            (Call::DeleteHeld(_), Body::Gone) => self.on_held_key_gone(now),
            (Call::Revoke { lease }, Body::Gone) => self.on_revoked(lease),
            (call, body) => unreachable!("{:?} answered with {body:?}", call.operation()),
        }
    }

    fn on_request_failed(&mut self, now: ClockReading, id: OpId, error: CallError) {
        if let Some((endpoint, operation)) = self.pending.note_failure(now, &mut self.out.random, id) {
            if matches!(error.kind, CallErrorKind::Unauthenticated | CallErrorKind::PermissionDenied) {
                self.reachability.denied = Some(operation);
            }
            self.note_failure(now, endpoint, operation, error);
        }
    }

    /// Handles etcd's error that the lease of this request does not exist. No retry could change that.
    fn on_request_lease_missing(&mut self, id: OpId, lease: LeaseId, error: CallError) {
        let Some((call, sent)) = self.pending.finish(id) else { return };
        let operation = call.operation();
        self.report(failure_notice(sent.endpoint, operation, error));
        if operation == Operation::Claim {
            self.report(Notice::ClaimFinished(ClaimResult::LeaseGone));
        }
        self.on_lease_missing(lease);
    }

    /// Reports a failure of a call that is repeated until it works. Such failures show whether etcd is reachable.
    pub fn note_failure(&mut self, now: ClockReading, endpoint: EndpointId, operation: Operation, error: CallError) {
        // An etcd that is out of space is still reachable: reads and renewals work.
        if error.kind != CallErrorKind::NoSpace {
            self.reachability.note_failure(now.boot);
        }
        // An error has no header that would show which store it comes from.
        if error.kind == CallErrorKind::Corrupt && self.endpoints.is_trusted(endpoint) {
            self.note_alarms(endpoint, Alarms { corrupt: true, ..self.alarms });
        }
        self.endpoints.note_failure(now.boot, endpoint, operation, error.kind);
        if error.kind == CallErrorKind::Timeout {
            self.watches.close_on(endpoint, &mut self.out);
        }
        self.report(failure_notice(endpoint, operation, error));
    }

    /// Whether this candidate repeats a request that etcd has refused for lack of a login or a permission.
    pub(in crate::election) fn is_denied(&self) -> bool {
        self.reachability.denied.is_some_and(|operation| self.pending.is_pending(operation))
    }

    /// Updates whether etcd is reachable, and reports each change.
    pub fn update_reachability(&mut self, now: ClockReading) {
        if let Some(change) = self.reachability.advance(now.boot, self.attempt_timeout()) {
            self.report(change);
        }
        let renewal = self.settings.timings.keepalive_interval() + self.attempt_timeout();
        if self.reachability.is_unreachable() && self.reachability.is_silent_for(now.boot, renewal) {
            // The time of an unused lock counts only while etcd responds. It does count if one operation fails again
            // and again while keep-alives succeed.
            self.campaign.end_unused_time();
        }
    }

    pub fn expire_requests(&mut self, now: ClockReading) {
        let timeouts = self.timeouts();
        for (endpoint, operation) in self.pending.expire(now.boot, &mut self.out.random, timeouts) {
            self.note_failure(now, endpoint, operation, timeout_error());
        }
    }

    /// Returns `false` if a response comes from another store, or shows that the store was reset. `min_revision` is
    /// present for a linearizable response, which cannot be older than what was known before its request.
    pub fn accept_header(
        &mut self,
        now: ClockReading,
        endpoint: EndpointId,
        header: Header,
        min_revision: Option<Revision>,
    ) -> bool {
        if self.endpoints.is_refused(endpoint) {
            return false;
        }
        if !self.endpoints.note_response(endpoint, header.cluster) {
            self.on_other_store(now, endpoint, header);
            return false;
        }
        if self.has_no_recent_response(now) {
            self.renew_by(now.boot);
        }
        self.reachability.note_response(now.boot);
        min_revision.is_none_or(|min| header.revision >= min || self.on_store_reset(now, min, header.revision))
    }
}

const fn is_linearizable(call: &Call) -> bool {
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
        | Call::ReadOwnKeys
        | Call::Confirm
        | Call::DeleteHeld(_)
        | Call::DeleteLock { .. } => true,
        Call::Probe | Call::Grant { .. } | Call::Revoke { .. } => false,
    }
}
