//! The attempts to renew a lease, their keep-alive streams, and when the next attempt is due.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::ids::{EndpointId, OpId, Revision, StreamId};
use bellwether_types::random::Random;
use bellwether_types::response_time::Timeouts;
use bellwether_types::time::{ClockReading, Instant};

use super::keep_alives::KeepAliveResponse;

#[derive(Clone, Debug)]
pub struct Renewals {
    /// The stream of the last successful renewal.
    stream: Option<KeepAliveStream>,
    /// Usually one attempt is in flight. A second one is either a *hedge*, the same keep-alive sent to another endpoint
    /// because the first is slow, or the next regular renewal.
    attempts: Vec<RenewalAttempt>,
    /// Attempts that have timed out and were reported as failed. A late response to one of them still counts.
    overdue: Vec<RenewalAttempt>,
    /// When the next attempt is due, if none is in flight.
    renew_at: Instant,
    /// When to try a second endpoint, while one attempt is in flight.
    hedge_at: Option<Instant>,
    /// Streams with a lower id have outdated credentials. Attempts open a new stream instead, and the old one is closed
    /// when the renewal on the new one has succeeded.
    oldest_stream: StreamId,
    backoff: Backoff,
    /// The endpoints that have refused the token of a stream since the last successful renewal.
    refused_token: BTreeSet<EndpointId>,
}

/// The attempt that must start now.
#[derive(Clone, Copy, Debug)]
pub enum DueAttempt {
    Nothing,
    Renewal,
    /// The attempt on this endpoint is slow, so a second one goes to another endpoint.
    Hedge(EndpointId),
}

/// A stream has at most one keep-alive in flight, and is closed if that keep-alive is given up. So each response
/// belongs to a known keep-alive, although responses have no request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAliveStream {
    pub id: StreamId,
    pub endpoint: EndpointId,
}

/// One renewal attempt: a keep-alive and, for a leader, the confirm sent after its response.
#[derive(Clone, Debug)]
pub struct RenewalAttempt {
    pub stream: KeepAliveStream,
    pub sent: ClockReading,
    pub stage: AttemptStage,
}

/// What an attempt waits for.
#[derive(Clone, Debug)]
pub enum AttemptStage {
    KeepAlive,
    /// The linearizable read that shows that the lease and the key still exist.
    Confirm {
        id: OpId,
        keep_alive: KeepAliveResponse,
        min_revision: Revision,
    },
}

impl RenewalAttempt {
    const fn awaits_keep_alive(&self) -> bool {
        matches!(self.stage, AttemptStage::KeepAlive)
    }

    fn awaits_confirm(&self, op: OpId) -> bool {
        matches!(self.stage, AttemptStage::Confirm { id, .. } if id == op)
    }

    /// When the keep-alive or the confirm was sent that this attempt waits for.
    const fn waits_since(&self) -> Instant {
        match self.stage {
            AttemptStage::KeepAlive => self.sent.boot,
            AttemptStage::Confirm { keep_alive, .. } => keep_alive.arrived,
        }
    }
}

impl Renewals {
    pub const fn new(now: Instant) -> Self {
        Self {
            stream: None,
            attempts: Vec::new(),
            overdue: Vec::new(),
            renew_at: now,
            hedge_at: None,
            oldest_stream: StreamId(0),
            backoff: Backoff::STORE,
            refused_token: BTreeSet::new(),
        }
    }

    /// A hedge is returned only once, even if the caller finds no endpoint for it.
    pub fn take_due(&mut self, now: Instant, interval: Duration) -> DueAttempt {
        let is_hedge_due = self.hedge_at.take_if(|at| now >= *at).is_some();
        match self.attempts.as_slice() {
            _ if self.next_start(interval).is_some_and(|at| now >= at) => DueAttempt::Renewal,
            [first] if is_hedge_due => DueAttempt::Hedge(first.stream.endpoint),
            _ => DueAttempt::Nothing,
        }
    }

    /// The next renewal does not wait for a slow confirm, or the lease would have to outlast two whole renewals.
    fn next_start(&self, interval: Duration) -> Option<Instant> {
        let after_interval = self.attempts.iter().map(|attempt| attempt.sent.boot.after(interval));
        let may_start = !self.attempts.iter().any(RenewalAttempt::awaits_keep_alive);
        may_start.then(|| after_interval.fold(self.renew_at, Instant::max))
    }

    /// Returns the new attempt's stream: the one in use if it is free and has the same endpoint, or else `fresh`.
    pub fn start(&mut self, now: ClockReading, fresh: KeepAliveStream, hedge_delay: Duration) -> StreamId {
        let is_free = |stream: &KeepAliveStream| !self.all().any(|it| it.stream == *stream && it.awaits_keep_alive());
        let in_use = self.stream.filter(|it| it.endpoint == fresh.endpoint && it.id >= self.oldest_stream);
        let stream = in_use.filter(is_free).unwrap_or(fresh);
        self.attempts.push(RenewalAttempt { stream, sent: now, stage: AttemptStage::KeepAlive });
        self.hedge_at = (self.attempts.len() == 1).then(|| now.boot.after(hedge_delay));
        stream.id
    }

    /// Continues an attempt whose keep-alive has had its response: the attempt now waits for the confirm `id`.
    pub fn await_confirm(
        &mut self,
        attempt: &RenewalAttempt,
        id: OpId,
        keep_alive: KeepAliveResponse,
        min_revision: Revision,
    ) {
        self.attempts
            .push(RenewalAttempt { stage: AttemptStage::Confirm { id, keep_alive, min_revision }, ..*attempt });
    }

    /// This stream works, so the next renewal uses it. The attempts from before `useful_from` are given up. Returns the
    /// streams that must be closed.
    pub fn on_success(
        &mut self,
        stream: KeepAliveStream,
        renew_at: Instant,
        useful_from: Instant,
    ) -> Vec<KeepAliveStream> {
        let before = self.streams();
        // A keep-alive in flight on `stream` stays, or its response would be mistaken for the next keep-alive's.
        self.take_where(|it| it.sent.boot < useful_from && !(it.stream == stream && it.awaits_keep_alive()));
        (self.stream, self.renew_at, self.hedge_at) = (Some(stream), renew_at, None);
        self.backoff.reset();
        self.refused_token.clear();
        self.unused_streams(before)
    }

    /// Plans the next attempt after a failure.
    pub fn back_off(&mut self, now: Instant, random: &mut Random) {
        let wait = self.backoff.next_random(random);
        self.retry_at(now.after(wait));
    }

    /// If another attempt is still in flight, the next one is a hedge for it.
    pub const fn retry_at(&mut self, at: Instant) {
        self.renew_at = at;
        if self.attempts.len() == 1 {
            self.hedge_at = Some(self.renew_at);
        }
    }

    pub const fn postpone(&mut self, renew_at: Instant) {
        self.renew_at = renew_at;
    }

    /// Returns whether this is the endpoint's first refusal since the last successful renewal.
    pub fn on_token_refused(&mut self, endpoint: EndpointId) -> bool {
        self.refused_token.insert(endpoint)
    }

    pub fn on_credentials_renewed(&mut self, now: Instant, next_stream: StreamId) {
        self.oldest_stream = next_stream;
        self.renew_by(now);
    }

    /// No further attempt uses this stream. Returns whether it was the stream in use.
    pub fn forget_stream(&mut self, stream: KeepAliveStream) -> bool {
        self.stream.take_if(|in_use| *in_use == stream).is_some()
    }

    /// Removes the attempts on this stream. Returns those that were not reported as timed out before.
    pub fn take_on_stream(&mut self, stream: KeepAliveStream) -> Vec<RenewalAttempt> {
        self.overdue.retain(|attempt| attempt.stream != stream);
        self.take_where(|attempt| attempt.stream == stream)
    }

    /// Ends the attempts that wait for a confirm. Returns the streams that only they used, which must be closed.
    pub fn give_up_confirms(&mut self) -> Vec<KeepAliveStream> {
        let before = self.streams();
        self.take_where(|attempt| !attempt.awaits_keep_alive());
        self.unused_streams(before)
    }

    /// Renews at this instant if that is earlier than planned. An attempt in flight is not interrupted.
    pub fn renew_by(&mut self, at: Instant) {
        self.renew_at = self.renew_at.min(at);
    }

    /// Removes and returns the attempt that waits for a keep-alive's response on this stream.
    pub fn take_awaiting_keep_alive(&mut self, stream: StreamId) -> Option<RenewalAttempt> {
        self.take_where(|attempt| attempt.stream.id == stream && attempt.awaits_keep_alive()).pop()
    }

    /// Removes and returns the attempt that waits for this confirm.
    pub fn take_awaiting_confirm(&mut self, op: OpId) -> Option<(RenewalAttempt, KeepAliveResponse, Revision)> {
        let attempt = self.take_where(|attempt| attempt.awaits_confirm(op)).pop()?;
        let AttemptStage::Confirm { keep_alive, min_revision, .. } = attempt.stage else {
            unreachable!("the attempt was found by its confirm")
        };
        Some((attempt, keep_alive, min_revision))
    }

    /// Returns the attempts that have become overdue. No further attempt uses their streams, unless one succeeds after all.
    pub fn mark_overdue(&mut self, now: Instant, timeouts: Timeouts) -> Vec<RenewalAttempt> {
        let overdue: Vec<_> = self.attempts.extract_if(.., |it| now >= timeouts.overdue_at(it.waits_since())).collect();
        self.stream.take_if(|stream| overdue.iter().any(|attempt| attempt.stream == *stream));
        self.overdue.extend_from_slice(&overdue);
        overdue
    }

    /// Ends the attempts whose responses no longer count, and all others on their streams. Returns those streams.
    pub fn give_up_expired(&mut self, now: Instant, timeouts: Timeouts) -> Vec<KeepAliveStream> {
        let mut streams = Vec::new();
        while let Some(stream) =
            self.overdue.iter().find(|it| now >= timeouts.given_up_at(it.waits_since())).map(|it| it.stream)
        {
            self.forget_stream(stream);
            self.take_on_stream(stream);
            streams.push(stream);
        }
        streams
    }

    fn all(&self) -> impl Iterator<Item = &RenewalAttempt> {
        self.attempts.iter().chain(&self.overdue)
    }

    fn take_where(&mut self, is_meant: impl Fn(&RenewalAttempt) -> bool) -> Vec<RenewalAttempt> {
        let is_meant = |attempt: &mut RenewalAttempt| is_meant(attempt);
        self.attempts.extract_if(.., is_meant).chain(self.overdue.extract_if(.., is_meant)).collect()
    }

    fn unused_streams(&self, mut streams: Vec<KeepAliveStream>) -> Vec<KeepAliveStream> {
        streams.retain(|stream| !self.uses(*stream));
        streams
    }

    /// All open streams: the one in use and those of attempts in flight.
    pub fn streams(&self) -> Vec<KeepAliveStream> {
        let mut streams: Vec<KeepAliveStream> = self.stream.into_iter().collect();
        for attempt in self.all() {
            if !streams.contains(&attempt.stream) {
                streams.push(attempt.stream);
            }
        }
        streams
    }

    /// When the next renewal, hedge or timeout is due.
    pub fn deadline(&self, timeouts: Timeouts, interval: Duration) -> Option<Instant> {
        let overdue = self.attempts.iter().map(|attempt| timeouts.overdue_at(attempt.waits_since()));
        let given_up = self.overdue.iter().map(|attempt| timeouts.given_up_at(attempt.waits_since()));
        overdue.chain(given_up).chain(self.next_start(interval)).chain(self.hedge_at).min()
    }

    /// Whether no stream is open, apart from those on which an attempt has timed out.
    pub const fn lacks_stream(&self) -> bool {
        self.stream.is_none() && self.attempts.is_empty()
    }

    pub fn is_confirm_overdue(&self, op: OpId) -> bool {
        self.overdue.iter().any(|attempt| attempt.awaits_confirm(op))
    }

    pub fn uses(&self, stream: KeepAliveStream) -> bool {
        self.stream == Some(stream) || self.all().any(|attempt| attempt.stream == stream)
    }

    pub fn is_awaiting_confirm(&self, op: OpId) -> bool {
        self.all().any(|attempt| attempt.awaits_confirm(op))
    }
}

#[cfg(test)]
mod tests {
    use bellwether_types::response_time::ResponseTime;
    use bellwether_types::time::WallTime;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(5);

    fn timeouts() -> Timeouts {
        Timeouts::new(Duration::from_secs(2), ResponseTime::default())
    }

    fn reading(seconds: u64) -> ClockReading {
        let nanos = seconds * 1_000_000_000;
        let wall = WallTime::from_unix_nanos(i64::try_from(nanos).expect("a test does not last 292 years"));
        ClockReading { boot: Instant::from_nanos(nanos), wall }
    }

    fn attempt(stream: u64, sent: u64, stage: AttemptStage) -> RenewalAttempt {
        RenewalAttempt {
            stream: KeepAliveStream { id: StreamId(stream), endpoint: EndpointId(0) },
            sent: reading(sent),
            stage,
        }
    }

    #[test]
    fn an_attempt_is_overdue_from_its_timeout_on() {
        let mut renewals = Renewals::new(reading(100).boot);
        renewals.attempts.push(attempt(1, 100, AttemptStage::KeepAlive));
        renewals.attempts.push(attempt(2, 101, AttemptStage::KeepAlive));
        let just_before = Instant::from_nanos(reading(102).boot.nanos() - 1);
        assert_eq!(renewals.mark_overdue(just_before, timeouts()).len(), 0);
        let overdue = renewals.mark_overdue(reading(102).boot, timeouts());
        assert_eq!(overdue.iter().map(|attempt| attempt.stream.id).collect::<Vec<_>>(), [StreamId(1)]);
        assert_eq!(renewals.attempts.len(), 1);
    }

    #[test]
    fn the_next_deadline_is_the_renewal_or_the_end_of_an_attempt_or_its_hedge() {
        let mut renewals = Renewals::new(reading(100).boot);
        assert_eq!(renewals.deadline(timeouts(), INTERVAL), Some(reading(100).boot));
        renewals.attempts.push(attempt(1, 100, AttemptStage::KeepAlive));
        assert_eq!(
            renewals.deadline(timeouts(), INTERVAL),
            Some(reading(102).boot),
            "no renewal starts while another is in progress"
        );
        renewals.hedge_at = Some(reading(101).boot);
        assert_eq!(renewals.deadline(timeouts(), INTERVAL), Some(reading(101).boot));
    }
}
