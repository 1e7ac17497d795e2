//! Finds the call to which a response belongs. A failure ends here, unless no further attempt could succeed.

use bellwether_types::ids::{EndpointId, LeaseId, OpId};
use bellwether_types::time::{ClockReading, Instant};

use super::Requests;
use super::direct::DirectPurpose;
use super::pending::SentRequest;
use crate::etcd::{Alarms, Body, Call, CallError, CallErrorKind, CallResult, Operation, Response};
use crate::notice::Notice;
use crate::outbox::Outbox;

/// A call that needs no further attempt. The header of its response has not been checked yet.
#[derive(Debug)]
pub enum Finished {
    Call(SentRequest, Response),
    Probe(EndpointId, Response),
    StoreCheck(SentRequest, Response),
    /// The lease to which the call would have attached a key does not exist.
    LeaseMissing(LeaseId, Operation),
}

impl Requests {
    pub fn on_response(
        &mut self,
        now: ClockReading,
        id: OpId,
        result: CallResult,
        out: &mut Outbox,
    ) -> Option<Finished> {
        let is_timeout = result.as_ref().is_err_and(|error| error.kind == CallErrorKind::Timeout);
        match (self.direct.finish(id, is_timeout), result) {
            (None, Ok(response)) => {
                let sent = self.pending.finish(id)?;
                self.reachability.denied.take_if(|denied| *denied == sent.call.operation());
                return Some(Finished::Call(sent, response));
            }
            (None, Err(error)) => return self.on_call_failed(now, id, error, out),
            (Some((DirectPurpose::Probe, sent)), Ok(response)) => {
                self.endpoints.mark_probed(now.boot, sent.endpoint);
                return Some(Finished::Probe(sent.endpoint, response));
            }
            (Some((DirectPurpose::StoreCheck, sent)), Ok(response)) => {
                return Some(Finished::StoreCheck(sent, response));
            }
            (Some((DirectPurpose::Probe | DirectPurpose::StoreCheck, sent)), Err(error)) => {
                self.on_direct_failure(now.boot, &sent, error, out);
            }
            (Some((DirectPurpose::ResetMark, _)), Ok(_)) => {}
            (Some((DirectPurpose::ResetMark, sent)), Err(error)) => {
                out.report(failure_notice(sent.endpoint, Operation::MarkReset, error));
            }
        }
        None
    }

    /// Treats each request that has timed out as failed.
    pub fn expire(&mut self, now: Instant, out: &mut Outbox) {
        for (endpoint, operation) in self.pending.expire(now, &mut out.random, self.timeouts()) {
            self.note_failure(now, endpoint, operation, timeout_error(), out);
        }
        for sent in self.direct.take_overdue(now, self.probe_timeouts()) {
            self.on_direct_failure(now, &sent, timeout_error(), out);
        }
    }

    /// A request that was sent at `sent` has had a response from this candidate's store.
    pub fn note_round_trip(&mut self, now: Instant, sent: Instant) {
        self.reachability.note_round_trip(sent);
        self.response_time.note(now.since(sent));
    }

    /// Reports the version and the alarms that a probe of this candidate's store has shown, if they have changed.
    pub fn note_probe(&mut self, endpoint: EndpointId, body: Body, out: &mut Outbox) {
        let Body::Probed { version, alarms } = body else { unreachable!("a probe got the response {body:?}") };
        if let Some(version) = version
            && self.endpoints.set_version(endpoint, &version)
        {
            out.report(Notice::ServerVersion { endpoint, version });
        }
        self.note_alarms(endpoint, alarms, out);
    }

    /// Reports a failure of a call that is repeated until it works. Such failures show whether etcd is reachable.
    pub fn note_failure(
        &mut self,
        now: Instant,
        endpoint: EndpointId,
        operation: Operation,
        error: CallError,
        out: &mut Outbox,
    ) {
        // An etcd that is out of space is still reachable: reads and renewals work.
        if error.kind != CallErrorKind::NoSpace {
            self.reachability.note_failure(now, error.kind.is_refusal());
        }
        // An error has no header that would show which store it comes from.
        if error.kind == CallErrorKind::Corrupt && self.endpoints.is_trusted(endpoint) {
            self.note_alarms(endpoint, Alarms { corrupt: true, ..self.alarms }, out);
        }
        self.endpoints.note_failure(now, endpoint, operation, error.kind);
        if error.kind == CallErrorKind::Timeout {
            self.watches.close_on(endpoint, out);
        }
        out.report(failure_notice(endpoint, operation, error));
    }

    /// If no endpoint gets requests any more, no other failure will show that etcd does not respond.
    pub fn note_failure_if_no_endpoint_is_left(&mut self, now: Instant, is_refusal: bool) {
        if self.endpoints.preferred().is_none() {
            self.reachability.note_failure(now, is_refusal);
        }
    }

    fn on_call_failed(&mut self, now: ClockReading, id: OpId, error: CallError, out: &mut Outbox) -> Option<Finished> {
        if let Some(lease) = self.pending.attached_lease(id).filter(|_| error.kind == CallErrorKind::LeaseNotFound) {
            let sent = self.pending.finish(id)?;
            out.report(failure_notice(sent.endpoint, sent.call.operation(), error));
            return Some(Finished::LeaseMissing(lease, sent.call.operation()));
        }
        let (endpoint, operation) = self.pending.note_failure(now, &mut out.random, id)?;
        if matches!(error.kind, CallErrorKind::Unauthenticated | CallErrorKind::PermissionDenied) {
            self.reachability.denied = Some(operation);
        }
        self.note_failure(now.boot, endpoint, operation, error, out);
        None
    }

    fn on_direct_failure(&mut self, now: Instant, sent: &SentRequest, error: CallError, out: &mut Outbox) {
        self.endpoints.note_failure(now, sent.endpoint, sent.call.operation(), error.kind);
        self.note_failure_if_no_endpoint_is_left(now, error.kind.is_refusal());
        out.report(failure_notice(sent.endpoint, sent.call.operation(), error));
    }

    fn note_alarms(&mut self, endpoint: EndpointId, alarms: Alarms, out: &mut Outbox) {
        if std::mem::replace(&mut self.alarms, alarms) != alarms {
            out.report(Notice::Alarmed { endpoint, alarms });
        }
    }
}

impl SentRequest {
    /// Whether the response cannot be older than anything that was known before the request.
    pub const fn is_linearizable(&self) -> bool {
        match self.call {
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
}

pub fn timeout_error() -> CallError {
    CallError { kind: CallErrorKind::Timeout, message: "no answer within the attempt timeout".into() }
}

pub fn failure_notice(endpoint: EndpointId, operation: Operation, error: CallError) -> Notice {
    Notice::EtcdFailed { endpoint, operation, kind: error.kind, message: error.message }
}
