//! The replicas of one election, each with a proxy to the store, and with one before its heartbeat port.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use nix::sys::signal::Signal;
use support::heartbeat::as_in_a_pod;
use support::ports::free_loopback_address;
use support::sidecar::LockStore;
use support::{HttpClient, Moment, Poller, PollerOptions, Process, Proxy, Sample, SidecarOptions, wait_for_some};

use super::{Contestant, Program};
use crate::elector::{LEASE_TTL, apart};
use crate::environment::Programs;
use crate::group::WAIT_TIMEOUT;

/// A time is up to this much too long. Dozens of replicas are polled at once.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A longer gap between two answers of 200 is no delay of a poll.
const INTERRUPTION: Duration = Duration::from_secs(1);

pub struct Replica {
    pub name: String,
    pub process: Process,
    pub poller: Poller,
    http: SocketAddr,
    /// The first one leads to the store.
    pub proxies: Vec<Proxy>,
}

pub struct Election<'a> {
    contestant: Contestant,
    programs: &'a Programs,
    name: String,
    pub replicas: Vec<Replica>,
    started: usize,
    /// This also holds for the replicas that start later.
    is_cut_off: bool,
}

impl<'a> Election<'a> {
    pub fn start(who: Contestant, programs: &'a Programs, store: &LockStore, name: &str, size: usize) -> Result<Self> {
        let name = format!("{name}-{who:?}").to_lowercase();
        let mut election =
            Self { contestant: who, programs, name, replicas: Vec::new(), started: 0, is_cut_off: false };
        for _ in 0..size {
            let replica = election.new_replica(store)?;
            election.replicas.push(replica);
        }
        election.settle(store)?;
        Ok(election)
    }

    /// Each has a new name, as the pods of a Deployment do.
    fn new_replica(&mut self, store: &LockStore) -> Result<Replica> {
        self.started += 1;
        let (name, http) = (format!("{}-{}", self.name, self.started), free_loopback_address()?);
        let (flags, proxy) = store.behind_proxy()?;
        if self.is_cut_off {
            proxy.black_hole();
        }
        let mut proxies = vec![proxy];
        let go = |name| apart(Command::new(self.programs.go.join(name)));
        let mut command = match self.contestant.program() {
            Program::ClientGo([lease, deadline, retry]) => {
                let mut command = go("client-go");
                command.args(flags.iter().skip_while(|flag| *flag != "--kubeconfig")).args(["--lease", &self.name]);
                command.args(["--lease-duration", lease, "--renew-deadline", deadline, "--retry-period", retry]);
                command
            }
            Program::EtcdElection => {
                let mut command = go("etcd-election");
                command.arg("--endpoints").args(flags.iter().find(|flag| flag.starts_with("http")));
                command.args(["--key", &self.name, "--ttl", &LEASE_TTL.as_secs().to_string()]);
                command
            }
            Program::Bellwether(timings) => {
                let mut command = apart(Command::new(&self.programs.bellwether));
                let (options, port) = as_in_a_pod(SidecarOptions::of("", "", &[]))?;
                command.args(["run", "--election", &self.name]).args(flags).args(timings).args(options.arguments);
                command.envs(options.environment).args(["--advertise", &port.address().ip().to_string()]);
                proxies.push(port);
                command
            }
        };
        command.args(["--identity", &name, "--http", &http.to_string(), "--telemetry", "127.0.0.1:0"]);
        let log = Path::new("target/bench/log");
        fs::create_dir_all(log)?;
        command.stderr(File::create(log.join(&name))?);
        let process = Process::spawn(command)?;
        let poller = Poller::start(http, PollerOptions { interval: POLL_INTERVAL, ..PollerOptions::default() })?;
        Ok(Replica { name, process, poller, http, proxies })
    }

    pub fn cut_off_from_store(&mut self, is_cut_off: bool) {
        self.is_cut_off = is_cut_off;
        let change = if is_cut_off { Proxy::black_hole } else { Proxy::heal };
        self.replicas.iter().for_each(|replica| change(&replica.proxies[0]));
    }

    /// Kills a replica, unless it has ended, and starts a new one in its place. Returns the answers of the old one.
    pub fn replace(&mut self, place: usize, store: &LockStore) -> Result<Vec<Sample>> {
        // This fails if it has ended.
        self.replicas[place].process.signal(Signal::SIGKILL).ok();
        let new = self.new_replica(store)?;
        Ok(std::mem::replace(&mut self.replicas[place], new).poller.stop())
    }

    /// client-go exits when it has lost its Lease, and a kubelet would start it again.
    pub fn replace_ended(&mut self, store: &LockStore) -> Result<Vec<Sample>> {
        let mut answers = Vec::new();
        for place in 0..self.replicas.len() {
            if self.replicas[place].process.exited()?.is_some() {
                answers.extend(self.replace(place, store)?);
            }
        }
        Ok(answers)
    }

    /// Waits until all answer, one leads, and it has a deputy if it wants one. Returns the leader's place.
    pub fn settle(&mut self, store: &LockStore) -> Result<usize> {
        let settled = wait_for_some(&format!("{} has settled; see target/bench/log", self.name), || {
            self.replace_ended(store)?;
            let ask = |replica: &Replica| HttpClient::new(replica.http, WAIT_TIMEOUT).get("/leader").ok();
            let answers: Option<Vec<_>> = self.replicas.iter().map(ask).collect();
            let leader = answers.and_then(|answers| answers.iter().position(|answer| answer.status == 200));
            Ok(leader.filter(|leader| !self.contestant.has_deputy() || self.deputy_of(*leader).is_some()))
        })?;
        for replica in &self.replicas {
            replica.poller.forget_before(Moment::now());
        }
        Ok(settled)
    }

    pub fn deputy_of(&self, leader: usize) -> Option<usize> {
        let status = HttpClient::new(self.replicas[leader].http, WAIT_TIMEOUT).get("/status").ok()?.json();
        self.replicas.iter().position(|replica| status["deputy"]["identity"] == *replica.name)
    }

    /// The answers of all running replicas since the election has settled.
    pub fn answers(&self) -> Vec<Sample> {
        self.replicas.iter().flat_map(|replica| replica.poller.samples()).collect()
    }

    /// How often the running replicas have stopped leading because a deadline passed. A poll can miss a short gap.
    pub fn pauses(&self) -> Result<u64> {
        let of = |replica: &Replica| {
            let status = HttpClient::new(replica.http, WAIT_TIMEOUT).get("/status?valid_for=0s")?.json();
            status["jeopardy_episodes"].as_u64().context("the status does not count them")
        };
        self.replicas.iter().map(of).sum()
    }
}

/// When the answers of 200 were received, in order.
fn led(answers: &[Sample]) -> Vec<Moment> {
    let mut led: Vec<Moment> = answers.iter().filter(|it| it.leading().is_some()).map(|it| it.received).collect();
    led.sort_unstable();
    led
}

/// The longest time between two answers of 200.
pub fn longest_gap(answers: &[Sample]) -> Duration {
    led(answers).windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap_or_default()
}

/// For how long the answers of 200 went on after this moment.
pub fn led_after(answers: &[Sample], moment: Moment) -> Duration {
    let mut last = moment;
    for next in led(answers).into_iter().filter(|it| *it > moment) {
        if next.since(last) > INTERRUPTION {
            break;
        }
        last = next;
    }
    last.since(moment)
}
