//! Decides how long the other processes of a command may outlive it while its right lasts.
//!
//! A shell dies of a signal at once, while its program cleans up. That program is *awaited*: it has the time that it
//! would have without the shell. All other processes are *tolerated* for some seconds, which is enough for the end of a
//! pipe and short enough for a daemon. A daemon starts a session of its own, so a process that is still in the command's
//! session after that time is taken for *unfinished* work.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_types::time::Instant;
use nix::unistd::Pid;
use signal_hook::consts::SIGTERM;

use super::processes::{ProcessStat, family_of};
use super::protocol::ProcessExit;

/// A compressor or a logger needs far less for what is left in its pipe, even on a busy machine. A command that leaves
/// a daemon behind ends this much later.
const TOLERATED_FOR: Duration = Duration::from_secs(5);

/// What the guardian must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeftoverAction {
    /// Send this signal to this group.
    Signal(Pid, i32),
    /// Say that the run waits for its processes.
    TellWait,
    /// Stop all that are left.
    Stop,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    CommandRuns,
    /// An awaited process may be left.
    Awaiting,
    Tolerating {
        until: Instant,
    },
}

/// The signals that have asked the command to end.
#[derive(Debug, Default)]
struct EndRequest {
    /// The last one.
    number: i32,
    /// The groups that have got it.
    reached: BTreeSet<Pid>,
    awaited: BTreeSet<Pid>,
}

/// The plan for the processes of one run. Each `family` is a list of its live processes.
#[derive(Debug, Default)]
pub(super) struct LeftoverPlan {
    phase: Phase,
    exit: Option<ProcessExit>,
    /// The command's own process, once it has ended. A standalone command's session has this number.
    command: Option<Pid>,
    request: Option<EndRequest>,
    /// The processes that have got SIGTERM. A second one could end their clean-up.
    terminated: BTreeSet<Pid>,
    tell_at: Option<Instant>,
}

impl LeftoverPlan {
    /// A signal that asks the command to end is about to go to the group of `leader`. `false`: it comes too late,
    /// because only tolerated processes are left.
    pub(super) fn on_request(&mut self, now: Instant, number: i32, leader: Pid, family: &[ProcessStat]) -> bool {
        let of_command = match self.phase {
            Phase::CommandRuns => family_of(leader, family.to_vec()),
            Phase::Awaiting => Vec::new(),
            // systemd signals all processes, so the shell can die before bellwether has passed the signal on.
            Phase::Tolerating { .. } if self.request.is_none() && self.has_ended_by(number) => {
                self.begin_to_await(now);
                family.to_vec()
            }
            Phase::Tolerating { .. } => return false,
        };
        let request = self.request.get_or_insert_default();
        (request.number, request.reached) = (number, [leader].into());
        request.awaited.retain(|pid| family.iter().any(|process| process.pid == *pid));
        // A background job that ignores this signal runs on, perhaps for ever.
        let may_end = |process: &&ProcessStat| !(process.is_background_job() && process.ignores(number));
        request.awaited.extend(of_command.iter().filter(may_end).map(|process| process.pid));
        self.note_signal(number, leader, family);
        true
    }

    /// The command's own process has ended.
    pub(super) fn on_end(&mut self, now: Instant, command: Pid, exit: Option<ProcessExit>) {
        (self.command, self.exit) = (Some(command), exit);
        // A command can outlive Ctrl-C or SIGHUP by hours. Then that signal says nothing about what it leaves.
        if !self.has_sent_sigterm() && self.request.as_ref().is_some_and(|it| !self.has_ended_by(it.number)) {
            self.request = None;
        }
        self.begin_to_await(now);
    }

    /// What is due after the end of the command. `guardian` is the parent of all orphans.
    pub(super) fn actions(&mut self, now: Instant, guardian: Pid, family: &[ProcessStat]) -> Vec<LeftoverAction> {
        let is_awaited =
            |process: &&ProcessStat| self.request.as_ref().is_some_and(|it| it.awaited.contains(&process.pid));
        let awaited: Vec<_> = family.iter().filter(is_awaited).collect();
        let Some(request) = self.request.as_mut().filter(|_| !awaited.is_empty()) else { return self.tolerate(now) };
        // Also from `Tolerating`, because one look at `/proc` can miss a process.
        self.phase = Phase::Awaiting;
        // A process with a parent is left to that parent, which may pass the signal on.
        let orphans = awaited.iter().filter(|process| process.parent == guardian);
        let groups: Vec<Pid> = orphans.map(|it| it.group).filter(|group| request.reached.insert(*group)).collect();
        let number = request.number;
        let mut actions = Vec::new();
        for group in groups {
            self.note_signal(number, group, family);
            actions.push(LeftoverAction::Signal(group, number));
        }
        actions.extend(self.tell_at.take_if(|at| now >= *at).map(|_| LeftoverAction::TellWait));
        actions
    }

    /// When [`Self::actions`] is due, even if no process ends.
    pub(super) const fn wake_at(&self) -> Option<Instant> {
        match self.phase {
            Phase::CommandRuns => None,
            Phase::Awaiting => self.tell_at,
            Phase::Tolerating { until } => Some(until),
        }
    }

    pub(super) const fn is_tolerating(&self) -> bool {
        matches!(self.phase, Phase::Tolerating { .. })
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.exit == Some(ProcessExit::Code(0))
    }

    /// Whether this process has work to do in the session that the command has led. A `sleep` has none, and a script
    /// leaves one whenever it kills its watchdog. What would follow the `sleep` is the work of a shell that is left too.
    pub(super) fn is_unfinished(&self, process: &ProcessStat) -> bool {
        self.command == Some(process.session) && process.name != "sleep"
    }

    pub(super) fn has_sent_sigterm(&self) -> bool {
        !self.terminated.is_empty()
    }

    pub(super) fn has_got_sigterm(&self, process: Pid) -> bool {
        self.terminated.contains(&process)
    }

    fn has_ended_by(&self, number: i32) -> bool {
        self.exit.map(ProcessExit::exit_code) == Some(ProcessExit::Signal(number).exit_code())
    }

    const fn begin_to_await(&mut self, now: Instant) {
        (self.phase, self.tell_at) = (Phase::Awaiting, Some(now.after(TOLERATED_FOR)));
    }

    fn tolerate(&mut self, now: Instant) -> Vec<LeftoverAction> {
        match self.phase {
            Phase::Awaiting => self.phase = Phase::Tolerating { until: now.after(TOLERATED_FOR) },
            Phase::Tolerating { until } if now >= until => return vec![LeftoverAction::Stop],
            Phase::Tolerating { .. } | Phase::CommandRuns => {}
        }
        Vec::new()
    }

    fn note_signal(&mut self, number: i32, group: Pid, family: &[ProcessStat]) {
        if number == SIGTERM {
            self.terminated.extend(family.iter().filter(|it| it.group == group).map(|it| it.pid));
        }
    }
}

#[cfg(test)]
mod tests {
    use signal_hook::consts::SIGINT;

    use super::LeftoverAction::{Signal, Stop, TellWait};
    use super::*;

    const GUARDIAN: Pid = Pid::from_raw(1);
    const SHELL: Pid = Pid::from_raw(2);

    fn at(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * 1_000_000_000)
    }

    fn process(pid: i32, parent: i32, group: i32) -> ProcessStat {
        let [pid, parent, group] = [pid, parent, group].map(Pid::from_raw);
        ProcessStat { pid, parent, group, session: SHELL, zombie: false, name: String::new(), ignored: 0, caught: 0 }
    }

    /// The shell has got this signal while it had these descendants, and has ended like this.
    fn after(number: i32, others: &[ProcessStat], exit: ProcessExit) -> LeftoverPlan {
        let mut plan = LeftoverPlan::default();
        assert!(plan.on_request(at(0), number, SHELL, &[&[process(2, 1, 2)], others].concat()));
        plan.on_end(at(0), SHELL, Some(exit));
        plan
    }

    fn is_only_tolerated(mut plan: LeftoverPlan, left: &[ProcessStat]) -> bool {
        [10, 14, 15].map(|seconds| plan.actions(at(seconds), GUARDIAN, left)) == [vec![], vec![], vec![Stop]]
    }

    #[test]
    fn a_program_is_awaited_without_a_limit_and_a_daemon_gets_its_time_afterwards() {
        let (program, daemon) = (process(3, 1, 2), process(4, 1, 4));
        let mut plan = after(SIGTERM, &[process(3, 2, 2), daemon.clone()], ProcessExit::Signal(SIGTERM));
        let both = [program, daemon];
        assert_eq!(
            [0, 5, 9].map(|seconds| plan.actions(at(seconds), GUARDIAN, &both)),
            [vec![], vec![TellWait], vec![]]
        );
        assert!(plan.has_got_sigterm(both[0].pid) && !plan.has_got_sigterm(both[1].pid));
        assert!(is_only_tolerated(plan, &both[1..]));
    }

    #[test]
    fn another_group_gets_each_signal_once_and_only_when_its_parent_is_gone() {
        let mut plan = after(SIGTERM, &[process(3, 2, 2), process(4, 3, 4)], ProcessExit::Code(0));
        assert_eq!(plan.actions(at(0), GUARDIAN, &[process(3, 1, 2), process(4, 3, 4)]), []);
        let left = [process(4, 1, 4)];
        assert_eq!(plan.actions(at(1), GUARDIAN, &left), [Signal(left[0].group, SIGTERM)]);
        assert_eq!(plan.actions(at(2), GUARDIAN, &left), []);
        assert!(plan.on_request(at(3), SIGINT, SHELL, &left));
        assert_eq!(plan.actions(at(3), GUARDIAN, &left), [Signal(left[0].group, SIGINT)]);
    }

    #[test]
    fn neither_a_background_job_that_ignores_the_signal_nor_what_an_old_signal_has_found_is_awaited() {
        let (job, left) = (ProcessStat { ignored: 0b110, ..process(3, 2, 2) }, [process(3, 1, 2)]);
        assert!(is_only_tolerated(after(SIGINT, std::slice::from_ref(&job), ProcessExit::Signal(SIGINT)), &left));
        assert!(!is_only_tolerated(after(SIGTERM, &[job], ProcessExit::Signal(SIGTERM)), &left));
        assert!(is_only_tolerated(after(SIGINT, &[process(3, 2, 2)], ProcessExit::Code(0)), &left));
    }

    #[test]
    fn a_background_job_in_go_or_java_is_not_awaited_after_ctrl_c() {
        let (program, left) = (ProcessStat { ignored: 0b010, ..process(3, 2, 2) }, [process(3, 1, 2)]);
        let job = ProcessStat { caught: 0b100, ..program.clone() };
        assert!(is_only_tolerated(after(SIGINT, &[job], ProcessExit::Signal(SIGINT)), &left));
        assert!(!is_only_tolerated(after(SIGINT, &[program], ProcessExit::Signal(SIGINT)), &left));
    }

    #[test]
    fn a_signal_after_the_end_is_in_time_only_if_the_shell_has_died_of_it() {
        for (exit, is_in_time) in [(ProcessExit::Signal(SIGTERM), true), (ProcessExit::Code(0), false)] {
            let (mut plan, left) = (LeftoverPlan::default(), [process(3, 1, 2)]);
            plan.on_end(at(0), SHELL, Some(exit));
            assert_eq!(plan.actions(at(0), GUARDIAN, &left), []);
            assert_eq!(plan.on_request(at(0), SIGTERM, SHELL, &left), is_in_time);
            assert_eq!(plan.actions(at(5), GUARDIAN, &left), [if is_in_time { TellWait } else { Stop }]);
        }
    }
}
