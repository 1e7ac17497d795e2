//! Probes: regular requests to each endpoint for its cluster, its version and its alarms.

use std::time::Duration;

use super::direct_requests::Direct;
use super::pending_requests::SentRequest;
use super::timeouts::Timeouts;
use super::{EtcdLock, failure, timeout_error};
use crate::election::effect::Effect;
use crate::election::etcd::{Body, Call, CallError, EtcdEffect, Header, Operation, Request, Response};
use crate::election::notice::Notice;
use crate::ids::EndpointId;
use crate::time::{ClockReading, Instant};

/// The shortest timeout of a probe, however short the lease is: `etcd grpc-proxy` takes half a second to answer.
const PROBE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

impl EtcdLock {
    fn probe_timeout(&self) -> Duration {
        self.attempt_timeout().max(PROBE_TIMEOUT_MIN)
    }

    fn probe_timeouts(&self) -> Timeouts {
        Timeouts::new(self.probe_timeout(), self.response_time)
    }

    pub(super) fn advance_probes(&mut self, now: ClockReading) {
        for endpoint in self.endpoints.take_due(now.boot) {
            if !self.direct.is_probing(endpoint) {
                let sent = self.send_once(now, endpoint, Call::Probe);
                self.direct.add(Direct::Probe, sent);
            }
        }
    }

    /// Sends a request to this endpoint only. It is not repeated on another endpoint.
    pub(super) fn send_once(&mut self, now: ClockReading, endpoint: EndpointId, call: Call) -> SentRequest {
        debug_assert!(self.removals().allow(&call), "{call:?} could let another candidate lead");
        let id = self.out.next_op();
        let timeout = self.probe_timeout();
        let queued = self.queue_lease();
        self.out.push(Effect::Etcd(EtcdEffect::Request(Request { id, endpoint, timeout, queued, call: call.clone() })));
        SentRequest { id, endpoint, at: now, floor: self.endpoints.revision(endpoint), call }
    }

    pub(super) fn on_probed(&mut self, now: ClockReading, sent: &SentRequest, result: Result<Response, CallError>) {
        let endpoint = sent.endpoint;
        let answer = match result {
            Ok(answer) => answer,
            Err(error) => return self.on_probe_failed(now, endpoint, Operation::Probe, error),
        };
        self.endpoints.mark_known(now.boot, endpoint);
        if self.endpoints.is_refused(endpoint) && !self.may_readmit(now, endpoint, answer.header) {
            return;
        }
        if !self.accept_header(now, endpoint, answer.header, None) {
            return;
        }
        let Body::Probed { version, alarms } = answer.body else {
            unreachable!("a probe answered with {:?}", answer.body)
        };
        if let Some(version) = version
            && self.endpoints.set_version(endpoint, &version)
        {
            self.report(Notice::ServerVersion { endpoint, version });
        }
        if alarms != self.alarms {
            self.report(Notice::Alarmed { endpoint, alarms });
        }
        self.alarms = alarms;
    }

    pub(super) fn on_probe_failed(
        &mut self,
        now: ClockReading,
        endpoint: EndpointId,
        operation: Operation,
        error: CallError,
    ) {
        self.endpoints.note_failure(now.boot, endpoint, operation, error.kind);
        if self.endpoints.preferred().is_none() {
            // No endpoint gets requests any more, so no other failure will show that etcd does not answer.
            self.contact.note_failure(now.boot);
        }
        self.report(failure(endpoint, operation, error));
    }

    /// Handles an answer of an endpoint that belonged to another store. Returns whether the endpoint may be used again.
    /// This candidate's key shows to which store the endpoint belongs now. If the candidate has no key, the cluster id
    /// must be enough. Otherwise a new connection is made, because the open one may reach the other store for ever.
    fn may_readmit(&mut self, now: ClockReading, endpoint: EndpointId, header: Header) -> bool {
        self.endpoints.end_silence(endpoint);
        // A candidate that has left a queue gets a key again, as long as its own store answers.
        let compares_later =
            self.has_found_several_stores() && self.endpoints.confirming_endpoint(now.boot, self.lease_ttl()).is_ok();
        if !self.can_compare_stores() && !compares_later && self.endpoints.is_pinned_cluster(header.cluster) {
            self.endpoints.readmit(endpoint);
            self.report(Notice::EndpointReadmitted { endpoint });
            return true;
        }
        self.out.push(Effect::Etcd(EtcdEffect::Redial(endpoint)));
        if self.can_compare_stores() {
            self.check_store(now, endpoint);
        }
        false
    }

    pub(super) fn expire_probes(&mut self, now: ClockReading) {
        for (purpose, sent) in self.direct.take_overdue(now.boot, self.probe_timeouts()) {
            self.on_direct_answer(now, purpose, &sent, Err(timeout_error()));
        }
    }

    pub(super) fn probe_deadline(&self) -> Option<Instant> {
        self.direct.deadline(self.probe_timeouts()).into_iter().chain(self.endpoints.next_probe()).min()
    }
}
