//! Carries out the faults.

use std::time::Duration;

use super::{JobWorld, JobWorldEvent, SLOW_WRITE_TIME};
use crate::clock::nanos;
use crate::once::plan::JobFault;
use crate::once::timetable::true_wall;

impl JobWorld {
    pub(super) fn breaks(&mut self, fault: usize) {
        let planned = self.plan.faults[fault];
        let (machine, now) = (planned.machine, self.now);
        self.note(format_args!("fault {fault}: {:?}, machine {machine}", planned.fault));
        self.judge.tally.count_fault(planned.fault.kind());
        let lasts = match planned.fault {
            JobFault::Kill | JobFault::KillStarts => Duration::ZERO,
            JobFault::SlowWrites { lasts } => lasts + SLOW_WRITE_TIME,
            JobFault::Freeze { lasts, .. } | JobFault::Cut { lasts } | JobFault::Outage { lasts } => lasts,
            // No run begins for one TTL after it.
            JobFault::Failover { lasts, .. } => lasts + self.plan.lease_ttl,
        };
        self.calm_since = self.calm_since.max(now + nanos(lasts));
        match planned.fault {
            JobFault::Kill | JobFault::KillStarts => {
                self.sidecars[machine].take_if(|_| matches!(planned.fault, JobFault::Kill));
                let of_the_machine: Vec<usize> = (0..self.runs.len())
                    .filter(|run| self.runs[*run].machine == machine && self.runs[*run].is_alive)
                    .collect();
                for run in of_the_machine {
                    self.runs[run].is_alive = false;
                    self.closes_call(run);
                    self.is_retried(run);
                    if self.runs[run].command.as_ref().is_some_and(|command| command.since.is_some()) {
                        self.stops(run);
                    }
                }
            }
            JobFault::Freeze { lasts, stops_the_clock } => {
                if self.frozen_until[machine] > now {
                    return;
                }
                self.frozen_until[machine] = now + nanos(lasts);
                if stops_the_clock {
                    self.plan.clocks[machine].stop(now);
                }
                for run in 0..self.runs.len() {
                    self.rests(run, machine);
                }
                self.at(now + nanos(lasts), JobWorldEvent::Thaws { machine });
            }
            JobFault::Cut { lasts } => self.cut_until[machine] = self.cut_until[machine].max(now + nanos(lasts)),
            JobFault::SlowWrites { lasts } => self.slow_until = self.slow_until.max(now + nanos(lasts)),
            JobFault::Outage { lasts } => self.down_until = self.down_until.max(now + nanos(lasts)),
            JobFault::Failover { lasts, lost } => {
                self.down_until = self.down_until.max(now + nanos(lasts));
                self.judge.changed_at = now;
                self.judge.failed_over(self.primary.fail_over(lost, true_wall(now)));
            }
        }
    }

    fn rests(&mut self, run: usize, machine: usize) {
        let (now, it) = (self.now, &mut self.runs[run]);
        if it.machine == machine
            && let Some(command) = &mut it.command
            && let Some(since) = command.since.take()
        {
            command.left = command.left.saturating_sub(now - since);
            command.plan += 1;
            self.judge.rests(run);
        }
    }

    /// The machine continues. A guardian only waits for the clock, so it acts before its command can do anything.
    pub(super) fn thaws(&mut self, machine: usize) {
        self.plan.clocks[machine].resume(self.now);
        let reading = self.reading(machine);
        for run in 0..self.runs.len() {
            if self.runs[run].machine != machine {
                continue;
            }
            let now = self.now;
            let Some(command) = self.runs[run].command.as_mut() else { continue };
            command.since = Some(now);
            command.plan += 1;
            let (plan, left, is_over) =
                (command.plan, command.left, reading.boot >= command.until.corrected_for_jump(reading));
            let stop_time = self.timings.stop_time();
            let is_dead = is_over && reading.boot >= command.until.corrected_for_jump(reading).after(stop_time);
            // A command that was asked to stop has had its time.
            if is_dead || command.is_stopping {
                if !std::mem::replace(&mut command.is_stopping, true) {
                    self.judge.killed(self.runs[run].start.time, now);
                }
                self.ends(run, plan);
                continue;
            }
            self.judge.runs(run, now);
            self.at(now + left, JobWorldEvent::Ends { run, plan });
            if is_over || !self.runs[run].is_alive { self.stops(run) } else { self.watches(run) }
        }
    }
}
