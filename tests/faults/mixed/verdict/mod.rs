//! Assigns each pair of reigns that a judgement complains about to one trial or to none. A pair belongs to the trial
//! during which the answer came that decided it. Pairs without a trial are judged at the end, and then no fault excuses
//! them.

use std::iter::Sum;
use std::ops::Add;
use std::time::Duration;

use support::Moment;
use support::audit::ObservedTerm;

use super::judge::{Gap, LeadershipJudgement, Overlap};
use super::limits::BETWEEN_TRIALS;
use super::theft::LastAnswer;
use super::trial::FaultTrial;
use super::witness::KeyEnd;

#[cfg(test)]
mod tests;

/// How long two sidecars led at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OverlapTime {
    /// The proven time.
    pub certain: Duration,
    /// The longest time that the samples allow.
    pub possible: Duration,
}

impl Add for OverlapTime {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { certain: self.certain + other.certain, possible: self.possible + other.possible }
    }
}

impl Sum for OverlapTime {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Add::add)
    }
}

/// What was seen in a trial.
#[derive(Clone, Debug, Default)]
pub struct TrialFindings {
    /// The number of reigns that began.
    pub failovers: usize,
    /// How long two sidecars led at once although no fault had removed the lock of the first.
    pub together: OverlapTime,
    /// How long two sidecars led at once after a fault had removed the lock of the first.
    pub stolen: OverlapTime,
    /// The pairs that this trial has judged.
    pub taken: Vec<ReignConflict>,
    /// The longest time in which no sidecar was seen to lead.
    pub leaderless: Duration,
    /// Guarded increments lost.
    pub lost: u64,
    /// How many locks were removed from leaders that had not released them.
    pub thefts: usize,
    /// The violations.
    pub violations: Vec<String>,
}

/// What belongs to no trial.
#[derive(Debug, Default)]
pub struct FindingsBetweenTrials {
    /// How long two sidecars led at once.
    pub together: OverlapTime,
    /// The violations, and when each was known.
    pub violations: Vec<(Moment, String)>,
}

/// What is wrong with two reigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConflictKind {
    Overlap,
    /// Two sidecars may have led at once. This is counted, but is not a violation.
    PossibleOverlap,
    BrokenPromise,
    FallenTerm,
}

/// Two reigns, and what is wrong with them.
#[derive(Clone, Debug)]
pub struct ReignConflict {
    charge: ConflictKind,
    /// The reign that began earlier. With a fallen term, it is the one that was over first.
    first: ObservedTerm,
    second: ObservedTerm,
    together: OverlapTime,
    /// When the answer was received that decided the pair. An answer that makes the pair worse moves this moment. An
    /// example is an answer of the old leader long after the first one of its successor.
    known: Moment,
}

impl ReignConflict {
    fn of_overlap(overlap: &Overlap) -> Self {
        let Overlap { first, second, is_certain, certain, possible } = overlap.clone();
        let charge = if is_certain { ConflictKind::Overlap } else { ConflictKind::PossibleOverlap };
        // Two reigns in one term contradict each other even if one was over. This is known with the first answer of the
        // later one.
        let known = first.end_latest.min(second.end_latest).max(first.begin_latest).max(second.begin_latest);
        Self { charge, first, second, together: OverlapTime { certain, possible }, known }
    }

    fn of_broken_promise((one, other): &(ObservedTerm, ObservedTerm)) -> Self {
        let (first, second) = if one.begin_earliest <= other.begin_earliest { (one, other) } else { (other, one) };
        let (first, second) = (first.clone(), second.clone());
        let known = first.end_latest.max(second.begin_latest);
        Self { charge: ConflictKind::BrokenPromise, first, second, together: OverlapTime::default(), known }
    }

    fn of_fallen_term((first, second): &(ObservedTerm, ObservedTerm)) -> Self {
        let (first, second) = (first.clone(), second.clone());
        let known = second.begin_latest;
        Self { charge: ConflictKind::FallenTerm, first, second, together: OverlapTime::default(), known }
    }

    fn all(judgement: &LeadershipJudgement) -> impl Iterator<Item = Self> {
        let audit = &judgement.audit;
        let overlaps = judgement.overlaps.iter().map(Self::of_overlap);
        let promises = audit.broken_promises.iter().map(Self::of_broken_promise);
        overlaps.chain(promises).chain(audit.terms_not_growing.iter().map(Self::of_fallen_term))
    }

    /// Whether an earlier judgement found the same pair, and no answer has made it worse since.
    fn is_same_as(&self, earlier: &Self) -> bool {
        let id = |pair: &Self| {
            let who = |reign: &ObservedTerm| (reign.leader.clone(), reign.term);
            (pair.charge, who(&pair.first), who(&pair.second), pair.known)
        };
        id(self) == id(earlier)
    }

    /// Whether the removal of the first reign's lock can explain the pair. The time for which the first leader then
    /// leads on has its own bound. A term must grow in any case.
    const fn can_follow_lock_removal(&self) -> bool {
        match self.charge {
            ConflictKind::Overlap | ConflictKind::PossibleOverlap | ConflictKind::BrokenPromise => true,
            ConflictKind::FallenTerm => false,
        }
    }

    /// The violation, if no fault excuses the pair.
    fn violation(&self) -> Option<String> {
        let (first, second, certain) = (who(&self.first), who(&self.second), self.together.certain);
        match self.charge {
            ConflictKind::Overlap => {
                Some(format!("two leaders at one instant, for {certain:?} at least: {first} and {second}"))
            }
            ConflictKind::PossibleOverlap => None,
            ConflictKind::BrokenPromise => {
                let early = self.first.promised_until.since(self.second.begin_latest);
                Some(format!(
                    "a promise was broken: {second} came {early:?} before the last answer of {first} had expired"
                ))
            }
            ConflictKind::FallenTerm => Some(format!("the term did not grow: {first}, then {second}")),
        }
    }
}

/// What the judgement says about the time of this trial. `key_end` tells how the lock key of a reign ended.
/// `held_up`: for how long the machine had no processor for this process. The bounds are extended by this time.
pub fn look_back(
    trial: &FaultTrial,
    judgement: &LeadershipJudgement,
    key_end: impl Fn(&ObservedTerm) -> Option<KeyEnd>,
    held_up: Duration,
) -> TrialFindings {
    let failovers = judgement.audit.terms.iter().filter(|reign| trial.covers(reign.begin_latest)).count();
    let mut seen = TrialFindings { failovers, ..TrialFindings::default() };
    for pair in ReignConflict::all(judgement).filter(|pair| trial.covers(pair.known)) {
        if pair.can_follow_lock_removal() && trial.took(&pair.first, key_end(&pair.first)) {
            seen.stolen = seen.stolen + pair.together;
        } else {
            seen.together = seen.together + pair.together;
            seen.violations.extend(pair.violation());
        }
        seen.taken.push(pair);
    }
    for reign in &judgement.audit.terms {
        if let Some(end) = key_end(reign).filter(|end| trial.covers(last_known(reign, *end))) {
            let last = LastAnswer::of(reign, end, trial.hits(&reign.leader), held_up);
            seen.violations.extend(last.excess());
            seen.thefts += usize::from(last.is_theft());
        }
    }
    let gaps = judgement.gaps.iter().filter(|gap| trial.covers(gap.end));
    seen.leaderless = gaps.map(Gap::lasted).max().unwrap_or_default();
    if seen.leaderless > trial.bound + held_up {
        seen.violations.push(format!(
            "nobody led for {:?}, and the bound is {:?}, the machine having held us up for {held_up:?}",
            seen.leaderless, trial.bound
        ));
    }
    seen
}

/// What the final judgement of an act says and none of its trials has judged. `held_up`: for how long the machine had
/// no processor for this process between two moments.
pub fn look_between(
    trials: &[FaultTrial],
    judgement: &LeadershipJudgement,
    key_end: impl Fn(&ObservedTerm) -> Option<KeyEnd>,
    held_up: impl Fn(Moment, Moment) -> Duration,
) -> FindingsBetweenTrials {
    let is_between = |moment: Moment| !trials.iter().any(|trial| trial.covers(moment));
    let mut between = FindingsBetweenTrials::default();
    // This compares with what the trials have judged, not with their times: an answer may have arrived after a trial
    // was judged.
    let is_taken =
        |pair: &ReignConflict| trials.iter().flat_map(|trial| &trial.seen.taken).any(|taken| pair.is_same_as(taken));
    for pair in ReignConflict::all(judgement).filter(|pair| !is_taken(pair)) {
        between.together = between.together + pair.together;
        between.violations.extend(pair.violation().map(|violation| (pair.known, violation)));
    }
    for reign in &judgement.audit.terms {
        if let Some(end) = key_end(reign).filter(|end| is_between(last_known(reign, *end))) {
            // After-effects of the previous fault may still keep the news from the leader, so `until` is the bound.
            let last = LastAnswer::of(reign, end, true, Duration::ZERO);
            between.violations.extend(last.excess().map(|excess| (last_known(reign, end), excess)));
        }
    }
    for gap in judgement.gaps.iter().filter(|gap| is_between(gap.end)) {
        if gap.lasted() > BETWEEN_TRIALS + held_up(gap.begin, gap.end) {
            let violation = format!("nobody led for {:?}, and the bound is {BETWEEN_TRIALS:?}", gap.lasted());
            between.violations.push((gap.end, violation));
        }
    }
    between
}

/// When it was known how long the leader led on after its key was deleted.
fn last_known(reign: &ObservedTerm, end: KeyEnd) -> Moment {
    reign.end_latest.max(end.gone)
}

/// A reign, as text.
pub fn who(reign: &ObservedTerm) -> String {
    format!("{} in term {}.{}", reign.leader, reign.term.0, reign.term.1)
}
