//! Judges the answers of all sidecars, again after each trial.
//!
//! A sidecar answered a 200 at some unknown moment between the sending of the request and the receipt of the answer. So
//! there are two numbers for each overlap: what is *certain* for every choice of these moments, and what is *possible*
//! for some choice. [`audit`](crate::audit) compares the terms. This module measures the pairs that it finds.
//!
//! Each review sees all answers, and reports what no earlier review has reported. A pair of terms counts as new when an
//! answer has made it worse. Only the faults since the last review can excuse it, with one exception: the
//! last answer of a leader whose lock was removed can still be valid in the next trial.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

use super::fault::Strike;
use super::lane::{Lane, audit_of};
use crate::audit::ObservedTerm;
use crate::{Audit, Moment};

#[cfg(test)]
mod tests;

/// How the report of an overlap begins.
pub const TWO_LEADERS: &str = "two leaders";
/// How long a sidecar may take from the event that its lock is deleted to its last 200. Measurements show 1 to 5 ms. The
/// rest is for a machine with more processes than processors.
const REACTION: Duration = Duration::from_millis(50);
/// A leader that answered 200 this shortly before its lock was deleted had not released it: a release takes as long as
/// an answer is valid.
const HELD: Duration = Duration::from_millis(100);

/// How the lock of a term ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockEnd {
    /// The deletion was no later than this.
    pub gone: Moment,
    /// When the event must have reached the leader. `None` if that is not known.
    pub reported: Option<Moment>,
}

/// How long two sidecars led at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OverlapTime {
    /// The proven time. Zero if an overlap is certain in one instant only.
    pub certain: Duration,
    /// The longest time that the samples allow.
    pub possible: Duration,
}

impl AddAssign for OverlapTime {
    fn add_assign(&mut self, other: Self) {
        self.certain += other.certain;
        self.possible += other.possible;
    }
}

impl fmt::Display for OverlapTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} / {} ms", self.certain.as_millis(), self.possible.as_millis())
    }
}

/// What one review has found.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The number of terms that began.
    pub failovers: usize,
    /// How long two sidecars led at once although no fault excuses that.
    pub together: OverlapTime,
    /// How long two sidecars led at once after a fault that the guarantee excludes.
    pub stolen: OverlapTime,
    /// How many locks were removed from leaders that had not released them.
    pub thefts: usize,
    /// The longest time in which no sidecar was seen to lead.
    pub leaderless: Duration,
    pub violations: Vec<String>,
}

/// Something to judge, without the moment at which it became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Conflict(ConflictKind, (u64, u64), (u64, u64)),
    Begin((u64, u64)),
    End((u64, u64)),
    Gap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ConflictKind {
    Overlap,
    /// This is counted, but is not a violation.
    PossibleOverlap,
    BrokenPromise,
    FallenTerm,
}

/// Two terms, and what is wrong with them.
struct Conflict<'a> {
    kind: ConflictKind,
    /// The term that began earlier.
    first: &'a ObservedTerm,
    second: &'a ObservedTerm,
    together: OverlapTime,
    /// When the answer was received that decided the pair. An answer that makes the pair worse moves this moment. An
    /// example is an answer of the old leader long after the first one of its successor.
    known: Moment,
}

impl<'a> Conflict<'a> {
    fn new(kind: ConflictKind, a: &'a ObservedTerm, b: &'a ObservedTerm) -> Self {
        let (first, second) = if a.begin_earliest <= b.begin_earliest { (a, b) } else { (b, a) };
        let (began, ended) = (a.begin_latest.max(b.begin_latest), a.end_latest.min(b.end_latest));
        let certain = a.end_earliest.min(b.end_earliest).since(began);
        let (together, known) = match kind {
            // Two leaders in one term contradict each other even if one had ended. This is known with the first answer
            // of the later one.
            ConflictKind::Overlap | ConflictKind::PossibleOverlap => {
                (OverlapTime { certain, possible: ended.since(second.begin_earliest) }, ended.max(began))
            }
            ConflictKind::BrokenPromise => (OverlapTime::default(), first.end_latest.max(second.begin_latest)),
            ConflictKind::FallenTerm => (OverlapTime::default(), second.begin_latest),
        };
        Self { kind, first, second, together, known }
    }

    fn all(audit: &'a Audit) -> Vec<Self> {
        let proven = [
            (ConflictKind::Overlap, &audit.overlaps),
            (ConflictKind::BrokenPromise, &audit.broken_promises),
            (ConflictKind::FallenTerm, &audit.terms_not_growing),
        ];
        let mut all = Vec::new();
        for (kind, pairs) in proven {
            all.extend(pairs.iter().map(|(a, b)| Self::new(kind, a, b)));
        }
        for (place, b) in audit.terms.iter().enumerate() {
            let is_open =
                |a: &&ObservedTerm| a.leader != b.leader && !audit.overlaps.iter().any(|(x, y)| (x, y) == (a, b));
            let open =
                audit.terms[..place].iter().filter(is_open).map(|a| Self::new(ConflictKind::PossibleOverlap, a, b));
            all.extend(open.filter(|pair| !pair.together.possible.is_zero()));
        }
        all
    }

    fn violation(&self) -> Option<String> {
        let (first, second, certain) = (who(self.first), who(self.second), self.together.certain);
        let early = self.first.promised_until.since(self.second.begin_latest);
        Some(match self.kind {
            ConflictKind::Overlap => {
                format!("{TWO_LEADERS} at one instant, for {certain:?} at least: {first} and {second}")
            }
            ConflictKind::PossibleOverlap => return None,
            ConflictKind::BrokenPromise => {
                format!("a promise was broken: {second} came {early:?} before the last answer of {first} had expired")
            }
            ConflictKind::FallenTerm => format!("the term did not grow: {first}, then {second}"),
        })
    }
}

pub struct Judge {
    /// The lease less its margin: for this long a leader can lead after its last renewal.
    leads_on: Duration,
    /// Each with the moment at which it became known.
    judged: BTreeSet<(Subject, Moment)>,
    /// The terms whose lock a fault has removed, each with its last answer. A later answer has no such excuse.
    stolen: BTreeSet<((u64, u64), Moment)>,
}

impl Judge {
    pub fn new(lease: Duration) -> Self {
        Self { leads_on: lease * 4 / 5, judged: BTreeSet::new(), stolen: BTreeSet::new() }
    }

    /// `faults` have struck since the last review. `held_up`: for how long the machine had no processor for this process
    /// in that time. The bounds are extended by it.
    pub fn review(
        &mut self,
        lanes: &[Lane],
        faults: &[Strike],
        bound: Option<Duration>,
        held_up: Duration,
        lock_end: impl Fn(&ObservedTerm) -> Option<LockEnd>,
    ) -> Findings {
        let (audit, mut seen) = (audit_of(lanes), Findings::default());
        let mut is_new = |subject, known| self.judged.insert((subject, known));
        for pair in Conflict::all(&audit) {
            if !is_new(Subject::Conflict(pair.kind, pair.first.term, pair.second.term), pair.known) {
                continue;
            }
            // The time for which a leader without its lock leads on has its own bound. A term must grow in any case.
            let older = if pair.first.term <= pair.second.term { pair.first } else { pair.second };
            let last_answer = (older.term, older.end_latest);
            let is_excused = (lock_end(older).is_some() && faults.iter().any(|it| it.locks.contains(&older.term.1)))
                || (pair.kind == ConflictKind::BrokenPromise && self.stolen.contains(&last_answer));
            if pair.kind != ConflictKind::FallenTerm && is_excused {
                self.stolen.insert(last_answer);
                seen.stolen += pair.together;
            } else {
                seen.together += pair.together;
                seen.violations.extend(pair.violation());
            }
        }
        for term in &audit.terms {
            seen.failovers += usize::from(is_new(Subject::Begin(term.term), term.begin_latest));
            if let Some(end) =
                lock_end(term).filter(|end| is_new(Subject::End(term.term), term.end_latest.max(end.gone)))
            {
                seen.thefts += usize::from(term.end_latest.after(HELD) >= end.gone);
                seen.violations.extend(led_too_long(term, end, faults, [self.leads_on, held_up]));
            }
        }
        let gaps = gaps(lanes).into_iter().filter(|(_, end)| is_new(Subject::Gap, *end));
        let longest = gaps.map(|(begin, end)| end.since(begin)).max().unwrap_or_default();
        if let Some(bound) = bound.filter(|bound| longest > *bound + held_up) {
            let what =
                format!("nobody led for {longest:?}; the bound is {bound:?}, and {held_up:?} for a busy machine");
            seen.violations.push(what);
        }
        Findings { leaderless: longest, ..seen }
    }
}

/// A leader whose lock was deleted must stop as soon as it can know of it, and never later than `until`.
fn led_too_long(
    term: &ObservedTerm,
    end: LockEnd,
    faults: &[Strike],
    [leads_on, held_up]: [Duration; 2],
) -> Option<String> {
    // Between trials, the last fault may still keep the event from the leader.
    let may_not_know =
        faults.is_empty() || faults.iter().any(|it| it.ends_watches || it.sidecars.contains(&term.leader));
    let reported = end.reported.filter(|_| !may_not_know);
    let bound = reported.map_or(leads_on, |reported| leads_on.min(reported.since(end.gone) + REACTION + held_up));
    let led = term.end_earliest.since(end.gone);
    (led > bound).then(|| format!("{} answered 200 {led:?} after its lock was gone; the bound is {bound:?}", who(term)))
}

/// The times in which no sidecar was seen to lead: from the receipt of one 200 to that of the next.
fn gaps(lanes: &[Lane]) -> Vec<(Moment, Moment)> {
    let mut led: Vec<_> =
        lanes.iter().flat_map(Lane::leading).map(|it| (it.first.received, it.last.received)).collect();
    led.sort_unstable();
    let (mut gaps, mut covered) = (Vec::new(), None);
    for (begin, end) in led {
        gaps.extend(covered.filter(|covered| begin > *covered).map(|covered| (covered, begin)));
        covered = covered.max(Some(end));
    }
    gaps
}

fn who(term: &ObservedTerm) -> String {
    format!("{} in term {}.{}", term.leader, term.term.0, term.term.1)
}
