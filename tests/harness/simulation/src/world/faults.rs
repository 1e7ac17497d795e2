//! Faults of processes, clocks, applications and commands.

use std::time::Duration;

use bellwether_election::Event;

use super::node::{Pause, PausePoint};
use super::{Store, World, WorldEvent};
use crate::clock::nanos;

/// One fault of one machine. `rest` is the time until its next process starts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MachineFault {
    Pause {
        lasts: Duration,
    },
    PauseInTurn {
        place: PausePoint,
        lasts: Duration,
    },
    StopGuest {
        lasts: Duration,
    },
    /// `by` is in nanoseconds, forward or back.
    WallJump {
        by: i64,
    },
    Starve {
        most: Duration,
        lasts: Duration,
    },
    Kill {
        rest: Duration,
    },
    Terminate {
        rest: Duration,
    },
    Resign {
        cooldown: Duration,
    },
    /// The process is killed right after it has sent its next release of the lock.
    DiesAtRelease {
        rest: Duration,
    },
    /// SIGTERM, and SIGKILL `after` later.
    StopsHard {
        after: Duration,
        rest: Duration,
    },
    /// The process is killed, and then killed again `times` times, every `lives`.
    CrashLoop {
        times: u32,
        lives: Duration,
    },
    AppIll {
        lasts: Duration,
    },
    /// The command ends by itself. `fails`: a hook of the work has failed.
    WorkEnds {
        fails: bool,
    },
}

impl MachineFault {
    /// The name of its kind, in the tally.
    pub(crate) const fn kind(self) -> &'static str {
        match self {
            Self::Pause { .. } => "process stopped",
            Self::PauseInTurn { place: PausePoint::BeforeAnything, .. } => "process stopped before its view",
            Self::PauseInTurn { place: PausePoint::InBetween, .. } => "process stopped between view and effects",
            Self::StopGuest { .. } => "guest stopped with its clock",
            Self::WallJump { by: ..0 } => "wall clock set back",
            Self::WallJump { .. } => "wall clock set forward",
            Self::Starve { .. } => "processor starved",
            Self::Kill { .. } => "process killed",
            Self::Terminate { .. } => "SIGTERM",
            Self::Resign { .. } => "resign",
            Self::DiesAtRelease { .. } => "process killed at its release",
            Self::StopsHard { .. } => "SIGTERM, then SIGKILL",
            Self::CrashLoop { .. } => "crash loop",
            Self::AppIll { .. } => "application unhealthy",
            Self::WorkEnds { fails: true } => "work fails",
            Self::WorkEnds { fails: false } => "work finishes",
        }
    }
}

impl<S: Store> World<S> {
    /// Returns whether the fault found something to hit.
    pub(crate) fn strike(&mut self, node: usize, fault: MachineFault) -> bool {
        let it = &mut self.nodes[node];
        match fault {
            MachineFault::Pause { lasts } => self.pauses(node, lasts, false),
            MachineFault::PauseInTurn { place, lasts } => {
                it.pause_in_turn = Some((place, lasts));
                true
            }
            MachineFault::StopGuest { lasts } => self.stops_guest(node, lasts),
            MachineFault::WallJump { by } => self.wall_jumps(node, by),
            MachineFault::Starve { most, lasts } => {
                it.starved = Some((self.now + nanos(lasts), most));
                true
            }
            MachineFault::Kill { rest } => self.kills(node, rest),
            MachineFault::Terminate { rest } => self.terminates(node, rest),
            MachineFault::Resign { cooldown } => self.notify_process(node, Event::Resign { cooldown }),
            MachineFault::DiesAtRelease { rest } => {
                it.dies_at_release = Some(nanos(rest));
                it.process.is_some()
            }
            MachineFault::StopsHard { after, rest } => {
                let life = it.life;
                self.after(nanos(after), WorldEvent::Dies { node, life, rest });
                self.terminates(node, rest)
            }
            MachineFault::CrashLoop { times, lives } => {
                let killed = self.kills(node, Duration::ZERO);
                for time in 1..=times {
                    self.after(nanos(lives * time), WorldEvent::Crashes { node });
                }
                killed
            }
            MachineFault::AppIll { lasts } => self.application_falls_ill(node, nanos(lasts)),
            MachineFault::WorkEnds { fails } => self.work_ends(node, fails),
        }
    }

    /// Returns whether there is a process.
    pub(crate) fn notify_process(&mut self, node: usize, event: impl Into<Event>) -> bool {
        let life = self.nodes[node].life;
        self.after(1, WorldEvent::Tells { node, life, event: event.into() });
        self.nodes[node].process.is_some()
    }

    pub(super) fn pauses(&mut self, node: usize, lasts: Duration, guest: bool) -> bool {
        let it = &mut self.nodes[node];
        if it.pause.is_some() || it.process.is_none() {
            return false;
        }
        it.pause = Some(Pause { until: self.now + nanos(lasts), guest });
        self.after(nanos(lasts), WorldEvent::Wakes { node });
        true
    }

    /// The boot clock stops with the guest. Soon after another fault of the same clocks this is left out: the safety
    /// margin covers only one, and a wall clock that is set back in the meantime hides the stop.
    fn stops_guest(&mut self, node: usize, lasts: Duration) -> bool {
        // The stop was drawn for the margin of the lease. That of a promise must cover it too, or notice it.
        let it = &self.nodes[node];
        let is_unnoticed = it.timings.promise().is_some_and(|promise| lasts <= promise.margin * 5 / 4);
        let lasts = if is_unnoticed { lasts.min(it.margin() / 4) } else { lasts };
        if self.nodes[node].clock_trouble_until > self.now || !self.pauses(node, lasts, true) {
            return false;
        }
        let it = &mut self.nodes[node];
        it.clock.stop(self.now);
        it.clock_trouble_until = self.now + nanos(lasts) + 2 * it.lease_life();
        true
    }

    fn wall_jumps(&mut self, node: usize, by: i64) -> bool {
        let it = &mut self.nodes[node];
        if it.clock_trouble_until > self.now {
            return false;
        }
        it.clock.wall_jumps(by);
        it.clock_trouble_until = self.now + 2 * it.lease_life();
        true
    }

    fn terminates(&mut self, node: usize, rest: Duration) -> bool {
        self.nodes[node].rest = nanos(rest);
        self.end_application(node);
        self.notify_process(node, Event::Stop)
    }

    fn kills(&mut self, node: usize, rest: Duration) -> bool {
        let it = &mut self.nodes[node];
        // A process in a stopped guest cannot be killed.
        if it.process.is_none() || it.is_in_stopped_guest() {
            return false;
        }
        it.pause = None;
        self.restarts(node, nanos(rest));
        true
    }

    pub(super) fn crashes(&mut self, node: usize) {
        if !self.healed && self.kills(node, Duration::ZERO) {
            self.note(format!("{node} crashes again"));
        }
    }

    pub(super) fn dies(&mut self, node: usize, life: u64, rest: Duration) {
        if self.nodes[node].life == life && !self.healed && self.kills(node, rest) {
            self.note(format!("{node} is killed, as it has not stopped"));
        }
    }
}
