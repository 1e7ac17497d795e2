//! Decides which processes get which signal in a planned stop.
//!
//! A process whose parent lives is left to that parent, which may be waiting for it to finish a job. So the stop moves
//! down the tree as parents end. The guardian sends no process SIGTERM twice, because many programs take a second one as
//! the order to drop their work.

use std::collections::BTreeSet;

use nix::unistd::Pid;
use signal_hook::consts::SIGTERM;

use super::config::KillMode;
use super::processes::ProcessStat;

/// The signals of one planned stop. A *target* is a process group, or with [`KillMode::Mixed`] a process.
#[derive(Debug)]
pub(super) struct Drain {
    mode: KillMode,
    command: Pid,
    first_signal: i32,
    /// The targets that have got SIGTERM.
    terminated: BTreeSet<Pid>,
}

impl Drain {
    /// The caller sends `first_signal` to the target `command`.
    pub(super) fn begin(mode: KillMode, command: Pid, first_signal: i32) -> Self {
        let terminated = (first_signal == SIGTERM).then_some(command).into_iter().collect();
        Self { mode, command, first_signal, terminated }
    }

    /// Whether the command gets this signal, which bellwether has received during the stop.
    pub(super) fn passes_on(&mut self, number: i32) -> bool {
        number != SIGTERM || self.terminated.insert(self.command)
    }

    /// The targets that get SIGTERM now, after the end of the command. `guardian` is the parent of all orphans.
    pub(super) fn orphans(&mut self, guardian: Pid, family: &[ProcessStat]) -> Vec<Pid> {
        let is_ending = |it: &ProcessStat| self.target_of(it) == self.command && !it.ignores(self.first_signal);
        let orphans: Vec<_> = family.iter().filter(|it| it.parent == guardian && !is_ending(it)).cloned().collect();
        self.terminate(&orphans)
    }

    /// Those of `family` that have not got SIGTERM.
    pub(super) fn spared(&self, mut family: Vec<ProcessStat>) -> Vec<ProcessStat> {
        family.retain(|process| !process.zombie && !self.terminated.contains(&self.target_of(process)));
        family
    }

    /// The targets that get SIGTERM now, so that all these processes have had it.
    pub(super) fn terminate(&mut self, processes: &[ProcessStat]) -> Vec<Pid> {
        let mut targets: Vec<Pid> = processes.iter().map(|process| self.target_of(process)).collect();
        targets.retain(|target| self.terminated.insert(*target));
        targets
    }

    const fn target_of(&self, process: &ProcessStat) -> Pid {
        match self.mode {
            KillMode::Group => process.group,
            KillMode::Mixed => process.pid,
        }
    }
}
