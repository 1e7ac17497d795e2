//! Plays the steps of a row with one runner and one kind.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::etcd::{EtcdOptions, EtcdServer};
use support::judged::{self, until_judged_blocking};
use support::{Moment, PATIENCE, released, skip, wait_for_some};

use crate::actor::{Actor, Event, now};
use crate::audit::audit;
use crate::replicas::{Address, Replicas};
use crate::runner::{Runner, in_parallel, with_installed};
use crate::step::{Kind, Step, Timing, Worker};

/// How long a worker is watched for what it must not do. A shorter time could only make a test pass wrongly.
const A_WHILE: Duration = Duration::from_millis(300);
/// The shortest interval that a job may have. The next run is due after half of it.
pub const EVERY: Duration = Duration::from_secs(10);

pub struct Row {
    pub kinds: &'static [Kind],
    pub timing: Timing,
    pub steps: &'static [Step],
}

/// Plays all rows of a scenario with all runners, at once.
pub fn play(scenario: &str, rows: &[Row]) -> Result<()> {
    let needs = |step| rows.iter().any(|row| row.steps.contains(&step));
    if needs(Step::OldSidecar) && released::program().is_none() {
        return skip(released::MISSING);
    }
    let server = needs(Step::InEtcd).then(|| block_on(EtcdServer::start_with(EtcdOptions::fast()))).transpose()?;
    let etcd = server.as_ref().map(|server| server.client_address(0).parse()).transpose()?;
    with_installed(&Runner::ALL, |runners| {
        let kinds = rows.iter().flat_map(|row| row.kinds.iter().map(move |&kind| (row, kind)));
        let cases: Vec<_> = kinds.flat_map(|(row, kind)| runners.iter().map(move |&it| (row, kind, it))).collect();
        in_parallel(&cases, |&(row, kind, runner)| {
            let trial = || Trial::new(runner, kind, row.timing, etcd)?.judge(row.steps);
            until_judged_blocking(trial).with_context(|| format!("{runner}, {kind}, {scenario}"))
        })
    })
}

fn block_on<T>(future: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future)
}

/// An event that the row does not have at this place.
#[derive(Debug, thiserror::Error)]
#[error("instead: {0}")]
struct Unexpected(String);

impl Unexpected {
    /// Whether it can follow from a hold that ended early, or from a renewal that arrived late.
    fn can_be_a_stall(&self) -> bool {
        ["told", "error lost", "start", "skipped", "warned again"].iter().any(|event| self.0.starts_with(event))
    }
}

pub struct Trial {
    runner: Runner,
    kind: Kind,
    timing: Timing,
    options: Value,
    // Before the sidecars, so that the actors end first.
    actors: BTreeMap<Worker, Actor>,
    replicas: Replicas,
}

impl Trial {
    pub fn new(runner: Runner, kind: Kind, timing: Timing, etcd: Option<SocketAddr>) -> Result<Self> {
        let validity_ms = timing.validity().as_millis();
        let mut options = match kind {
            Kind::Leadership => json!({}),
            Kind::Lock => json!({"name": "import/customer 7", "valid_for_ms": validity_ms}),
            Kind::Shards => json!({"name": "mail/tenants", "of": 1, "valid_for_ms": validity_ms}),
            Kind::Once => {
                let every = if timing == Timing::Long { Duration::from_hours(1) } else { EVERY };
                json!({"name": "report", "ttl_ms": validity_ms, "every_ms": every.as_millis()})
            }
        };
        options["start_timeout_ms"] = json!(PATIENCE.as_millis());
        Ok(Self { runner, kind, timing, options, actors: BTreeMap::new(), replicas: Replicas::new(timing, etcd)? })
    }

    /// The audit also judges a trial whose steps could not.
    fn judge(mut self, steps: &[Step]) -> Result<judged::Trial> {
        let taken = self.take(steps);
        match self.audit().and(taken) {
            Ok(()) => Ok(judged::Trial::Shown),
            Err(error)
                if self.timing == Timing::Short && error.downcast_ref().is_some_and(Unexpected::can_be_a_stall) =>
            {
                Ok(judged::Trial::Undecided(format!("{}, {}: {error:#}", self.runner, self.kind)))
            }
            Err(error) => bail!("{error:#}\n{}", self.output()),
        }
    }

    pub fn take(&mut self, steps: &[Step]) -> Result<()> {
        (1..).zip(steps).try_for_each(|(n, &step)| self.step(step).with_context(|| format!("step {n}, {step:?}")))
    }

    /// Ends the workers.
    pub fn audit(&mut self) -> Result<()> {
        self.actors.values_mut().try_for_each(Actor::finish)?;
        self.replicas.check_that_the_proxy_is_unused()?;
        audit(&self.actors.iter().map(|(&worker, actor)| (worker, &*actor.events)).collect::<Vec<_>>())
    }

    pub fn output(&self) -> String {
        let mut output = String::new();
        for (worker, actor) in &self.actors {
            write!(output, "--- worker {worker:?}\n{actor}").ok();
        }
        output + &self.replicas.logs()
    }

    /// When the worker's latest work began.
    pub fn started_at(&mut self, worker: Worker) -> Result<Duration> {
        let start = self.actor(worker)?.events.iter().rfind(|event| event.is("start"));
        Ok(start.context("the work has not started")?.at)
    }

    fn step(&mut self, step: Step) -> Result<()> {
        match step {
            // `play` has started it.
            Step::InEtcd => {}
            Step::OldSidecar => self.replicas.use_the_release()?,
            Step::NoSidecar => self.replicas.address = Address::Unused,
            Step::OtherElection => self.replicas.election += "-other",
            Step::Flag(flag, value) => self.replicas.flags.extend([flag.to_owned(), value.to_owned()]),
            Step::Options(text) => self.set_options(text)?,
            Step::UnixSocket(is_on) => self.replicas.address = if is_on { Address::Socket } else { Address::Port },
            Step::ProxyVariables => self.replicas.name_a_proxy()?,

            Step::Resign(worker) => ensure!(self.replicas.sidecar(worker)?.resign("1s")? == 202, "it does not lead"),
            Step::Terminate(worker) => self.replicas.sidecar(worker)?.signal(Signal::SIGTERM)?,
            Step::Restart(worker) => self.replicas.restart(worker)?,
            Step::Kill(worker) => self.replicas.sidecar(worker)?.kill9()?,
            Step::FreezeSidecar(worker) => self.replicas.sidecar(worker)?.freeze()?,
            Step::ThawSidecar(worker) => self.replicas.sidecar(worker)?.thaw()?,
            Step::CutOffStore(worker) => self.replicas.cut_off_store(worker)?,

            Step::Freeze(worker) => self.actor(worker)?.program.signal(Signal::SIGSTOP)?,
            Step::Thaw(worker) => self.actor(worker)?.program.signal(Signal::SIGCONT)?,
            Step::End(worker) => self.actor(worker)?.order("end"),
            Step::Fail(worker) => self.actor(worker)?.order("fail"),
            Step::IgnoreSignal(worker) => {
                self.actor(worker)?.order("ignore");
                // An actor does not confirm an order.
                self.is_valid_at(worker, now() + A_WHILE)?;
            }
            Step::HeedSignal(worker) => self.actor(worker)?.order("heed"),
            Step::Cancel(worker) => self.actor(worker)?.order("cancel"),

            Step::Waits(worker) => self.is_silent(worker, A_WHILE)?,
            Step::KeepsWaiting(worker) => self.is_silent(worker, 3 * Timing::Short.validity())?,
            Step::Works(worker) => self.works(worker, 1)?,
            Step::WorksOn(worker, shards) => self.works(worker, shards)?,
            Step::IsValid(worker) => self.is_valid_at(worker, now() + A_WHILE)?,
            Step::GoesOn(worker) => self.is_valid_at(worker, now() + 3 * Timing::Short.validity())?,
            Step::GoesOnUntilNextRun(worker) => {
                let due = self.started_at(worker)? + EVERY / 2;
                self.is_valid_at(worker, due)?;
            }
            Step::Told(worker) => drop(self.expect(worker, "told")?),
            Step::Warned(worker) => drop(self.warnings(worker, "")?),
            Step::WarnedOnce(worker, text) => {
                ensure!(self.warnings(worker, text)? == 1, Unexpected("warned again".into()));
            }
            Step::Cancelled(worker) => self.exits_after(worker, "cancelled", "")?,
            Step::Returns(worker) => self.exits_after(worker, "returned", "")?,
            Step::Skips(worker) => self.exits_after(worker, "skipped", "")?,
            Step::Raises(worker, error, text) => self.exits_after(worker, &format!("error {error}"), text)?,
            Step::Lost(_) if matches!(self.kind, Kind::Leadership | Kind::Shards) => {}
            Step::Lost(worker) => self.exits_after(worker, "error lost", "")?,
            Step::JobIs(state, exit_code) => {
                let jobs = self.replicas.sidecar(Worker::A)?.request("GET", "/once", &[])?.json();
                let job = &jobs["jobs"][0];
                ensure!(job["state"] == state && job["exit_code"].as_u64() == exit_code, "{jobs}");
            }
        }
        Ok(())
    }

    /// `null` removes an option.
    fn set_options(&mut self, text: &str) -> Result<()> {
        let options = self.options.as_object_mut().context("the options are no object")?;
        options.extend(serde_json::from_str::<serde_json::Map<_, _>>(text)?);
        options.retain(|_, value| !value.is_null());
        Ok(())
    }

    fn actor(&mut self, worker: Worker) -> Result<&mut Actor> {
        if !self.actors.contains_key(&worker) {
            let variables = self.replicas.variables(worker)?;
            let is_rival = matches!(worker, Worker::RivalA | Worker::RivalB);
            let runner = if is_rival && Runner::Go.is_installed() { Runner::Go } else { self.runner };
            self.actors.insert(worker, Actor::start(runner, self.kind, &self.options, &variables)?);
            self.expect(worker, "asking")?;
        }
        self.actors.get_mut(&worker).context("the worker has just been started")
    }

    /// The next event other than `valid` must begin with this text.
    fn expect(&mut self, worker: Worker, beginning: &str) -> Result<Event> {
        let event = self.first(worker, |event| !event.is("valid"))?;
        ensure!(event.text.starts_with(beginning), Unexpected(event.text));
        Ok(event)
    }

    fn is_silent(&mut self, worker: Worker, time: Duration) -> Result<()> {
        self.actor(worker)?.next(Moment::now().after(time))?.map_or(Ok(()), |event| bail!(Unexpected(event.text)))
    }

    fn works(&mut self, worker: Worker, holds: usize) -> Result<()> {
        for _ in 0..holds {
            self.expect(worker, "start ")?;
        }
        self.is_valid_at(worker, Duration::ZERO)
    }

    /// Waits for a line with this text on the worker's stderr, and counts such lines.
    fn warnings(&mut self, worker: Worker, text: &str) -> Result<usize> {
        let program = &self.actor(worker)?.program;
        let count = || program.stderr().lines().filter(|line| line.contains(text)).count();
        wait_for_some("a warning", || Ok(Some(count()).filter(|count| *count > 0)))
    }

    /// There must be only `valid` until after this time.
    fn is_valid_at(&mut self, worker: Worker, time: Duration) -> Result<()> {
        let event = self.first(worker, |event| !event.is("valid") || event.at > time)?;
        ensure!(event.is("valid"), Unexpected(event.text));
        Ok(())
    }

    fn exits_after(&mut self, worker: Worker, beginning: &str, text: &str) -> Result<()> {
        let event = self.expect(worker, beginning)?;
        ensure!(event.text.contains(text), Unexpected(event.text));
        let exit = self.actor(worker)?.program.process.wait_exit()?;
        ensure!(exit.success(), "the actor has ended with {exit}");
        Ok(())
    }

    fn first(&mut self, worker: Worker, is_it: impl Fn(&Event) -> bool) -> Result<Event> {
        let (actor, deadline) = (self.actor(worker)?, Moment::now().after(PATIENCE));
        while let Some(event) = actor.next(deadline)? {
            if is_it(&event) {
                return Ok(event);
            }
        }
        bail!("not within {PATIENCE:?}")
    }
}
