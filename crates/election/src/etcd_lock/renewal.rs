//! Keeps the lease alive, and extends the leadership deadline.
//!
//! For a standby, a renewal is a keep-alive to which etcd responds with TTL > 0. That is not enough for a leader: an
//! etcd leader with a stalled disk goes on acknowledging keep-alives after it has been replaced, and a lease can
//! outlive the lock key. So a leader *confirms* each keep-alive with a read that is never stale (`Call::Confirm`),
//! which it sends after the keep-alive's response. The deadline is extended only if all of this holds:
//!
//! * The read shows the lock key of this term, unchanged and attached to this lease (`on_confirmed`).
//! * The read and the keep-alive have the same raft term (`on_confirmed`).
//! * The lease was granted in that raft term (`may_extend_deadline`).
//! * Both responses come from this candidate's store, which was not reset (`accept_header`).
//! * No later process of this candidate has taken over the lease (`is_superseded`).
//!
//! A claim can stand in for that read (`confirm_by_claim`). The functions below follow one renewal in order, from
//! `advance_lease` to `on_renewal_confirmed`. `on_stream_ended` and the other failures come last.

use std::time::Duration;

use bellwether_types::ids::{EndpointId, OpId, StreamId};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::EtcdLock;
use super::lease::{
    AttemptStage, DueAttempt, KeepAliveResponse, KeepAliveStream, LeaseState, LeaseUse, RenewalAttempt,
};
use super::requests::timeout_error;
use crate::contract::LockStatus;
use crate::effect::Effect;
use crate::etcd::{Body, CallError, CallErrorKind, CallResult, EtcdEffect, Header, LockKey, Operation};
use crate::notice::{Notice, RenewalFailure};
use crate::reason::Reason;

impl EtcdLock {
    /// Does what is due: requests the lease, renews it, or repeats a slow keep-alive on another endpoint (a *hedge*).
    pub(super) fn advance_lease(&mut self, now: ClockReading) {
        let interval = self.renewal_interval();
        match &mut self.facts.lease {
            LeaseState::None => self.request_lease(now),
            LeaseState::Granting(..) | LeaseState::Revoking(_) => {}
            LeaseState::Held(lease) => match lease.renewals.take_due(now.boot, interval) {
                DueAttempt::Nothing => {}
                DueAttempt::Renewal => self.renew(now),
                DueAttempt::Hedge(slow) => {
                    // After a failure, the remaining attempt is hedged again, and this could go on for ever. So hedges
                    // stop, like renewals, when etcd has not responded for one lease TTL.
                    let may_hedge = !self.has_no_recent_response(now) && !self.must_back_off();
                    if let Some(other) = self.requests.endpoints.other_than(slow).filter(|_| may_hedge) {
                        self.start_attempt(now, other);
                    }
                }
            },
        }
    }

    fn renew(&mut self, now: ClockReading) {
        let timeout = self.facts.settings.timings.attempt_timeout();
        if let Some(endpoint) = self.requests.endpoints.preferred().filter(|_| !self.has_no_recent_response(now)) {
            self.start_attempt(now, endpoint);
        } else if let Some(lease) = self.facts.lease.held_mut() {
            // No endpoint can be used, or etcd has not responded for one lease TTL: check again later.
            lease.renewals.postpone(now.boot.after(timeout));
        }
    }

    fn start_attempt(&mut self, now: ClockReading, endpoint: EndpointId) {
        let fresh = KeepAliveStream { id: self.out.next_stream(), endpoint };
        let hedge_delay =
            self.facts.settings.timings.hedge_delay().max(self.requests.response_time.of_two_round_trips());
        let Some(lease) = self.facts.lease.held_mut() else { return };
        let (stream, lease) = (lease.renewals.start(now, fresh, hedge_delay), lease.id());
        self.out.push(Effect::Etcd(EtcdEffect::KeepAlive { stream, endpoint, lease }));
    }

    pub(super) fn on_keep_alive_response(&mut self, now: ClockReading, stream: StreamId, header: Header, seconds: i64) {
        let Some(lease) = self.facts.lease.held_mut() else { return };
        let Some(attempt) = lease.renewals.take_awaiting_keep_alive(stream) else { return };
        if !self.accept_header(now, attempt.stream.endpoint, header, None) {
            return self.fail_attempt(now, &attempt, RenewalFailure::Error);
        }
        let Some(ttl) = u64::try_from(seconds).ok().filter(|seconds| *seconds > 0).map(Duration::from_secs) else {
            return self.on_lease_gone(now, &attempt, header);
        };
        self.requests.response_time.note(now.boot.since(attempt.sent.boot));
        let sent = if Sabotage::LatestSend.is_on() { now } else { attempt.sent };
        let keep_alive = KeepAliveResponse { sent, arrived: now.boot, ttl, raft_term: header.raft_term };
        self.facts.lease.change(|lease| lease.keep_alives.on_response(keep_alive));
        if !self.must_confirm() {
            // A standby sends no confirm, so only its keep-alives hint at a new raft term. The next in line then reads at
            // once, because only a linearizable response proves the raft term.
            if self.will_claim_next() && self.raft_term() < Some(header.raft_term) {
                self.reads.read_by(now.boot);
            }
            self.finish_attempt(now, &attempt);
        } else if Sabotage::NoConfirm.is_on() {
            self.on_renewal_confirmed(now, &attempt, keep_alive);
        } else {
            self.send_confirm(now, &attempt, keep_alive);
        }
    }

    /// Handles a keep-alive's response that the lease does not exist.
    fn on_lease_gone(&mut self, now: ClockReading, attempt: &RenewalAttempt, header: Header) {
        // The response proves nothing if it comes from a former etcd leader, which does not know later leases, or if a
        // move in flight may have attached the keys to a new lease.
        let is_behind = Some(header.raft_term) < self.raft_term();
        if is_behind || self.facts.lease.pending_move_target().is_some() {
            if is_behind {
                self.requests.endpoints.avoid(attempt.stream.endpoint);
                self.reads.read_soon(now.boot);
            }
            return self.fail_attempt(now, attempt, RenewalFailure::LeaseGone);
        }
        self.out.report(Notice::RenewalFailed(RenewalFailure::LeaseGone));
        let Some(lease) = self.facts.lease.held() else { return };
        let is_in_use = lease.renewals.uses(attempt.stream);
        if lease.keep_alives.last().is_none() {
            // etcd has just granted the lease, but this member does not know it. So the member is an etcd leader that
            // has not noticed its replacement yet, and it would not know the next lease either.
            self.requests.endpoints.avoid(attempt.stream.endpoint);
        }
        if !is_in_use {
            self.close_streams(vec![attempt.stream]);
        }
        self.lose_lease();
    }

    fn send_confirm(&mut self, now: ClockReading, attempt: &RenewalAttempt, keep_alive: KeepAliveResponse) {
        let endpoint = attempt.stream.endpoint;
        let id = self.requests.confirm(self.send_rules(now), endpoint, &mut self.out);
        let min_revision = self.facts.history.revision().max(self.requests.endpoints.revision(endpoint));
        let Some(lease) = self.facts.lease.held_mut() else { return };
        debug_assert!(keep_alive.arrived <= now.boot, "the confirm leaves after the keep-alive's response");
        lease.renewals.await_confirm(attempt, id, keep_alive, min_revision);
    }

    pub(super) fn is_awaiting_confirm(&self, op: OpId) -> bool {
        self.facts.lease.held().is_some_and(|lease| lease.renewals.is_awaiting_confirm(op))
    }

    pub(super) fn on_confirm_response(&mut self, now: ClockReading, op: OpId, result: CallResult) {
        let Some(lease) = self.facts.lease.held_mut() else { return };
        if result.is_err() && lease.renewals.is_confirm_overdue(op) {
            // This confirm was reported as failed when it timed out.
            return;
        }
        let Some((attempt, keep_alive, min_revision)) = lease.renewals.take_awaiting_confirm(op) else { return };
        let endpoint = attempt.stream.endpoint;
        match result {
            Err(error) => {
                self.requests.note_failure(now.boot, endpoint, Operation::Confirm, error, &mut self.out);
                self.fail_attempt(now, &attempt, RenewalFailure::Error);
            }
            Ok(response) if !self.accept_header(now, endpoint, response.header, Some(min_revision)) => {
                self.fail_attempt(now, &attempt, RenewalFailure::Error);
            }
            Ok(response) => {
                let Body::Confirmed { lock, candidate, blockers } = response.body else {
                    unreachable!("a confirm got the response {:?}", response.body)
                };
                self.requests.note_round_trip(now.boot, keep_alive.arrived);
                self.note_raft_term(now, keep_alive.arrived, response.header.raft_term);
                self.on_blockers_read(now, response.header.revision, blockers);
                if self.facts.is_superseded(candidate.as_ref()) {
                    self.on_superseded();
                } else {
                    self.on_own_keys_read(response.header.revision, lock.as_ref(), candidate);
                    self.on_confirmed(now, &attempt, keep_alive, response.header, lock);
                    if let Some(call) = self.deleted_lock.held_key_write(&self.facts).filter(|_| self.must_confirm()) {
                        self.request(now, call);
                    }
                }
            }
        }
    }

    fn on_confirmed(
        &mut self,
        now: ClockReading,
        attempt: &RenewalAttempt,
        keep_alive: KeepAliveResponse,
        header: Header,
        lock: Option<LockKey>,
    ) {
        let is_own = self.is_lock_key_of_term(lock.as_ref());
        let renewed = self.facts.lease.id();
        self.on_lock_observed(now, header.revision, lock);
        if self.facts.lease.held().is_some_and(|lease| Some(lease.id()) != renewed) {
            // The read has shown that the keys were moved, so the stream serves the wrong lease.
            self.close_streams(vec![attempt.stream]);
        } else if !is_own {
            self.finish_attempt(now, attempt);
        } else if keep_alive.has_raft_term(header.raft_term) {
            self.on_renewal_confirmed(now, attempt, keep_alive);
        } else {
            self.fail_attempt(now, attempt, RenewalFailure::RaftTermChanged);
        }
    }

    /// Whether the lock key is unchanged since this process wrote it, and belongs to the current term if there is one.
    fn is_lock_key_of_term(&self, lock: Option<&LockKey>) -> bool {
        let Some(lock) = lock else { return false };
        let same_term = match self.facts.link.status {
            LockStatus::Holding(term) => term.token == lock.create_revision,
            LockStatus::Unknown | LockStatus::NoTerm => true,
        };
        self.facts.is_own_lock_key(lock) && same_term
    }

    /// Extends the leadership deadline. A candidate that holds the lock without leading continues or starts a term.
    fn on_renewal_confirmed(&mut self, now: ClockReading, attempt: &RenewalAttempt, keep_alive: KeepAliveResponse) {
        if !self.facts.lease.may_extend_deadline(keep_alive) {
            self.schedule_next_renewal(now, attempt);
            if self.facts.lease.usage() != Some(LeaseUse::Standby) {
                self.out.report(Notice::RenewalFailed(RenewalFailure::RaftTermChanged));
            }
            return;
        }
        self.facts.lease.change(|lease| lease.keep_alives.extend_deadline(keep_alive, &self.facts.settings.timings));
        self.finish_attempt(now, attempt);
        let Some(deadlines) = self.facts.lease.deadlines().filter(|deadlines| !deadlines.earliest().passed(now)) else {
            // The clock has jumped since the keep-alive was sent, or the renewal took so long that its deadline has
            // passed. The backoff keeps such renewals from repeating as fast as etcd responds.
            if let LeaseState::Held(lease) = &mut self.facts.lease {
                lease.renewals.back_off(now.boot, &mut self.out.random);
            }
            return;
        };
        if self.facts.link.is_in_jeopardy() {
            // While a deputy's promise is missing, the lock still counts as unused. Otherwise `note_unused_lock` would
            // start the next renewal at once, again and again.
            if !self.facts.link.limit_by_promise(deadlines).earliest().passed(now) {
                self.unused_lock.clear();
            }
            self.facts.link.report_regained(deadlines);
        } else if self.facts.link.is_standing_by()
            && let Some(token) = self.token_to_lead_with_after_renewal()
        {
            // A term in a queue always begins here, and so does one with a standby's short lease (`deputy/lease.rs`).
            let is_claim = self.facts.layout().is_queue() || self.facts.standby_lease_use() == LeaseUse::Standby;
            let reason = if is_claim { Reason::Claimed } else { Reason::Adopted };
            self.start_term(now, token, reason);
        }
    }

    fn finish_attempt(&mut self, now: ClockReading, attempt: &RenewalAttempt) {
        self.schedule_next_renewal(now, attempt);
        self.out.report(Notice::Renewed(now.boot.since(attempt.sent.boot)));
        self.revoke_replaced_lease(now, attempt.stream.endpoint);
    }

    pub(super) fn renewal_interval(&self) -> Duration {
        if self.facts.lease.usage() == Some(LeaseUse::Standby) {
            self.facts.standby_timings().keepalive_interval()
        } else if self.facts.holds_lock() {
            self.requests.response_time.renewal_interval(&self.facts.settings.timings)
        } else {
            self.facts.settings.timings.keepalive_interval()
        }
    }

    /// Plans the next renewal on the stream of this attempt, which has worked, and ends the reconnect window.
    fn schedule_next_renewal(&mut self, now: ClockReading, attempt: &RenewalAttempt) {
        let interval = self.renewal_interval();
        let next = attempt.sent.boot.after(interval);
        // A hedge would hardly extend the deadline, and is given up. A later attempt is the next renewal's head start.
        let useful_from = attempt.sent.boot.after(interval.min(self.facts.settings.timings.attempt_timeout()));
        let Some(lease) = self.facts.lease.held_mut() else { return };
        let superfluous = lease.renewals.on_success(attempt.stream, next.max(now.boot), useful_from);
        lease.keep_alives.cancel_reconnect_window();
        self.close_streams(superfluous);
        self.requests.endpoints.prefer(attempt.stream.endpoint);
    }

    /// Handles a failed attempt that was already removed from `attempts`. The next one starts after a short backoff, on
    /// the endpoint that is preferred then.
    fn fail_attempt(&mut self, now: ClockReading, attempt: &RenewalAttempt, why: RenewalFailure) {
        self.out.report(Notice::RenewalFailed(why));
        let spares_etcd = why == RenewalFailure::Timeout && self.must_back_off();
        let pause = if spares_etcd { self.facts.settings.timings.attempt_timeout() } else { Duration::ZERO };
        let LeaseState::Held(lease) = &mut self.facts.lease else { return };
        lease.renewals.back_off(now.boot.after(pause), &mut self.out.random);
        if !lease.renewals.uses(attempt.stream) {
            self.close_streams(vec![attempt.stream]);
        }
    }

    /// An attempt that times out counts as failed, so another one starts. Its stream stays open, in case etcd is slow.
    pub(super) fn expire_attempts(&mut self, now: ClockReading) {
        let timeouts = self.requests.timeouts();
        let Some(lease) = self.facts.lease.held_mut() else { return };
        for attempt in lease.renewals.mark_overdue(now.boot, timeouts) {
            let operation = match attempt.stage {
                AttemptStage::KeepAlive => Operation::KeepAlive,
                AttemptStage::Confirm { .. } => Operation::Confirm,
            };
            self.requests.note_failure(now.boot, attempt.stream.endpoint, operation, timeout_error(), &mut self.out);
            self.fail_attempt(now, &attempt, RenewalFailure::Timeout);
        }
        let expired = self.facts.lease.held_mut().map(|lease| lease.renewals.give_up_expired(now.boot, timeouts));
        self.close_streams(expired.unwrap_or_default());
    }

    /// Renews on a new stream, at once or after a backoff. A leader also opens the reconnect window.
    pub(super) fn on_stream_ended(&mut self, now: ClockReading, ended: StreamId, error: CallError) {
        let Some(lease) = self.facts.lease.held_mut() else { return };
        let Some(stream) = lease.renewals.streams().into_iter().find(|stream| stream.id == ended) else { return };
        let was_in_use = lease.renewals.forget_stream(stream);
        let failed = lease.renewals.take_on_stream(stream);
        if !was_in_use && failed.is_empty() {
            // The stream was open only for a late response.
            return;
        }
        // Tokens expire, so an endpoint's first refusal is no failure. The adapter logs in for the next stream.
        if error.kind == CallErrorKind::Unauthenticated && lease.renewals.on_token_refused(stream.endpoint) {
            return lease.renewals.retry_at(now.boot);
        }
        let none_left = lease.renewals.lacks_stream();
        if failed.is_empty() {
            lease.renewals.renew_by(now.boot);
        }
        self.requests.note_failure(now.boot, stream.endpoint, Operation::KeepAlive, error, &mut self.out);
        for attempt in failed {
            self.fail_attempt(now, &attempt, RenewalFailure::Error);
        }
        if was_in_use || none_left {
            self.open_reconnect_window(now);
        }
    }

    /// A leader that has lost its stream may be cut off from etcd. So its leadership also ends with
    /// `--reconnect-window`, unless a renewal succeeds by then. After that end, `/leader` responds with 503, and the
    /// leader is in jeopardy.
    fn open_reconnect_window(&mut self, now: ClockReading) {
        let window = self.facts.settings.timings.reconnect_window();
        let applies = self.facts.link.leading_term().is_some() && self.has_reconnect_window();
        let Some(lease) = self.facts.lease.held_mut().filter(|_| applies) else { return };
        if lease.keep_alives.open_reconnect_window(now.boot.after(window)) {
            let left =
                self.facts.lease.deadlines().map_or(Duration::ZERO, |deadlines| deadlines.earliest().remaining(now));
            self.out.report(Notice::StreamEnded { window: left });
        }
    }

    /// A deputy's promise shows that the leader is not cut off. Who asks for a deputy wants to outlast an outage of etcd
    /// with it, so there the promise replaces the window.
    pub(super) fn has_reconnect_window(&self) -> bool {
        self.facts.link.desired.deputy.promised.is_none() || !self.facts.settings.timings.asks_for_deputy()
    }

    /// The certificates or the password have changed. The next keep-alive uses a new stream, and the old stream is
    /// closed when the renewal on the new one has succeeded.
    pub(super) fn on_credentials_renewed(&mut self, now: ClockReading) {
        let next_stream = self.out.next_stream();
        self.facts.lease.change(|lease| lease.renewals.on_credentials_renewed(now.boot, next_stream));
        self.requests.watches.close_all(&mut self.out);
    }
}
