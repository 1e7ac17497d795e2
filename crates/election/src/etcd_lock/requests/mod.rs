//! Sends requests to etcd, and returns each call that has finished (`responses.rs`). What a response means is for the
//! caller to decide.
//!
//! Most calls go through `request`, which repeats them until etcd responds (`pending.rs`). A call about one particular
//! endpoint is sent once (`direct.rs`). Keep-alives and confirms have their own retries in `renewal.rs`.

mod allowed_deletes;
mod direct;
mod endpoints;
mod open_watches;
mod pending;
mod reachability;
mod read_schedule;
mod responses;

use std::time::Duration;

use bellwether_types::ids::{EndpointId, Epoch, LeaseId, OpId};
use bellwether_types::random::Random;
use bellwether_types::response_time::{ResponseTime, Timeouts};
use bellwether_types::time::Instant;
use bellwether_types::timings::Timings;

use crate::effect::Effect;
use crate::etcd::{Alarms, Call, EtcdEffect, Operation, Request};
use crate::outbox::Outbox;
pub use allowed_deletes::AllowedDeletes;
use direct::{DirectPurpose, DirectRequests};
pub use endpoints::{EndpointPool, OwnStoreUnreachable, StoreAgreement};
pub use open_watches::{WatchPurpose, Watches};
use pending::{PendingRequests, RequestSender};
pub use pending::{SendRules, SentRequest};
use reachability::Reachability;
pub use read_schedule::ReadSchedule;
pub use responses::{Finished, failure_notice, timeout_error};

/// The shortest timeout of a probe, however short the lease is: `etcd grpc-proxy` takes half a second to respond.
const PROBE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The requests and watches in flight, and what their responses have shown about the endpoints.
#[derive(Clone, Debug)]
pub struct Requests {
    pub endpoints: EndpointPool,
    pub pending: PendingRequests,
    pub direct: DirectRequests,
    pub watches: Watches,
    pub reachability: Reachability,
    pub alarms: Alarms,
    /// How long the last request took. Probes do not count, because they also go to members that are not in use.
    pub response_time: ResponseTime,
    attempt_timeout: Duration,
    hedge_delay: Duration,
}

impl Requests {
    pub fn new(now: Instant, endpoints: usize, timings: &Timings, random: &mut Random) -> Self {
        Self {
            endpoints: EndpointPool::new(now, endpoints, random),
            pending: PendingRequests::default(),
            direct: DirectRequests::default(),
            watches: Watches::default(),
            reachability: Reachability::default(),
            alarms: Alarms::default(),
            response_time: ResponseTime::default(),
            attempt_timeout: timings.attempt_timeout(),
            hedge_delay: timings.hedge_delay(),
        }
    }

    /// Starts a call, unless the same call is in flight.
    pub fn request(&mut self, rules: SendRules, call: Call, out: &mut Outbox) {
        let (pending, mut sender) = self.sender(rules, out);
        pending.request(&mut sender, call);
    }

    pub fn is_pending(&self, operation: Operation) -> bool {
        self.pending.is_pending(operation)
    }

    /// Stops waiting for this operation's response. etcd may still apply the call.
    pub fn give_up(&mut self, operation: Operation) {
        self.pending.give_up(operation);
    }

    /// Sends a confirm to the endpoint that has acknowledged the keep-alive. The caller waits for its response.
    pub fn confirm(&self, rules: SendRules, endpoint: EndpointId, out: &mut Outbox) -> OpId {
        push_request(rules, endpoint, self.attempt_timeout, Call::Confirm, out)
    }

    /// Reads this candidate's key from this endpoint, unless such a read is in flight.
    pub fn check_store(&mut self, rules: SendRules, endpoint: EndpointId, out: &mut Outbox) {
        if !self.direct.has_store_check(endpoint) {
            self.direct.add(DirectPurpose::StoreCheck, self.send_once(rules, endpoint, Call::ReadOwnKeys, out));
        }
    }

    pub fn mark_reset(&mut self, rules: SendRules, endpoint: EndpointId, epoch: Epoch, out: &mut Outbox) {
        self.direct.add(DirectPurpose::ResetMark, self.send_once(rules, endpoint, Call::MarkReset { epoch }, out));
    }

    /// Tries once to revoke a lease that is not renewed any more. If that fails or is not allowed, the lease expires.
    pub fn revoke_once(&self, rules: SendRules, endpoint: EndpointId, lease: LeaseId, out: &mut Outbox) {
        let call = Call::Revoke { lease };
        if rules.allowed_deletes.allow(&call) {
            self.send_once(rules, endpoint, call, out);
        }
    }

    /// Sends the probes, hedges and retries that are due, and reports whether etcd has become reachable or unreachable.
    /// A probe asks an endpoint for its cluster, its version and its alarms.
    pub fn advance(&mut self, rules: SendRules, out: &mut Outbox) {
        for endpoint in self.endpoints.take_due(rules.now.boot) {
            if !self.direct.is_probing(endpoint) {
                self.direct.add(DirectPurpose::Probe, self.send_once(rules, endpoint, Call::Probe, out));
            }
        }
        let (pending, mut sender) = self.sender(rules, out);
        pending.send_due(&mut sender);
        if let Some(change) = self.reachability.advance(rules.now.boot, self.attempt_timeout) {
            out.report(change);
        }
    }

    pub fn deadline(&self) -> Option<Instant> {
        let deadlines = [
            self.pending.deadline(self.timeouts()),
            self.direct.deadline(self.probe_timeouts()),
            self.endpoints.next_probe(),
            self.watches.deadline(),
            self.reachability.deadline(self.attempt_timeout),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// This candidate has registered a new key through this endpoint. The checks in flight are about an older key.
    pub fn on_registered_through(&mut self, endpoint: EndpointId) {
        self.endpoints.registered_through(endpoint);
        self.direct.give_up_store_checks();
    }

    /// A check over an earlier connection shows nothing about the new one. But the connection to a refused endpoint is
    /// closed before its check, so that check has made the new connection.
    pub fn on_connected(&mut self, endpoint: EndpointId) {
        self.endpoints.note_connection(endpoint);
        if !self.endpoints.is_refused(endpoint) {
            self.direct.give_up_store_check(endpoint);
        }
    }

    pub fn timeouts(&self) -> Timeouts {
        Timeouts::new(self.attempt_timeout, self.response_time)
    }

    /// Whether this candidate repeats a request that etcd has refused for lack of a login or a permission.
    pub fn is_denied(&self) -> bool {
        self.reachability.denied.is_some_and(|operation| self.is_pending(operation))
    }

    fn probe_timeout(&self) -> Duration {
        self.attempt_timeout.max(PROBE_TIMEOUT_MIN)
    }

    fn probe_timeouts(&self) -> Timeouts {
        Timeouts::new(self.probe_timeout(), self.response_time)
    }

    fn sender<'a>(&'a mut self, rules: SendRules, out: &'a mut Outbox) -> (&'a mut PendingRequests, RequestSender<'a>) {
        let (hedge_delay, expected_max) = (self.hedge_delay, self.response_time.expected_max());
        (&mut self.pending, RequestSender { rules, hedge_delay, expected_max, endpoints: &self.endpoints, out })
    }

    fn send_once(&self, rules: SendRules, endpoint: EndpointId, call: Call, out: &mut Outbox) -> SentRequest {
        let id = push_request(rules, endpoint, self.probe_timeout(), call.clone(), out);
        SentRequest { id, endpoint, at: rules.now, min_revision: self.endpoints.revision(endpoint), call }
    }
}

fn push_request(rules: SendRules, endpoint: EndpointId, timeout: Duration, call: Call, out: &mut Outbox) -> OpId {
    debug_assert!(rules.allowed_deletes.allow(&call), "{call:?} could let another candidate lead");
    let id = out.next_op();
    out.push(Effect::Etcd(EtcdEffect::Request(Request { id, endpoint, timeout, queued: rules.queued, call })));
    id
}
