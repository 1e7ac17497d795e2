//! Sends requests to etcd under the rules that follow from this candidate's state, and closes streams and watches.

use bellwether_types::ids::{EndpointId, LeaseId, Revision};
use bellwether_types::time::ClockReading;

use super::EtcdLock;
use super::facts::Ahead;
use super::lease::{KeepAliveStream, Lease};
use super::requests::{AllowedDeletes, SendRules, WatchPurpose};
use crate::effect::Effect;
use crate::etcd::{Call, EtcdEffect, Operation};

impl EtcdLock {
    /// Repeats the call until etcd responds, unless the same call is in flight.
    pub(super) fn request(&mut self, now: ClockReading, call: Call) {
        self.requests.request(self.send_rules(now), call, &mut self.out);
    }

    /// Keeps a call of this operation in flight for as long as a part asks for one.
    pub(super) fn request_or_give_up(&mut self, now: ClockReading, operation: Operation, call: Option<Call>) {
        match call {
            Some(call) => self.request(now, call),
            None => self.requests.give_up(operation),
        }
    }

    pub(super) fn revoke_once(&mut self, now: ClockReading, endpoint: EndpointId, lease: LeaseId) {
        self.requests.revoke_once(self.send_rules(now), endpoint, lease, &mut self.out);
    }

    pub(super) fn send_rules(&self, now: ClockReading) -> SendRules {
        let (deputy, timings) = (&self.facts.link.desired.deputy, &self.facts.settings.timings);
        SendRules {
            now,
            min_revision: self.facts.history.revision(),
            attempt_timeout: deputy.timeout_at(now, timings.attempt_timeout(), self.requests.response_time),
            must_back_off: self.must_back_off(),
            promise_runs_out: deputy.is_urgent(now) && !self.requests.reachability.is_unreachable(),
            queued: self.facts.queue_lease(),
            allowed_deletes: self.allowed_deletes(),
        }
    }

    /// Whether this candidate sends fewer requests. While etcd does not respond, standbys leave its capacity to the
    /// leaders, which have more to lose.
    pub(super) fn must_back_off(&self) -> bool {
        let is_urgent = !self.facts.link.is_follower() || self.facts.holds_lock() || self.recovery.is_resuming();
        self.requests.reachability.is_unreachable() && !is_urgent
    }

    fn allowed_deletes(&self) -> AllowedDeletes {
        if !self.facts.must_keep_keys() {
            return AllowedDeletes::All;
        }
        let replaced = self.facts.lease.held().and_then(Lease::replaced).filter(|_| self.facts.holds_lock());
        AllowedDeletes::Harmless { is_queue: self.facts.layout().is_queue(), replaced }
    }

    pub(super) fn close_streams(&mut self, streams: Vec<KeepAliveStream>) {
        for stream in streams {
            self.out.push(Effect::Etcd(EtcdEffect::CloseStream(stream.id)));
        }
    }

    /// Forgets which candidate is ahead, so that the next observation finds it out.
    pub(super) fn forget_ahead(&mut self) {
        self.set_ahead(Ahead::Unknown, self.facts.line.ahead_revision());
    }

    pub(super) fn set_ahead(&mut self, ahead: Ahead, at: Revision) {
        if self.facts.line.set_ahead(ahead, at) {
            self.requests.watches.close(WatchPurpose::Ahead, &mut self.out);
        }
    }
}
