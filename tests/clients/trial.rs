//! Plays the steps of a row with one runner and one kind.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::etcd::{EtcdOptions, EtcdServer};
use support::judged::{self, until_judged_blocking};
use support::{Moment, PATIENCE, released, skip, wait_for_some};

use crate::REPOSITORY;
use crate::actor::{Actor, Event, now};
use crate::audit::audit;
use crate::replicas::{Address, Replicas};
use crate::runner::{Runner, with_installed};
use crate::step::{Kind, Step, Timing, Worker};

/// How long a worker is watched for what it must not do. A shorter time could only make a test pass wrongly.
const A_WHILE: Duration = Duration::from_millis(300);
/// The packages call the work of a shard again so long after it has returned.
const REST: Duration = Duration::from_secs(1);
const GROUP: &str = "mail/tenants";
/// The shortest interval that a job may have. The next run is due after half of it.
pub const EVERY: Duration = Duration::from_secs(10);

pub struct Row {
    pub kinds: &'static [Kind],
    pub timing: Timing,
    pub steps: &'static [Step],
}

/// The steps that a row has for a kind in one setting, or `None` if it has no meaning there.
pub type Version = fn(Kind, &[Step]) -> Option<Vec<Step>>;

pub const AS_WRITTEN: Version = |_, steps| Some(steps.to_vec());
pub const WITH_THE_LATEST_SIDECAR: Version = |_, steps| with_the_release(Step::LatestSidecar, steps);
pub const WITH_THE_LATEST_PACKAGE: Version = |_, steps| with_the_release(Step::LatestPackage, steps);

const RELEASES: [Step; 2] = [Step::LatestSidecar, Step::LatestPackage];

fn with_the_release(release: Step, steps: &[Step]) -> Option<Vec<Step>> {
    (!steps.iter().any(|step| RELEASES.contains(step))).then(|| [&[release], steps].concat())
}

/// What one runner plays.
pub fn cases(rows: &[Row], version: Version) -> impl Iterator<Item = (Kind, Timing, Vec<Step>)> {
    rows.iter().flat_map(move |row| {
        row.kinds.iter().filter_map(move |&kind| Some((kind, row.timing, version(kind, row.steps)?)))
    })
}

/// Plays all rows of a scenario with all runners, at once.
pub fn play(scenario: &str, rows: &[Row], version: Version) -> Result<()> {
    let cases: Vec<_> = cases(rows, version).collect();
    let needs = |step| cases.iter().any(|(_, _, steps)| steps.contains(&step));
    if RELEASES.into_iter().any(needs) && released::folder().is_none() {
        return skip(released::MISSING);
    }
    let server = needs(Step::InEtcd).then(|| block_on(EtcdServer::start_with(EtcdOptions::fast()))).transpose()?;
    let etcd = server.as_ref().map(|server| server.client_address(0).parse()).transpose()?;
    with_installed(&Runner::ALL, |runners| {
        let mut trials: Vec<_> = cases.iter().flat_map(|case| runners.iter().map(move |&it| (case, it))).collect();
        trials.retain(|((kind, _, steps), runner)| runner.plays(*kind, steps));
        support::each(&trials, |&((kind, timing, steps), runner)| {
            let trial = || Trial::new(runner, *kind, *timing, etcd)?.judge(steps);
            until_judged_blocking(trial).with_context(|| format!("{runner}, {kind}, {scenario}, {steps:?}"))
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
        ["told", "error lost", "start", "skipped", "warned"].iter().any(|event| self.0.starts_with(event))
    }
}

pub struct Trial {
    runner: Runner,
    kind: Kind,
    timing: Timing,
    options: Value,
    /// The folder with the package and its actor.
    tree: PathBuf,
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
            Kind::Shards => json!({"name": GROUP, "of": 1, "valid_for_ms": validity_ms}),
            Kind::Once => {
                let every = if timing == Timing::Long { Duration::from_hours(1) } else { EVERY };
                json!({"name": "report", "ttl_ms": validity_ms, "every_ms": every.as_millis()})
            }
        };
        options["start_timeout_ms"] = json!(PATIENCE.as_millis());
        let replicas = Replicas::new(timing, etcd)?;
        Ok(Self { runner, kind, timing, options, tree: REPOSITORY.into(), actors: BTreeMap::new(), replicas })
    }

    /// The audit also judges a trial whose steps could not.
    fn judge(mut self, steps: &[Step]) -> Result<judged::Trial> {
        let taken = self.take(steps);
        // A hold of the double does not expire.
        let can_stall = self.timing == Timing::Short && !self.has_double();
        match self.audit().and(taken) {
            Ok(()) => Ok(judged::Trial::Shown),
            Err(error) if can_stall && error.downcast_ref().is_some_and(Unexpected::can_be_a_stall) => {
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
            // `play` has started etcd, and has chosen the rows.
            Step::InEtcd | Step::ExitHooks => {}
            Step::LatestPackage => self.tree = released::folder().context(released::MISSING)?,
            Step::Double => self.options["double"] = json!("grants"),
            Step::LatestSidecar => self.replicas.use_release(released::program())?,
            Step::NoSidecar => self.replicas.address = Address::Unused,
            Step::OtherElection => self.replicas.election += "-other",
            Step::Flag(flag, value) => self.replicas.flags.extend([flag.to_owned(), value.to_owned()]),
            Step::Options(text) => self.set_options(text)?,
            Step::UnixSocket(is_on) => self.replicas.address = if is_on { Address::Socket } else { Address::Port },
            Step::ProxyVariables => self.replicas.name_a_proxy()?,

            Step::Leads(worker) => drop(self.replicas.sidecar(worker)?.wait_until_leading()?),
            Step::SidecarExits(worker) => self.replicas.wait_exit(worker)?,
            Step::Resign(worker) => ensure!(self.replicas.sidecar(worker)?.resign("1s")? == 202, "it does not lead"),
            Step::Terminate(worker) => self.replicas.sidecar(worker)?.signal(Signal::SIGTERM)?,
            Step::Restart(worker) => self.replicas.restart(worker)?,
            Step::Kill(worker) => self.replicas.sidecar(worker)?.kill9()?,
            Step::FreezeSidecar(worker) => self.replicas.sidecar(worker)?.freeze()?,
            Step::ThawSidecar(worker) => self.replicas.sidecar(worker)?.thaw()?,
            Step::CutOffStore(worker) => self.replicas.cut_off_store(worker)?,

            Step::Refuse if self.actors.is_empty() => self.options["double"] = json!("refuses"),
            Step::Grant if self.actors.is_empty() => self.options["double"] = json!("grants"),
            Step::Refuse => self.actor(Worker::A)?.order("refuse"),
            Step::TakeAway => self.actor(Worker::A)?.order("take_away"),
            Step::Grant => self.actor(Worker::A)?.order("grant"),

            Step::Quit(worker) => self.actor(worker)?.program.signal(Signal::SIGTERM)?,
            Step::Freeze(worker) => self.actor(worker)?.program.signal(Signal::SIGSTOP)?,
            Step::Thaw(worker) => self.actor(worker)?.program.signal(Signal::SIGCONT)?,
            Step::End(worker) => self.actor(worker)?.order("end"),
            Step::EndAndStay(worker) => self.end_and_stay(worker)?,
            Step::Fail(worker) => self.actor(worker)?.order("fail"),
            Step::IgnoreSignal(worker) => self.ignore_signal(worker)?,
            Step::HeedSignal(worker) => self.actor(worker)?.order("heed"),
            Step::HeedOnce(worker) => self.actor(worker)?.order("heed_once"),
            Step::Cancel(worker) => self.actor(worker)?.order("cancel"),

            Step::Waits(worker) => self.is_silent(worker, A_WHILE)?,
            Step::KeepsWaiting(worker) => self.is_silent(worker, 3 * Timing::Short.validity())?,
            Step::OutlastsAnAnswer(worker) => self.is_silent(worker, 3 * Timing::Short.validity() / 2)?,
            Step::Works(worker) => self.works(worker, 1)?,
            Step::WorksOn(worker, shards) => self.works(worker, shards)?,
            Step::IsValid(worker) => self.is_valid_at(worker, now() + A_WHILE)?,
            Step::GoesOn(worker) => self.is_valid_at(worker, now() + 3 * Timing::Short.validity())?,
            Step::GoesOnUntilNextRun(worker) => self.goes_on_until_next_run(worker)?,
            Step::OutlastsARest(worker) => self.is_valid_at(worker, now() + REST + A_WHILE)?,
            Step::HasServed(shards) => self.has_served(shards)?,
            Step::Told(worker) => drop(self.expect(worker, "told")?),
            Step::Warned(worker) => drop(self.warnings(worker, "")?),
            Step::Logged(worker, text) => drop(self.warnings(worker, text)?),
            Step::WarnedOnce(worker, text) => self.warned_once(worker, text)?,
            Step::Advised(worker) => self.is_advised(worker)?,
            Step::NotLogged(worker, text) => self.has_not_logged(worker, text)?,
            Step::Cancelled(worker) => self.is_cancelled(worker)?,
            Step::Returns(worker) => self.exits_after(worker, "returned", "")?,
            Step::Skips(worker) => self.exits_after(worker, "skipped", "")?,
            Step::Raises(worker, error, text) => self.exits_after(worker, &format!("error {error}"), text)?,
            Step::Lost(_) if matches!(self.kind, Kind::Leadership | Kind::Shards) => {}
            Step::Lost(worker) => self.exits_after(worker, "error lost", "")?,
            Step::MemberIs(state, shards) => self.member_is(state, shards)?,
            Step::Failing(shards) => self.failing(shards)?,
            Step::IsShownAsHolder(worker) => self.is_shown_as_holder(worker)?,
            Step::JobIs(state, exit_code) => self.job_is(state, exit_code)?,
            Step::RunsAre(states) => ensure!(self.expect(Worker::A, "runs")?.text == format!("runs {states}")),
            Step::MuchLater => self.replicas.backdate_the_run()?,
        }
        Ok(())
    }

    fn has_double(&self) -> bool {
        !self.options["double"].is_null()
    }

    fn end_and_stay(&mut self, worker: Worker) -> Result<()> {
        self.actor(worker)?.order("stay");
        self.actor(worker)?.order("end");
        self.expect(worker, "returned").map(drop)
    }

    fn ignore_signal(&mut self, worker: Worker) -> Result<()> {
        self.actor(worker)?.order("ignore");
        // An actor does not confirm an order.
        self.is_valid_at(worker, now() + A_WHILE)
    }

    fn goes_on_until_next_run(&mut self, worker: Worker) -> Result<()> {
        let due = self.started_at(worker)? + EVERY / 2;
        self.is_valid_at(worker, due)
    }

    fn has_served(&mut self, shards: usize) -> Result<()> {
        let starts = self.actor(Worker::A)?.events.iter().filter(|event| event.is("start"));
        let served: BTreeSet<_> = starts.filter_map(Event::index).collect();
        ensure!(served.len() == shards, "it has served {served:?}");
        Ok(())
    }

    /// Waits until `GET /shards` shows such a member of replica a.
    fn wait_for_member(&mut self, is_it: impl Fn(&Value) -> bool) -> Result<()> {
        let sidecar = self.replicas.sidecar(Worker::A)?;
        wait_for_some("GET /shards shows that", || {
            let groups = sidecar.request("GET", "/shards", &[])?.json();
            let mut members = groups["groups"][0]["members"].as_array().into_iter().flatten();
            Ok(members.any(|member| member["holder"] == "a" && is_it(member)).then_some(()))
        })
    }

    fn member_is(&mut self, state: &str, shards: usize) -> Result<()> {
        self.wait_for_member(|it| it["state"] == state && it["shards"].as_array().map(Vec::len) == Some(shards))
    }

    fn failing(&mut self, shards: u32) -> Result<()> {
        self.wait_for_member(|member| member["failing_count"] == shards)?;
        let sidecar = self.replicas.sidecar(Worker::A)?;
        let series = format!("bellwether_shards_failing{{group={GROUP:?}}}");
        wait_for_some("the metric has that", || Ok((sidecar.metric(&series)? == Some(shards.into())).then_some(())))?;
        if shards > 0 {
            sidecar.wait_for_log("the work of some shards fails")?;
        }
        Ok(())
    }

    fn is_shown_as_holder(&mut self, worker: Worker) -> Result<()> {
        let pid = self.actor(worker)?.program.process.pid();
        let holder = self.replicas.sidecar(worker)?.request("GET", "/locks", &[])?.json()["locks"][0].take();
        let words = std::fs::read_to_string(format!("/proc/{pid}/cmdline"))?;
        // The program is the last word before the actor's arguments.
        let program = words.split('\0').take_while(|word| *word != "lock").last().and_then(|it| it.rsplit('/').next());
        ensure!(holder["pid"] == pid && holder["program"].as_str() == program, "{holder}");
        Ok(())
    }

    fn job_is(&mut self, state: &str, exit_code: Option<u64>) -> Result<()> {
        let sidecar = self.replicas.sidecar(Worker::A)?;
        let job = wait_for_some("the run is over", || {
            let job = sidecar.request("GET", "/once", &[])?.json()["jobs"][0].take();
            // Only a process that has died leaves its run to expire.
            Ok(Some(job).filter(|job| state != "lost" || job["state"] != "running"))
        })?;
        ensure!(job["state"] == state && job["exit_code"].as_u64() == exit_code, "{job}");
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
            let variables = if self.has_double() {
                vec![("BELLWETHER_API", "the double needs no address".to_owned())]
            } else {
                self.replicas.variables(worker)?
            };
            let is_rival = matches!(worker, Worker::RivalA | Worker::RivalB);
            let runner = if is_rival && Runner::Go.is_installed() { Runner::Go } else { self.runner };
            let tree = if is_rival { REPOSITORY.as_ref() } else { self.tree.as_path() };
            self.actors.insert(worker, Actor::start(runner, tree, self.kind, &self.options, &variables)?);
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

    fn warned_once(&mut self, worker: Worker, text: &str) -> Result<()> {
        ensure!(self.warnings(worker, text)? == 1, Unexpected("warned again".into()));
        Ok(())
    }

    fn is_advised(&mut self, worker: Worker) -> Result<()> {
        let log = self.actor(worker)?.program.stderr();
        ensure!(log.contains("ithin and the sidecar's --drain-timeout"), Unexpected("warned of a loss".into()));
        Ok(())
    }

    fn has_not_logged(&mut self, worker: Worker, text: &str) -> Result<()> {
        ensure!(!self.actor(worker)?.program.stderr().contains(text), Unexpected(format!("warned: {text}")));
        Ok(())
    }

    /// There must be only `valid` until after this time.
    fn is_valid_at(&mut self, worker: Worker, time: Duration) -> Result<()> {
        let event = self.first(worker, |event| !event.is("valid") || event.at > time)?;
        ensure!(event.is("valid"), Unexpected(event.text));
        Ok(())
    }

    /// On the JVM, a loss and a cancellation are both an interrupt, so a call whose hold a stall has ended campaigns again.
    fn is_cancelled(&mut self, worker: Worker) -> Result<()> {
        let result = self.exits_after(worker, "cancelled", "");
        let has_lost = self.runner == Runner::Java && self.actor(worker)?.program.stderr().contains("the hold is lost");
        ensure!(result.is_ok() || !has_lost, Unexpected("told of a loss".into()));
        result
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
