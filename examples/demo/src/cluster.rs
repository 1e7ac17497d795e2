//! One store, and three replicas: each an application with its sidecar, and a poller on that sidecar.

use std::fmt;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use nix::sys::signal::Signal;
use support::etcd::EtcdOptions;
use support::heartbeat::deputy_of;
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::{Audit, LeaderAnswer, Moment, Poller, PollerOptions, Process, Sidecar, audit};
use tempfile::NamedTempFile;
use tokio::runtime::Runtime;

use crate::application::invoice_time;
use crate::invoices::{Invoice, Invoices, NAMES};
use crate::log::EventLog;

/// The time between two requests to `/leader`. It is short enough to measure a takeover of some milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Longer than any freeze of the demo, so that the poller sees the answer after it, on the same connection.
const POLL_TIMEOUT: Duration = Duration::from_mins(2);
/// How often a wait checks whether it was interrupted.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// How much a loaded machine may add to any wait of the demo.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long samples and invoices are kept while no scenario is played: longer than the timeline of the live view.
const SAMPLES_KEPT: Duration = Duration::from_secs(10);

/// The demo was ended by a signal or by `q`: not a failure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Interrupted;

impl fmt::Display for Interrupted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("interrupted")
    }
}

impl std::error::Error for Interrupted {}

/// The settings of a run.
#[derive(Clone, Debug)]
pub(crate) struct DemoOptions {
    pub(crate) binary: PathBuf,
    pub(crate) lock: Lock,
    pub(crate) ttl: Duration,
    pub(crate) failover_time: Option<Duration>,
    pub(crate) answer_validity: Duration,
    /// The caller sets it to end every wait.
    pub(crate) interrupted: Arc<AtomicBool>,
}

impl DemoOptions {
    /// The store, and the runtime that its clients need.
    pub(crate) fn start_store(&self, log: &EventLog) -> Result<(Runtime, LockStore)> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let store = runtime.block_on(LockStore::start_with(self.lock, EtcdOptions::default()));
        let store = store.with_context(|| format!("cannot set up {}", self.lock.store()))?;
        log.add(&format!("The sidecars' flags: --election demo {}", store.arguments().join(" ")));
        Ok((runtime, store))
    }

    pub(crate) fn start_sidecar(&self, store: &LockStore, identity: &str) -> Result<Sidecar> {
        let mut options = store.sidecar_of(&self.binary, identity).with(&[
            "--lease-ttl",
            &format!("{}ms", self.ttl.as_millis()),
            "--answer-validity",
            &format!("{}ms", self.answer_validity.as_millis()),
        ]);
        if let Some(time) = self.failover_time {
            let (time, port) = (format!("{}ms", time.as_millis()), free_loopback_address()?.to_string());
            options = options.with(&["--failover-time", &time, "--heartbeat-port", &port, "--advertise", "127.0.0.1"]);
        }
        "demo".clone_into(&mut options.election);
        Sidecar::start(&options)
    }

    /// Fails if the demo was interrupted, to end a wait.
    fn check_interrupted(&self) -> Result<()> {
        if self.interrupted.load(Ordering::Relaxed) { Err(Interrupted.into()) } else { Ok(()) }
    }

    /// Waits for this time.
    pub(crate) fn pause(&self, time: Duration) -> Result<()> {
        let end = Moment::now().after(time);
        while !end.passed() {
            self.check_interrupted()?;
            thread::sleep(CHECK_INTERVAL.min(end.remaining()));
        }
        Ok(())
    }
}

/// A sidecar as seen from outside.
#[derive(Debug)]
pub(crate) struct WatchedSidecar {
    pub(crate) http: std::net::SocketAddr,
    pub(crate) poller: Poller,
}

/// A sidecar that answers 200, and its term (epoch first).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    /// Its place among the sidecars.
    pub(crate) place: usize,
    pub(crate) term: (u64, u64),
    /// When the 200 arrived.
    pub(crate) received: Moment,
}

impl Leader {
    fn of(place: usize, answer: LeaderAnswer, received: Moment) -> Self {
        Self { place, term: (answer.epoch, answer.term), received }
    }
}

/// An application's process, and the thread that reads its invoices. Dropping it ends both.
struct RunningApplication {
    process: Process,
    reader: Option<JoinHandle<()>>,
}

impl Drop for RunningApplication {
    fn drop(&mut self) {
        // This fails if it has ended already.
        self.process.signal(Signal::SIGKILL).ok();
        if let Some(reader) = self.reader.take() {
            // The thread's own panic has been printed already.
            reader.join().ok();
        }
    }
}

/// The store, the replicas and their pollers. The fields are dropped in this order, so that clients end before their
/// servers.
pub(crate) struct DemoCluster {
    applications: Vec<RunningApplication>,
    watched: Vec<Arc<WatchedSidecar>>,
    sidecars: Vec<Sidecar>,
    store: LockStore,
    runtime: Runtime,
    /// The number of the last invoice, for the applications.
    counter: NamedTempFile,
    options: DemoOptions,
    pub(crate) invoices: Invoices,
    pub(crate) log: EventLog,
}

impl DemoCluster {
    /// Starts everything and waits for the first leader.
    pub(crate) fn start(options: DemoOptions, log: EventLog) -> Result<Self> {
        let (runtime, store) = options.start_store(&log)?;
        if invoice_time(options.answer_validity).is_zero() {
            log.add("No work fits into so short an --answer-validity, so an invoice takes no time in this run.");
        }
        let mut cluster = Self {
            applications: Vec::new(),
            watched: Vec::new(),
            sidecars: Vec::new(),
            store,
            runtime,
            counter: NamedTempFile::with_prefix("bellwether-invoices-").context("cannot create a temporary file")?,
            options,
            invoices: Invoices::default(),
            log,
        };
        for name in NAMES {
            cluster.check_interrupted()?;
            cluster.add_sidecar(name)?;
        }
        let leader = cluster.wait_for_leader()?;
        let (name, address) = (NAMES[leader.place], cluster.watched[leader.place].http);
        cluster
            .log
            .add(&format!("{name} leads. Ask a sidecar yourself (200 is yes, 503 is no):\ncurl -i {address}/leader"));
        for place in 0..NAMES.len() {
            let application = cluster.start_application(place)?;
            cluster.applications.push(application);
        }
        Ok(cluster)
    }

    fn start_application(&self, place: usize) -> Result<RunningApplication> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("application").arg(self.watched[place].http.to_string()).arg(self.counter.path());
        command.arg(invoice_time(self.options.answer_validity).as_millis().to_string());
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        let mut process = Process::spawn(command)?;
        let stdout = BufReader::new(process.child_mut().stdout.take().context("stdout is not piped")?);
        let (invoices, log) = (self.invoices.clone(), self.log.clone());
        let read = move || {
            for invoice in stdout.lines().map_while(Result::ok).filter_map(|line| Invoice::parse(place, &line)) {
                log.add_invoice(invoice);
                invoices.add(invoice);
            }
        };
        let reader = thread::Builder::new().name("invoices".to_owned()).spawn(read).context("cannot read invoices")?;
        Ok(RunningApplication { process, reader: Some(reader) })
    }

    fn add_sidecar(&mut self, identity: &str) -> Result<()> {
        let sidecar = self.options.start_sidecar(&self.store, identity)?;
        let poller = sidecar.poll(PollerOptions {
            interval: POLL_INTERVAL,
            timeout: POLL_TIMEOUT,
            ..PollerOptions::default()
        })?;
        let (http, telemetry, pid) = (sidecar.http(), sidecar.telemetry().port(), sidecar.pid());
        self.log.add(&format!("{identity}'s sidecar: {http}, metrics on port {telemetry}, pid {pid}"));
        self.watched.push(Arc::new(WatchedSidecar { http, poller }));
        self.sidecars.push(sidecar);
        Ok(())
    }

    pub(crate) fn watched(&self) -> &[Arc<WatchedSidecar>] {
        &self.watched
    }

    pub(crate) const fn lock(&self) -> Lock {
        self.options.lock
    }

    pub(crate) const fn ttl(&self) -> Duration {
        self.options.ttl
    }

    pub(crate) const fn failover_time(&self) -> Option<Duration> {
        self.options.failover_time
    }

    /// Waits for the deputy of this leader. `None` without `--failover-time`.
    pub(crate) fn wait_for_deputy(&self, leader: usize) -> Result<Option<String>> {
        let deadline = Moment::now().after(WAIT_TIMEOUT);
        while self.options.failover_time.is_some() {
            if let Some(deputy) = deputy_of(&self.sidecars[leader])? {
                return Ok(Some(deputy));
            }
            if deadline.passed() {
                bail!("{} has no deputy after {WAIT_TIMEOUT:?}", NAMES[leader]);
            }
            self.pause(CHECK_INTERVAL)?;
        }
        Ok(None)
    }

    pub(crate) const fn answer_validity(&self) -> Duration {
        self.options.answer_validity
    }

    pub(crate) fn sidecar(&mut self, place: usize) -> &mut Sidecar {
        &mut self.sidecars[place]
    }

    pub(crate) fn check_interrupted(&self) -> Result<()> {
        self.options.check_interrupted()
    }

    pub(crate) fn pause(&self, time: Duration) -> Result<()> {
        self.options.pause(time)
    }

    /// The sidecar, apart from `except`, whose 200 was the first to arrive at or after `since`.
    pub(crate) fn first_leading(&self, since: Moment, except: Option<usize>) -> Option<Leader> {
        let now = Moment::now();
        self.watched
            .iter()
            .enumerate()
            .filter(|(place, _)| Some(*place) != except)
            .filter_map(|(place, watched)| {
                let sample = watched.poller.wait_for(since, now, |sample| sample.leading().is_some())?;
                Some(Leader::of(place, sample.leading()?, sample.received))
            })
            .min_by_key(|leader| leader.received)
    }

    /// Waits until a sidecar, apart from `except`, answers 200 at or after `since`.
    pub(crate) fn wait_for_leading(&self, since: Moment, except: Option<usize>, within: Duration) -> Result<Leader> {
        let deadline = Moment::now().after(within + WAIT_TIMEOUT);
        loop {
            self.check_interrupted()?;
            if let Some(leader) = self.first_leading(since, except) {
                return Ok(leader);
            }
            if deadline.passed() {
                let tails: Vec<_> = self
                    .sidecars
                    .iter()
                    .map(|sidecar| format!("--- log of {}:\n{}", sidecar.identity(), sidecar.log_tail()))
                    .collect();
                bail!("there is no leader after {:?}\n{}", within + WAIT_TIMEOUT, tails.join("\n"));
            }
            // This may be coarse, because the time of the sample counts.
            thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Waits for the current leader.
    pub(crate) fn wait_for_leader(&self) -> Result<Leader> {
        self.wait_for_leading(Moment::now(), None, self.options.ttl)
    }

    /// Waits until this replica has sent an invoice that it began at or after `since`.
    pub(crate) fn wait_for_invoice(&self, place: usize, since: Moment) -> Result<()> {
        let deadline = Moment::now().after(WAIT_TIMEOUT);
        while !self.invoices.of(place, since).iter().any(|invoice| invoice.begin >= since) {
            if deadline.passed() {
                bail!("{} led, but its application has sent no invoice in {WAIT_TIMEOUT:?}", NAMES[place]);
            }
            self.pause(CHECK_INTERVAL)?;
        }
        Ok(())
    }

    /// Fails if two applications have worked at the same time.
    pub(crate) fn check_invoices(&self) -> Result<()> {
        match self.invoices.overlap() {
            Some((first, second)) => bail!("two applications worked at once: on {first} and {second}"),
            None => Ok(()),
        }
    }

    /// Kills the application and the sidecar of a replica.
    pub(crate) fn crash(&mut self, place: usize) -> Result<()> {
        self.applications[place].process.signal(Signal::SIGKILL)?;
        self.sidecars[place].signal(Signal::SIGKILL)
    }

    /// Restarts a sidecar that has ended.
    pub(crate) fn restart_sidecar(&mut self, place: usize) -> Result<()> {
        self.sidecars[place].restart()?;
        self.log.add(&format!("{}'s sidecar runs again, pid {}.", NAMES[place], self.sidecars[place].pid()));
        Ok(())
    }

    /// Restarts both processes of a replica that has crashed.
    pub(crate) fn restart_replica(&mut self, place: usize) -> Result<()> {
        self.sidecars[place].restart()?;
        self.applications[place] = self.start_application(place)?;
        self.log.add(&format!("{} runs again, and waits for its turn.", NAMES[place]));
        Ok(())
    }

    /// Waits until every sidecar leads or stands by.
    pub(crate) fn wait_until_all_take_part(&self) -> Result<()> {
        let deadline = Moment::now().after(self.options.ttl + WAIT_TIMEOUT);
        loop {
            self.check_interrupted()?;
            let states: Vec<_> = self.sidecars.iter().map(state_of).collect();
            if states.iter().all(|state| ["leading", "standby"].contains(&state.as_str())) {
                return Ok(());
            }
            if deadline.passed() {
                bail!("not every sidecar can lead again; they report {states:?}");
            }
            thread::sleep(CHECK_INTERVAL);
        }
    }

    pub(crate) fn kill_store(&mut self) -> Result<()> {
        self.store.kill()
    }

    /// Starts the server again with its data, and waits until it answers.
    pub(crate) fn restart_store(&mut self) -> Result<()> {
        self.runtime.block_on(self.store.restart())
    }

    /// How many renewals of this sidecar were confirmed.
    pub(crate) fn renewals(&self, place: usize) -> Option<f64> {
        self.sidecars[place].metric("bellwether_renewals_total{result=\"ok\"}").ok().flatten()
    }

    /// Checks everything that the pollers saw since this moment.
    pub(crate) fn audit_since(&self, since: Moment) -> Audit {
        let samples: Vec<_> = self.watched.iter().map(|watched| watched.poller.samples_since(since)).collect();
        audit(NAMES.into_iter().zip(samples.iter().map(Vec::as_slice)))
    }

    /// Drops old samples and invoices, so that a demo that runs for hours needs little memory.
    pub(crate) fn forget_old_samples(&self) {
        self.invoices.forget_before(Moment::now().before(SAMPLES_KEPT));
        for watched in &self.watched {
            if let Some(last) = watched.poller.last() {
                watched.poller.forget_before(last.sent.before(SAMPLES_KEPT));
            }
        }
    }
}

fn state_of(sidecar: &Sidecar) -> String {
    match sidecar.leader() {
        Ok((_, body)) => body["state"].as_str().unwrap_or_default().to_owned(),
        Err(error) => format!("{error:#}"),
    }
}
