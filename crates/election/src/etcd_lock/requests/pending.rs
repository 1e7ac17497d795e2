//! The calls in flight. Each is repeated until it has a definite response. If its endpoint is slow, a second request,
//! the *hedge*, goes to another endpoint.
//!
//! Every call here is safe to apply twice, because it has a condition or names its own lease. But no two endpoints are
//! asked to grant the same lease id. They may lead to two stores, and `damaged_store/several_stores.rs` relies on a
//! lease that exists in only one of them.

use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::ids::{EndpointId, LeaseId, OpId, Revision};
use bellwether_types::random::Random;
use bellwether_types::response_time::Timeouts;
use bellwether_types::time::{ClockReading, Instant};

use super::allowed_deletes::AllowedDeletes;
use super::endpoints::EndpointPool;
use crate::effect::Effect;
use crate::etcd::{Call, EtcdEffect, Operation, Request};
use crate::outbox::Outbox;

/// How long an urgent call waits before it also goes to a second endpoint, so that a slow member does not prolong a
/// failover by half a second. Standbys wait at least this long for the heir, and such a call takes 12 ms (p99).
const URGENT_HEDGE_DELAY: Duration = Duration::from_millis(100);
/// A change of leader waits for these calls, or a deputy's promise runs out meanwhile.
const URGENT_OPERATIONS: [Operation; 10] = [
    Operation::Claim,
    Operation::DeleteLock,
    Operation::DeleteHeld,
    Operation::Revoke,
    Operation::Resume,
    Operation::NameSuccessor,
    Operation::Appoint,
    Operation::ReadLeader,
    Operation::ReleaseFor,
    Operation::ReadSuccessor,
];

/// While a deputy's promise runs out, the call that the leader waits for goes to the next endpoint this often. A member
/// that has lost etcd's leader drops a request without an error, so only a request after the election gets a response.
const REPEAT_INTERVAL: Duration = URGENT_HEDGE_DELAY;
/// So many repetitions without a response cover the default promise.
const FAST_REPEATS_MAX: usize = 28;
/// The interval after them, because more requests would only add to a slow store's load.
const SLOW_REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// One request in flight.
#[derive(Clone, Debug)]
pub struct SentRequest {
    pub id: OpId,
    pub endpoint: EndpointId,
    /// The clock's reading from before the request was sent.
    pub at: ClockReading,
    /// The highest revision received before the request was sent. A linearizable response below it means that the store
    /// was wiped or restored.
    pub min_revision: Revision,
    pub call: Call,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    call: Call,
    /// The requests in flight: the first, and its hedge on another endpoint or its repetitions.
    sent: Vec<SentRequest>,
    /// Requests that have timed out, and whose responses still count.
    overdue: Vec<SentRequest>,
    last_endpoint: Option<EndpointId>,
    /// When to send again: a hedge if a request is in flight, a retry if none is.
    resend_at: Option<Instant>,
    backoff: Backoff,
}

/// What the state of the lock requires of a request that is sent now.
#[derive(Clone, Copy, Debug)]
pub struct SendRules {
    pub now: ClockReading,
    /// The highest revision that this candidate has seen in its store.
    pub min_revision: Revision,
    pub attempt_timeout: Duration,
    /// etcd does not respond, so no call is sent to a second endpoint at the same time.
    pub must_back_off: bool,
    /// The leader stops unless it can dismiss its deputy soon.
    pub promise_runs_out: bool,
    /// See [`Request::queued`].
    pub queued: Option<LeaseId>,
    pub allowed_deletes: AllowedDeletes,
}

/// What `PendingRequests` borrows to send a request.
pub struct RequestSender<'a> {
    pub(super) rules: SendRules,
    pub(super) hedge_delay: Duration,
    /// A response that takes no longer than this is no reason for a hedge.
    pub(super) expected_max: Duration,
    pub(super) endpoints: &'a EndpointPool,
    pub(super) out: &'a mut Outbox,
}

impl RequestSender<'_> {
    fn send(&mut self, endpoint: EndpointId, call: Call) -> SentRequest {
        let id = self.out.next_op();
        let SendRules { now, min_revision, attempt_timeout: timeout, queued, .. } = self.rules;
        self.out.push(Effect::Etcd(EtcdEffect::Request(Request { id, endpoint, timeout, queued, call: call.clone() })));
        SentRequest { id, endpoint, at: now, min_revision: min_revision.max(self.endpoints.revision(endpoint)), call }
    }
}

/// The calls in flight, at most one per operation: the state machine never needs two of the same kind.
#[derive(Clone, Debug, Default)]
pub struct PendingRequests(Vec<PendingRequest>);

impl PendingRequests {
    /// Starts a call, unless the same call is in flight. Gives up any other call of the same operation.
    pub fn request(&mut self, sender: &mut RequestSender<'_>, call: Call) {
        if self.0.iter().any(|request| request.call == call) {
            return;
        }
        self.give_up(call.operation());
        let mut request = PendingRequest {
            call,
            sent: Vec::with_capacity(2),
            overdue: Vec::new(),
            last_endpoint: None,
            resend_at: None,
            backoff: Backoff::STORE,
        };
        let repeats = self.is_repeated(request.call.operation(), sender);
        request.send(sender, repeats);
        self.0.push(request);
    }

    pub fn call(&self, operation: Operation) -> Option<&Call> {
        self.0.iter().map(|request| &request.call).find(|call| call.operation() == operation)
    }

    pub fn is_pending(&self, operation: Operation) -> bool {
        self.call(operation).is_some()
    }

    /// Stops waiting for this operation's response. etcd may still apply the call.
    pub fn give_up(&mut self, operation: Operation) {
        self.0.retain(|request| request.call.operation() != operation);
    }

    pub fn give_up_all(&mut self) {
        self.0.clear();
    }

    /// Ends the call to which the request `id` belongs, and returns that request. `None` if the call was given up.
    pub(super) fn finish(&mut self, id: OpId) -> Option<SentRequest> {
        let place = self.0.iter().position(|request| request.find(id).is_some())?;
        self.0.swap_remove(place).find(id).cloned()
    }

    /// The endpoint of the request `id`, if its response is still expected.
    pub fn endpoint_of(&self, id: OpId) -> Option<EndpointId> {
        self.0.iter().find_map(|request| request.find(id)).map(|sent| sent.endpoint)
    }

    /// The lease to which the request `id` attaches a key, if its response is still expected.
    pub(super) fn attached_lease(&self, id: OpId) -> Option<LeaseId> {
        self.0.iter().find(|request| request.find(id).is_some())?.call.attached_lease()
    }

    /// Notes that the request `id` has failed, so that its call is sent again. Returns the endpoint and the operation,
    /// unless the request was already reported when it timed out.
    pub fn note_failure(
        &mut self,
        now: ClockReading,
        random: &mut Random,
        id: OpId,
    ) -> Option<(EndpointId, Operation)> {
        let request = self.0.iter_mut().find(|request| request.sent.iter().any(|sent| sent.id == id))?;
        let place = request.sent.iter().position(|sent| sent.id == id).expect("the request was found by this id");
        Some((request.take_failed(place, now.boot, random).endpoint, request.call.operation()))
    }

    /// Treats each request that has timed out as failed, so that its call is sent again.
    pub fn expire(&mut self, now: Instant, random: &mut Random, timeouts: Timeouts) -> Vec<(EndpointId, Operation)> {
        let mut failures = Vec::new();
        for request in &mut self.0 {
            while let Some(place) = request.sent.iter().position(|sent| now >= timeouts.overdue_at(sent.at.boot)) {
                let sent = request.take_failed(place, now, random);
                failures.push((sent.endpoint, request.call.operation()));
                request.overdue.push(sent);
            }
            request.overdue.retain(|sent| now < timeouts.given_up_at(sent.at.boot));
        }
        failures
    }

    /// Sends the hedges and retries that are due.
    pub fn send_due(&mut self, sender: &mut RequestSender<'_>) {
        for place in 0..self.0.len() {
            let repeats = self.is_repeated(self.0[place].call.operation(), sender);
            let request = &mut self.0[place];
            let is_deferred = (request.sent.is_empty() || repeats) && request.resend_at.is_none();
            if is_deferred || request.resend_at.is_some_and(|at| sender.rules.now.boot >= at) {
                request.send(sender, repeats);
            }
        }
    }

    /// When the next hedge, retry or timeout is due.
    pub fn deadline(&self, timeouts: Timeouts) -> Option<Instant> {
        let overdue = self.sent().map(|sent| timeouts.overdue_at(sent.at.boot));
        overdue.chain(self.0.iter().filter_map(|request| request.resend_at)).min()
    }

    /// Only one call is repeated at a time: the dismissal, or else the read that tests the store before it.
    fn is_repeated(&self, operation: Operation, sender: &RequestSender<'_>) -> bool {
        let is_test = operation == Operation::ReadLeader && !self.is_pending(Operation::Appoint);
        sender.rules.promise_runs_out && (operation == Operation::Appoint || is_test)
    }

    fn sent(&self) -> impl Iterator<Item = &SentRequest> {
        self.0.iter().flat_map(|request| &request.sent)
    }
}

impl PendingRequest {
    fn find(&self, id: OpId) -> Option<&SentRequest> {
        self.sent.iter().chain(&self.overdue).find(|sent| sent.id == id)
    }

    fn is_urgent(&self) -> bool {
        URGENT_OPERATIONS.contains(&self.call.operation())
    }

    fn take_failed(&mut self, place: usize, now: Instant, random: &mut Random) -> SentRequest {
        // The other request may hang on a member that is lost, which an urgent call cannot wait for.
        if self.sent.len() == 1 || self.is_urgent() {
            let retry_at = now.after(self.backoff.next_random(random));
            self.resend_at =
                Some(self.resend_at.filter(|_| self.sent.len() > 1).map_or(retry_at, |at| at.min(retry_at)));
        }
        self.sent.remove(place)
    }

    fn send(&mut self, sender: &mut RequestSender<'_>, repeats: bool) {
        self.resend_at = None;
        let endpoint = match self.sent.last() {
            _ if repeats && let Some(last) = self.last_endpoint => sender.endpoints.next_after(last),
            None => sender.endpoints.preferred(),
            Some(last) if self.sent.len() == 1 => sender.endpoints.other_than(last.endpoint),
            Some(_) => None,
        };
        let Some(endpoint) = endpoint.filter(|_| sender.rules.allowed_deletes.allow(&self.call)) else {
            // If a request is in flight, its end decides what comes next. If none is, `send_due` sends the call as soon
            // as an endpoint can be used and the call is allowed.
            return;
        };
        if let Call::Grant { lease, .. } = &mut self.call
            && self.last_endpoint.is_some_and(|last| last != endpoint)
        {
            *lease = sender.out.random.lease_id();
        }
        self.last_endpoint = Some(endpoint);
        self.sent.push(sender.send(endpoint, self.call.clone()));
        if repeats {
            // The last response time says nothing here: that response may have waited for etcd's election.
            let is_fast = self.sent.len() + self.overdue.len() < FAST_REPEATS_MAX;
            self.resend_at =
                Some(sender.rules.now.boot.after(if is_fast { REPEAT_INTERVAL } else { SLOW_REPEAT_INTERVAL }));
        } else if self.sent.len() == 1 && !sender.rules.must_back_off {
            let limit = if self.is_urgent() { URGENT_HEDGE_DELAY } else { Duration::MAX };
            let hedge_delay = sender.hedge_delay.min(limit).max(sender.expected_max);
            self.resend_at = Some(sender.rules.now.boot.after(hedge_delay));
        }
    }
}

#[cfg(test)]
#[expect(clippy::unchecked_time_subtraction, reason = "a test that subtracts too much should panic")]
mod tests {
    use bellwether_types::ids::{ClusterId, Epoch, Identity};
    use bellwether_types::response_time::ResponseTime;
    use bellwether_types::time::WallTime;

    use super::*;
    use crate::etcd::{CallErrorKind, CandidateRecord};

    const TIMEOUT: Duration = Duration::from_secs(2);
    const HEDGE: Duration = Duration::from_millis(500);

    fn timeouts() -> Timeouts {
        Timeouts::new(TIMEOUT, ResponseTime::default())
    }

    struct Fixture {
        pending: PendingRequests,
        endpoints: EndpointPool,
        random: Random,
        out: Outbox,
        now: u64,
        promise_runs_out: bool,
    }

    impl Fixture {
        fn new(endpoints: usize) -> Self {
            let mut random = Random::from_seed(1);
            let mut endpoints = EndpointPool::new(Instant::from_nanos(0), endpoints, &mut random);
            for id in endpoints.ids() {
                endpoints.mark_probed(Instant::from_nanos(0), id);
                endpoints.note_response(id, ClusterId(1));
            }
            Self {
                pending: PendingRequests::default(),
                endpoints,
                random,
                out: Outbox::new(Random::from_seed(2), None),
                now: 0,
                promise_runs_out: false,
            }
        }

        fn now(&self) -> ClockReading {
            ClockReading { boot: Instant::from_nanos(self.now), wall: WallTime::from_unix_nanos(0) }
        }

        fn pass(&mut self, duration: Duration) {
            self.now += u64::try_from(duration.as_nanos()).expect("a test does not last 584 years");
        }

        fn with_sender(&mut self, act: impl FnOnce(&mut PendingRequests, &mut RequestSender<'_>)) {
            let now = self.now();
            let rules = SendRules {
                now,
                min_revision: Revision(5),
                attempt_timeout: TIMEOUT,
                must_back_off: false,
                promise_runs_out: self.promise_runs_out,
                queued: None,
                allowed_deletes: AllowedDeletes::All,
            };
            let expected_max = if self.promise_runs_out { TIMEOUT } else { Duration::ZERO };
            let (endpoints, out) = (&self.endpoints, &mut self.out);
            let mut sender = RequestSender { rules, hedge_delay: HEDGE, expected_max, endpoints, out };
            act(&mut self.pending, &mut sender);
        }

        fn request(&mut self, call: Call) {
            self.with_sender(|pending, sender| pending.request(sender, call));
        }

        fn send_due(&mut self) -> usize {
            let before = self.out.effects().count();
            self.with_sender(PendingRequests::send_due);
            self.out.effects().count() - before
        }

        fn sent(&self) -> Vec<(OpId, EndpointId)> {
            let request = |effect: &Effect| {
                if let Effect::Etcd(EtcdEffect::Request(request)) = effect {
                    Some((request.id, request.endpoint))
                } else {
                    None
                }
            };
            self.out.effects().filter_map(request).collect()
        }
    }

    fn store_test() -> Call {
        Call::ReadLeader(Identity::new("a"))
    }

    fn revoke(lease: i64) -> Call {
        Call::Revoke { lease: LeaseId(lease) }
    }

    #[test]
    fn an_urgent_call_is_hedged_sooner_than_others() {
        let mut fixture = Fixture::new(2);
        fixture.request(revoke(1));
        fixture.request(Call::Observe { place: None });
        fixture.pass(URGENT_HEDGE_DELAY);
        assert_eq!(fixture.send_due(), 1);
        fixture.pass(HEDGE - URGENT_HEDGE_DELAY);
        assert_eq!(fixture.send_due(), 1);
    }

    #[test]
    fn a_new_call_replaces_an_earlier_one_of_the_same_operation() {
        let mut fixture = Fixture::new(1);
        fixture.request(revoke(1));
        fixture.request(revoke(2));
        let sent = fixture.sent();
        assert!(fixture.pending.finish(sent[0].0).is_none());
        let how = fixture.pending.finish(sent[1].0).expect("the request is pending");
        assert_eq!((how.call, how.min_revision, how.id), (revoke(2), Revision(5), sent[1].0));
        assert!(fixture.pending.finish(sent[1].0).is_none(), "once");
    }

    #[test]
    fn a_call_is_hedged_once_on_another_endpoint() {
        let mut fixture = Fixture::new(3);
        fixture.request(revoke(1));
        fixture.pass(URGENT_HEDGE_DELAY - Duration::from_nanos(1));
        assert_eq!(fixture.send_due(), 0);
        fixture.pass(Duration::from_nanos(1));
        assert_eq!(fixture.send_due(), 1);
        let sent = fixture.sent();
        assert_ne!(sent[0].1, sent[1].1);
        fixture.pass(HEDGE * 2);
        assert_eq!(fixture.send_due(), 0);
        assert!(fixture.pending.finish(sent[0].0).is_some());
        assert!(fixture.pending.finish(sent[1].0).is_none(), "the first response completes the request");
    }

    #[test]
    fn a_call_to_a_single_endpoint_is_not_hedged() {
        let mut fixture = Fixture::new(1);
        fixture.request(revoke(1));
        fixture.pass(HEDGE);
        assert_eq!(fixture.send_due(), 0);
        assert_eq!(fixture.pending.deadline(timeouts()), Some(Instant::from_nanos(0).after(TIMEOUT)));
    }

    #[test]
    fn a_failed_call_is_retried_with_a_backoff_of_up_to_half_a_second() {
        let mut fixture = Fixture::new(1);
        fixture.request(revoke(1));
        let mut waits = Vec::new();
        for _ in 0..8 {
            let (id, _) = *fixture.sent().last().expect("a request was sent");
            let now = fixture.now();
            let failed = fixture.pending.note_failure(now, &mut fixture.random, id);
            assert_eq!(failed, Some((EndpointId(0), Operation::Revoke)));
            let again = fixture.pending.deadline(timeouts()).expect("the request will be retried");
            let wait = again.since(fixture.now().boot);
            waits.push(wait);
            fixture.pass(wait);
            assert_eq!(fixture.send_due(), 1);
        }
        assert!(waits[0] >= Duration::from_millis(25) && waits[0] <= Duration::from_millis(50), "{waits:?}");
        assert!(waits[7] >= Duration::from_millis(250) && waits[7] <= Duration::from_millis(500), "{waits:?}");
    }

    #[test]
    fn a_failed_request_does_not_end_its_hedge() {
        let mut fixture = Fixture::new(2);
        fixture.request(revoke(1));
        fixture.pass(HEDGE);
        fixture.send_due();
        let sent = fixture.sent();
        let now = fixture.now();
        fixture.pending.note_failure(now, &mut fixture.random, sent[0].0);
        assert_eq!(fixture.send_due(), 0);
        assert!(fixture.pending.finish(sent[1].0).is_some());
    }

    #[test]
    fn a_failed_urgent_request_is_repeated_while_the_other_one_hangs() {
        let mut fixture = Fixture::new(2);
        fixture.request(revoke(1));
        fixture.pass(URGENT_HEDGE_DELAY);
        fixture.send_due();
        let ((hedge, alive), now) = (fixture.sent()[1], fixture.now());
        fixture.pending.note_failure(now, &mut fixture.random, hedge);
        fixture.pass(URGENT_HEDGE_DELAY);
        assert_eq!((fixture.send_due(), fixture.sent()[2].1), (1, alive));
    }

    #[test]
    fn while_a_promise_runs_out_the_awaited_call_goes_to_each_endpoint_in_turn() {
        for count in [1, 3] {
            let mut fixture = Fixture { promise_runs_out: true, ..Fixture::new(count) };
            fixture.request(store_test());
            for _ in 1..FAST_REPEATS_MAX {
                fixture.pass(REPEAT_INTERVAL);
                assert_eq!(fixture.send_due(), 1);
            }
            assert!(fixture.sent().array_windows().all(|[one, next]| next.1.0 == (one.1.0 + 1) % count));
            fixture.pass(REPEAT_INTERVAL);
            assert_eq!(fixture.send_due(), 0);
            fixture.pass(SLOW_REPEAT_INTERVAL - REPEAT_INTERVAL);
            assert_eq!(fixture.send_due(), 1);
        }
    }

    #[test]
    fn of_several_urgent_calls_only_the_dismissal_is_repeated() {
        let mut fixture = Fixture { promise_runs_out: true, ..Fixture::new(1) };
        let record = CandidateRecord::new(Epoch(0), fixture.now().wall);
        let dismissal = Call::Appoint { lease: LeaseId(2), token: Revision(1), replaces: Revision(1), record };
        for call in [store_test(), revoke(1), dismissal.clone()] {
            fixture.request(call);
        }
        for _ in 1..FAST_REPEATS_MAX {
            fixture.pass(REPEAT_INTERVAL);
            assert_eq!(fixture.send_due(), 1);
        }
        assert_eq!(fixture.pending.sent().filter(|sent| sent.call == dismissal).count(), FAST_REPEATS_MAX);
    }

    #[test]
    fn a_call_in_flight_is_repeated_once_the_promise_runs_out() {
        let mut fixture = Fixture::new(2);
        fixture.request(store_test());
        fixture.pass(HEDGE);
        assert_eq!([fixture.send_due(), fixture.send_due()], [1, 0]);
        fixture.promise_runs_out = true;
        assert_eq!([fixture.send_due(), fixture.send_due()], [1, 0]);
    }

    #[test]
    fn a_member_that_hangs_and_one_that_refuses_do_not_take_all_repetitions() {
        let mut fixture = Fixture { promise_runs_out: true, ..Fixture::new(3) };
        for failed in [1, 2].map(EndpointId) {
            fixture.endpoints.note_failure(fixture.now().boot, failed, Operation::Revoke, CallErrorKind::Timeout);
        }
        fixture.request(store_test());
        fixture.pass(REPEAT_INTERVAL);
        fixture.send_due();
        let ((refused, _), now) = (fixture.sent()[1], fixture.now());
        fixture.pending.note_failure(now, &mut fixture.random, refused);
        fixture.pass(REPEAT_INTERVAL);
        fixture.send_due();
        assert_eq!(fixture.sent().iter().map(|(_, endpoint)| endpoint.0).collect::<Vec<_>>(), [0, 1, 2]);
    }

    #[test]
    fn a_request_is_overdue_from_its_timeout_on() {
        let mut fixture = Fixture::new(1);
        fixture.request(revoke(1));
        let just_before = Instant::from_nanos(0).after(TIMEOUT - Duration::from_nanos(1));
        assert_eq!(fixture.pending.expire(just_before, &mut fixture.random, timeouts()), []);
        let overdue = fixture.pending.expire(Instant::from_nanos(0).after(TIMEOUT), &mut fixture.random, timeouts());
        assert_eq!(overdue, [(EndpointId(0), Operation::Revoke)]);
        assert!(fixture.pending.finish(fixture.sent()[0].0).is_some(), "its response still counts");
    }

    #[test]
    fn a_call_that_was_given_up_is_not_pending() {
        let mut fixture = Fixture::new(1);
        fixture.request(revoke(1));
        fixture.request(Call::Confirm);
        fixture.pending.give_up(Operation::Revoke);
        assert!(!fixture.pending.is_pending(Operation::Revoke) && fixture.pending.is_pending(Operation::Confirm));
        fixture.pending.give_up_all();
        assert_eq!(fixture.pending.deadline(timeouts()), None);
    }
}
