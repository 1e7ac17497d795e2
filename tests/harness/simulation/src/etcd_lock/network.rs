//! The network between candidates and members: whether a message arrives, and how long it takes.
//!
//! It does not know what the messages contain. Conditions affect a link in one direction or in both. They can overlap,
//! and end by themselves. Messages that a link has held back arrive in a burst when the link works again.

use std::time::Duration;

use crate::random::SeededRandom;

/// One message in this many takes long, without any fault…
const SLOW_ONE_IN: usize = 20;
/// …and one in this many takes very long, as if a segment was lost twice.
const VERY_SLOW_ONE_IN: usize = 200;
/// Even without a fault, one unary call in this many is lost, cut off after it was applied, or repeated.
const TROUBLE_ONE_IN: u64 = 300;

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// From the candidate to the member.
    To,
    /// From the member to the candidate.
    Back,
}

/// The directions that a condition affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ways {
    Both,
    /// Only messages to the member.
    OnlyTo,
    /// Only messages from the member.
    OnlyBack,
}

impl Ways {
    fn include(self, direction: Direction) -> bool {
        match self {
            Self::Both => true,
            Self::OnlyTo => direction == Direction::To,
            Self::OnlyBack => direction == Direction::Back,
        }
    }
}

/// What is wrong with a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// Nothing arrives, and there is no error. With `hold`, the messages arrive when the link works again.
    Cut { ways: Ways, hold: bool },
    /// Connections are refused.
    Refused,
    /// One message in two takes up to this long.
    Slow { ways: Ways, most: Duration },
    /// Every answer waits in a queue for this long.
    Queued { delay: Duration },
    /// One unary call in this many is lost.
    Lossy { one_in: u64 },
    /// One request in two arrives twice.
    Repeating,
}

impl Condition {
    fn cuts(self, direction: Direction) -> bool {
        matches!(self, Self::Cut { ways, .. } if ways.include(direction))
    }
}

/// What happens to a message that arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Through,
    Lost,
    /// It waits until the link works again.
    Held,
    Refused,
}

/// A condition and its time.
#[derive(Debug)]
struct TimedCondition {
    from: u64,
    until: u64,
    condition: Condition,
}

#[derive(Debug, Default)]
struct Link(Vec<TimedCondition>);

/// All links.
#[derive(Debug)]
pub(crate) struct Network {
    links: Vec<Vec<Link>>,
    random: SeededRandom,
    calm: bool,
    /// By how much watch events may be late, and until when.
    late_events: (Duration, u64),
}

impl Network {
    pub(crate) fn new(seed: u64, candidates: usize, members: usize) -> Self {
        let links = (0..candidates).map(|_| (0..members).map(|_| Link::default()).collect()).collect();
        Self { links, random: SeededRandom::of(seed, "network"), calm: false, late_events: (Duration::ZERO, 0) }
    }

    /// From now on nothing is lost, and little is slow.
    pub(crate) fn heal(&mut self) {
        self.calm = true;
        self.links.iter_mut().flatten().for_each(|link| link.0.clear());
    }

    pub(crate) fn add_condition(&mut self, now: u64, node: usize, member: usize, lasts: u64, condition: Condition) {
        self.links[node][member].0.push(TimedCondition { from: now, until: now + lasts, condition });
    }

    fn conditions(&self, now: u64, node: usize, member: usize) -> impl Iterator<Item = Condition> {
        self.links[node][member]
            .0
            .iter()
            .filter(move |laid| laid.from <= now && laid.until > now)
            .map(|laid| laid.condition)
    }

    /// Removes conditions that are over.
    pub(crate) fn tidy(&mut self, now: u64, node: usize, member: usize) {
        self.links[node][member].0.retain(|laid| laid.until > now);
    }

    /// Whether nothing gets through in this direction now, whether it is held back or lost.
    pub(crate) fn is_cut(&self, now: u64, node: usize, member: usize, direction: Direction) -> bool {
        self.conditions(now, node, member).any(|condition| condition.cuts(direction))
    }

    /// Whether the link has been cut since then. Cuts that began later do not count.
    pub(crate) fn was_cut_since(&self, now: u64, since: u64, node: usize, member: usize, direction: Direction) -> bool {
        let began_then = |laid: &&TimedCondition| laid.from <= since && laid.until > now;
        self.links[node][member].0.iter().filter(began_then).any(|laid| laid.condition.cuts(direction))
    }

    /// What happens to a message that arrives now. `unary` ones can be lost one at a time; messages of streams cannot.
    pub(crate) fn delivery(
        &mut self,
        now: u64,
        node: usize,
        member: usize,
        direction: Direction,
        unary: bool,
    ) -> Delivery {
        let (mut fate, mut lossy) = (Delivery::Through, TROUBLE_ONE_IN);
        for condition in self.conditions(now, node, member) {
            match condition {
                Condition::Refused => return Delivery::Refused,
                Condition::Cut { ways, hold } if ways.include(direction) => {
                    if !hold || fate == Delivery::Lost {
                        fate = Delivery::Lost;
                    } else {
                        fate = Delivery::Held;
                    }
                }
                Condition::Lossy { one_in } => lossy = lossy.min(one_in),
                Condition::Cut { .. } | Condition::Slow { .. } | Condition::Queued { .. } | Condition::Repeating => {}
            }
        }
        let lost = fate == Delivery::Through && unary && !self.calm && self.random.once_in(lossy);
        if lost { Delivery::Lost } else { fate }
    }

    /// How long a message takes that leaves now.
    pub(crate) fn delay(&mut self, now: u64, node: usize, member: usize, direction: Direction) -> u64 {
        let slow = self.conditions(now, node, member).filter_map(|condition| match condition {
            Condition::Slow { ways, most } if ways.include(direction) => Some((false, most / 20, most)),
            Condition::Queued { delay } if direction == Direction::Back => Some((true, delay, delay)),
            Condition::Slow { .. }
            | Condition::Queued { .. }
            | Condition::Cut { .. }
            | Condition::Refused
            | Condition::Lossy { .. }
            | Condition::Repeating => None,
        });
        if let Some((always, least, most)) = slow.max()
            && (always || self.random.coin())
        {
            return self.random.nanos(least, most);
        }
        let most = match self.random.below(VERY_SLOW_ONE_IN) {
            0 if !self.calm => Duration::from_secs(4),
            1..=SLOW_EVERY => Duration::from_millis(if self.calm { 20 } else { 300 }),
            _ => Duration::from_millis(3),
        };
        self.random.nanos(Duration::from_micros(100), most)
    }

    pub(crate) const fn delay_events(&mut self, most: Duration, until: u64) {
        self.late_events = (most, until);
    }

    /// How much longer than other messages a watch event takes that leaves now.
    pub(crate) fn event_delay(&mut self, now: u64) -> u64 {
        let (most, until) = self.late_events;
        if now < until && !self.calm { self.random.nanos(Duration::ZERO, most) } else { 0 }
    }

    /// If a request arrives a second time: how much later.
    pub(crate) fn repeats(&mut self, now: u64, node: usize, member: usize, most: Duration) -> Option<u64> {
        let repeating = self.conditions(now, node, member).any(|condition| condition == Condition::Repeating);
        let again = if repeating { self.random.coin() } else { !self.calm && self.random.once_in(TROUBLE_ONE_IN) };
        again.then(|| self.random.nanos(Duration::from_micros(200), most))
    }

    /// Whether the connection breaks while an answer is on its way.
    pub(crate) fn breaks(&mut self) -> bool {
        !self.calm && self.random.once_in(TROUBLE_ONE_IN * 2)
    }
}

const SLOW_EVERY: usize = VERY_SLOW_ONE_IN / SLOW_ONE_IN;
