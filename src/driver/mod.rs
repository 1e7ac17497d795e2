//! The driver: the one loop that does IO for the candidate.
//!
//! Each turn has these steps, in this order:
//!
//! 1. Wait for one input or the deadline.
//! 2. Read the clock.
//! 3. If the deadline has passed, let the candidate handle that.
//! 4. Give the input to the candidate.
//! 5. **Publish the view.**
//! 6. Run the effects.
//!
//! So clients get 503 before the lock is released.

mod start;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::OptionFuture;
use signal_hook::consts::SIGTSTP;
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinError, JoinSet};
use tracing::{info, warn};

use crate::app_health::{AppHealthError, AppHealthReport, AppProbes, StopReason};
use crate::clock;
use crate::config::Config;
use crate::election::{Candidate, ClockReading, Effect, Event, Holder, Nonce, Notice, OpId, Recovery, Settings, View};
use crate::http::{HttpError, LocalApi, Shared, SidecarInfo, Telemetry, follow_jobs, install_sigcont_handler};
use crate::jobs::Jobs;
use crate::kubernetes::{KubernetesError, KubernetesReport, PodLabel};
use crate::leader_port::{BoundPort, LeaderPort, LeaderPortError, Observer};
use crate::metrics::Metrics;
use crate::report::Reporter;
use crate::signals::{Signal, Signals, restore_default_sigchld};
use crate::state_dir::{StateDir, StateDirError};
use crate::store::{Store, StoreError, StoreOutput};
use crate::work::{OrphanReaper, Work, WorkError};
use start::{api_server_use, log_start, raise_file_limit, random, settings};

/// The loop turns at least this often. Timers do not run while the machine sleeps, so a deadline can pass before its
/// timer fires. `/livez` also needs a recent turn.
const TURN_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Resignations that wait for the loop, which handles each in microseconds. Further ones are refused.
const COMMANDS_MAX: usize = 4;

/// Why the driver ended without an orderly shutdown.
#[derive(Debug, Error)]
pub enum DriverError {
    /// The adapter of the lock's store cannot be set up, or has a bug.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A listener cannot be opened, or has ended.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The leader port cannot start, or has ended.
    #[error(transparent)]
    LeaderPort(#[from] LeaderPortError),
    /// The process cannot listen for signals.
    #[error("cannot listen for signals: {0}")]
    Signals(#[source] io::Error),
    /// There are too many open files.
    #[error("cannot open another file: {0}; raise the limit of open files (ulimit -n)")]
    Descriptors(#[source] io::Error),
    /// The system gives no random numbers.
    #[error("cannot get random numbers from the system")]
    NoRandomness,
    /// The work cannot be run or supervised.
    #[error(transparent)]
    Work(#[from] WorkError),
    /// A task for the pod's label has ended: a bug.
    #[error(transparent)]
    Kubernetes(#[from] KubernetesError),
    /// The task that checks the application's health has ended: a bug.
    #[error(transparent)]
    AppHealth(#[from] AppHealthError),
    /// The folder of `--state-dir` cannot be used.
    #[error(transparent)]
    StateDir(#[from] StateDirError),
    /// One of the driver's own tasks panicked: a bug.
    #[error("a task of the driver ended: {0}")]
    Task(#[from] JoinError),
}

/// Runs a candidate until it has stopped. Returns the command's exit code if the end of the command was the reason.
///
/// # Errors
/// When it cannot start, or one of its tasks has ended: see [`DriverError`].
pub async fn run(config: Config) -> Result<Option<u8>, DriverError> {
    Driver::start(&config).await?.run(&config).await
}

/// What can wake the loop.
#[expect(clippy::large_enum_variant, reason = "each value is handled at once, and none is kept")]
enum DriverInput {
    /// The deadline has passed, or nothing has happened for `TURN_INTERVAL_MAX`.
    Tick,
    Event(Event),
    ApiServer(KubernetesReport),
    Signal(Signal),
}

struct Driver {
    candidate: Candidate,
    store: Store,
    pod_label: PodLabel,
    work: Work,
    orphans: OrphanReaper,
    app_probes: AppProbes,
    shared: Arc<Shared>,
    view: watch::Sender<Arc<View>>,
    metrics: Arc<Metrics>,
    reporter: Reporter,
    /// Notices that are not in the log yet, with the time at which each happened.
    unlogged: Vec<(Notice, ClockReading)>,
    signals: Signals,
    commands: mpsc::Receiver<Event>,
    /// The listeners. They end only with an error.
    listeners: JoinSet<HttpError>,
    leader_port: Option<LeaderPort>,
    /// Tasks that wait until the answers given out have been sent and have expired.
    settlements: JoinSet<OpId>,
    /// The id of a `SettleAnswers` effect that had no answer to wait for.
    settled: Option<OpId>,
    /// Saves lease and term for the next process.
    state_dir: Option<StateDir>,
}

impl Driver {
    async fn start(config: &Config) -> Result<Self, DriverError> {
        restore_default_sigchld().map_err(DriverError::Signals)?;
        let signals = Signals::listen(config.runs_a_command()).map_err(DriverError::Signals)?;
        install_sigcont_handler().map_err(DriverError::Signals)?;
        let port_files = raise_file_limit(config);
        let mut state_dir = StateDir::of(config).await?;
        let local_api = LocalApi::bind(&config.http).await?;
        let telemetry = Telemetry::bind(config.telemetry).await?;
        let bound_port = OptionFuture::from(config.leader_port.as_ref().map(BoundPort::bind)).await.transpose()?;
        let nonce = Nonce(random()?);
        let store = Store::new(config, &Holder::of(&config.election.identity, nonce))?;
        let pod_label = PodLabel::start(&config.pod_label, &config.election.identity, config.part);
        let sign_of_life = store.sign_of_life().map(|file| file.try_clone_to_owned());
        let locks = state_dir.iter().map(StateDir::try_clone_lock).chain(sign_of_life);
        let work = Work::new(config, locks.collect::<Result<_, _>>().map_err(DriverError::Descriptors)?)?;
        let recovery = state_dir.as_mut().map_or(Recovery::Nothing, StateDir::inherit);
        let settings = Settings { nonce, recovery, remembers: state_dir.is_some(), ..settings(config, &pod_label)? };
        let candidate = Candidate::new(settings, clock::now());
        let metrics = Metrics::new(&config.election.name, &config.timings, api_server_use(config, &pod_label));
        let metrics = Arc::new(metrics.expect("each metric has a name of its own"));
        let (view, published) = watch::channel(Arc::new(candidate.view().clone()));
        let (commander, commands) = mpsc::channel(COMMANDS_MAX);
        let shared = Shared::new(
            SidecarInfo::of(config),
            clock::now,
            published,
            commander,
            Arc::clone(&metrics),
            Jobs::of(config),
        );
        let app_probes = AppProbes::start(config.app_health.as_ref());
        log_start(config, &local_api, &telemetry);
        Reporter::announce_label(config);
        let mut listeners = JoinSet::new();
        listeners.spawn(local_api.serve(Arc::clone(&shared)));
        listeners.spawn(telemetry.serve(Arc::clone(&shared)));
        listeners.spawn(follow_jobs(Arc::clone(&shared)));
        let first_view = Arc::clone(&view.borrow());
        let leader_port =
            bound_port.map(|port| port.serve(&config.election, Arc::clone(&shared), &metrics, first_view, port_files));
        Ok(Self {
            candidate,
            store,
            pod_label,
            work,
            orphans: OrphanReaper::new(clock::now().boot),
            app_probes,
            shared,
            view,
            metrics,
            reporter: Reporter::to_stdout(config),
            unlogged: Vec::new(),
            signals,
            commands,
            listeners,
            leader_port,
            settlements: JoinSet::new(),
            settled: None,
            state_dir,
        })
    }

    async fn run(mut self, config: &Config) -> Result<Option<u8>, DriverError> {
        self.shared.ready();
        let mut next_step = self.run_effects(clock::now());
        self.write_log().await;
        while next_step == NextStep::Continue {
            let input = self.wait().await?;
            self.shared.heartbeat();
            next_step = self.turn(clock::now(), input);
            if next_step == NextStep::Exit {
                // The candidate needs no more events, and `write_log` writes nothing while this is set.
                self.settled = None;
            }
            self.write_log().await;
        }
        let Self { store, app_probes, pod_label, state_dir, leader_port, .. } = self;
        let leave = async {
            pod_label.finish().await;
            if let Some(state_dir) = state_dir {
                state_dir.finish().await;
            }
            // They must not last as long as the leader port: a store's open files can show that the process lives.
            drop((store, app_probes));
        };
        let close_port = async {
            let Some(port) = leader_port else { return Ok::<_, DriverError>(()) };
            Ok(Box::pin(port.finish(Observer::new(config, random()?))).await?)
        };
        tokio::join!(leave, close_port).1?;
        Ok(self.work.ending()?)
    }

    /// Waits for one input. Every branch is cancel-safe.
    async fn wait(&mut self) -> Result<DriverInput, DriverError> {
        if let Some(id) = self.settled.take() {
            return Ok(DriverInput::Event(Event::AnswersSettled { id }));
        }
        let max_wait = self.max_wait(clock::now());
        tokio::select! {
            news = self.store.next_news() => Ok(match news? {
                StoreOutput::Event(event) => DriverInput::Event(event),
                StoreOutput::ApiServer(report) => DriverInput::ApiServer(report),
            }),
            signal = self.signals.next() => Ok(DriverInput::Signal(signal)),
            report = self.work.next_report() => Ok(DriverInput::Event(report)),
            report = self.app_probes.next_report() => Ok(match report? {
                AppHealthReport::Cause(cause) => DriverInput::Event(Event::AppHealthCause(cause)),
                AppHealthReport::Health(health) => DriverInput::Event(Event::AppHealth(health)),
                AppHealthReport::PodCondition(it) => DriverInput::Event(Event::PodCondition(it)),
                AppHealthReport::PodDeleted(deadline) => DriverInput::Event(Event::PodDeleted { deadline }),
                AppHealthReport::Gone => DriverInput::Event(Event::AppExit),
                AppHealthReport::NobodyAsks => DriverInput::Event(Event::ClientsGone),
                AppHealthReport::ApiServer(report) => DriverInput::ApiServer(report),
            }),
            report = self.pod_label.next_report() => Ok(DriverInput::ApiServer(report?)),
            Some(command) = self.commands.recv() => Ok(DriverInput::Event(command)),
            Some(settled) = self.settlements.join_next() => Ok(DriverInput::Event(Event::AnswersSettled { id: settled? })),
            Some(ended) = self.listeners.join_next() => Err(ended?.into()),
            Some(failed) = OptionFuture::from(self.leader_port.as_mut().map(LeaderPort::failed)) => Err(failed.into()),
            died = state_dir_task_died(&mut self.state_dir) => Err(died.into()),
            () = tokio::time::sleep(max_wait) => Ok(DriverInput::Tick),
        }
    }

    fn max_wait(&self, now: ClockReading) -> Duration {
        let due_in = self.candidate.poll_timeout().map(|at| at.since(now.boot));
        due_in.map_or(TURN_INTERVAL_MAX, |due_in| due_in.min(TURN_INTERVAL_MAX))
    }

    fn turn(&mut self, now: ClockReading, input: DriverInput) -> NextStep {
        // A tick handles the timeout even before the deadline: the wall clock may have jumped, and no timer reports
        // that.
        let due = self.candidate.poll_timeout().is_some_and(|at| now.boot >= at);
        if due || matches!(input, DriverInput::Tick) {
            self.candidate.handle_timeout(now);
        }
        match &input {
            DriverInput::Signal(Signal::Stop(_)) => self.app_probes.stopping(StopReason::Signal),
            DriverInput::Event(Event::Stop | Event::WorkFinished { .. }) => {
                self.app_probes.stopping(StopReason::Finished);
            }
            DriverInput::Signal(Signal::Reload | Signal::Other(_))
            | DriverInput::Event(_)
            | DriverInput::Tick
            | DriverInput::ApiServer(_) => {}
        }
        match input {
            DriverInput::Tick => {}
            DriverInput::Event(event) => self.candidate.handle_event(now, event),
            DriverInput::ApiServer(KubernetesReport::Published(id)) => {
                self.candidate.handle_event(now, Event::Published { id });
            }
            DriverInput::ApiServer(report) => {
                self.metrics.observe_api_server(&report);
                self.reporter.report_api_server(&report);
                if let KubernetesReport::LockChecked(check) = report {
                    self.candidate.handle_event(now, Event::LockChecked(check));
                }
            }
            DriverInput::Signal(signal) => self.handle_signal(now, signal),
        }
        self.publish();
        let next_step = self.run_effects(now);
        self.orphans.reap_if_due(now.boot);
        next_step
    }

    fn publish(&mut self) {
        let drawn = self.candidate.view();
        if self.view.borrow().version != drawn.version {
            let view = Arc::new(drawn.clone());
            self.view.send_replace(Arc::clone(&view));
            if let Some(port) = &self.leader_port {
                port.publish(view);
            }
        }
    }

    /// Writes the log. A log line takes as long as a request, and another candidate may be waiting for the lock. So the
    /// requests of this turn go first. If `settled` is set, the next turn may release the lock at once: the log waits
    /// for that turn.
    async fn write_log(&mut self) {
        if self.unlogged.is_empty() || self.settled.is_some() {
            return;
        }
        tokio::task::yield_now().await;
        for (notice, at) in self.unlogged.drain(..) {
            self.reporter.report(&notice, at);
        }
    }

    fn run_effects(&mut self, now: ClockReading) -> NextStep {
        while let Some(effect) = self.candidate.poll_effect() {
            let Some(effect) = self.store.carry_out(effect) else { continue };
            match effect {
                Effect::SettleAnswers(id) => self.settle_answers(id),
                Effect::Publish(publication) => self.pod_label.publish(publication),
                Effect::StartWork { id, term, until } => self.work.start(id, term, until),
                Effect::ExtendWork { id, until } => self.work.extend(id, until),
                Effect::StopWork { id, kill_at } => self.work.stop(id, kill_at),
                Effect::Remember(memory) => {
                    if let Some(state_dir) = &self.state_dir {
                        state_dir.remember(memory);
                    }
                }
                Effect::Forget => {
                    if let Some(state_dir) = &self.state_dir {
                        state_dir.forget();
                    }
                }
                Effect::Tell(notice) => {
                    self.metrics.observe(&notice);
                    self.unlogged.push((notice, now));
                }
                Effect::Exit => return NextStep::Exit,
                Effect::Etcd(_) | Effect::Record(_) => unreachable!("the lock asks only for what is of its own store"),
            }
        }
        NextStep::Continue
    }

    fn settle_answers(&mut self, id: OpId) {
        let promises = Arc::clone(self.shared.promises());
        let mut settled = Box::pin(async move { promises.settled().await });
        if settled.as_mut().now_or_never().is_some() {
            self.settled = Some(id);
            return;
        }
        self.settlements.spawn(async move {
            settled.await;
            id
        });
    }

    /// Forwards the signal to the command first. Then does what the signal means for bellwether.
    fn handle_signal(&mut self, now: ClockReading, signal: Signal) {
        self.work.forward(signal.number(), matches!(signal, Signal::Stop(_)));
        match signal {
            Signal::Stop(_) => self.candidate.handle_event(now, Event::Stop),
            Signal::Reload => self.reload(),
            Signal::Other(SIGTSTP) => warn!(
                "SIGTSTP (Ctrl-Z) goes only to the command. If that stops it, this replica still leads; SIGCONT continues it"
            ),
            Signal::Other(_) => {}
        }
    }

    fn reload(&mut self) {
        match self.store.reload() {
            Ok(()) => info!("certificates and password are being read again"),
            Err(error) => warn!(%error, "cannot read the new certificates and password; the old ones stay in use"),
        }
    }
}

/// Completes only when the task that saves the state has panicked.
async fn state_dir_task_died(state_dir: &mut Option<StateDir>) -> JoinError {
    match state_dir {
        Some(state_dir) => state_dir.died().await,
        None => std::future::pending().await,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextStep {
    Continue,
    Exit,
}
