//! An HTTP client on a node, behind its kube-proxy.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use support::cluster::Cluster;
use support::{HttpClient, HttpResponse, Moment};

use crate::scenario::Scenario;

/// 50 requests a second.
const INTERVAL: Duration = Duration::from_millis(20);
/// Twice as long as the leader port lets a connection wait. It also limits the number of open requests.
const TIMEOUT: Duration = Duration::from_secs(10);

pub struct NodeClient {
    pub server: SocketAddr,
    pub path: &'static str,
    /// The idle connections, if it keeps them. Otherwise each request has a new one.
    pool: Option<Mutex<VecDeque<HttpClient>>>,
}

/// What became of many requests.
#[derive(Default)]
pub struct Tally {
    pub sent: usize,
    /// How often each reason occurred.
    failures: BTreeMap<String, usize>,
    /// Of a request that succeeded, with the time to connect.
    longest: Duration,
}

impl NodeClient {
    pub fn of_the_service(scenario: &Scenario, path: &'static str) -> Result<Self> {
        Self::of_service(scenario, "demo-bellwether-leader", path)
    }

    pub fn of_service(scenario: &Scenario, name: &str, path: &'static str) -> Result<Self> {
        let address = scenario.kubectl(&["get", "service", name, "-o=jsonpath={.spec.clusterIP}"])?;
        Ok(Self::at(SocketAddr::new(address.parse()?, 8080), path))
    }

    pub const fn at(server: SocketAddr, path: &'static str) -> Self {
        Self { server, path, pool: None }
    }

    pub fn keeping_connections(self) -> Self {
        Self { pool: Some(Mutex::default()), ..self }
    }

    /// One request. `None` unless the answer is 200.
    pub fn get(&self) -> Result<Option<HttpResponse>> {
        Cluster::node("node-1")?.within(|| self.request().ok())
    }

    /// Sends requests until `steps` have ended. A request does not wait for the one before it.
    pub fn during(&self, steps: impl FnOnce() -> Result<()>) -> Result<Tally> {
        thread::scope(|scope| {
            let (running, ended) = channel();
            let client = scope.spawn(move || self.send_until(&ended));
            let outcome = steps();
            drop(running);
            outcome.and(client.join().map_err(|_panic| anyhow!("the client panicked"))?)
        })
    }

    fn send_until(&self, ended: &Receiver<()>) -> Result<Tally> {
        // New threads are in the network of the thread that starts them.
        Cluster::node("node-1")?.network()?.enter()?;
        let (report, reports) = channel();
        thread::scope(|scope| {
            let mut next = Moment::now();
            while ended.recv_timeout(next.remaining()) == Err(RecvTimeoutError::Timeout) {
                let began = Moment::now();
                let report = &report;
                scope.spawn(move || report.send(self.request().map(|answer| answer.received.since(began))));
                next = next.after(INTERVAL).max(began);
            }
        });
        let mut tally = Tally::default();
        for result in reports.try_iter() {
            tally.sent += 1;
            match result {
                Ok(time) => tally.longest = tally.longest.max(time),
                Err(reason) => *tally.failures.entry(reason).or_default() += 1,
            }
        }
        Ok(tally)
    }

    fn request(&self) -> Result<HttpResponse, String> {
        let pool = || self.pool.as_ref().map(|pool| pool.lock().expect("no holder panics"));
        let mut client =
            pool().and_then(|mut pool| pool.pop_front()).unwrap_or_else(|| HttpClient::new(self.server, TIMEOUT));
        let answer = client.get(self.path);
        if let Some(mut pool) = pool() {
            pool.push_back(client);
        }
        match answer {
            Ok(answer) if answer.status == 200 => Ok(answer),
            Ok(answer) => Err(format!("status {}", answer.status)),
            Err(error) => Err(error.kind().to_string()),
        }
    }
}

impl Tally {
    pub fn failed(&self) -> usize {
        self.failures.values().sum()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} requests failed", self.failed(), self.sent)?;
        self.failures.iter().try_for_each(|(reason, count)| write!(f, ", {count} × {reason}"))?;
        write!(f, "; the slowest answer took {:.2} s", self.longest.as_secs_f64())
    }
}
