//! What goes wrong for a leader and its deputy. Most rules matter only if several faults come within a second or two, so
//! the plan has *episodes* of such faults.

use std::time::Duration;

use Role::{Deputy, Leader};

use crate::random::SeededRandom;
use crate::world::store::{Outage, StoreFault};
use crate::world::{MachineFault, PausePoint};

/// Whom a step hits. The leader and the deputy are those at the start of the episode.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    Leader,
    Deputy,
    Candidate(usize),
}

pub(super) const OUTAGES: [Outage; 3] = [Outage::Stopped, Outage::Frozen, Outage::CutOff];

/// One fault.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// The candidate's heartbeat messages stall: those that it sends, those that it receives, or both.
    Cut {
        sent: bool,
        received: bool,
        lasts: Duration,
    },
    Slow {
        most: Duration,
        lasts: Duration,
    },
    /// It receives nothing from the store or from other candidates, but all that it sends arrives.
    Deaf {
        lasts: Duration,
    },
    /// Its cuts end.
    Mend,
    Reset,
    Machine(MachineFault),
    /// Its machine vanishes with all candidates on it, and closes no connection.
    Lost {
        rest: Duration,
    },
    Store(StoreFault),
}

/// The write at whose sending the second part of an episode begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cue {
    /// It names a new deputy, which has that role from then on.
    Naming,
    /// A deputy releases the lock.
    Release,
}

/// Steps, each with its time from the start.
pub(super) type Steps = Vec<(Duration, Role, Step)>;

#[derive(Clone, Debug)]
pub(super) struct Episode {
    /// Its name in the summary.
    pub(super) kind: &'static str,
    pub(super) steps: Steps,
    pub(super) then: Option<(Cue, Steps)>,
}

const NOW: Duration = Duration::ZERO;

const fn cut(lasts: Duration) -> Step {
    Step::Cut { sent: true, received: true, lasts }
}

const fn without_store(lasts: Duration) -> Step {
    Step::Store(StoreFault::Cut { loses_requests: true, lasts })
}

const fn without_answers(lasts: Duration) -> Step {
    Step::Store(StoreFault::Cut { loses_requests: false, lasts })
}

/// Draws episodes.
pub(super) struct EpisodeDraw {
    pub(super) random: SeededRandom,
    pub(super) candidates: usize,
    pub(super) lease: Duration,
    pub(super) loses_writes: bool,
}

impl EpisodeDraw {
    fn millis(&mut self, least: u64, most: u64) -> Duration {
        self.random.between(Duration::from_millis(least), Duration::from_millis(most))
    }

    pub(super) fn episode(&mut self) -> Episode {
        // This is longer than most failover times, and `short` is not.
        let (long, short) = (self.millis(3_000, 9_000), self.millis(0, 1_500));
        let (kind, steps, then) = match self.random.below(if self.loses_writes { 16 } else { 13 }) {
            0 => ("leader cut off", vec![(NOW, Leader, without_store(long)), (short / 4, Leader, cut(long))], None),
            1 => {
                let lasts = self.lease + long;
                ("leader without the store", vec![(NOW, Leader, without_store(lasts))], None)
            }
            2 => {
                let steps = vec![(NOW, Leader, without_store(long)), (short, Deputy, cut(long))];
                ("deputy cut off from a leader without the store", steps, None)
            }
            3 => {
                let answers = Step::Cut { sent: true, received: false, lasts: short + Duration::from_millis(600) };
                let pings =
                    (Duration::from_millis(300), Leader, Step::Cut { sent: true, received: false, lasts: long });
                ("promises late", vec![(NOW, Leader, without_store(long)), (NOW, Deputy, answers), pings], None)
            }
            4 | 5 => {
                ("faults at a naming", vec![(NOW, Leader, Step::Reset)], Some((Cue::Naming, self.at_naming(long))))
            }
            6 => {
                let steps = vec![(NOW, Leader, without_store(long * 2)), (NOW, Deputy, cut(long * 2))];
                let unaware = vec![(NOW, Deputy, without_answers(long)), (NOW, Deputy, Step::Mend)];
                ("pings return at a release", steps, Some((Cue::Release, unaware)))
            }
            7 => {
                let restart = Step::Machine(MachineFault::Kill { rest: short / 2 });
                ("leader restarted behind a cut", vec![(NOW, Leader, cut(long)), (NOW, Leader, restart)], None)
            }
            8 => {
                let (lasts, kind) = (long + short, self.random.pick(&OUTAGES));
                let (who, end) = (self.random.pick(&[Leader, Deputy, Deputy]), self.end_of_process());
                let steps = vec![(NOW, Leader, Step::Store(StoreFault::Outage { kind, lasts })), (short, who, end)];
                ("death during an outage", steps, None)
            }
            9 => {
                let steps = vec![(NOW, Leader, self.end_of_process()), (short, Deputy, self.end_of_process())];
                ("leader and deputy at once", steps, None)
            }
            10 => {
                let steps = vec![(NOW, Leader, without_store(long)), (NOW, Leader, cut(long))];
                ("faults at a release", steps, Some((Cue::Release, self.any_steps())))
            }
            11 | 12 => ("faults around the deputy", self.any_steps(), None),
            13 | 14 => ("dismissal lost", self.lost_dismissal(long), None),
            _ => {
                let loses = StoreFault::LosesNextClaim { and: 1 + self.random.below(2), isolates_holder: long };
                let steps = vec![(NOW, Leader, without_store(long)), (NOW, Leader, cut(long))];
                ("release lost", steps, Some((Cue::Release, vec![(NOW, Leader, Step::Store(loses))])))
            }
        };
        Episode { kind, steps, then }
    }

    /// The write is on its way, and the leader is stopped or cut off before it has the answer.
    fn at_naming(&mut self, long: Duration) -> Steps {
        let just_after = Duration::from_nanos(1);
        match self.random.below(4) {
            0 => vec![(just_after, Leader, Step::Machine(MachineFault::Pause { lasts: long }))],
            1 => self.any_steps(),
            _ => {
                let slow = StoreFault::Slow { most: Duration::from_secs(3), lasts: just_after };
                vec![
                    (NOW, Leader, Step::Store(slow)),
                    (just_after, Leader, without_store(long)),
                    (NOW, Leader, cut(long)),
                ]
            }
        }
    }

    /// The deputy does not see its dismissal, and a failover brings back the record that names it.
    fn lost_dismissal(&mut self, long: Duration) -> Steps {
        let (lost, isolates_holder) = (1 + self.random.below(3), self.random.coin().then_some(long));
        let (later, failover) = (self.millis(900, 1_500), StoreFault::FailsOver { lost, isolates_holder });
        vec![(NOW, Deputy, without_store(later * 2)), (NOW, Leader, cut(long)), (later, Leader, Step::Store(failover))]
    }

    fn end_of_process(&mut self) -> Step {
        let (rest, lasts) = (self.millis(0, 8_000), self.millis(0, 8_000));
        let place = self.random.pick(&[PausePoint::BeforeAnything, PausePoint::InBetween]);
        let ends = [
            MachineFault::Kill { rest },
            MachineFault::Terminate { rest },
            MachineFault::Pause { lasts },
            MachineFault::PauseInTurn { place, lasts },
        ];
        if self.random.once_in(3) { Step::Lost { rest } } else { Step::Machine(self.random.pick(&ends)) }
    }

    fn any_steps(&mut self) -> Steps {
        let count = 1 + self.random.below(4);
        let step = |_| {
            let other = Role::Candidate(self.random.below(self.candidates));
            let after = if self.random.coin() { NOW } else { self.millis(0, 3_000) };
            (after, self.random.pick(&[Leader, Leader, Deputy, Deputy, other]), self.any_step())
        };
        (0..count).map(step).collect()
    }

    fn any_step(&mut self) -> Step {
        let lasts = if self.random.coin() { self.millis(100, 1_500) } else { self.millis(1_500, 8_000) };
        let most = self.random.millis(&[200, 500, 1_500]);
        match self.random.below(14) {
            0 => cut(lasts),
            1 => Step::Cut { sent: true, received: false, lasts },
            2 => Step::Cut { sent: false, received: true, lasts },
            3 => Step::Slow { most, lasts },
            4 => Step::Reset,
            5 => without_store(lasts),
            6 => without_answers(lasts),
            7 => Step::Store(StoreFault::Slow { most: most * 2, lasts }),
            8 => {
                let lost = if self.loses_writes { self.random.below(4) } else { 0 };
                Step::Store(StoreFault::FailsOver { lost, isolates_holder: None })
            }
            9 => Step::Machine(MachineFault::Resign { cooldown: most }),
            10 => Step::Machine(MachineFault::Starve { most, lasts }),
            11 => Step::Deaf { lasts },
            _ => self.end_of_process(),
        }
    }
}

impl Step {
    /// Everything that it causes has ended after this time.
    pub(super) fn lasts(self) -> Duration {
        /// No fault of a process in an episode is longer.
        const MACHINE_FAULT_MAX: Duration = Duration::from_secs(9);
        match self {
            Self::Cut { lasts, .. }
            | Self::Slow { lasts, .. }
            | Self::Deaf { lasts }
            | Self::Lost { rest: lasts }
            | Self::Store(
                StoreFault::Cut { lasts, .. }
                | StoreFault::Slow { lasts, .. }
                | StoreFault::Late { lasts, .. }
                | StoreFault::Outage { lasts, .. },
            ) => lasts,
            Self::Mend | Self::Reset => Duration::ZERO,
            Self::Machine(_) | Self::Store(StoreFault::FailsOver { .. } | StoreFault::LosesNextClaim { .. }) => {
                MACHINE_FAULT_MAX
            }
        }
    }
}
