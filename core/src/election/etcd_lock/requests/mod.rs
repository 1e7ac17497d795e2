//! Sends requests to etcd, and passes each response to the code that waits for it (`responses.rs`).
//!
//! Most calls go through `request`, which repeats them until etcd responds (`pending.rs`). A call about one particular
//! endpoint goes through `send_once` (`direct.rs`). Keep-alives and confirms have their own retries in `renewal.rs`.

mod allowed_deletes;
mod direct;
mod endpoints;
mod open_watches;
mod pending;
mod probes;
mod reachability;
mod responses;

use std::time::Duration;

use super::EtcdLock;
use crate::election::effect::Effect;
use crate::election::etcd::{Call, CallError, CallErrorKind, EtcdEffect, Operation, Request};
use crate::election::notice::Notice;
use crate::ids::{EndpointId, OpId};
use crate::response_time::Timeouts;
use crate::time::ClockReading;
pub use direct::{DirectPurpose, DirectRequests};
pub use endpoints::{EndpointPool, OwnStoreUnreachable, StoreAgreement};
pub use open_watches::{WatchPurpose, Watches};
use pending::RequestSender;
pub use pending::{PendingRequests, SentRequest};
pub use reachability::Reachability;

impl EtcdLock {
    pub(super) fn request(&mut self, now: ClockReading, call: Call) {
        let (pending, mut sender) = self.sender(now);
        pending.request(&mut sender, call);
    }

    pub(super) fn send_due(&mut self, now: ClockReading) {
        let (pending, mut sender) = self.sender(now);
        pending.send_due(&mut sender);
    }

    fn sender(&mut self, now: ClockReading) -> (&mut PendingRequests, RequestSender<'_>) {
        let sender = RequestSender {
            now,
            min_revision: self.damage.highest_revision(),
            attempt_timeout: self.link.desired.deputy.timeout_at(now, self.attempt_timeout(), self.response_time),
            hedge_delay: self.settings.timings.hedge_delay(),
            expected_max: self.response_time.expected_max(),
            must_back_off: self.must_back_off(),
            promise_runs_out: self.link.desired.deputy.is_urgent(now) && !self.reachability.is_unreachable(),
            queued: self.queue_lease(),
            allowed_deletes: self.allowed_deletes(),
            endpoints: &self.endpoints,
            out: &mut self.out,
        };
        (&mut self.pending, sender)
    }

    pub(super) fn timeouts(&self) -> Timeouts {
        Timeouts::new(self.attempt_timeout(), self.response_time)
    }

    /// Whether this candidate sends fewer requests. While etcd does not respond, standbys leave its capacity to the
    /// leaders, which have more to lose.
    pub(super) fn must_back_off(&self) -> bool {
        let is_urgent = !self.link.is_follower() || self.holds_lock() || self.is_resuming();
        self.reachability.is_unreachable() && !is_urgent
    }

    /// Sends a request to this endpoint only. It is not repeated on another endpoint.
    pub(super) fn send_once(&mut self, now: ClockReading, endpoint: EndpointId, call: Call) -> SentRequest {
        let id = self.push_request(endpoint, self.probe_timeout(), call.clone());
        SentRequest { id, endpoint, at: now, min_revision: self.endpoints.revision(endpoint), call }
    }

    pub(super) fn push_request(&mut self, endpoint: EndpointId, timeout: Duration, call: Call) -> OpId {
        debug_assert!(self.allowed_deletes().allow(&call), "{call:?} could let another candidate lead");
        let (id, queued) = (self.out.next_op(), self.queue_lease());
        self.out.push(Effect::Etcd(EtcdEffect::Request(Request { id, endpoint, timeout, queued, call })));
        id
    }
}

pub(super) fn timeout_error() -> CallError {
    CallError { kind: CallErrorKind::Timeout, message: "no answer within the attempt timeout".into() }
}

pub(super) fn failure_notice(endpoint: EndpointId, operation: Operation, error: CallError) -> Notice {
    Notice::EtcdFailed { endpoint, operation, kind: error.kind, message: error.message }
}
