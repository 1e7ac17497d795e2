//! Judges the condensed answers of all sidecars by time intervals.
//!
//! A sidecar answered a 200 at some unknown moment between the sending of the request and the receipt of the answer. So
//! there are two numbers for each overlap: what is *certain* for every choice of these moments, and what is *possible*
//! for some choice. [`support::audit`] compares the reigns. Here it gets only the decisive samples of every period,
//! which lead to the same result as all samples. This module then measures the pairs that the audit finds.

use std::time::Duration;

use support::audit::ObservedTerm;
use support::{Audit, Moment, audit};

use super::lane::{LeadingPeriod, SidecarLane};

/// Two reigns of different sidecars that overlapped, or may have overlapped.
#[derive(Clone, Debug)]
pub struct Overlap {
    /// The reign that began earlier.
    pub first: ObservedTerm,
    /// The reign that began later.
    pub second: ObservedTerm,
    /// Whether the reigns overlap for every choice of the moments.
    pub is_certain: bool,
    /// The shortest possible duration. Zero if the overlap is certain in one instant only.
    pub certain: Duration,
    /// The longest possible duration.
    pub possible: Duration,
}

impl Overlap {
    fn of(a: &ObservedTerm, b: &ObservedTerm, is_certain: bool) -> Self {
        let (first, second) = if a.begin_earliest <= b.begin_earliest { (a, b) } else { (b, a) };
        let certain = first.end_earliest.min(second.end_earliest).since(first.begin_latest.max(second.begin_latest));
        let possible = first.end_latest.min(second.end_latest).since(second.begin_earliest);
        Self { first: first.clone(), second: second.clone(), is_certain, certain, possible }
    }
}

/// A time in which no sidecar was seen to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// When the last 200 before it was received.
    pub begin: Moment,
    /// When the first 200 after it was received.
    pub end: Moment,
}

impl Gap {
    /// How long it was.
    pub const fn lasted(&self) -> Duration {
        self.end.since(self.begin)
    }
}

/// What the lanes prove.
#[derive(Clone, Debug)]
pub struct LeadershipJudgement {
    /// The audit of all lanes.
    pub audit: Audit,
    /// Certain and possible overlaps.
    pub overlaps: Vec<Overlap>,
    /// The times without a leader, in order.
    pub gaps: Vec<Gap>,
    /// How many requests were answered with 200.
    pub leading: u64,
}

/// Judges what the pollers saw. One sidecar may have several lanes.
pub fn judge(lanes: &[&SidecarLane]) -> LeadershipJudgement {
    let decisive: Vec<_> = lanes
        .iter()
        .map(|lane| {
            let samples: Vec<_> = lane.periods.iter().flat_map(LeadingPeriod::decisive).collect();
            (lane.name.as_str(), samples)
        })
        .collect();
    let audit = audit(decisive.iter().map(|(name, samples)| (*name, samples.as_slice())));
    let leading = lanes.iter().flat_map(|lane| &lane.periods).map(|period| period.answers).sum();
    LeadershipJudgement { overlaps: overlaps(&audit), gaps: gaps(lanes), leading, audit }
}

fn overlaps(audit: &Audit) -> Vec<Overlap> {
    let mut overlaps: Vec<_> = audit.overlaps.iter().map(|(a, b)| Overlap::of(a, b, true)).collect();
    let is_known = |overlaps: &[Overlap], candidate: &Overlap| {
        overlaps.iter().any(|it| it.first == candidate.first && it.second == candidate.second)
    };
    for (place, b) in audit.terms.iter().enumerate() {
        for a in audit.terms[..place].iter().filter(|a| a.leader != b.leader) {
            let candidate = Overlap::of(a, b, false);
            if !candidate.possible.is_zero() && !is_known(&overlaps, &candidate) {
                overlaps.push(candidate);
            }
        }
    }
    overlaps
}

fn gaps(lanes: &[&SidecarLane]) -> Vec<Gap> {
    let mut times: Vec<_> =
        lanes.iter().flat_map(|lane| &lane.periods).map(|period| (period.begin(), period.end())).collect();
    times.sort_unstable();
    let mut gaps = Vec::new();
    let mut covered: Option<Moment> = None;
    for (begin, end) in times {
        if let Some(covered) = covered
            && begin > covered
        {
            gaps.push(Gap { begin: covered, end: begin });
        }
        covered = Some(covered.map_or(end, |covered| covered.max(end)));
    }
    gaps
}

#[cfg(test)]
pub mod tests {
    use bellwether::election::PublicState;
    use support::{LeaderAnswer, PollOutcome, Sample};

    use super::*;
    use support::Random;

    const fn at(millis: u64) -> Moment {
        Moment::from_nanos(millis * 1_000_000)
    }

    /// A 200 in this term. All times are in milliseconds.
    pub const fn yes(term: u64, sent: u64, received: u64, valid_for: u64) -> Sample {
        let valid_for = Duration::from_millis(valid_for);
        let answer = LeaderAnswer { status: 200, epoch: 0, term, valid_for, state: PublicState::Leading };
        Sample { sent: at(sent), received: at(received), outcome: PollOutcome::Answered(answer) }
    }

    /// A standby's 503.
    const fn no(sent: u64, received: u64) -> Sample {
        let answer =
            LeaderAnswer { status: 503, epoch: 0, term: 9, valid_for: Duration::ZERO, state: PublicState::Standby };
        Sample { sent: at(sent), received: at(received), outcome: PollOutcome::Answered(answer) }
    }

    /// A request without an answer.
    const fn silent(sent: u64, received: u64) -> Sample {
        Sample { sent: at(sent), received: at(received), outcome: PollOutcome::TimedOut }
    }

    fn lane(name: &str, samples: &[Sample]) -> SidecarLane {
        let mut lane = SidecarLane::new(name);
        lane.extend(samples);
        lane
    }

    fn judged(a: &[Sample], b: &[Sample]) -> LeadershipJudgement {
        judge(&[&lane("a", a), &lane("b", b)])
    }

    /// An answer every 4 ms from `begin` to `end`.
    fn reign(term: u64, begin: u64, end: u64, valid_for: u64) -> Vec<Sample> {
        (begin..end).step_by(4).map(|sent| yes(term, sent, sent + 1, valid_for)).collect()
    }

    #[test]
    fn a_planted_overlap_is_found_and_measured() {
        let judgement = judged(&reign(5, 0, 1000, 0), &reign(7, 600, 2000, 0));
        let [overlap] = judgement.overlaps.as_slice() else { panic!("{judgement:?}") };
        assert!(overlap.is_certain);
        assert_eq!((overlap.first.leader.as_str(), overlap.second.leader.as_str()), ("a", "b"));
        // a's last request is sent at 996 and answered by 997; b's first is sent at 600 and answered by 601.
        assert_eq!(overlap.certain, Duration::from_millis(996 - 601));
        assert_eq!(overlap.possible, Duration::from_millis(997 - 600));
    }

    #[test]
    fn one_stray_answer_of_a_leader_of_before_is_found() {
        // After its successor has led for a while, the old leader thaws and answers 200 once.
        let mut a = reign(5, 0, 100, 0);
        a.extend([silent(100, 1100), yes(5, 5000, 5001, 0), no(5004, 5005)]);
        let judgement = judged(&a, &reign(7, 4000, 6000, 0));
        let [overlap] = judgement.overlaps.as_slice() else { panic!("{judgement:?}") };
        assert!(overlap.is_certain);
        assert_eq!(overlap.certain, Duration::from_millis(5000 - 4001));
    }

    #[test]
    fn requests_that_were_under_way_together_are_a_possible_overlap_only() {
        let mut a = reign(5, 0, 100, 0);
        a.push(yes(5, 100, 180, 0));
        let judgement = judged(&a, &reign(7, 150, 400, 0));
        let [overlap] = judgement.overlaps.as_slice() else { panic!("{judgement:?}") };
        assert!(!overlap.is_certain);
        assert_eq!((overlap.certain, overlap.possible), (Duration::ZERO, Duration::from_millis(30)));
        assert!(judgement.audit.one_leader_at_a_time());
    }

    #[test]
    fn one_after_the_other_is_no_overlap_and_the_time_between_them_a_gap() {
        let judgement = judged(&reign(5, 0, 1000, 0), &reign(7, 1500, 2000, 0));
        assert!(judgement.overlaps.is_empty() && judgement.audit.keeps_the_promise());
        assert_eq!(judgement.gaps, [Gap { begin: at(997), end: at(1501) }]);
    }

    #[test]
    fn a_leader_that_is_silent_for_a_while_leaves_a_gap_in_its_own_reign() {
        let mut a = reign(5, 0, 100, 0);
        a.push(silent(100, 700));
        a.extend(reign(5, 700, 800, 0));
        assert_eq!(judged(&a, &[]).gaps, [Gap { begin: at(97), end: at(701) }]);
    }

    /// Whatever two sidecars answer, condensing must not change the verdict.
    #[test]
    fn condensed_lanes_are_judged_as_all_their_samples_are() {
        let mut random = Random::seeded(20_261_122);
        let mut guilty = 0;
        for _ in 0..2000 {
            let (a, b) = (any_samples(&mut random), any_samples(&mut random));
            let whole = audit([("a", a.as_slice()), ("b", b.as_slice())]);
            let condensed = judged(&a, &b);
            let counts = |audit: &Audit| {
                let pairs = [&audit.overlaps, &audit.broken_promises, &audit.terms_not_growing].map(Vec::len);
                (pairs, audit.undecided, audit.terms.len())
            };
            assert_eq!(counts(&whole), counts(&condensed.audit), "{a:?}\n{b:?}");
            guilty += usize::from(!whole.keeps_the_promise());
        }
        assert!((200..1800).contains(&guilty), "both verdicts must occur, but {guilty} of 2000 cases had a violation");
    }

    fn any_samples(random: &mut Random) -> Vec<Sample> {
        let mut now = u64::try_from(random.below(400)).unwrap();
        let mut term = u64::try_from(random.below(3)).unwrap();
        let mut some = |bound: usize| u64::try_from(random.below(bound)).unwrap();
        let mut samples = Vec::new();
        for _ in 0..some(12) {
            let (sent, received) = (now + some(20), now + 20 + some(60));
            term += u64::from(some(4) == 0);
            samples.push(if some(3) == 0 { no(sent, received) } else { yes(term, sent, received, some(150)) });
            now = received + some(120);
        }
        samples
    }
}
