//! How to check the application's health.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use bellwether_kubernetes_pod::OwnPod;
use bellwether_process::input::HumanDuration;

/// How to check the application's health.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppHealthConfig {
    /// The application is probed.
    Probed(ProbeConfig),
    /// The status of the pod shows the health.
    Pod(PodHealthConfig),
}

impl AppHealthConfig {
    /// The check of a process that may resume a term. It leads before the first success, so a dead application gets no
    /// more time than in any other term.
    #[must_use]
    pub fn of_resumed_term(mut self) -> Self {
        if let Self::Probed(ProbeConfig { interval, thresholds, .. }) = &mut self {
            thresholds.start_grace = thresholds.start_grace.min(interval.saturating_mul(thresholds.failures));
        }
        self
    }
}

impl fmt::Display for AppHealthConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Probed(probe) => probe.target.fmt(f),
            Self::Pod(pod) => pod.fmt(f),
        }
    }
}

/// How to probe the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeConfig {
    /// `--app-health` or `--command-health`
    pub target: ProbeTarget,
    /// `--app-health-interval`: from the start of one probe to the start of the next.
    pub interval: Duration,
    /// `--app-health-timeout`: at most the interval, so that two probes never overlap.
    pub timeout: Duration,
    /// How many answers change the judgement.
    pub thresholds: Thresholds,
}

/// How many answers change the judgement of the application's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thresholds {
    /// `--app-health-failures`: this many failures in a row make it unhealthy. At least 1.
    pub failures: u32,
    /// `--app-health-successes`: this many successes in a row make it healthy. At least 1.
    pub successes: u32,
    /// `--app-health-start-grace`: for this long after the start, failures do not count until it has been healthy once.
    pub start_grace: Duration,
}

/// What to probe, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeTarget {
    /// `http://host:port/path`
    Http {
        /// Where to connect to.
        host: HostPort,
        /// Path and query.
        path: String,
    },
    /// `unix:socket?path=/path`: HTTP over a unix socket.
    Unix {
        /// The path of the socket.
        socket: PathBuf,
        /// Path and query.
        path: String,
    },
    /// `tcp://host:port`
    Tcp(HostPort),
    /// `exec:command`
    Exec(String),
    /// `exec:["program","argument"]`, which needs no shell.
    Program {
        /// A path, or a name to look for in `PATH`.
        program: String,
        /// Its arguments.
        arguments: Vec<String>,
    },
    /// `file:path?max-age=10s`
    File {
        /// The file.
        path: PathBuf,
        /// The maximum time since its last write; `None`: no limit.
        max_age: Option<Duration>,
    },
}

/// It leaves out a command and a query, because they can contain a secret.
impl fmt::Display for ProbeTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let without_query =
            |path: &str| path.split_once(['?', '&']).map_or(path.to_owned(), |(path, _)| format!("{path}?…"));
        match self {
            Self::Http { host, path } => write!(f, "http://{host}{}", without_query(path)),
            Self::Unix { socket, path } => write!(f, "unix:{}?path={}", socket.display(), without_query(path)),
            Self::Tcp(host) => write!(f, "tcp://{host}"),
            Self::Exec(_) | Self::Program { .. } => f.write_str("exec:…"),
            Self::File { path, max_age: None } => write!(f, "file:{}", path.display()),
            Self::File { path, max_age: Some(age) } => {
                write!(f, "file:{}?max-age={}", path.display(), HumanDuration(*age))
            }
        }
    }
}

/// A host and a port to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// Its port.
    pub port: u16,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Which pod to watch, and what counts in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodHealthConfig {
    /// The pod to watch.
    pub pod: OwnPod,
    /// What follows `pod?`.
    pub options: PodOptions,
    /// The local API listens on loopback only. So no client outside the pod reaches it, unless the pod is on its node's
    /// network.
    pub local_api_is_loopback_only: bool,
    /// This is `bellwether exec`, so the application runs in this process's own container.
    pub runs_command: bool,
}

impl fmt::Display for PodHealthConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PodOptions { needs_ready, prefers_ready, containers } = &self.options;
        let options = [
            needs_ready.then(|| "ready=true".to_owned()),
            (!prefers_ready).then(|| "prefer-ready=false".to_owned()),
            containers.as_ref().map(|names| format!("containers={}", names.join(","))),
        ];
        let options: Vec<_> = options.into_iter().flatten().collect();
        write!(f, "pod{}{}", if options.is_empty() { "" } else { "?" }, options.join("&"))
    }
}

/// Which containers count, and what the readiness of the pod means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodOptions {
    /// `ready`: the application is healthy only while the containers are ready.
    pub needs_ready: bool,
    /// `prefer-ready`: the pod's condition and its deletion decide who leads next.
    pub prefers_ready: bool,
    /// `containers`: only these decide whether the application is healthy; `None`: all do.
    pub containers: Option<Vec<String>>,
}

impl Default for PodOptions {
    fn default() -> Self {
        Self { needs_ready: false, prefers_ready: true, containers: None }
    }
}
