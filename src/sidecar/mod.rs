//! The sidecar's main loop, which connects the election with signals, the HTTP API, the pod's label, the command and
//! the state directory. Start with `Process::run`.

mod config;
mod error;
mod heartbeat_port;
mod leader_port;
mod locks;
mod pod_reports;
mod random;
mod rollout_gate;
mod start;
pub mod state_dir;

use std::convert::Infallible;
use std::sync::Arc;

use bellwether_election::{AppHealth, Effect, Event, Notice};
use bellwether_kubernetes_pod::{KubernetesReport, PodLabel};
use bellwether_process::clock;
use bellwether_process::signals::{Signal, Signals};
use bellwether_proxy::LeaderPort;
use bellwether_store::LockReport;
use bellwether_supervisor::{OrphanReaper, Work};
use bellwether_types::ids::OpId;
use bellwether_types::time::{ClockReading, Instant};
use futures_util::FutureExt as _;
use futures_util::future::OptionFuture;
use signal_hook::consts::{SIGINT, SIGTSTP};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tracing::{info, warn};

pub use self::config::{Config, Preference};
pub use self::error::SidecarError;
use self::leader_port::observe;
use self::locks::SidecarLocks;
use self::random::random;
use self::rollout_gate::FirstProbe;
use self::state_dir::StateDir;
use crate::api::{HttpError, Shared};
use crate::driver::{Election, TURN_INTERVAL_MAX, Turn};
use crate::health::{AppHealthReport, AppProbes, CommandProbes, StopReason};
use crate::heartbeat::Heartbeat;
use crate::survey::Suspicion;
use crate::telemetry::metrics::Metrics;
use crate::telemetry::report::{LeadEvents, Reporter, warning_event};

/// Runs the sidecar until its candidate has stopped. Returns the command's exit code if that exit caused the stop.
///
/// # Errors
/// When the sidecar cannot start, or one of its tasks has ended: see [`SidecarError`].
pub async fn run(mut config: Config) -> Result<Option<u8>, SidecarError> {
    start::start(&mut config).await?.run(&config).await
}

/// An input that wakes the main loop for one turn.
#[expect(clippy::large_enum_variant, reason = "each value is handled at once, and none is kept")]
enum Input {
    Tick,
    Event(Event),
    ApiServer(KubernetesReport),
    Signal(Signal),
}

struct Process {
    election: Election,
    heartbeat: Option<Heartbeat>,
    pod_label: PodLabel,
    /// The name of the pod, if it is labelled.
    own_pod: Option<String>,
    work: Work,
    /// Whether the sidecar runs a command or hooks.
    has_work: bool,
    orphans: OrphanReaper,
    app_probes: AppProbes,
    command_probes: Option<CommandProbes>,
    /// Whether to warn if `--app-health` fails: it may be probing the command, which starts only after a success.
    may_await_own_command: bool,
    first_probe: watch::Sender<FirstProbe>,
    locks: SidecarLocks,
    shared: Arc<Shared>,
    metrics: Arc<Metrics>,
    reporter: Reporter,
    lead_events: LeadEvents,
    suspicion: Suspicion,
    /// Notices that are not in the log yet, with the time at which each happened.
    unlogged: Vec<(Notice, ClockReading)>,
    signals: Signals,
    commands: mpsc::Receiver<Event>,
    /// The tasks that serve HTTP. They end only with an error.
    listeners: JoinSet<HttpError>,
    leader_port: Option<LeaderPort>,
    /// The task, if any, that waits until all 200 responses have been sent and have expired.
    expiry_waits: JoinSet<OpId>,
    /// The id of an `AwaitResponseExpiry` effect that found no valid response. The next turn reports its completion.
    expired_at_once: Option<OpId>,
    /// Saves the lease and the term, so that a restarted sidecar can resume the term.
    state_dir: Option<StateDir>,
}

impl Process {
    async fn run(mut self, config: &Config) -> Result<Option<u8>, SidecarError> {
        self.shared.mark_ready();
        let mut next_step = self.run_effects(clock::now());
        self.write_log().await;
        while next_step == NextStep::Continue {
            let input = self.wait().await?;
            self.shared.record_turn();
            next_step = self.turn(clock::now(), input);
            if next_step == NextStep::Exit {
                // No turn follows, and `write_log` would postpone the log while this field is set.
                self.expired_at_once = None;
            }
            self.write_log().await;
        }
        self.finish(config).await
    }

    /// Shuts down once the candidate has stopped. The API still serves, so that jobs, named locks and shards can end.
    async fn finish(self, config: &Config) -> Result<Option<u8>, SidecarError> {
        // If this sidecar is the deputy, closing its heartbeat connection lets the leader replace it at once.
        drop(self.heartbeat);
        let Self { election, app_probes, pod_label, state_dir, leader_port, mut locks, shared, .. } = self;
        let drained_by = locks.drain(clock::now().boot);
        let drain = async {
            // The named locks end after the jobs, because a job may need its locks until it has finished.
            shared.running_jobs().ended(drained_by).await;
            locks.finish().await
        };
        let leave = async {
            pod_label.finish().await;
            if let Some(state_dir) = state_dir {
                state_dir.finish().await;
            }
            // Drop these without waiting for the leader port or the named locks, because a store's open files can tell
            // other candidates that this process is alive.
            drop((election, app_probes));
        };
        let close_port = async {
            let Some((port, port_config)) = leader_port.zip(config.leader_port.as_ref()) else {
                return Ok::<_, SidecarError>(());
            };
            let seed = random()?;
            Ok(Box::pin(port.finish(async |views| observe(&config.election, port_config, seed, views).await)).await?)
        };
        let ((), closed, released) = tokio::select! {
            all = async { tokio::join!(leave, close_port, drain) } => all,
            never = keep_livez_up(&shared) => match never {},
        };
        closed?;
        released?;
        Ok(self.work.ending()?)
    }

    /// Waits for one input. Every branch is cancel-safe.
    async fn wait(&mut self) -> Result<Input, SidecarError> {
        if let Some(id) = self.expired_at_once.take() {
            return Ok(Input::Event(Event::ResponsesExpired { id }));
        }
        // A second Ctrl-C is for the command, whose stop has a time limit. The sidecar must stay to release the lock.
        self.signals.exempt(if self.work.runs_command() { &[SIGINT] } else { &[] });
        tokio::select! {
            report = self.election.next_input() => Ok(match report? {
                None => Input::Tick,
                Some(LockReport::Event(event)) => Input::Event(event),
                Some(LockReport::ApiServer(call)) => {
                    Input::ApiServer(call.map_or_else(KubernetesReport::Failed, KubernetesReport::Recovered))
                }
            }),
            Some(event) = OptionFuture::from(self.heartbeat.as_mut().map(Heartbeat::next_event)) => {
                Ok(Input::Event(Event::Heartbeat(event?)))
            }
            signal = self.signals.next() => Ok(Input::Signal(signal)),
            report = self.work.next_report() => Ok(Input::Event(report)),
            Some(health) = OptionFuture::from(self.command_probes.as_mut().map(CommandProbes::next_judgement)) => {
                self.work.on_health(health);
                Ok(Input::Tick)
            }
            report = self.app_probes.next_report() => Ok(match report? {
                AppHealthReport::Cause(cause) => Input::Event(Event::AppHealthCause(cause)),
                AppHealthReport::Health(health) => Input::Event(Event::AppHealth(health)),
                AppHealthReport::PodCondition(it) => Input::Event(Event::PodCondition(it)),
                AppHealthReport::PodDeleted(deadline) => Input::Event(Event::PodDeleted { deadline }),
                AppHealthReport::Warning(note) => {
                    self.pod_label.warn(note);
                    Input::Tick
                }
                AppHealthReport::Gone => Input::Event(Event::AppExit),
                AppHealthReport::NobodyAsks => Input::Event(Event::ClientsGone),
                AppHealthReport::ApiServer(report) => Input::ApiServer(report),
            }),
            report = self.shared.workers().next_report() => Ok(Input::Event(Event::Worker(report))),
            report = self.pod_label.next_report() => Ok(Input::ApiServer(report?)),
            Some(command) = self.commands.recv() => Ok(Input::Event(command)),
            Some(id) = self.expiry_waits.join_next() => Ok(Input::Event(Event::ResponsesExpired { id: id? })),
            Some(ended) = self.listeners.join_next() => Err(ended?.into()),
            Some(failed) = OptionFuture::from(self.leader_port.as_mut().map(LeaderPort::failed)) => Err(failed.into()),
            died = self.locks.died() => Err(died.into()),
            Some(died) = OptionFuture::from(self.state_dir.as_mut().map(StateDir::died)) => Err(died.into()),
        }
    }

    fn turn(&mut self, now: ClockReading, input: Input) -> NextStep {
        let turn = match input {
            Input::Tick => Turn::Tick,
            Input::Event(event) => {
                if matches!(event, Event::Stop | Event::WorkFinished { .. }) {
                    self.app_probes.stopping(StopReason::Finished);
                }
                self.first_probe.send_if_modified(|probe| probe.on_event(&event));
                if let Event::AppHealth(health) = event {
                    self.locks.client.set_health(health == AppHealth::Healthy);
                    self.may_await_own_command = false;
                }
                if let Event::AppHealthCause(cause) = &event {
                    self.lead_events.on_health_cause(cause.clone());
                }
                if let Event::AppHealthCause(Some(cause)) = &event
                    && std::mem::take(&mut self.may_await_own_command)
                {
                    warn!(
                        "the command does not start before --app-health succeeds: {cause}. To probe the command itself, \
                         use --command-health instead"
                    );
                }
                Turn::Event(event)
            }
            Input::ApiServer(report) => self.handle_report(now.boot, report),
            Input::Signal(signal) => self.handle_signal(now.boot, signal),
        };
        if let Some(view) = self.election.turn(now, turn) {
            if let Some(deadline) = view.ends_by {
                self.locks.end_by(now.boot, deadline);
            }
            if let Some(port) = &self.leader_port {
                port.publish(view);
            }
        }
        if self.locks.is_ending()
            && !self.shared.has_unfinished_work()
            && !self.election.candidate().awaits_application()
        {
            self.locks.client.stop();
        }
        let next_step = self.run_effects(now);
        self.election.query_term_end(now);
        let candidate = self.election.candidate();
        self.suspicion.on_turn(now.boot, candidate.view(), candidate.record_wait());
        if let Some(heartbeat) = &self.heartbeat {
            heartbeat.set_idle(candidate.is_idle(now));
        }
        if let Some(probes) = &mut self.command_probes {
            // In a pod that is being deleted, a preStop hook may close the command's port before any signal comes.
            probes.follow(self.work.is_command_in_service() && candidate.view().ends_by.is_none());
        }
        self.orphans.reap_if_due(now.boot);
        next_step
    }

    fn handle_report(&mut self, now: Instant, report: KubernetesReport) -> Turn {
        self.metrics.observe_api_server(&report);
        self.reporter.report_api_server(&report);
        if let Some(note) = report.warning() {
            self.pod_label.warn(note);
        }
        pod_reports::event_of(report, now, self.own_pod.as_deref()).map_or(Turn::Other, Turn::Event)
    }

    /// Logs the pending notices and records their events, after yielding so that this turn's requests to the store go first:
    /// a log line takes as long as a request, and another candidate may be waiting for the lock. If `expired_at_once` is
    /// set, the next turn may release the lock, so logging is postponed until after that turn.
    async fn write_log(&mut self) {
        if self.expired_at_once.is_some() {
            return;
        }
        if !self.unlogged.is_empty() {
            tokio::task::yield_now().await;
        }
        let view = self.election.candidate().view();
        for (notice, at) in self.unlogged.drain(..) {
            self.reporter.report(&notice, at, view.ability.obstacle());
            for event in self.lead_events.on_notice(&notice, clock::now(), view) {
                self.pod_label.record(event);
            }
            if let Some(note) = warning_event(&notice) {
                self.pod_label.warn(note);
            }
        }
        if let Some(event) = self.lead_events.poll(clock::now().boot, view) {
            self.pod_label.record(event);
        }
    }

    fn run_effects(&mut self, now: ClockReading) -> NextStep {
        while let Some(effect) = self.election.next_effect() {
            match effect {
                Effect::Heartbeat(effect) => {
                    self.heartbeat
                        .as_mut()
                        .expect("only a candidate with a heartbeat port sends one")
                        .carry_out(effect);
                }
                Effect::AwaitResponseExpiry(id) => self.await_response_expiry(id),
                Effect::SetLabel(update) => self.pod_label.set(update),
                Effect::StartWork { id, term, until } => self.work.start(id, term, until),
                Effect::ExtendWork { id, until } => self.work.extend(id, until),
                Effect::DrainWork { id, kill_at } => self.work.drain(id, kill_at),
                Effect::StopWork { id, kill_at } => self.work.stop(id, kill_at),
                Effect::SaveState(state) => {
                    if let Some(state_dir) = &self.state_dir {
                        state_dir.save(state);
                    }
                }
                Effect::DeleteState => {
                    if let Some(state_dir) = &self.state_dir {
                        state_dir.forget();
                    }
                }
                Effect::Tell(notice) => {
                    self.metrics.observe(&notice);
                    self.suspicion.on_notice(&notice);
                    self.unlogged.push((notice, now));
                }
                Effect::Exit => return NextStep::Exit,
                Effect::Etcd(_) | Effect::Record(_) => unreachable!("the lock asks only for what is of its own store"),
            }
        }
        NextStep::Continue
    }

    fn await_response_expiry(&mut self, id: OpId) {
        // Abort an earlier wait that has outlasted its step-down, or it would go on to wait for the next term's owner.
        self.expiry_waits = JoinSet::new();
        let responses = Arc::clone(self.shared.valid_responses());
        let mut expired = Box::pin(async move { responses.all_expired().await });
        if expired.as_mut().now_or_never().is_some() {
            self.expired_at_once = Some(id);
            return;
        }
        self.expiry_waits.spawn(async move {
            expired.await;
            id
        });
    }

    /// Forwards the signal to the command, and then handles it in the sidecar.
    fn handle_signal(&mut self, now: Instant, signal: Signal) -> Turn {
        self.work.forward(signal.number(), matches!(signal, Signal::Stop(_)));
        match signal {
            Signal::Stop(_) => {
                self.app_probes.stopping(StopReason::Signal);
                // A command or hook may need named locks and shards while it stops. In that case `finish` drains them.
                if !self.has_work {
                    self.locks.drain(now);
                }
                return Turn::Event(Event::Stop);
            }
            Signal::Reload => self.reload(),
            Signal::Other(SIGTSTP) => warn!(
                "SIGTSTP (Ctrl-Z) goes only to the command. If that stops it, this replica still leads; SIGCONT continues it"
            ),
            Signal::Other(_) => {}
        }
        Turn::Other
    }

    fn reload(&mut self) {
        match self.election.reload() {
            Ok(()) => info!("certificates and password are being read again"),
            Err(error) => warn!(%error, "cannot read the new certificates and password; the old ones stay in use"),
        }
    }
}

/// Keeps `/livez` at 200 after the loop has ended.
async fn keep_livez_up(shared: &Shared) -> Infallible {
    loop {
        tokio::time::sleep(TURN_INTERVAL_MAX).await;
        shared.record_turn();
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextStep {
    Continue,
    Exit,
}
