//! Keeps the lease alive, and computes `until`, the end of the right to lead.
//!
//! A renewal is a keep-alive that etcd answers with TTL > 0. For a leader, it must also be *confirmed*: after the
//! answer has arrived, a linearizable read of the lock key must show this lease and this term, under the raft term of
//! the keep-alive. Without the confirm, an etcd leader with a stalled disk that has already been replaced could extend
//! `until` alone. That raft term must also be the one in which the lease was granted (`lease_move.rs`).

use std::time::Duration;

use super::lease::{
    AttemptStage, Due, KeepAliveResponse, KeepAliveStream, Lease, LeaseState, LeaseUse, RenewalAttempt,
};
use super::{EtcdLock, timeout_error};
use crate::election::contract::LockStatus;
use crate::election::effect::Effect;
use crate::election::etcd::{
    Body, Call, CallError, CandidateKey, EtcdEffect, Header, LockKey, Operation, Request, Response,
};
use crate::election::notice::{Notice, RenewalFailure};
use crate::election::reason::Reason;
use crate::election::settings::Participation;
use crate::ids::{EndpointId, LeaseId, OpId, StreamId, Term};
use crate::protections::Protection;
use crate::time::{ClockReading, Instant};

impl EtcdLock {
    pub(super) const fn held_lease(&self) -> Option<&Lease> {
        match &self.lease {
            LeaseState::Held(lease) => Some(lease),
            LeaseState::None | LeaseState::Granting(..) | LeaseState::Revoking(_) => None,
        }
    }

    pub(super) const fn held_lease_mut(&mut self) -> Option<&mut Lease> {
        match &mut self.lease {
            LeaseState::Held(lease) => Some(lease),
            LeaseState::None | LeaseState::Granting(..) | LeaseState::Revoking(_) => None,
        }
    }

    pub(super) fn change_lease(&mut self, change: impl FnOnce(&mut Lease)) {
        if let Some(lease) = self.held_lease_mut() {
            change(lease);
        }
    }

    /// Renews at this instant at the latest.
    pub(super) fn renew_by(&mut self, at: Instant) {
        self.change_lease(|lease| lease.renewals.renew_by(at));
    }

    /// Requests the lease, renews it or hedges the renewal, whatever is due.
    pub(super) fn advance_lease(&mut self, now: ClockReading) {
        let interval = self.renewal_interval();
        match &mut self.lease {
            LeaseState::None => {
                if let Some(raft_term) = self.raft_term().filter(|_| self.wants_lease()) {
                    let lease = self.out.random.lease_id();
                    self.lease = LeaseState::Granting(lease, raft_term);
                    self.request(now, Call::Grant { lease, ttl: self.standby_timings().lease_ttl() });
                }
            }
            LeaseState::Granting(..) | LeaseState::Revoking(_) => {}
            LeaseState::Held(lease) => match lease.renewals.take_due(now.boot, interval) {
                Due::Nothing => {}
                Due::Renewal => self.renew(now),
                Due::Hedge(slow) => {
                    // After a failure, the remaining attempt is hedged again, and this could go on for ever. So hedges
                    // stop, like renewals, when etcd has not answered for one lease TTL.
                    let may_hedge = !self.has_no_recent_answer(now) && !self.backs_off();
                    if let Some(other) = self.endpoints.other_than(slow).filter(|_| may_hedge) {
                        self.start_attempt(now, other);
                    }
                }
            },
        }
    }

    fn renew(&mut self, now: ClockReading) {
        let timeout = self.attempt_timeout();
        if let Some(endpoint) = self.endpoints.preferred().filter(|_| !self.has_no_recent_answer(now)) {
            self.start_attempt(now, endpoint);
        } else if let Some(lease) = self.held_lease_mut() {
            // No endpoint can be used, or etcd has not answered for one lease TTL: check again later.
            lease.renewals.postpone(now.boot.after(timeout));
        }
    }

    /// Whether etcd has answered nothing for one lease TTL. There are three possible reasons. Either etcd is down: then
    /// it keeps the lease until it is back. Or etcd has expired the lease. Or etcd receives this candidate's requests
    /// but its answers are lost: then each keep-alive would hold the lock although no candidate leads. So no keep-alive
    /// is sent until a read is answered.
    pub(super) fn has_no_recent_answer(&self, now: ClockReading) -> bool {
        self.contact.is_silent_for(now.boot, self.lease_ttl())
    }

    fn wants_lease(&self) -> bool {
        let candidate = match self.settings.part {
            Participation::Candidate => true,
            Participation::Observer => false,
        };
        candidate && !self.link.desired.task.is_standing_down() && !self.is_barred() && !self.is_recovering()
    }

    pub(super) fn on_granted(&mut self, now: ClockReading, granted: LeaseId, ttl: Duration) {
        if let LeaseState::Granting(_, raft_term) = self.lease {
            self.lease = LeaseState::Held(Lease::new(granted, self.use_of_standby(), Some(raft_term), now.boot));
        } else {
            self.change_lease(|lease| lease.on_next_granted(granted, ttl));
        }
    }

    fn start_attempt(&mut self, now: ClockReading, endpoint: EndpointId) {
        let fresh = KeepAliveStream { id: self.out.next_stream(), endpoint };
        let hedge_delay = self.settings.timings.hedge_delay().max(self.response_time.of_two_round_trips());
        let Some(lease) = self.held_lease_mut() else { return };
        let (stream, lease) = (lease.renewals.start(now, fresh, hedge_delay), lease.id());
        self.out.push(Effect::Etcd(EtcdEffect::KeepAlive { stream, endpoint, lease }));
    }

    pub(super) fn on_keep_alive_answered(
        &mut self,
        now: ClockReading,
        stream: StreamId,
        header: Header,
        ttl_seconds: i64,
    ) {
        let Some(lease) = self.held_lease_mut() else { return };
        let Some(attempt) = lease.renewals.take_awaiting_keep_alive(stream) else { return };
        if !self.accept_header(now, attempt.stream.endpoint, header, None) {
            self.fail_attempt(now, &attempt, RenewalFailure::Error);
            return;
        }
        let Some(ttl) = u64::try_from(ttl_seconds).ok().filter(|seconds| *seconds > 0).map(Duration::from_secs) else {
            self.on_lease_gone(now, &attempt, header);
            return;
        };
        self.response_time.note(now.boot.since(attempt.sent.boot));
        let sent = if Protection::LatestSend.is_off() { now } else { attempt.sent };
        let keep_alive = KeepAliveResponse { sent, arrived: now.boot, ttl, raft_term: header.raft_term };
        self.change_lease(|lease| lease.keep_alives.on_answered(keep_alive));
        if !self.must_confirm() {
            self.read_raft_term_if_next(now, header.raft_term);
            self.finish_attempt(now, &attempt);
        } else if Protection::NoConfirm.is_off() {
            self.on_renewal_confirmed(now, &attempt, keep_alive);
        } else {
            self.send_confirm(now, &attempt, keep_alive);
        }
    }

    /// Handles a keep-alive's answer that the lease does not exist.
    fn on_lease_gone(&mut self, now: ClockReading, attempt: &RenewalAttempt, header: Header) {
        // A former etcd leader does not know a lease of a later raft term. And an unanswered move may have saved the keys.
        let is_behind = Some(header.raft_term) < self.raft_term();
        if is_behind || self.lease_in_doubt().is_some() {
            if is_behind {
                self.endpoints.avoid(attempt.stream.endpoint);
                self.observe_soon(now);
            }
            return self.fail_attempt(now, attempt, RenewalFailure::LeaseGone);
        }
        self.report(Notice::RenewalFailed(RenewalFailure::LeaseGone));
        let Some(lease) = self.held_lease() else { return };
        let is_in_use = lease.renewals.uses(attempt.stream);
        if lease.keep_alives.last().is_none() {
            // The lease was granted, but this server does not know it. It is an etcd leader that was replaced and has
            // not noticed it yet. It would give the same answer for the next lease.
            self.endpoints.avoid(attempt.stream.endpoint);
        }
        if !is_in_use {
            self.close_streams(vec![attempt.stream]);
        }
        self.lose_lease();
    }

    /// Whether a renewal must be confirmed, by a read that shows that the lock key still belongs to this candidate.
    pub(super) fn must_confirm(&self) -> bool {
        // When resuming, not before this process has written its nonce. Only then do the earlier process's confirms
        // show that it was replaced.
        let resumes = || self.link.is_starting() && self.is_resuming() && self.place().is_some();
        self.link.term().is_some() || ((self.link.is_standing_by() || resumes()) && self.adoptable_lock().is_some())
    }

    fn send_confirm(&mut self, now: ClockReading, attempt: &RenewalAttempt, keep_alive: KeepAliveResponse) {
        let id = self.out.next_op();
        let endpoint = attempt.stream.endpoint;
        let timeout = self.attempt_timeout();
        let queued = self.queue_lease();
        self.out.push(Effect::Etcd(EtcdEffect::Request(Request {
            id,
            endpoint,
            timeout,
            queued,
            call: Call::Confirm,
        })));
        let floor = self.history.revision().max(self.endpoints.revision(endpoint));
        let Some(lease) = self.held_lease_mut() else { return };
        debug_assert!(keep_alive.arrived <= now.boot, "the confirm leaves after the keep-alive's answer");
        lease.renewals.await_confirm(attempt, id, keep_alive, floor);
    }

    /// Stops waiting for all confirms that were sent. The next renewal sends a new one.
    pub(super) fn give_up_confirms(&mut self) {
        let Some(lease) = self.held_lease_mut() else { return };
        let unused = lease.renewals.give_up_confirms();
        self.close_streams(unused);
    }

    pub(super) fn is_awaiting_confirm(&self, op: OpId) -> bool {
        self.held_lease().is_some_and(|lease| lease.renewals.is_awaiting_confirm(op))
    }

    pub(super) fn on_confirm_answered(&mut self, now: ClockReading, op: OpId, result: Result<Response, CallError>) {
        let Some(lease) = self.held_lease_mut() else { return };
        if result.is_err() && lease.renewals.is_confirm_overdue(op) {
            // It has counted as failed already.
            return;
        }
        let Some((attempt, keep_alive, floor)) = lease.renewals.take_awaiting_confirm(op) else { return };
        let endpoint = attempt.stream.endpoint;
        match result {
            Err(error) => {
                self.note_failure(now, endpoint, Operation::Confirm, error);
                self.fail_attempt(now, &attempt, RenewalFailure::Error);
            }
            Ok(answer) if !self.accept_header(now, endpoint, answer.header, Some(floor)) => {
                self.fail_attempt(now, &attempt, RenewalFailure::Error);
            }
            Ok(answer) => {
                let Body::Confirmed { lock, candidate, blockers } = answer.body else {
                    unreachable!("a confirm answered with {:?}", answer.body)
                };
                self.contact.note_round_trip(keep_alive.arrived);
                self.response_time.note(now.boot.since(keep_alive.arrived));
                self.note_raft_term(now, keep_alive.arrived, answer.header.raft_term);
                self.on_vetoes_read(now, answer.header.revision, blockers);
                if self.is_superseded(candidate.as_ref().and_then(CandidateKey::writer)) {
                    self.on_superseded();
                } else {
                    self.on_own_keys_read(answer.header, lock.as_ref(), candidate);
                    self.on_confirmed(now, &attempt, keep_alive, answer.header, lock);
                    self.restore_held_key(now);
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
        let mine = self.is_own_unmodified_lock(lock.as_ref());
        let renewed = self.held_lease().map(Lease::id);
        self.on_lock_observed(now, header.revision, lock);
        if self.held_lease().is_some_and(|lease| Some(lease.id()) != renewed) {
            // The read has shown that the keys were moved, so the stream serves the wrong lease.
            self.close_streams(vec![attempt.stream]);
        } else if !mine {
            self.finish_attempt(now, attempt);
        } else if keep_alive.has_raft_term(header.raft_term) {
            self.on_renewal_confirmed(now, attempt, keep_alive);
        } else {
            self.fail_attempt(now, attempt, RenewalFailure::RaftTermChanged);
        }
    }

    /// Whether this is the lock key as this process has last written it.
    fn is_own_unmodified_lock(&self, lock: Option<&LockKey>) -> bool {
        let Some(lock) = lock else { return false };
        let same_term = match self.link.status {
            LockStatus::Holding(term) => term.token == lock.create_revision,
            LockStatus::Unknown | LockStatus::NoTerm => true,
        };
        self.is_as_claimed(lock) && same_term
    }

    /// Handles a confirmed renewal: extends `until`, and makes this candidate the leader if it holds the lock.
    fn on_renewal_confirmed(&mut self, now: ClockReading, attempt: &RenewalAttempt, keep_alive: KeepAliveResponse) {
        if !self.counts(keep_alive) {
            self.keep_stream(now, attempt);
            if self.lease_use() != Some(LeaseUse::Waiting) {
                self.report(Notice::RenewalFailed(RenewalFailure::RaftTermChanged));
            }
            return;
        }
        self.extend_until(keep_alive);
        self.finish_attempt(now, attempt);
        let usable =
            self.held_lease().and_then(Lease::deadlines).is_some_and(|deadlines| !deadlines.earliest().passed(now));
        if !usable {
            // The clock jumped after the keep-alive was sent, or the renewal took so long that its `until` has passed.
            // Renew again soon, but after a backoff, so that renewals do not repeat as fast as etcd answers.
            if let LeaseState::Held(lease) = &mut self.lease {
                lease.renewals.back_off(now.boot, &mut self.out.random);
            }
            return;
        }
        if self.link.is_in_jeopardy() {
            let deadlines = self.held_lease().and_then(Lease::deadlines).expect("a renewal was confirmed just now");
            // Without a promise the lock stays idle. Otherwise each renewal would start the next one at once.
            if !self.link.limit(deadlines).earliest().passed(now) {
                self.campaign.end_idle_time();
            }
            self.link.regain(deadlines);
        } else if self.link.is_standing_by()
            && self.may_take_front()
            && let Some(token) = self.adoptable_lock().map(|lock| lock.create_revision)
        {
            // A claim with a short lease always ends here.
            let reason = if self.use_of_standby() == LeaseUse::Waiting { Reason::Claimed } else { Reason::Adopted };
            self.win(now, Term { epoch: self.settings.epoch, token }, reason);
        }
    }

    pub(super) fn extend_until(&mut self, keep_alive: KeepAliveResponse) {
        let margin = if Protection::NoMargin.is_off() { Duration::ZERO } else { self.settings.timings.safety_margin() };
        let stop_time = self.settings.timings.stop_time();
        self.change_lease(|lease| lease.keep_alives.on_confirmed(keep_alive, keep_alive.until(margin, stop_time)));
    }

    /// Handles a successful attempt.
    fn finish_attempt(&mut self, now: ClockReading, attempt: &RenewalAttempt) {
        self.keep_stream(now, attempt);
        self.report(Notice::Renewed(now.boot.since(attempt.sent.boot)));
        self.revoke_replaced_lease(now, attempt.stream.endpoint);
    }

    pub(super) fn renewal_interval(&self) -> Duration {
        if self.lease_use() == Some(LeaseUse::Waiting) {
            self.standby_timings().keepalive_interval()
        } else if self.is_held() {
            self.response_time.renewal_interval(&self.settings.timings)
        } else {
            self.settings.timings.keepalive_interval()
        }
    }

    /// The stream of this attempt works. The next renewal uses it.
    fn keep_stream(&mut self, now: ClockReading, attempt: &RenewalAttempt) {
        let interval = self.renewal_interval();
        let next = attempt.sent.boot.after(interval);
        // A hedge would add little to the right. A later attempt is a head start for the next renewal.
        let useful_from = attempt.sent.boot.after(interval.min(self.attempt_timeout()));
        let Some(lease) = self.held_lease_mut() else { return };
        let superfluous = lease.renewals.on_success(attempt.stream, next.max(now.boot), useful_from);
        lease.keep_alives.cancel_reconnect_window();
        self.close_streams(superfluous);
        self.endpoints.prefer(attempt.stream.endpoint);
    }

    /// Handles a failed attempt that was already removed from `attempts`. The next one starts after a short backoff, on
    /// the endpoint that is preferred then.
    fn fail_attempt(&mut self, now: ClockReading, attempt: &RenewalAttempt, why: RenewalFailure) {
        self.report(Notice::RenewalFailed(why));
        let pause =
            if why == RenewalFailure::Timeout && self.backs_off() { self.attempt_timeout() } else { Duration::ZERO };
        let LeaseState::Held(lease) = &mut self.lease else { return };
        lease.renewals.back_off(now.boot.after(pause), &mut self.out.random);
        if !lease.renewals.uses(attempt.stream) {
            self.close_streams(vec![attempt.stream]);
        }
    }

    /// An overdue attempt counts as failed, so that another one starts. It stays open, because etcd may be merely slow.
    pub(super) fn expire_attempts(&mut self, now: ClockReading) {
        let timeouts = self.timeouts();
        let Some(lease) = self.held_lease_mut() else { return };
        for attempt in lease.renewals.mark_overdue(now.boot, timeouts) {
            let operation = match attempt.stage {
                AttemptStage::KeepAlive => Operation::KeepAlive,
                AttemptStage::Confirm { .. } => Operation::Confirm,
            };
            self.note_failure(now, attempt.stream.endpoint, operation, timeout_error());
            self.fail_attempt(now, &attempt, RenewalFailure::Timeout);
        }
        let expired = self.held_lease_mut().map(|lease| lease.renewals.give_up_expired(now.boot, timeouts));
        self.close_streams(expired.unwrap_or_default());
    }

    pub(super) fn on_stream_ended(&mut self, now: ClockReading, ended: StreamId, error: CallError) {
        let Some(lease) = self.held_lease_mut() else { return };
        let Some(stream) = lease.renewals.streams().into_iter().find(|stream| stream.id == ended) else { return };
        let was_in_use = lease.renewals.forget_stream(stream);
        let failed = lease.renewals.take_on_stream(stream);
        if !was_in_use && failed.is_empty() {
            // It was open only for a late response.
            return;
        }
        let none_left = lease.renewals.lacks_stream();
        if failed.is_empty() {
            lease.renewals.renew_by(now.boot);
        }
        self.note_failure(now, stream.endpoint, Operation::KeepAlive, error);
        for attempt in failed {
            self.fail_attempt(now, &attempt, RenewalFailure::Error);
        }
        if was_in_use || none_left {
            self.open_reconnect_window(now);
        }
    }

    /// The keep-alive stream has ended. From now on the right to lead lasts at most for the reconnect window.
    fn open_reconnect_window(&mut self, now: ClockReading) {
        let window = self.settings.timings.reconnect_window();
        let (is_leading, is_free) = (self.link.leading_term().is_some(), self.link.desired.deputy.promised.is_none());
        let Some(lease) = self.held_lease_mut().filter(|_| is_leading) else { return };
        if lease.keep_alives.open_reconnect_window(now.boot.after(window)) && is_free {
            let left = lease.deadlines().map_or(Duration::ZERO, |deadlines| deadlines.earliest().remaining(now));
            self.report(Notice::StreamEnded { window: left });
        }
    }

    /// The certificates or the password have changed. The next keep-alive uses a new stream, and the old stream is
    /// closed when the renewal on the new one has succeeded.
    pub(super) fn on_credentials_renewed(&mut self, now: ClockReading) {
        let next_stream = self.out.next_stream();
        self.change_lease(|lease| lease.renewals.on_credentials_renewed(now.boot, next_stream));
        self.watches.close_all(&mut self.out);
    }

    pub(super) fn close_streams(&mut self, streams: Vec<KeepAliveStream>) {
        for stream in streams {
            self.out.push(Effect::Etcd(EtcdEffect::CloseStream(stream.id)));
        }
    }
}
