//! One store, three sidecars, and a poller on each.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use support::etcd::EtcdOptions;
use support::sidecar::{Lock, LockStore};
use support::{Audit, LeaderAnswer, Moment, Poller, PollerOptions, Sidecar, audit};
use tokio::runtime::Runtime;

use crate::log::EventLog;

/// The number of sidecars: one leads, one is the heir, and one shows that the others wait.
const SIDECARS: usize = 3;
/// The time between two requests to `/leader`. It is short enough to measure a takeover of some milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Longer than any freeze of the demo, so that the poller sees the answer after it, on the same connection.
const POLL_TIMEOUT: Duration = Duration::from_mins(2);
/// How often a wait checks whether it was interrupted.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// How much a loaded machine may add to any wait of the demo.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long samples are kept while no scenario is played. The next audit starts with them.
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

/// The settings of a [`DemoCluster`].
#[derive(Clone, Debug)]
pub(crate) struct DemoOptions {
    pub(crate) binary: PathBuf,
    pub(crate) lock: Lock,
    pub(crate) ttl: Duration,
    pub(crate) answer_validity: Duration,
    /// The caller sets it to end every wait.
    pub(crate) interrupted: Arc<AtomicBool>,
}

/// A sidecar as seen from outside.
#[derive(Debug)]
pub(crate) struct WatchedSidecar {
    pub(crate) identity: String,
    pub(crate) http: std::net::SocketAddr,
    pub(crate) telemetry: std::net::SocketAddr,
    pub(crate) pid: AtomicU32,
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

/// The store, the sidecars and their pollers. The fields are dropped in this order, so that clients end before their
/// servers.
pub(crate) struct DemoCluster {
    watched: Vec<Arc<WatchedSidecar>>,
    sidecars: Vec<Sidecar>,
    store: LockStore,
    runtime: Runtime,
    options: DemoOptions,
    pub(crate) log: EventLog,
}

impl DemoCluster {
    /// Starts everything and waits for the first leader.
    pub(crate) fn start(options: DemoOptions, log: EventLog) -> Result<Self> {
        log.add(&format!(
            "starting {SIDECARS} sidecars of the election 'demo', with {}: exactly one of them will lead",
            options.lock.store()
        ));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let store = runtime.block_on(LockStore::start(options.lock, EtcdOptions::default()));
        let store = store.with_context(|| format!("cannot set up {}", options.lock.store()))?;
        log.add(&format!("the lock, with temporary data: {}", store.arguments().join(" ")));
        let mut cluster = Self { watched: Vec::new(), sidecars: Vec::new(), store, runtime, options, log };
        for number in 0..SIDECARS {
            cluster.check_interrupted()?;
            cluster.add_sidecar(&format!("web-{number}"))?;
        }
        let leader = cluster.wait_for_leader()?;
        let (name, term) = (cluster.name(leader.place), leader.term.1);
        cluster.log.add(&format!("{name} leads, term {term}; the others stand by"));
        let url = format!("http://{}", cluster.watched[leader.place].http);
        cluster.log.add(&format!("try: curl -si {url}/leader   curl -s {url}/status   curl -s {url}/"));
        Ok(cluster)
    }

    fn add_sidecar(&mut self, identity: &str) -> Result<()> {
        let mut options = self.store.sidecar(&self.options.binary, identity).with(&[
            "--lease-ttl",
            &format!("{}ms", self.options.ttl.as_millis()),
            "--answer-validity",
            &format!("{}ms", self.options.answer_validity.as_millis()),
        ]);
        "demo".clone_into(&mut options.election);
        let sidecar = Sidecar::start(&options)?;
        let poller = sidecar.poll(PollerOptions {
            interval: POLL_INTERVAL,
            timeout: POLL_TIMEOUT,
            ..PollerOptions::default()
        })?;
        let (http, telemetry, pid) = (sidecar.http(), sidecar.telemetry(), AtomicU32::new(sidecar.pid()));
        self.log.add(&format!("{identity} listens on http://{http}, metrics on http://{telemetry}/metrics"));
        self.watched.push(Arc::new(WatchedSidecar { identity: identity.to_owned(), http, telemetry, pid, poller }));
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

    pub(crate) fn name(&self, place: usize) -> &str {
        &self.watched[place].identity
    }

    pub(crate) fn sidecar(&mut self, place: usize) -> &mut Sidecar {
        &mut self.sidecars[place]
    }

    /// Fails if the demo was interrupted, to end a wait.
    pub(crate) fn check_interrupted(&self) -> Result<()> {
        if self.options.interrupted.load(Ordering::Relaxed) { Err(Interrupted.into()) } else { Ok(()) }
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

    /// Restarts a sidecar that has ended.
    pub(crate) fn restart_sidecar(&mut self, place: usize) -> Result<()> {
        self.sidecars[place].restart()?;
        self.watched[place].pid.store(self.sidecars[place].pid(), Ordering::Relaxed);
        self.log.add(&format!("{} started again, pid {}", self.name(place), self.sidecars[place].pid()));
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
                bail!("not every sidecar is a leader or standby again: {states:?}");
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
        let samples: Vec<_> = self
            .watched
            .iter()
            .map(|watched| (watched.identity.as_str(), watched.poller.samples_since(since)))
            .collect();
        audit(samples.iter().map(|(identity, samples)| (*identity, samples.as_slice())))
    }

    /// Drops old samples, so that a demo that runs for hours needs little memory.
    pub(crate) fn forget_old_samples(&self) {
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
