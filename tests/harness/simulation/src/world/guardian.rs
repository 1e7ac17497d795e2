//! The guardian of a command that runs only while its candidate leads. It is a process of its own, so it continues when
//! the candidate's process is stopped or dead. It knows the last `until` that the candidate has sent, and the machine's
//! clocks.

use std::time::Duration;

use bellwether_types::ids::{OpId, Term};
use bellwether_types::time::{ClockReading, Instant, Until};

use crate::clock::nanos;

/// A command that was stopped because its time was up may be allowed to run again. It then starts after this time.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A guardian, from the order to start a command until nothing of the command is left.
#[derive(Clone, Debug)]
pub(crate) struct Guardian {
    /// The life of the candidate that it belongs to.
    pub(crate) life: u64,
    pub(crate) id: OpId,
    pub(crate) term: Term,
    until: Until,
    stop_time: Duration,
    phase: GuardianPhase,
    /// It must report when nothing of the command is left.
    told_to_stop: bool,
    /// Its candidate's process is gone.
    is_orphan: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GuardianPhase {
    /// The command starts at this true time, if it may still run.
    Waiting {
        starts: u64,
    },
    Running,
    /// The command was asked to end. It ends at this true time, unless it is killed before, at `kill_at` on the boot
    /// clock.
    Stopping {
        ends: u64,
        kill_at: Instant,
    },
    /// The same in a planned stop, which lasts only while `until` is moved in time.
    Draining {
        ends: u64,
        kill_at: Instant,
    },
    /// The command was stopped, or did not start in time.
    CutShort,
    /// The command has ended by itself, and the candidate was notified.
    Ended,
}

/// What has become of a guardian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuardianOutcome {
    Lives,
    /// Nothing is left of the command, and the guardian reports this to its candidate.
    Reports,
    /// Nothing is left of the command, and there is no process to report to.
    Vanishes,
}

/// The time at which something happens to a guardian, and what the machine's clocks show.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GuardianInstant {
    /// True time.
    pub(crate) now: u64,
    pub(crate) reading: ClockReading,
    /// How long a command that is asked to end now takes to do so.
    pub(crate) takes: u64,
}

impl Guardian {
    /// The guardian is asked to start its command, which starts at `starts`.
    pub(crate) const fn new(
        life: u64,
        (id, term, until): (OpId, Term, Until),
        stop_time: Duration,
        starts: u64,
    ) -> Self {
        let phase = GuardianPhase::Waiting { starts };
        Self { life, id, term, until, stop_time, phase, told_to_stop: false, is_orphan: false }
    }

    /// Whether the command exists, or a part of it.
    pub(crate) const fn is_alive(&self) -> bool {
        match self.phase {
            GuardianPhase::Running | GuardianPhase::Stopping { .. } | GuardianPhase::Draining { .. } => true,
            GuardianPhase::Waiting { .. } | GuardianPhase::CutShort | GuardianPhase::Ended => false,
        }
    }

    /// Whether its command runs and has not been asked to end.
    pub(crate) fn is_running(&self) -> bool {
        self.phase == GuardianPhase::Running
    }

    /// The candidate's right to act has a new end.
    pub(crate) fn extend(&mut self, at: GuardianInstant, until: Until) {
        self.until = until;
        if self.phase == GuardianPhase::CutShort && !self.told_to_stop && !until.passed(at.reading) {
            self.phase = GuardianPhase::Waiting { starts: at.now + nanos(RESTART_DELAY) };
        }
    }

    /// The guardian must stop its command, and kill at `kill_at` what is left of it.
    pub(crate) fn stop(&mut self, at: GuardianInstant, kill_at: Instant) {
        self.told_to_stop = true;
        self.begins_to_stop(at, kill_at);
    }

    /// The same in a planned stop.
    pub(crate) fn drain(&mut self, at: GuardianInstant, kill_at: Instant) {
        self.told_to_stop = true;
        match &mut self.phase {
            GuardianPhase::Running => self.phase = GuardianPhase::Draining { ends: at.now + at.takes, kill_at },
            GuardianPhase::Draining { kill_at: before, .. } => *before = kill_at.min(*before),
            _ => self.begins_to_stop(at, kill_at),
        }
    }

    /// The candidate's process is gone.
    pub(crate) fn orphan(&mut self, at: GuardianInstant) {
        self.is_orphan = true;
        self.begins_to_stop(at, at.reading.boot.after(self.stop_time));
    }

    fn begins_to_stop(&mut self, at: GuardianInstant, kill_at: Instant) {
        let kill_at = kill_at.min(self.until.boot().after(self.stop_time));
        match &mut self.phase {
            GuardianPhase::Waiting { .. } => self.phase = GuardianPhase::CutShort,
            GuardianPhase::Running => self.phase = GuardianPhase::Stopping { ends: at.now + at.takes, kill_at },
            GuardianPhase::Draining { ends, kill_at: before } => {
                self.phase = GuardianPhase::Stopping { ends: *ends, kill_at: kill_at.min(*before) };
            }
            GuardianPhase::Stopping { kill_at: before, .. } => *before = kill_at.min(*before),
            GuardianPhase::CutShort | GuardianPhase::Ended => {}
        }
    }

    /// The command ends by itself. Returns whether it was running.
    pub(crate) fn ends_by_itself(&mut self) -> bool {
        let runs = self.phase == GuardianPhase::Running;
        if runs {
            self.phase = GuardianPhase::Ended;
        }
        runs
    }

    /// Looks at the clocks, and returns what has become of the guardian.
    pub(crate) fn look(&mut self, at: GuardianInstant) -> GuardianOutcome {
        match self.phase {
            GuardianPhase::Waiting { starts } if at.now >= starts => {
                self.phase =
                    if self.until.passed(at.reading) { GuardianPhase::CutShort } else { GuardianPhase::Running };
            }
            GuardianPhase::Running | GuardianPhase::Draining { .. } if self.until.passed(at.reading) => {
                let jumped = self.until.clock_jumped(at.reading);
                // The boot clock stood still for an unknown time, so the command has no time left.
                let kill_at = if jumped { at.reading.boot } else { at.reading.boot.after(self.stop_time) };
                self.begins_to_stop(at, kill_at);
            }
            GuardianPhase::Stopping { ends, kill_at } | GuardianPhase::Draining { ends, kill_at }
                if at.now >= ends || at.reading.boot >= kill_at =>
            {
                self.phase = GuardianPhase::CutShort;
            }
            GuardianPhase::Waiting { .. }
            | GuardianPhase::Running
            | GuardianPhase::Stopping { .. }
            | GuardianPhase::Draining { .. }
            | GuardianPhase::CutShort
            | GuardianPhase::Ended => {}
        }
        match (
            self.is_alive() || matches!(self.phase, GuardianPhase::Waiting { .. }),
            self.is_orphan,
            self.told_to_stop,
        ) {
            (true, _, _) | (false, false, false) => GuardianOutcome::Lives,
            (false, true, _) => GuardianOutcome::Vanishes,
            (false, false, true) => GuardianOutcome::Reports,
        }
    }

    /// When the guardian next looks at the clocks by itself, in true time and on the boot clock.
    pub(crate) fn wakes_at(&self) -> (Option<u64>, Option<Instant>) {
        match self.phase {
            GuardianPhase::Waiting { starts } => (Some(starts), None),
            GuardianPhase::Running => (None, Some(self.until.boot())),
            GuardianPhase::Stopping { ends, kill_at } => (Some(ends), Some(kill_at)),
            GuardianPhase::Draining { ends, kill_at } => (Some(ends), Some(kill_at.min(self.until.boot()))),
            GuardianPhase::CutShort | GuardianPhase::Ended => (None, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::{Epoch, Revision};
    use bellwether_types::time::WallTime;

    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const STOP_TIME: Duration = Duration::from_secs(2);
    const TERM: Term = Term { epoch: Epoch(0), token: Revision(7) };

    /// All clocks show this many seconds. A command that is asked to end takes `takes` seconds.
    fn at(seconds: u64, takes: u64) -> GuardianInstant {
        let boot = Instant::from_nanos(seconds * SECOND);
        let wall = WallTime::from_unix_nanos(i64::try_from(seconds * SECOND).expect("a test uses small times"));
        GuardianInstant { now: seconds * SECOND, reading: ClockReading { boot, wall }, takes: takes * SECOND }
    }

    /// The command runs from second 1, and `until` is at second 10.
    fn running() -> Guardian {
        let until = Until::from_renewal(at(0, 0).reading, Duration::from_secs(10), Duration::ZERO);
        let mut guardian = Guardian::new(0, (OpId(1), TERM, until), STOP_TIME, SECOND);
        assert!(!guardian.is_alive());
        assert_eq!(guardian.look(at(1, 0)), GuardianOutcome::Lives);
        assert!(guardian.is_running());
        guardian
    }

    #[test]
    fn the_guardian_stops_the_command_at_until_and_kills_it_after_the_stop_time() {
        let mut guardian = running();
        guardian.look(at(9, 60));
        assert!(guardian.is_running());
        guardian.look(at(10, 60));
        assert!(guardian.is_alive() && !guardian.is_running());
        guardian.look(at(11, 60));
        assert!(guardian.is_alive());
        assert_eq!(guardian.look(at(12, 60)), GuardianOutcome::Lives, "the candidate may still send a message");
        assert!(!guardian.is_alive());
    }

    #[test]
    fn a_guardian_that_is_told_to_stop_reports_when_the_command_is_gone() {
        let mut guardian = running();
        guardian.stop(at(3, 1), at(5, 0).reading.boot);
        assert_eq!(guardian.look(at(3, 0)), GuardianOutcome::Lives);
        assert_eq!(guardian.look(at(4, 0)), GuardianOutcome::Reports);
    }

    #[test]
    fn an_orphaned_command_is_killed_after_the_stop_time() {
        for (orphaned, killed) in [(3, 5), (9, 11)] {
            let mut guardian = running();
            guardian.orphan(at(orphaned, 60));
            assert_eq!(guardian.look(at(killed - 1, 0)), GuardianOutcome::Lives);
            assert_eq!(guardian.look(at(killed, 0)), GuardianOutcome::Vanishes);
        }
    }

    #[test]
    fn a_stopped_command_starts_again_when_its_time_is_extended() {
        let mut guardian = running();
        guardian.look(at(10, 0));
        guardian.look(at(10, 0));
        assert!(!guardian.is_alive());
        guardian.extend(at(11, 0), Until::from_renewal(at(0, 0).reading, Duration::from_secs(20), Duration::ZERO));
        guardian.look(at(12, 0));
        assert!(guardian.is_running());
    }
}
