//! The answers of one sidecar, condensed as they arrive. So hours of polling need little memory, and nothing is lost
//! that the judgement needs.

use std::time::Duration;

use bellwether::election::PublicState;
use support::{Moment, PollOutcome, Sample};

/// 200s further apart than this belong to two periods, and the time between them counts as time without a leader.
/// This is far above the polling interval and far below the duration of a failover.
const COARSE: Duration = Duration::from_millis(100);
/// An interval between requests counts as prompt up to this length.
const PROMPT: Duration = Duration::from_millis(5);

/// The state of a sidecar, as seen by a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObservedState {
    /// 200.
    Leading,
    /// 503: a standby.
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

/// A time in which the state of a sidecar did not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateSpan {
    /// The state.
    pub state: ObservedState,
    /// The term of the 200s. It has no meaning for other states.
    pub term: (u64, u64),
    /// When it began.
    pub begin: Moment,
    /// When it ended.
    pub end: Moment,
}

/// 200s of one sidecar in one term, without any other answer between them. Only the samples that set the bounds of a
/// reign are kept: the first, the last, and the one whose validity ends last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeadingPeriod {
    /// The number of 200s.
    pub answers: u64,
    first: Sample,
    last: Sample,
    farthest: Sample,
}

impl LeadingPeriod {
    const fn of(sample: Sample) -> Self {
        Self { answers: 1, first: sample, last: sample, farthest: sample }
    }

    fn goes_on_with(&self, sample: &Sample) -> bool {
        term(&self.last) == term(sample) && sample.received.since(self.last.received) <= COARSE
    }

    fn add(&mut self, sample: Sample) {
        self.answers += 1;
        self.last = sample;
        if promised_until(&sample) > promised_until(&self.farthest) {
            self.farthest = sample;
        }
    }

    /// When its first 200 was received.
    pub const fn begin(&self) -> Moment {
        self.first.received
    }

    /// When its last 200 was received.
    pub const fn end(&self) -> Moment {
        self.last.received
    }

    /// The samples that lead to the same judgement as all its samples.
    pub const fn decisive(&self) -> [Sample; 3] {
        [self.first, self.last, self.farthest]
    }
}

fn term(sample: &Sample) -> (u64, u64) {
    sample.leading().map_or((0, 0), |answer| (answer.epoch, answer.term))
}

/// When the validity of the answer ends, at the earliest: it is counted from the sending of the request.
fn promised_until(sample: &Sample) -> Moment {
    sample.sent.after(sample.leading().map_or(Duration::ZERO, |answer| answer.valid_for))
}

/// How closely a sidecar was polled. An interval is the time from one request to the next, if the first one was
/// answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PollingPace {
    /// The number of requests.
    pub requests: u64,
    /// The number of intervals.
    pub intervals: u64,
    /// The number of intervals of 5 ms or less.
    pub prompt: u64,
    /// The longest interval.
    pub longest: Duration,
}

impl PollingPace {
    /// Combines two paces.
    pub fn and(self, other: Self) -> Self {
        Self {
            requests: self.requests + other.requests,
            intervals: self.intervals + other.intervals,
            prompt: self.prompt + other.prompt,
            longest: self.longest.max(other.longest),
        }
    }
}

/// What one poller saw of one sidecar.
#[derive(Clone, Debug)]
pub struct SidecarLane {
    /// The sidecar's identity.
    pub name: String,
    /// Its states, in order and without holes.
    pub spans: Vec<StateSpan>,
    /// Its 200s, in order.
    pub periods: Vec<LeadingPeriod>,
    /// How closely it was polled.
    pub pace: PollingPace,
    last: Option<Sample>,
}

impl SidecarLane {
    /// A lane of this sidecar without samples.
    pub fn new(name: &str) -> Self {
        let name = name.to_owned();
        Self { name, spans: Vec::new(), periods: Vec::new(), pace: PollingPace::default(), last: None }
    }

    /// Adds the next samples, in order.
    pub fn extend(&mut self, samples: &[Sample]) {
        for sample in samples {
            self.add(*sample);
        }
    }

    fn add(&mut self, sample: Sample) {
        self.keep_pace(&sample);
        let (state, term) = (ObservedState::of(&sample), term(&sample));
        let before = self.last.map_or(sample.sent, |last| last.received);
        match self.spans.last_mut() {
            Some(span) if span.state == state && span.term == term => span.end = sample.received,
            Some(_) | None => self.spans.push(StateSpan { state, term, begin: before, end: sample.received }),
        }
        if state == ObservedState::Leading {
            let unbroken = self.last.is_some_and(|last| last.leading().is_some());
            match self.periods.last_mut() {
                Some(period) if unbroken && period.goes_on_with(&sample) => period.add(sample),
                Some(_) | None => self.periods.push(LeadingPeriod::of(sample)),
            }
        }
        self.last = Some(sample);
    }

    fn keep_pace(&mut self, sample: &Sample) {
        self.pace.requests += 1;
        if let Some(Sample { sent, outcome: PollOutcome::Answered(_), .. }) = self.last {
            let interval = sample.sent.since(sent);
            self.pace.intervals += 1;
            self.pace.prompt += u64::from(interval <= PROMPT);
            self.pace.longest = self.pace.longest.max(interval);
        }
    }

    /// Whether it has answered 200 to a request that was sent at or after this moment.
    pub fn has_led_since(&self, since: Moment) -> bool {
        self.periods.last().is_some_and(|period| period.last.sent >= since)
    }
}
