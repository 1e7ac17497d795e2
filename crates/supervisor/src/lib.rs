//! The work: the command of `bellwether exec`, and the hooks that run when this candidate starts and stops leading.
//!
//! Each run of a command has a *guardian*: a small process that stops the run in time, whatever happens to bellwether.
//! `sequence.rs` decides the order of the parts. `plan.rs` decides when which signal is sent, `drain.rs` who gets it in
//! a planned stop, and `leftovers.rs` how long processes may outlive their command.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs;
use std::future::pending;
use std::os::fd::OwnedFd;
use std::time::Duration;

use nix::sys::prctl;
use signal_hook::consts::SIGTERM;
use thiserror::Error;
use tokio::time::sleep;
use tracing::{error, info, warn};

mod config;
mod drain;
mod environment;
mod guardian;
mod input;
mod launch;
mod leftovers;
mod orphans;
mod plan;
mod processes;
mod protocol;
mod run;
mod sequence;
mod service;
mod standalone;
mod supervisor;

use bellwether_election::{CommandState, Event};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_types::ids::{OpId, Term};
use bellwether_types::time::{Instant, Until};

use self::protocol::{Deadline, LeftoverFate};
use self::run::{NOT_EXECUTABLE, Run, RunEvent, RunKind, THIS_PROGRAM};
use self::sequence::{RunEnd, SUCCESSFUL_RUN_MIN, WorkAction, WorkPart, WorkSequence};
use self::service::{Service, state_after};

pub use self::config::{KillMode, LAST_SIGTERM_LEAD, Restart, SHELL, WorkConfig};
pub use self::environment::Environment;
pub use self::guardian::{GuardianError, guard};
pub use self::input::RepeatableInput;
pub use self::orphans::OrphanReaper;
pub use self::service::CommandHealth;
pub use self::standalone::StandaloneCommand;
pub use self::supervisor::{CommandAdapter, Supervised, supervise};

/// Why the work cannot go on. The process then ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum WorkError {
    /// Another process killed the guardian, or it has a bug.
    #[error(
        "the guardian of the command was killed or did not respond; the command was killed, and this candidate has \
         stood down"
    )]
    GuardianDied,
    /// The system does not let this process adopt orphans.
    #[error("this process cannot adopt orphaned processes: {0}")]
    NoSubreaper(nix::errno::Errno),
    /// `/proc` is missing. The guardian is started from there, and it finds the command's processes there.
    #[error("{THIS_PROGRAM} cannot be used: is /proc mounted?")]
    NoProc,
}

/// Carries out the core's effects on the work.
#[derive(Debug)]
pub struct Work {
    config: Option<WorkConfig>,
    stop_time: Duration,
    environment: Environment,
    /// The lock file of `--state-dir`, and the sign of life of `--lock file`.
    locks: Vec<OwnedFd>,
    active: Option<ActiveWork>,
    /// The signal that told bellwether to stop. The command gets it first.
    first_signal: Option<i32>,
    reports: VecDeque<Event>,
    exit_code: Option<u8>,
    failure: Option<WorkError>,
}

/// The work of one leadership.
#[derive(Debug)]
struct ActiveWork {
    id: OpId,
    term: Term,
    until: Until,
    /// The last order to end.
    stop: Option<StopOrder>,
    sequence: WorkSequence,
    run: Option<Run>,
    service: Service,
    /// The deadline of the hook that runs. It does not depend on the lease.
    hook_deadline: Option<Deadline>,
}

#[derive(Clone, Copy, Debug)]
struct StopOrder {
    /// What is left at this time is killed.
    kill_at: Instant,
    is_planned: bool,
}

impl ActiveWork {
    /// Whether the command has the time of a planned stop. A hook never has.
    fn is_draining(&self) -> bool {
        self.stop.is_some_and(|stop| stop.is_planned)
            && self.sequence.running() == Some(WorkPart::Command)
            && self.service != Service::Unhealthy
            && !self.run.as_ref().is_some_and(Run::has_expired)
    }

    /// How to give the part that runs more time to stop.
    fn advice(&self) -> &'static str {
        if self.is_draining() {
            "to give it more time, raise --drain-timeout, and the grace period of its pod, container or service"
        } else {
            "to give it more time, raise --stop-timeout"
        }
    }

    /// Whether it is the command's turn, and the work has not been told to stop.
    fn wants_command(&self) -> bool {
        self.sequence.running() == Some(WorkPart::Command) && !self.sequence.is_stopping()
    }

    /// The part that ran has ended. Returns what the core must know of that.
    fn end_run(&mut self, now: Instant, outcome: RunEnd) -> Option<Event> {
        let outcome = std::mem::take(&mut self.service).judge(outcome);
        let state = if self.sequence.is_too_quick(now, outcome) {
            warn!(
                "the command has exited with 0 within {}, which --restart always counts as a failure; if it is meant to \
                 poll, give it a loop with a sleep",
                HumanDuration(SUCCESSFUL_RUN_MIN)
            );
            CommandState::Failed
        } else {
            state_after(outcome)
        };
        let report = self.wants_command().then_some(Event::Command(state));
        self.sequence.ended(now, outcome);
        report
    }

    /// The deadline of the part that runs or is about to start. The right to act does not limit on-stand-down, which
    /// undoes the work.
    fn deadline(&self, stop_time: Duration) -> Option<Deadline> {
        let until = Deadline::of(&self.until, stop_time);
        match (self.sequence.running()?, self.hook_deadline) {
            (WorkPart::OnStandDown, Some(hook_deadline)) => Some(hook_deadline),
            (WorkPart::OnLead, Some(hook_deadline)) => Some(until.at_most(&hook_deadline)),
            (WorkPart::OnLead | WorkPart::OnStandDown, None) | (WorkPart::Command, _) => Some(until),
        }
    }
}

impl Work {
    /// Starts nothing yet. Guardians hold `locks` open as long as they live. Needs a Tokio runtime that can run
    /// processes.
    ///
    /// # Errors
    /// When the system lacks what guardians need.
    pub fn new(
        config: Option<&WorkConfig>,
        environment: Environment,
        stop_time: Duration,
        locks: Vec<OwnedFd>,
    ) -> Result<Self, WorkError> {
        if config.is_some() {
            prepare()?;
        }
        Ok(Self {
            config: config.cloned(),
            stop_time,
            environment,
            locks,
            active: None,
            first_signal: None,
            reports: VecDeque::new(),
            exit_code: None,
            failure: None,
        })
    }

    /// Carries out `Effect::StartWork`: starts the first part.
    pub fn start(&mut self, id: OpId, term: Term, until: Until) {
        let Some(config) = &self.config else { return };
        assert!(self.active.is_none(), "no work is started before the one before has ended");
        let sequence = WorkSequence::begin(config, clock::now().boot);
        // The exit code of an earlier leadership must not become that of this process.
        self.exit_code = None;
        self.active = Some(ActiveWork {
            id,
            term,
            until,
            stop: None,
            sequence,
            run: None,
            service: Service::NotStarted,
            hook_deadline: None,
        });
        self.act();
    }

    /// Carries out `Effect::ExtendWork`: the right to act has a new end.
    pub fn extend(&mut self, id: OpId, until: Until) {
        let stop_time = self.stop_time;
        let Some(active) = self.active_work(id) else { return };
        active.until = until;
        if matches!(active.sequence.running(), Some(WorkPart::OnLead | WorkPart::Command))
            && let Some(deadline) = active.deadline(stop_time)
            && let Some(run) = &mut active.run
        {
            run.extend(deadline);
        }
    }

    /// Carries out `Effect::StopWork`: stops the work. What is left at `kill_at` is killed.
    pub fn stop(&mut self, id: OpId, kill_at: Instant) {
        self.order_stop(id, StopOrder { kill_at, is_planned: false });
    }

    /// Carries out `Effect::DrainWork`.
    pub fn drain(&mut self, id: OpId, kill_at: Instant) {
        self.order_stop(id, StopOrder { kill_at, is_planned: true });
    }

    fn order_stop(&mut self, id: OpId, order: StopOrder) {
        let Some(active) = self.active_work(id) else { return };
        if active.stop.replace(order).is_some() && active.sequence.running() == Some(WorkPart::Command) {
            return self.stop_run();
        }
        active.sequence.stop(clock::now().boot);
        self.act();
    }

    /// Passes on a signal that bellwether received. `stops`: the signal stops bellwether; the command is then stopped
    /// with it first.
    pub fn forward(&mut self, number: i32, stops: bool) {
        if self.config.as_ref().is_none_or(|config| config.command.is_none()) {
            return;
        }
        let active = self.active.as_mut().filter(|active| active.sequence.running() == Some(WorkPart::Command));
        match active {
            Some(ActiveWork { sequence, run: Some(run), .. }) if !stops || sequence.is_stopping() => run.signal(number),
            Some(_) | None if stops => self.first_signal = Some(number),
            Some(_) | None => {}
        }
    }

    /// Whether the command of `bellwether exec` runs.
    #[must_use]
    pub fn runs_command(&self) -> bool {
        self.active.as_ref().is_some_and(|active| active.sequence.running() == Some(WorkPart::Command))
    }

    /// Whether the command has started, and has not begun to end. Only then does its probe mean anything.
    #[must_use]
    pub fn is_command_in_service(&self) -> bool {
        self.active.as_ref().is_some_and(|active| {
            active.service == Service::Started
                && !active.sequence.is_stopping()
                && !active.run.as_ref().is_some_and(Run::is_ending)
        })
    }

    /// Acts on a judgement of `--command-health`.
    pub fn on_health(&mut self, health: CommandHealth) {
        let is_in_service = self.is_command_in_service();
        let Some(ActiveWork { run: Some(run), service, .. }) = self.active.as_mut().filter(|_| is_in_service) else {
            return;
        };
        match health {
            CommandHealth::Healthy => {
                info!("the command is healthy");
                self.reports.push_back(Event::Command(CommandState::Working));
            }
            CommandHealth::Unhealthy(cause) => {
                warn!("stopping the command, because it has failed --command-health: {cause}");
                *service = Service::Unhealthy;
                run.stop(SIGTERM, clock::now().boot.after(self.stop_time));
            }
        }
    }

    /// The next event for the core. Cancel-safe.
    pub async fn next_report(&mut self) -> Event {
        loop {
            if let Some(report) = self.reports.pop_front() {
                return report;
            }
            match &mut self.active {
                Some(ActiveWork { run: Some(run), .. }) => {
                    let event = run.next().await;
                    self.handle_run_event(event);
                }
                Some(ActiveWork { sequence, .. }) => match sequence.pause_left(clock::now().boot) {
                    Some(pause) => {
                        sleep(pause).await;
                        sequence.due(clock::now().boot);
                        self.act();
                    }
                    None => return pending().await,
                },
                None => return pending().await,
            }
        }
    }

    /// The exit code of the command, if this process ends because the command has ended.
    ///
    /// # Errors
    /// When the guardian died.
    pub fn ending(&self) -> Result<Option<u8>, WorkError> {
        self.failure.map_or(Ok(self.exit_code), Err)
    }

    fn active_work(&mut self, id: OpId) -> Option<&mut ActiveWork> {
        self.active.as_mut().filter(|active| active.id == id)
    }

    fn handle_run_event(&mut self, event: RunEvent) {
        let Some(active) = &mut self.active else { return };
        let part = active.sequence.running().map_or("", WorkPart::as_str);
        match event {
            RunEvent::Started(pid) => {
                info!(pid = pid.as_raw(), term = active.term.token.0, "{part} runs");
                active.sequence.started(clock::now().boot);
                if active.wants_command() {
                    active.service = Service::Started;
                    let is_probed = self.config.as_ref().is_some_and(|config| config.is_probed);
                    let state = if is_probed { CommandState::Starting } else { CommandState::Working };
                    self.reports.push_back(Event::Command(state));
                }
            }
            RunEvent::Left(report) if report.fate == LeftoverFate::Interrupted && active.is_draining() => {
                let advice = "if they should finish, raise --drain-timeout; otherwise make the command stop them, or change --kill-mode from mixed to group";
                warn!("{part} {}; {advice}", report.words());
            }
            RunEvent::Left(report) => warn!("{part} {}", report.words()),
            RunEvent::Ended(outcome) => {
                if active.run.as_ref().is_some_and(Run::was_killed) {
                    warn!("{part} did not stop in time, and was killed; {}", active.advice());
                }
                let was_draining = active.is_draining();
                active.run = None;
                let is_hook = active.hook_deadline.take().is_some();
                let (stopping, now) = (active.sequence.is_stopping(), clock::now().boot);
                self.reports.extend(active.end_run(now, outcome));
                let again_in = active.sequence.pause_left(now);
                // A planned stop can overtake the start, and then no renewal was late.
                if !(was_draining && outcome == RunEnd::CutShort) {
                    log_end(part, is_hook, outcome, stopping, again_in);
                }
                self.act();
            }
        }
    }

    /// Carries out the actions of the sequence.
    fn act(&mut self) {
        while let Some(active) = &mut self.active {
            let Some(act) = active.sequence.next_action() else { break };
            let id = active.id;
            match act {
                WorkAction::Begin(part) => self.begin(part),
                WorkAction::Stop => self.stop_run(),
                WorkAction::HookSucceeded => self.reports.push_back(Event::HookSucceeded),
                WorkAction::Failed => self.reports.push_back(Event::WorkFailed { id }),
                WorkAction::Finished(code) => {
                    self.exit_code = Some(code);
                    self.reports.push_back(Event::WorkFinished { id });
                }
                WorkAction::GuardianDied => {
                    self.failure = Some(WorkError::GuardianDied);
                    // The process must also end if the work was being stopped anyway and the candidate would have
                    // stayed.
                    self.reports.push_back(Event::Stop);
                }
                WorkAction::Stopped => {
                    self.active = None;
                    self.reports.push_back(Event::WorkStopped { id });
                }
            }
        }
    }

    fn begin(&mut self, part: WorkPart) {
        let (Some(config), Some(active)) = (&self.config, &mut self.active) else { return };
        let command = match part {
            WorkPart::OnLead => shell(config.on_lead.as_deref()),
            WorkPart::Command => config.command.clone().unwrap_or_default(),
            WorkPart::OnStandDown => shell(config.on_stand_down.as_deref()),
        };
        let is_hook = part != WorkPart::Command;
        let hook_deadline = Deadline::within(clock::now().boot, config.hook_timeout, self.stop_time);
        active.hook_deadline = is_hook.then_some(hook_deadline);
        let environment = self.environment.clone().with([("BELLWETHER_TERM", active.term.token.0.to_string())]);
        let Some(deadline) = active.deadline(self.stop_time) else { return };
        let kill_mode = if is_hook { KillMode::Group } else { config.kill_mode };
        let kind = RunKind::Leader { locks: &self.locks, is_hook, kill_mode };
        match Run::start(&command, &environment, kind, deadline) {
            Ok(run) => active.run = Some(run),
            Err(error) => {
                error!(%error, "no guardian can be started for {}", part.as_str());
                self.reports.extend(active.end_run(clock::now().boot, RunEnd::Refused(NOT_EXECUTABLE)));
            }
        }
    }

    fn stop_run(&mut self) {
        let Some(active) = &mut self.active else { return };
        let part = active.sequence.running();
        let first = self.first_signal.take().filter(|_| part == Some(WorkPart::Command)).unwrap_or(SIGTERM);
        let (now, is_draining) = (clock::now().boot, active.is_draining());
        let (Some(run), Some(StopOrder { kill_at, .. })) = (&mut active.run, active.stop) else { return };
        let kill_at = if is_draining { kill_at } else { kill_at.min(now.after(self.stop_time)) };
        info!(
            signal = first,
            left_ms = kill_at.since(now).as_millis(),
            "stopping {}",
            part.map_or("", WorkPart::as_str)
        );
        if is_draining { run.drain(first, kill_at) } else { run.stop(first, kill_at) }
    }
}

/// Prepares this process for its guardians.
///
/// # Errors
/// When the system lacks what guardians need.
pub fn prepare() -> Result<(), WorkError> {
    // If a guardian is killed, this process adopts the processes that the guardian leaves behind.
    prctl::set_child_subreaper(true).map_err(WorkError::NoSubreaper)?;
    fs::metadata(THIS_PROGRAM).map_err(|_error| WorkError::NoProc)?;
    Ok(())
}

/// The command that runs a hook.
fn shell(line: Option<&str>) -> Vec<OsString> {
    [SHELL, "-c", line.unwrap_or_default()].map(OsString::from).to_vec()
}

fn log_end(part: &str, is_hook: bool, outcome: RunEnd, stopping: bool, again_in: Option<Duration>) {
    let next = again_in.map_or_else(String::new, |pause| format!("; it runs again in {pause:?}"));
    match outcome {
        RunEnd::Exited(ending) if stopping || ending.exit_code() == 0 => info!("{part} has ended, {ending}{next}"),
        RunEnd::Exited(ending) => warn!("{part} has failed, {ending}{next}"),
        RunEnd::Refused(_) => warn!("{part} could not be started{next}"),
        RunEnd::CutShort if is_hook => warn!("{part} was stopped, because its time limit was reached{next}"),
        RunEnd::CutShort => warn!("{part} was stopped, because the right to lead was not renewed in time{next}"),
        RunEnd::GuardianDied => error!("the guardian of {part} has died; its processes were killed"),
    }
}
