//! The attempts to renew a lease, their keep-alive streams, and when the next attempt is due.

use std::time::Duration;

use super::keep_alives::AnsweredKeepAlive;
use crate::backoff::Backoff;
use crate::ids::{EndpointId, OpId, Revision, StreamId};
use crate::random::Random;
use crate::time::{ClockReading, Instant};

#[derive(Clone, Debug)]
pub struct Renewals {
    /// The stream of the last successful renewal.
    stream: Option<KeepAliveStream>,
    /// At most two attempts are in flight. The second is a hedge on another endpoint.
    attempts: Vec<RenewalAttempt>,
    /// When the next attempt is due.
    renew_at: Instant,
    /// When to hedge, while one attempt is in flight.
    hedge_at: Option<Instant>,
    /// Streams with a lower id have outdated credentials. Attempts open a new stream instead, and the old one is closed
    /// when the renewal on the new one has succeeded.
    oldest_stream: StreamId,
    backoff: Backoff,
}

/// The attempt that must start now.
#[derive(Clone, Copy, Debug)]
pub enum Due {
    Nothing,
    Renewal,
    /// The attempt on this endpoint is slow.
    Hedge(EndpointId),
}

/// A keep-alive stream. It has at most one keep-alive in flight, and is closed if that one times out. So each answer
/// belongs to that keep-alive, although answers have no request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAliveStream {
    pub id: StreamId,
    pub endpoint: EndpointId,
}

/// One renewal attempt: a keep-alive and, for a leader, the confirm sent after its answer.
#[derive(Clone, Debug)]
pub struct RenewalAttempt {
    pub stream: KeepAliveStream,
    pub sent: ClockReading,
    pub stage: AttemptStage,
}

/// What an attempt waits for.
#[derive(Clone, Debug)]
pub enum AttemptStage {
    /// The keep-alive's answer.
    KeepAlive,
    /// The linearizable read that shows that the lease and the key still exist.
    Confirm { id: OpId, keep_alive: AnsweredKeepAlive, floor: Revision },
}

impl Renewals {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            stream: None,
            attempts: Vec::new(),
            renew_at: now,
            hedge_at: None,
            oldest_stream: StreamId(0),
            backoff: Backoff::STORE,
        }
    }

    /// A hedge is due only once, whether or not the caller finds an endpoint for it.
    pub fn take_due(&mut self, now: Instant) -> Due {
        match self.attempts.as_slice() {
            [] if now >= self.renew_at => Due::Renewal,
            [first] => {
                self.hedge_at.take_if(|at| now >= *at).map_or(Due::Nothing, |_| Due::Hedge(first.stream.endpoint))
            }
            [] | [_, _, ..] => Due::Nothing,
        }
    }

    /// Returns the stream for the keep-alive: the one in use if it leads to the same endpoint, or else `fresh`.
    pub fn start(&mut self, now: ClockReading, fresh: KeepAliveStream, hedge_delay: Duration) -> StreamId {
        let stream =
            self.stream.filter(|it| it.endpoint == fresh.endpoint && it.id >= self.oldest_stream).unwrap_or(fresh);
        self.attempts.push(RenewalAttempt { stream, sent: now, stage: AttemptStage::KeepAlive });
        self.hedge_at = (self.attempts.len() == 1).then(|| now.boot.after(hedge_delay));
        stream.id
    }

    /// Puts back an attempt whose keep-alive was answered.
    pub fn await_confirm(
        &mut self,
        attempt: &RenewalAttempt,
        id: OpId,
        keep_alive: AnsweredKeepAlive,
        floor: Revision,
    ) {
        self.attempts.push(RenewalAttempt { stage: AttemptStage::Confirm { id, keep_alive, floor }, ..*attempt });
    }

    /// This stream works, so the next renewal uses it. Returns the other streams, which must be closed.
    pub fn on_success(&mut self, stream: KeepAliveStream, renew_at: Instant) -> Vec<KeepAliveStream> {
        let others = self.streams().into_iter().filter(|other| *other != stream).collect();
        *self = Self { stream: Some(stream), oldest_stream: self.oldest_stream, ..Self::new(renew_at) };
        others
    }

    /// The next attempt starts after a backoff. If one attempt is still in flight, the next one is its hedge.
    pub fn back_off(&mut self, now: Instant, random: &mut Random) {
        self.renew_at = now.after(self.backoff.next_random(random));
        if self.attempts.len() == 1 {
            self.hedge_at = Some(self.renew_at);
        }
    }

    pub const fn postpone(&mut self, renew_at: Instant) {
        self.renew_at = renew_at;
    }

    pub fn on_credentials_renewed(&mut self, now: Instant, next_stream: StreamId) {
        self.oldest_stream = next_stream;
        self.renew_by(now);
    }

    /// No further attempt uses this stream. Returns whether it was the stream in use.
    pub fn forget_stream(&mut self, stream: KeepAliveStream) -> bool {
        self.stream.take_if(|in_use| *in_use == stream).is_some()
    }

    /// Removes and returns the attempts on this stream.
    pub fn take_on_stream(&mut self, stream: KeepAliveStream) -> Vec<RenewalAttempt> {
        self.attempts.extract_if(.., |attempt| attempt.stream == stream).collect()
    }

    /// Ends the attempts that wait for a confirm. Returns the streams that only they used, which must be closed.
    pub fn give_up_confirms(&mut self) -> Vec<KeepAliveStream> {
        let confirms = |attempt: &mut RenewalAttempt| matches!(attempt.stage, AttemptStage::Confirm { .. });
        let given_up: Vec<_> = self.attempts.extract_if(.., confirms).map(|attempt| attempt.stream).collect();
        let open = self.streams();
        given_up.into_iter().filter(|stream| !open.contains(stream)).collect()
    }

    /// Renews at this instant if that is earlier than planned. An attempt in flight is not interrupted.
    pub fn renew_by(&mut self, at: Instant) {
        self.renew_at = self.renew_at.min(at);
    }

    /// Removes and returns the attempt that waits for a keep-alive's answer on this stream.
    pub fn take_awaiting_keep_alive(&mut self, stream: StreamId) -> Option<RenewalAttempt> {
        let waits =
            |attempt: &RenewalAttempt| attempt.stream.id == stream && matches!(attempt.stage, AttemptStage::KeepAlive);
        let place = self.attempts.iter().position(waits)?;
        Some(self.attempts.swap_remove(place))
    }

    /// Removes and returns the attempt that waits for this confirm.
    pub fn take_awaiting_confirm(&mut self, op: OpId) -> Option<(RenewalAttempt, AnsweredKeepAlive, Revision)> {
        let waits = |attempt: &RenewalAttempt| matches!(attempt.stage, AttemptStage::Confirm { id, .. } if id == op);
        let place = self.attempts.iter().position(waits)?;
        let attempt = self.attempts.swap_remove(place);
        let AttemptStage::Confirm { keep_alive, floor, .. } = attempt.stage else {
            unreachable!("the attempt was found by its confirm")
        };
        Some((attempt, keep_alive, floor))
    }

    /// Removes and returns the attempts that have timed out.
    pub fn take_overdue(&mut self, now: Instant, attempt_timeout: Duration) -> Vec<RenewalAttempt> {
        let (overdue, under_way) =
            self.attempts.drain(..).partition(|attempt| now >= attempt.sent.boot.after(attempt_timeout));
        self.attempts = under_way;
        overdue
    }

    /// All open streams: the one in use and those of attempts in flight.
    pub fn streams(&self) -> Vec<KeepAliveStream> {
        let mut streams: Vec<KeepAliveStream> = self.stream.into_iter().collect();
        for attempt in &self.attempts {
            if !streams.contains(&attempt.stream) {
                streams.push(attempt.stream);
            }
        }
        streams
    }

    /// When the next renewal, hedge or timeout is due.
    pub fn deadline(&self, attempt_timeout: Duration) -> Option<Instant> {
        let overdue = self.attempts.iter().map(|attempt| attempt.sent.boot.after(attempt_timeout));
        let start = if self.attempts.is_empty() { Some(self.renew_at) } else { self.hedge_at };
        overdue.chain(start).min()
    }

    pub fn uses(&self, stream: KeepAliveStream) -> bool {
        self.stream == Some(stream)
    }

    pub fn is_awaiting_confirm(&self, op: OpId) -> bool {
        self.attempts.iter().any(|attempt| matches!(attempt.stage, AttemptStage::Confirm { id, .. } if id == op))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::WallTime;

    const TIMEOUT: Duration = Duration::from_secs(2);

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
        assert_eq!(renewals.take_overdue(just_before, TIMEOUT).len(), 0);
        let overdue = renewals.take_overdue(reading(102).boot, TIMEOUT);
        assert_eq!(overdue.iter().map(|attempt| attempt.stream.id).collect::<Vec<_>>(), [StreamId(1)]);
        assert_eq!(renewals.attempts.len(), 1);
    }

    #[test]
    fn the_next_deadline_is_the_renewal_or_the_end_of_an_attempt_or_its_hedge() {
        let mut renewals = Renewals::new(reading(100).boot);
        assert_eq!(renewals.deadline(TIMEOUT), Some(reading(100).boot));
        renewals.attempts.push(attempt(1, 100, AttemptStage::KeepAlive));
        assert_eq!(
            renewals.deadline(TIMEOUT),
            Some(reading(102).boot),
            "no renewal starts while another is in progress"
        );
        renewals.hedge_at = Some(reading(101).boot);
        assert_eq!(renewals.deadline(TIMEOUT), Some(reading(101).boot));
    }
}
