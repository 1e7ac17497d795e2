//! The answers of one sidecar, condensed as they arrive. So hours of polling need little memory, and nothing is lost
//! that the judgement needs.

use std::time::Duration;

use bellwether_election::PublicState;

use crate::{Audit, Moment, PollOutcome, Sample, audit};

/// 200s further apart than this belong to two spans, and the time between them counts as time without a leader.
/// This is far above the polling interval and far below the duration of a failover.
const COARSE: Duration = Duration::from_millis(100);
/// An interval between requests counts as prompt up to this length.
const PROMPT: Duration = Duration::from_millis(5);

/// The state of a sidecar, as seen by a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObservedState {
    Leading,
    Standby,
    /// 503: not registered yet.
    Starting,
    /// 503: does not know whether it holds the lock.
    Jeopardy,
    /// 503: stops voluntarily.
    StandingDown,
    /// No answer: the process is stopped, starved, or about to end.
    Silent,
    /// The connection is refused: no process listens.
    Down,
}

impl ObservedState {
    /// Every state, in the order of the legend.
    pub const ALL: [Self; 7] =
        [Self::Leading, Self::Standby, Self::Jeopardy, Self::StandingDown, Self::Starting, Self::Silent, Self::Down];

    fn of(sample: &Sample) -> Self {
        match sample.outcome {
            PollOutcome::Answered(answer) if answer.status == 200 => Self::Leading,
            PollOutcome::Answered(answer) => match answer.state {
                PublicState::Standby => Self::Standby,
                PublicState::Jeopardy => Self::Jeopardy,
                PublicState::StandingDown | PublicState::Stopped => Self::StandingDown,
                // The view says "leading" and the status is 503: `until` has passed, and the driver has not updated the
                // view yet.
                PublicState::Leading => Self::Jeopardy,
                PublicState::Starting => Self::Starting,
            },
            PollOutcome::Refused => Self::Down,
            PollOutcome::TimedOut | PollOutcome::Broken => Self::Silent,
        }
    }
}

/// Samples in a row with the same state and, for 200s, the same term. Only those are kept that set the bounds of a term.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub state: ObservedState,
    pub samples: u64,
    pub first: Sample,
    pub last: Sample,
    /// The sample whose validity ends last.
    farthest: Sample,
}

impl Span {
    fn goes_on_with(&self, sample: &Sample) -> bool {
        let term = |sample: &Sample| sample.leading().map(|answer| (answer.epoch, answer.term));
        let is_late = sample.leading().is_some() && sample.received.since(self.last.received) > COARSE;
        self.state == ObservedState::of(sample) && term(&self.last) == term(sample) && !is_late
    }

    fn add(&mut self, sample: Sample) {
        let promised = |it: &Sample| it.sent.after(it.leading().map_or(Duration::ZERO, |answer| answer.valid_for));
        self.samples += 1;
        self.last = sample;
        if promised(&sample) > promised(&self.farthest) {
            self.farthest = sample;
        }
    }
}

/// What one poller saw of one sidecar.
#[derive(Clone, Debug, Default)]
pub struct Lane {
    pub name: String,
    /// In order, and without holes.
    pub spans: Vec<Span>,
    /// The number of requests that followed an answered one.
    pub intervals: u64,
    /// How many of them followed within [`PROMPT`].
    pub prompt_intervals: u64,
    pub longest_interval: Duration,
}

impl Lane {
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Adds the next samples, in order.
    pub fn extend(&mut self, samples: &[Sample]) {
        for &sample in samples {
            if let Some(Sample { sent, outcome: PollOutcome::Answered(_), .. }) = self.spans.last().map(|it| it.last) {
                let interval = sample.sent.since(sent);
                self.intervals += 1;
                self.prompt_intervals += u64::from(interval <= PROMPT);
                self.longest_interval = self.longest_interval.max(interval);
            }
            let state = ObservedState::of(&sample);
            match self.spans.last_mut().filter(|span| span.goes_on_with(&sample)) {
                Some(span) => span.add(sample),
                None => self.spans.push(Span { state, samples: 1, first: sample, last: sample, farthest: sample }),
            }
        }
    }

    /// The state in the last sample.
    pub fn state(&self) -> Option<ObservedState> {
        self.spans.last().map(|span| span.state)
    }

    /// The term of the last answer, if that is a 200 to a request that was sent at or after `since`.
    pub fn term_led(&self, since: Moment) -> Option<u64> {
        Some(self.spans.last().filter(|span| span.last.sent >= since)?.last.leading()?.term)
    }

    /// Whether the sidecar is in this state, and requests after `since` have shown that for at least this long.
    pub fn has_been(&self, state: ObservedState, since: Moment, at_least: Duration) -> bool {
        let first = self.spans.iter().rev().take_while(|span| span.state == state).last();
        first
            .zip(self.spans.last())
            .is_some_and(|(it, last)| last.last.sent >= it.first.sent.max(since).after(at_least))
    }

    /// The spans with 200s.
    pub fn leading(&self) -> impl Iterator<Item = &Span> {
        self.spans.iter().filter(|span| span.state == ObservedState::Leading)
    }
}

/// The audit of the samples that the lanes have kept. It finds the same violations as that of all samples.
pub fn audit_of(lanes: &[Lane]) -> Audit {
    let kept = |lane: &Lane| lane.leading().flat_map(|span| [span.first, span.last, span.farthest]).collect();
    let samples: Vec<Vec<_>> = lanes.iter().map(kept).collect();
    audit(lanes.iter().zip(&samples).map(|(lane, samples)| (lane.name.as_str(), samples.as_slice())))
}
