//! Probes: regular requests to each endpoint for its cluster, its version and its alarms.

use std::time::Duration;

use super::direct::DirectPurpose;
use super::pending::SentRequest;
use super::{failure_notice, timeout_error};
use crate::election::effect::Effect;
use crate::election::etcd::{Alarms, Body, Call, CallError, CallResult, EtcdEffect, Header, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::election::notice::Notice;
use crate::ids::EndpointId;
use crate::response_time::Timeouts;
use crate::time::{ClockReading, Instant};

/// The shortest timeout of a probe, however short the lease is: `etcd grpc-proxy` takes half a second to respond.
const PROBE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

impl EtcdLock {
    pub(super) fn probe_timeout(&self) -> Duration {
        self.attempt_timeout().max(PROBE_TIMEOUT_MIN)
    }

    fn probe_timeouts(&self) -> Timeouts {
        Timeouts::new(self.probe_timeout(), self.response_time)
    }

    pub fn advance_probes(&mut self, now: ClockReading) {
        for endpoint in self.endpoints.take_due(now.boot) {
            if !self.direct.is_probing(endpoint) {
                let sent = self.send_once(now, endpoint, Call::Probe);
                self.direct.add(DirectPurpose::Probe, sent);
            }
        }
    }

    pub(super) fn on_probed(&mut self, now: ClockReading, sent: &SentRequest, result: CallResult) {
        let endpoint = sent.endpoint;
        let response = match result {
            Ok(response) => response,
            Err(error) => return self.on_probe_failed(now, endpoint, Operation::Probe, error),
        };
        self.endpoints.mark_probed(now.boot, endpoint);
        if self.endpoints.is_refused(endpoint) && !self.may_readmit(now, endpoint, response.header) {
            return;
        }
        if !self.accept_header(now, endpoint, response.header, None) {
            return;
        }
        let Body::Probed { version, alarms } = response.body else {
            unreachable!("a probe answered with {:?}", response.body)
        };
        if let Some(version) = version
            && self.endpoints.set_version(endpoint, &version)
        {
            self.report(Notice::ServerVersion { endpoint, version });
        }
        self.note_alarms(endpoint, alarms);
    }

    pub(super) fn note_alarms(&mut self, endpoint: EndpointId, alarms: Alarms) {
        if alarms != self.alarms {
            self.report(Notice::Alarmed { endpoint, alarms });
        }
        self.alarms = alarms;
    }

    pub fn on_probe_failed(&mut self, now: ClockReading, endpoint: EndpointId, operation: Operation, error: CallError) {
        self.endpoints.note_failure(now.boot, endpoint, operation, error.kind);
        if self.endpoints.preferred().is_none() {
            // No endpoint gets requests any more, so no other failure will show that etcd does not respond.
            self.reachability.note_failure(now.boot);
        }
        self.report(failure_notice(endpoint, operation, error));
    }

    /// Returns whether an endpoint that belonged to another store may be used again. If this candidate has a key, a
    /// read of that key decides later. If not, the cluster id must be enough. An endpoint that stays refused gets a new
    /// connection, because the open one may reach the other store for ever.
    fn may_readmit(&mut self, now: ClockReading, endpoint: EndpointId, header: Header) -> bool {
        self.endpoints.end_silence(endpoint);
        // In a queue, a candidate with several stores has no key now, but will register again. That key decides then.
        let compares_later =
            self.has_found_several_stores() && self.endpoints.own_store_endpoint(now.boot, self.lease_ttl()).is_ok();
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

    pub fn expire_probes(&mut self, now: ClockReading) {
        for (purpose, sent) in self.direct.take_overdue(now.boot, self.probe_timeouts()) {
            self.on_direct_response(now, purpose, &sent, Err(timeout_error()));
        }
    }

    pub fn probe_deadline(&self) -> Option<Instant> {
        self.direct.deadline(self.probe_timeouts()).into_iter().chain(self.endpoints.next_probe()).min()
    }
}
